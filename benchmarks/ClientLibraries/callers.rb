# frozen_string_literal: true

# ruby callers.rb ROW HOST PORT CALLERS MILLISECONDS [HOOK]: as callers.js, with a thread and a client for each caller.
require 'redis'

row, host, port, callers, milliseconds, hook = ARGV
if hook
  require hook
  ExactlyOnce.install
end

call = {
  'redis-rb: SET' => ->(client, key) { client.set(key, 'value') },
  'redis-rb: transaction' => lambda { |client, key|
    client.multi do |transaction|
      transaction.incr(key)
      transaction.expire(key, 60)
    end
  }
}.fetch(row)
calls = Array.new(callers.to_i, 0)

Thread.abort_on_exception = true
calls.each_index do |number|
  Thread.new(Redis.new(host: host, port: port.to_i)) do |client|
    loop do
      call.call(client, "key#{number}")
      calls[number] += 1
    end
  end
end
sleep(milliseconds.to_f / 2000)
before = calls.sum
start = Process.clock_gettime(Process::CLOCK_MONOTONIC)
sleep(milliseconds.to_f / 1000)
puts (calls.sum - before) / (Process.clock_gettime(Process::CLOCK_MONOTONIC) - start)
$stdout.flush
exit!(0)
