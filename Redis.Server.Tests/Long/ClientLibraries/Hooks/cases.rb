# frozen_string_literal: true

# The edge cases of exactly_once.rb, which must be on the path. Arguments: the ports of a node and of an ordinary
# Redis, and those of Minitest.
require 'digest'
require 'minitest/autorun'
require 'redis'
require 'timeout'
require 'exactly_once'

PORT = ARGV.shift.to_i
ORDINARY_PORT = ARGV.shift.to_i
PROXY = IO.popen(['python3', File.join(__dir__, 'faulty_proxy.py'), PORT.to_s], 'r+')
PROXY_PORT = PROXY.gets.to_i
REFUSALS = ['TIMEOUT not committed yet', 'TIMEOUT no reply from leader', 'CLUSTERDOWN No raft leader', 'TRYAGAIN',
            'TRYAGAIN Leadership is being transferred', 'NOTLEADER Failed to proxy command', 'HELD This node is held',
            'NOCLUSTER No Raft Cluster', 'LOADING Raft module is loading data',
            'UNBLOCKED the same request was sent again'].freeze

class Cases < Minitest::Test
  def connect(**options) = Redis.new(host: '127.0.0.1', port: PROXY_PORT, **options)
  def fault(*order) = @control.without_reconnect { @control.call('FAULT', *order) }
  def sent(word) = fault('LOG').map(&:split).select { |words| words.any? { |one| one.casecmp?(word) } }
  def stored_bytes = @node.info('memory')['used_memory_once_answers'].to_i

  def eventually = Timeout.timeout(20) { sleep 0.02 until yield }

  # The result or error of each call, and its duration. They run side by side, because each takes many seconds.
  def outcomes(*calls)
    began = ExactlyOnce.now
    threads = calls.map do |call|
      Thread.new do
        [call.call, ExactlyOnce.now - began]
      rescue StandardError => e
        [e, ExactlyOnce.now - began]
      end
    end
    threads.map(&:value)
  end

  def setup
    ExactlyOnce.install(retry_for: 20)
    ExactlyOnce::Releases.instance_variable_get(:@all).clear
    @control = connect
    @redis = connect
    @node = connect(port: PORT)
    @node.flushall
    fault('RESET')
  end

  def teardown = [@control, @redis, @node].each(&:close)

  def test_a_cut_write_runs_once_with_its_conversion
    fault('CUT', 'INCRBYFLOAT', 2)
    assert_equal 1.5, @redis.incrbyfloat('n', 1.5)
    attempts = sent('INCRBYFLOAT')
    assert_equal [attempts.first] * 3, attempts
  end

  def test_each_refusal_is_resent
    REFUSALS.each_with_index do |text, count|
      fault('REPLY', 'INCR', 1, text)
      assert_equal 2 * count + 1, @redis.incr('n')
      fault('REPLY', 'EXEC', 1, text)
      assert_equal [2 * count + 2], (@redis.multi { |multi| multi.incr('n') })
    end
  end

  def test_an_error_that_hides_an_earlier_attempt_is_not_final
    ['BUSY Redis is busy running a script.', 'MOVED 1 127.0.0.1:1'].each.with_index(1) do |text, count|
      fault('REPLY', 'INCR', 1, text)
      assert_raises(Redis::CommandError) { @redis.incr('n') }
      fault('CUT', 'INCR', 1)
      fault('REPLY', 'INCR', 1, text)
      assert_equal count, @redis.incr('n')
    end
  end

  def test_a_read_is_resent_without_a_token
    fault('REPLY', 'GET', 1, 'TIMEOUT no quorum for read')
    assert_nil @redis.get('n')
    assert_equal [nil], (@redis.multi { |multi| multi.get('n') })
    assert_empty sent('RAFT.ONCE')
  end

  def test_a_pipeline_continues_at_the_first_missing_reply
    fault('CUT', 'b', 1)
    fault('CUT', 'EXEC', 1)
    results = @redis.pipelined do |pipeline|
      pipeline.llen('l')
      %w[a b].each { |element| pipeline.rpush('l', element) }
      pipeline.ping
      pipeline.call('MULTI')
      pipeline.incr('n')
      pipeline.call('EXEC')
    end
    assert_equal [0, 1, 2, 'PONG', 'OK', 'QUEUED', [1]], results
  end

  def test_a_refused_pipeline_keeps_its_order
    fault('REPLY', 'RPUSH', 2, 'CLUSTERDOWN No raft leader')
    assert_equal [1, 2], (@redis.pipelined { |pipeline| %w[a b].each { |element| pipeline.rpush('l', element) } })
  end

  def test_an_overtaken_write_is_not_resent
    fault('REPLY', 'a', 1, 'TRYAGAIN Too many writes wait to be committed')
    assert_raises(Redis::CommandError) { @redis.pipelined { |all| %w[a b].each { |one| all.rpush('l', one) } } }
    assert_equal ['b'], @node.lrange('l', 0, -1)
  end

  def test_a_resend_keeps_the_database
    @redis.select(3)
    fault('CUT', 'INCR', 1)
    assert_equal [1, 2], [@redis.incr('n'), @redis.incr('n')]
    assert_nil @node.get('n')
  end

  def test_a_cut_transaction_runs_once
    fault('CUT', 'EXEC', 2)
    results = @redis.multi { |multi| [multi.incr('n'), multi.hset('h', 'f', 'v'), multi.hgetall('h')] }
    assert_equal [1, 1, { 'f' => 'v' }], results
  end

  def test_errors_of_a_transaction_are_raised
    error = assert_raises(Redis::CommandError) { @redis.multi { |multi| [multi.incr('n'), multi.lpop('n')] } }
    assert_match 'WRONGTYPE', error.message
    error = assert_raises(Redis::CommandError) { @redis.multi { |multi| [multi.incr('n'), multi.call('NOTHING')] } }
    assert_match 'unknown command', error.message
    assert_equal '1', @node.get('n')
  end

  def test_watch_works_as_without_the_hook
    assert_equal [1], (@redis.watch('n') { @redis.multi { |multi| multi.incr('n') } })
    assert_nil(@redis.watch('n') { @node.set('n', 5) && @redis.multi { |multi| multi.incr('n') } })
    @redis.watch('n') { @redis.unwatch }
    assert_empty sent('RAFT.ONCE')
    fault('CUT', 'INCR', 1)
    assert_equal 6, @redis.incr('n')
  end

  def test_a_transaction_whose_watch_was_lost_does_not_run
    client = connect(reconnect_attempts: 3)
    [-> {}, -> { client.get('n') }].each do |read|
      assert_raises(Redis::BaseConnectionError) do
        client.watch('n') do
          fault('CLOSE')
          read.call
          client.multi { |multi| multi.incr('n') }
        end
      end
    end
    client.watch('n')
    fault('CLOSE')
    client.unwatch
    assert_equal [1], (client.multi { |multi| multi.incr('n') })
  end

  def test_commands_that_cannot_have_a_token_work
    assert_equal [1, 'PONG'], (@redis.multi { |multi| [multi.incr('n'), multi.ping] })
    assert_equal 0, @redis.call('CLIENT', 'UNBLOCK', 999_999)
    own = ['RAFT.ONCE', SecureRandom.hex, 'INCR', 'n']
    assert_equal [2, 2], [@redis.call(*own), @redis.call(*own)]
    assert_equal ['OK', 'QUEUED', [3]], [@redis.call('MULTI'), @redis.incr('n'), @redis.call('EXEC')]
  end

  def test_a_subscription_works
    messages = []
    subscriber = connect(port: PORT)
    fault('CUT', 'first', 1)
    subscriber.subscribe_with_timeout(10, 'news') do |on|
      on.subscribe { %w[first second].each { |text| @redis.publish('news', text) } }
      on.message { |_, text| subscriber.unsubscribe if (messages << text).last == 'second' }
    end
    assert_equal %w[first second], messages
  end

  def test_a_script_is_loaded_and_runs_once
    source = "return redis.call('INCR', KEYS[1]) -- #{SecureRandom.hex}"
    fault('DROP', 'EVALSHA', 1)
    assert_raises(Redis::CommandError) { @redis.evalsha(Digest::SHA1.hexdigest(source), keys: ['n']) }
    assert_equal 1, @redis.evalsha(@redis.script(:load, source), keys: ['n'])
    late_copy = sent('EVALSHA').first
    assert_equal 1, @node.call(*late_copy)
  end

  def test_the_error_of_a_script_is_final
    ['TIMEOUT of mine', 'TRYAGAIN later', 'HELD by another'].each do |text|
      assert_raises(Redis::CommandError) { @redis.eval('return redis.error_reply(ARGV[1])', argv: [text]) }
    end
    assert_equal 3, sent('EVAL').size
  end

  def test_a_pop_survives_the_sockets_timeout
    @node.rpush('jobs', %w[a b])
    fault('HANG', 'BLPOP', 1)
    assert_equal %w[jobs a], connect(timeout: 0.5).blpop('jobs', timeout: 1)
  end

  def test_a_wait_may_be_longer_than_the_sockets_timeout
    assert_nil connect(timeout: 1).blpop('jobs', timeout: 2)
    assert_equal 1, sent('BLPOP').size
  end

  def test_the_limit_of_a_wait_counts_from_each_loss
    ExactlyOnce.install(retry_for: 2)
    Thread.new do
      2.times { sleep(2.8) && fault('CLOSE') }
      sleep(1) && @node.rpush('jobs', 'a')
    end
    assert_equal %w[jobs a], @redis.blpop('jobs', timeout: 0)
  end

  def test_resending_stops_at_the_limit
    ExactlyOnce.install(retry_for: 1)
    fault('DROP', 'n', 1_000_000)
    client = connect(reconnect_attempts: 10)
    [-> { client.incr('n') }, -> { client.blpop('n') }, -> { client.multi { |multi| multi.incr('n') } }].each do |call|
      assert_match 'outcome is unknown', assert_raises(Redis::CannotConnectError, &call).message
      assert_equal 1, sent('n').uniq.size
    end
  end

  def test_only_workers_and_writes_in_doubt_wait_through_an_outage
    ExactlyOnce.install(retry_for: 60)
    worker = connect
    worker.blpop('none', timeout: 1)
    worker.close
    @redis.get('n')
    fault('HANG', 'doubt', 1)
    in_doubt = Thread.new { connect.incr('doubt') }
    eventually { @node.get('doubt') }
    fault('DOWN', 13)
    waited, *failed = outcomes(-> { worker.incr('worker') }, -> { @redis.get('n') }, -> { connect.incr('n') },
                               -> { connect.blpop('none') }, -> { connect.multi { |multi| multi.incr('n') } })
    failed.each do |error, seconds|
      assert_kind_of Redis::CannotConnectError, error
      assert_match(/refused/i, error.message)
      assert_operator seconds, :<, 10
    end
    assert_equal [1, 1], [in_doubt.value, waited.first]
  end

  def test_a_job_of_sidekiq_waits_through_an_outage
    fault('DOWN', 11)
    source = "require 'redis'; require 'sidekiq'; require 'sidekiq/cli'; require 'exactly_once'; ExactlyOnce.install
              print Redis.new(host: '127.0.0.1', port: #{PROXY_PORT}).incr('n')"
    assert_equal '1', IO.popen([RbConfig.ruby, '-e', source], &:read)
  end

  def test_a_short_outage_fails_no_call
    fault('DOWN', 3)
    assert_equal [nil, 1], outcomes(-> { connect.get('none') }, -> { connect.incr('n') }).map(&:first)
  end

  def test_a_blocked_read_outlives_two_nodes
    faults = Thread.new do
      [1, 6].each { |seconds| sleep(seconds) && fault('CLOSE') }
      @node.xadd('stream', { a: 'b' })
    end
    assert_equal ['stream'], @redis.xread('stream', '0', block: 0).keys
  ensure
    faults.join
  end

  def test_a_read_leaves_a_silent_node
    fault('HANG', 'slow', 1)
    TCPServer.open('127.0.0.1', 0) do |silent|
      (error, seconds), (result,) = outcomes(-> { connect(port: silent.addr[1], timeout: 1).get('n') },
                                             -> { connect(timeout: 9).get('slow') })
      assert_kind_of Redis::BaseConnectionError, error
      assert_operator seconds, :<, 10
      assert_nil result
    end
  end

  def test_an_ordinary_redis_keeps_working
    ordinary = -> { connect(port: ORDINARY_PORT) }
    client = ordinary.call
    client.flushall
    assert_equal [1, 2], [client.incr('n'), ordinary.call.incr('n')]
    assert_equal [3, '3'], (ordinary.call.multi { |multi| [multi.incr('n'), multi.get('n')] })
    assert_equal [4, '4'], (ordinary.call.pipelined { |all| [all.incr('n'), all.get('n')] })
    assert_raises(Redis::CommandError) { ordinary.call.pipelined { |all| [all.incr('n'), all.select(1)] } }
  end

  def test_a_wrong_password_fails_at_once
    error = assert_raises(Redis::BaseError) { connect(username: 'nobody', password: 'wrong').incr('n') }
    assert_match 'WRONGPASS', error.message
  end

  def test_an_interrupted_call_leaves_no_reply_behind
    fault('HANG', 'slow', 1)
    assert_raises(Timeout::Error) { Timeout.timeout(0.5) { @redis.incrby('slow', 7) } }
    assert_equal 1, @redis.incr('n')
    assert_equal 1, sent('slow').size
  end

  def test_only_tokens_that_were_sent_once_are_released
    fault('CUT', 'twice', 1)
    %w[once twice].each { |key| @redis.incr(key) }
    sleep 0.3
    @redis.get('once')
    log = fault('LOG').map(&:split)
    released = log.select { |words| words.first == 'RAFT.RELEASE' }.flat_map { |words| words.drop(1) }
    assert_equal [log.find { |words| words.last == 'once' }[1]], released
  end

  def test_a_release_frees_the_replies_of_a_large_pipeline
    @node.rpush('jobs', ['x' * 1000] * 2500)
    before = stored_bytes
    @node.pipelined { |pipeline| 2500.times { pipeline.lpop('jobs') } }
    assert_operator stored_bytes, :>, before + 2_500_000
    @node.incr('n')
    assert_operator stored_bytes, :<, before + 500_000
  end

  def test_a_closed_client_releases_its_replies
    client = connect(host: 'localhost', port: PORT) # another address, so that no call of @node releases them
    @node.rpush('jobs', 'x' * 1_000_000)
    before = stored_bytes
    client.lpop('jobs')
    assert_operator stored_bytes, :>, before + 500_000
    client.close
    eventually { stored_bytes < before + 500_000 }
  end

  def test_a_close_waits_for_no_reply
    client = connect(timeout: 60)
    fault('HANG', 'RAFT.RELEASE', 1)
    client.incr('n')
    Timeout.timeout(20) { client.close }
    eventually { sent('RAFT.RELEASE').any? }
  end

  def test_a_server_without_releases_is_asked_once
    fault('REPLY', 'RAFT.RELEASE', 100, "ERR unknown command 'RAFT.RELEASE'")
    assert_equal [1, 2, 3, 4, 5], Array.new(5) { @redis.incr('n') }
    assert_equal 1, sent('RAFT.RELEASE').size
  end

  def test_a_forked_process_has_its_own_tokens_and_releases
    @redis.set('n', 0)
    2.times { Process.wait(fork { @redis.incr('n') && @redis.get('n') && exit!(0) }) }
    sleep 0.3
    assert_equal 3, @redis.incr('n')
    released = sent('RAFT.RELEASE').flat_map { |words| words.drop(1) }
    assert_equal [3, 3], [released.size, released.uniq.size]
  end

  def test_an_unknown_version_is_refused
    versions = [%w[Redis 3.0.0], %w[Redis 7.0.0], *([%w[RedisClient 1.0.0]] if defined?(RedisClient))]
    versions.each do |library, version|
      source = "require 'redis'; #{library}::VERSION = '#{version}'; require 'exactly_once'; ExactlyOnce.install"
      output = IO.popen([RbConfig.ruby, '-e', source], err: %i[child out], &:read)
      assert_match(/exactly_once.rb does not support \S+ #{version}/, output)
    end
  end

  if Redis::VERSION.to_i < 5
    def test_a_cluster_client_is_refused
      assert_match 'exactly_once.rb', assert_raises(ArgumentError) { Redis.new(cluster: []) }.message
    end
  else
    # redis-rb 5.4.1 does this by itself.
    def test_an_error_that_is_translated_early_is_resent
      @redis._client.define_singleton_method(:ensure_connected) do |**options, &block|
        super(**options, &block)
      rescue RedisClient::Error => e
        Redis::Client.translate_error!(e)
      end
      fault('CUT', 'INCR', 2)
      assert_equal 1, @redis.incr('n')
    end

    def test_redis_client_works_by_itself_with_resp3
      client = RedisClient.new(host: '127.0.0.1', port: PROXY_PORT, timeout: 1)
      fault('CUT', 'EXEC', 1)
      results = client.multi { |multi| [multi.call('HSET', 'h', 'f', 'v'), multi.call('HGETALL', 'h')] }
      assert_equal [1, { 'f' => 'v' }], results
      assert_equal [1], (client.multi(watch: ['n']) { |multi| multi.call('INCR', 'n') })
      assert_kind_of RedisClient::WrongTypeError, client.pipelined(exception: false) { |all| all.call('LPOP', 'n') }[0]
      assert_kind_of Float, client.measure_round_trip_delay
      assert_raises(RedisClient::ReadTimeoutError) { client.blocking_call(0.1, 'BLPOP', 'none', 0) }
    end
  end
end
