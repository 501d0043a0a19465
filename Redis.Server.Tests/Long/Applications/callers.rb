# frozen_string_literal: true

# The callers of Callers.cs with redis-rb. Arguments: the sample's file, the row's name, 4 or 5 for the library's
# version, and optionally "sidekiq". Sidekiq 6 goes with the former version, and Sidekiq 7 with the latter.
SAMPLE_FILE, NAME, VERSION, MODE = ARGV.slice!(0..)
LOG = "#{NAME}:log"
JOBS = "#{NAME}:jobs"
PUSH = "return redis.call('RPUSH', KEYS[1], ARGV[1])"
CALLERS = 100
OUTPUT = Mutex.new
$stdout.sync = true
Thread.abort_on_exception = true

def say(line) = OUTPUT.synchronize { $stdout.write("#{line}\n") }

begin
  Gem.paths = { 'GEM_PATH' => "#{ENV.fetch('NEWER_GEM_PATH', nil)}:" } if VERSION == '5'
  gem 'redis', "~> #{VERSION}.0"
  require 'digest'
  require 'redis'
  require 'sidekiq' if MODE
rescue LoadError
  say "missing redis-rb #{VERSION} or its Sidekiq is not installed."
  exit
end

def connect = eval(File.read(SAMPLE_FILE))

def push_with_script(redis, number)
  redis.evalsha(Digest::SHA1.hexdigest(PUSH), [LOG], [number])
rescue Redis::CommandError => e
  raise unless e.message.start_with?('NOSCRIPT')

  redis.eval(PUSH, [LOG], [number])
end

def call(redis, number)
  case number % 6
  when 0 then redis.rpush(LOG, number)
  when 1 then redis.pipelined { |batch| [batch.rpush(LOG, number), batch.llen(LOG)] } => [Integer, Integer]
  when 2 then redis.multi { |batch| [batch.rpush(LOG, number), batch.llen(LOG)] } => [Integer, Integer]
  when 3 then push_with_script(redis, number)
  when 4 then say "! #{Integer(redis.lpop(JOBS))}"
  when 5 then say "! #{Integer(redis.blpop(JOBS, timeout: 5).last)}"
  end
end

def serve
  numbers = Queue.new
  CALLERS.times do
    Thread.new do
      loop do
        number = numbers.pop
        yield number
        say "+ #{number}"
      rescue StandardError => e
        say "- #{number} #{e.class} #{e.message}"
      end
    end
  end
  say 'ready'
  $stdin.each_line { |line| numbers << line.to_i }
  exit!(0)
end

if MODE
  require 'sidekiq/cli'
  Redis.silence_deprecations = true

  class Report
    include Sidekiq::Worker
    sidekiq_options queue: NAME

    def perform(number) = say("! #{number}")
  end

  address = connect.connection
  timeout = File.read(SAMPLE_FILE)[/timeout: (\d+)/, 1]&.to_i
  Sidekiq.configure_server do |config|
    config.logger.level = Logger::FATAL
    config.redis = { url: "redis://#{address[:location]}", network_timeout: timeout, size: CALLERS + 10 }.compact
    config.on(:startup) { Thread.new { serve { |number| Report.perform_async(number) } } }
  end
  File.write("#{NAME}.rb", '') # Sidekiq insists on a file to load
  Sidekiq::CLI.instance.parse(['-r', "./#{NAME}.rb", '-q', NAME, '-c', '5'])
  Sidekiq::CLI.instance.run
else
  connect # loads the library before the threads start
  serve { |number| call(Thread.current[:redis] ||= connect, number) }
end
