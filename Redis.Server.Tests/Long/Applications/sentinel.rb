# redis-rb and Sidekiq. Arguments: which of the two, and the Sentinels' ports, or the one of a node.
$stdout.sync = true
Thread.abort_on_exception = true # a thread that dies ends the application, which then says why
$lock = Mutex.new

def say(line)
  $lock.synchronize { $stdout.write("#{line}\n") }
end

library, *ports = ARGV
begin
  require library
rescue LoadError
  say "missing #{library} for Ruby is not installed."
  exit
end

OPTIONS = if ports.one?
            { url: "redis://127.0.0.1:#{ports.first}" }.freeze
          else
            { url: 'redis://mymaster', sentinels: ports.map { |port| { host: '127.0.0.1', port: port.to_i } } }.freeze
          end

def redis_rb
  Thread.new do
    loop do
      Redis.new(**OPTIONS).subscribe('news:ruby') { |on| on.message { |_, number| say "! #{number}" } }
    rescue Redis::BaseError, Errno::ECONNRESET # redis-rb 4 does not wrap a reset during connect
      sleep 0.1 # looks for the next one
    end
  end
  redis = Redis.new(**OPTIONS)
  lambda do |number|
    redis.set("ruby:#{number}", number)
    redis.publish('news:ruby', number)
  end
end

def sidekiq
  Redis.silence_deprecations = true
  require 'sidekiq/launcher'
  Sidekiq.logger.level = Logger::FATAL
  # A worker that gives up on its BRPOP in an outage loses the job, as with a Redis that stalls.
  Sidekiq.redis = OPTIONS.key?(:sentinels) ? OPTIONS : OPTIONS.merge(network_timeout: 90)
  job = Class.new do
    include Sidekiq::Worker
    def perform(number) = say("! #{number}")
  end
  Object.const_set(:Walk, job)
  # Since 6.5, the module itself holds the options, and the launcher calls its other methods too.
  config = Sidekiq.respond_to?(:[]=) ? Sidekiq : Sidekiq.options
  config[:queues] = ['default']
  config[:concurrency] = 2
  Sidekiq::Launcher.new(config).run
  ->(number) { Walk.perform_async(number) }
end

give = library == 'redis' ? redis_rb : sidekiq
say 'ready'
$stdin.each_line(chomp: true) do |number|
  Thread.new do
    give.call(number.to_i)
    say "+ #{number}"
  rescue StandardError => e
    say "- #{number} #{e.message}"
  end
end
