# frozen_string_literal: true

# Makes each write of redis-rb 4.8 to 6, redis-client and Sidekiq take effect once:
#
#   require './exactly_once'; ExactlyOnce.install
#
# Load the library first. install(retry_for: 60) resends for a minute instead of five.
#
# A write gets a random token (RAFT.ONCE), and is sent again with that token until its reply arrives.
require 'securerandom'
require 'set'

module ExactlyOnce
  # Any other read gets a token, which the server ignores.
  READS = %w[BITCOUNT DBSIZE DUMP EVALSHA_RO EVAL_RO EXISTS FCALL_RO GET GETBIT GETRANGE HEXISTS HGET HGETALL HKEYS HLEN
             HMGET HSCAN HVALS KEYS LINDEX LLEN LRANGE MGET PTTL SCAN SCARD SCRIPT SELECT SISMEMBER SMEMBERS SSCAN
             STRLEN TTL TYPE XINFO XLEN XPENDING XRANGE XREAD XREVRANGE ZCARD ZCOUNT ZRANGE ZRANGEBYSCORE ZRANK
             ZREVRANGE ZSCAN ZSCORE].to_set.freeze
  NO_TOKEN = %w[ACL ASKING AUTH BGREWRITEAOF BGSAVE CLIENT CLUSTER COMMAND CONFIG DEBUG DISCARD ECHO EXEC FAILOVER HELLO
                HIMPORT HOTKEYS INFO LASTSAVE LATENCY LOLWUT MEMORY MIGRATE MODULE MONITOR MULTI OBJECT PING PSUBSCRIBE
                PSYNC PUBSUB PUNSUBSCRIBE QUIT RAFT READONLY READWRITE REPLCONF REPLICAOF RESET ROLE SAVE SENTINEL
                SHUTDOWN SLAVEOF SLOWLOG SSUBSCRIBE SUBSCRIBE SUNSUBSCRIBE SYNC TIME UNSUBSCRIBE UNWATCH WAIT WAITAOF
                WATCH].to_set.freeze
  BLOCKING = /\A(B[LRZ]|XREAD)/
  TRY_AGAIN = /\A(CLUSTERDOWN|HELD|LOADING|NOCLUSTER|NOTLEADER|TIMEOUT|TRYAGAIN|UNBLOCKED(?! client))\b/
  FROM_SCRIPT = /\A(HELD(?! This node)|TIMEOUT(?! no)|TRYAGAIN (?!Leadership|Too many|[Tt]his shard))/
  INCONCLUSIVE = ['BUSY Redis', 'MOVED '].freeze # they say nothing about an earlier attempt
  BAD_CERTIFICATE = /certificate verify failed|server certificate|(ssl|tls)\S* alert/
  ORDINARY_REDIS = /\AERR unknown command .RAFT\.ONCE/i
  UNREACHABLE_FOR = 8 # seconds after which a call that is not in doubt fails, so that a cache can fall back

  class << self
    attr_reader :retry_for

    # Protects all clients of the process. A call is resent for retry_for seconds, which must be well below the
    # cluster's once-retention.
    def install(retry_for: 300)
      @retry_for = retry_for
      check_version('redis-rb', ::Redis::VERSION, '>= 4.8', '< 7.a') if defined?(::Redis::VERSION)
      has_redis4 = defined?(::Redis::VERSION) && ::Redis::VERSION.to_i < 5
      raise LoadError, 'exactly_once.rb needs redis or redis-client loaded' unless has_redis4 || defined?(::RedisClient)

      RedisRb4.install if has_redis4
      RedisClientGem.install if defined?(::RedisClient)
    end

    def check_version(name, version, *requirements)
      return if Gem::Requirement.new(requirements).satisfied_by?(Gem::Version.new(version))

      raise LoadError, "exactly_once.rb does not support #{name} #{version}"
    end

    def now = Process.clock_gettime(Process::CLOCK_MONOTONIC)
    def name_of(command) = Array(command.first).first.to_s.upcase[/[^.]*/]

    def try_again?(reply, resent: true)
      reply.is_a?(StandardError) && reply.message.b.start_with?(TRY_AGAIN, *(INCONCLUSIVE if resent))
    end
  end

  # A command, or a transaction from MULTI to EXEC, with the token that it keeps.
  class Request
    attr_reader :name, :commands, :token

    # Returns nil if the commands are left to the library.
    def self.split(commands)
      names = commands.map { |command| ExactlyOnce.name_of(command) }
      return if names.include?('WATCH') || names.all? { |name| NO_TOKEN.include?(name) }

      requests = []
      first = 0
      while first < names.size
        last = names[first] == 'MULTI' ? (first + 1...names.size).find { |at| NO_TOKEN.include?(names[at]) } : first
        return unless last == first || (last && names[last] == 'EXEC')

        requests << new(commands[first..last], names[first..last])
        first = last + 1
      end
      requests
    end

    def initialize(commands, names)
      @commands = commands
      @name = names.first
      @token = SecureRandom.hex(16) unless names.all? { |name| READS.include?(name) || NO_TOKEN.include?(name) }
    end

    # After NOSCRIPT, the caller loads the script and repeats the call. That call takes over a token that is in doubt.
    def leave_token = Thread.current[:exactly_once_unspent] = [commands.first.drop(2), token]

    def take_over_token
      arguments, token = Thread.current[:exactly_once_unspent]
      return false unless @token && name.start_with?('EVAL') && arguments == commands.first.drop(2)

      Thread.current[:exactly_once_unspent] = nil
      @token = token
    end

    def frames
      return commands unless token
      return [['RAFT.ONCE', token, *commands.first]] unless name == 'MULTI'

      [commands.first, ['RAFT.ONCE', token], *commands.drop(1)]
    end

    def without_token(replies)
      return replies unless token && name == 'MULTI'

      [replies.first, *replies[2...-1], replies.last.is_a?(Array) ? replies.last.drop(1) : replies.last]
    end

    def unknown_to_server?(replies)
      token && replies.first(2).any? { |reply| reply.is_a?(StandardError) && ORDINARY_REDIS.match?(reply.message.b) }
    end

    def refusal(replies, resent)
      error = replies.find { |reply| ExactlyOnce.try_again?(reply, resent: resent) }
      error unless error && name.start_with?('EVAL', 'FCALL') && FROM_SCRIPT.match?(error.message.b)
    end
  end

  # The tokens of one server and process whose replies have arrived. They are sent in front of a later request.
  class Releases
    @all = {}

    def self.of(address) = @all[[Process.pid, address]] ||= new

    def initialize
      @tokens = Queue.new
      @created = @due = @paused_until = ExactlyOnce.now
    end

    def add(token) = @tokens << token

    def take(closing: false)
      now = ExactlyOnce.now
      young = now < @created + 1 # a forked job may end at any moment
      return [] unless closing || young || now >= @due || @tokens.size >= 1000

      @due = now + 0.25
      tokens = []
      tokens << @tokens.pop(true) until @tokens.empty?
      now < @paused_until ? [] : tokens.each_slice(1000).map { |batch| ['RAFT.RELEASE', *batch] }
    rescue ThreadError # another thread took the last token
      tokens.each { |token| add(token) }
      []
    end

    def on_reply(reply)
      unsupported = reply.is_a?(StandardError) && !ExactlyOnce.try_again?(reply)
      @paused_until = ExactlyOnce.now + 60 if unsupported # the cluster may be upgraded by then
    end
  end

  # A command, pipeline or transaction of the application, through all its attempts.
  class Call
    def initialize(client, requests, timeouts)
      @client = client
      @pending = requests
      @timeouts = timeouts
      @replies = []
      @sends = requests.one? && requests.first.take_over_token ? 1 : 0
      @deadline = ExactlyOnce.now + ExactlyOnce.retry_for
      @write = requests.any?(&:token)
    end

    # Returns a reply for each command.
    def run
      pause = 0.1
      @client.once_idle = nil
      begin
        began = ExactlyOnce.now
        @client.once_connected { |connection| attempt(connection) }
      rescue StandardError => e
        raise if !transient?(e) || give_up?(e, ExactlyOnce.now - began, pause)
        raise outcome_unknown if @stopped || ExactlyOnce.now + pause > @deadline

        sleep pause
        pause = [2 * pause, 1].min
        retry
      end
      @client.once_idle = [Process.pid, @releases]
      @replies
    end

    private

    def outcome_unknown = @client.once_error('exactly_once.rb has stopped resending, and the outcome is unknown')

    def transient?(error)
      return false if @pending.empty? || BAD_CERTIFICATE.match?(error.message.b)

      ExactlyOnce.try_again?(error, resent: @sends.positive?) ||
        @client.once_lost?(error, @pending.first.commands.first, @timeouts.first)
    end

    # Whether a read, or a call that was never sent, has tried for long enough to reach a node.
    def give_up?(error, took, pause)
      return @unreachable_since = nil if ExactlyOnce.try_again?(error) || (@write && @sends.positive?)
      return true if ExactlyOnce.now + pause > @deadline

      first = @unreachable_since.nil?
      @unreachable_since ||= ExactlyOnce.now - [took, 2].min # a long wait at one node says nothing about the others
      !first && !worker? && ExactlyOnce.now + pause + took > @unreachable_since + UNREACHABLE_FOR
    end

    # A worker would end at an error, or drop the job that it has taken.
    def worker? = @client.once_has_waited || (defined?(::Sidekiq) && ::Sidekiq.server?)

    def attempt(connection)
      prepare_resend(connection) if @sends.positive?
      began = ExactlyOnce.now
      exchange(connection)
    rescue StandardError => e
      on_wait_ended(e, ExactlyOnce.now - began) if began && @pending.any? { |request| BLOCKING.match?(request.name) }
      raise
    end

    # A resent command that has stayed blocked for long had no stored reply that could expire.
    def on_wait_ended(error, waited)
      timed_out = error.class.name.end_with?('TimeoutError')
      @unreachable_since = nil if waited > 2 && !timed_out # a node has kept the command blocked, so it was reached
      stayed_blocked = waited > [ExactlyOnce.retry_for, 30].min && !timed_out
      @deadline = ExactlyOnce.now + ExactlyOnce.retry_for if @sends == 1 || stayed_blocked
    end

    def prepare_resend(connection)
      raise outcome_unknown if ExactlyOnce.now > @deadline
      return unless @client.once_select

      @client.once_write(connection, [@client.once_select])
      reply = @client.once_read(connection, nil)
      raise reply if reply.is_a?(StandardError)
    end

    def exchange(connection)
      @releases = Releases.of(@client.once_address)
      releases = @releases.take
      @sends += 1
      answered = []
      begin
        @client.once_write(connection, releases + @pending.flat_map(&:frames))
        releases.each { @releases.on_reply(@client.once_read(connection, nil)) }
        last = @replies.size - 1
        @pending.each do |request|
          last += request.commands.size
          @client.once_has_waited ||= request.token && BLOCKING.match?(request.name)
          replies = request.frames.map { @client.once_read(connection, @timeouts[last]) }
          @client.once_pause if request.unknown_to_server?(replies)
          answered << [request, replies, request.refusal(replies, @sends > 1)]
        end
      ensure
        refusal = settle(answered)
      end
      raise refusal if refusal
    end

    # Keeps the replies that are final, and returns the error at which the next attempt begins.
    def settle(answered)
      final = answered.take_while { |_, _, refusal| !refusal }
      # To resend a request after a later write has taken effect would reorder them.
      if answered.drop(final.size).any? { |request, _, refusal| request.token && !refusal }
        @stopped = @sends > 1 || answered.size < @pending.size
        final = answered unless @stopped
      end
      final.each { |answer| keep(*answer) }
      @pending = @pending.drop(final.size)
      answered[final.size]&.last
    end

    def keep(request, replies, refusal)
      @replies.concat(request.without_token(replies))
      error = replies.last if replies.last.is_a?(StandardError)
      @client.once_select = request.commands.first if request.name == 'SELECT' && !error
      return unless request.token

      request.leave_token if @sends > 1 && error&.message&.start_with?('NOSCRIPT')
      # A late copy of a request that was sent twice would run after the release.
      @releases.add(request.token) if @sends == 1 && !refusal
    end
  end

  # The part of the hook that both libraries share.
  module Client
    attr_accessor :once_select, :once_has_waited, :once_idle

    # Returns the replies, or the result of the block, which makes the call as without the hook.
    def once_call(commands, timeouts, raise_errors: true, &unhooked)
      @once_transaction = nil if @once_transaction && !connected?
      requests = Request.split(commands) unless @once_transaction || once_paused?
      return once_track(commands, &unhooked) unless requests

      replies = Call.new(self, requests, timeouts).run
      # An ordinary Redis has run no write, so the call is made again, unless it has changed the database.
      return once_track(commands, &unhooked) if once_paused? && requests.none? { |request| request.name == 'SELECT' }

      error = replies.find { |reply| reply.is_a?(StandardError) } if raise_errors
      error ? raise(error) : replies
    end

    def once_pause = @once_paused_until = ExactlyOnce.now + 60 # the address may lead to a node by then
    def once_paused? = @once_paused_until && ExactlyOnce.now < @once_paused_until

    # Waits for no reply, so that a silent node holds up no close.
    def once_release(connection)
      pid, releases = once_idle
      self.once_idle = nil
      frames = pid == Process.pid && connected? ? releases.take(closing: true) : []
      once_write(connection, frames) unless frames.empty?
    rescue StandardError
      nil # the replies then expire
    end

    # The library would reconnect silently, and run the transaction without its WATCH.
    def connect = @once_needs_connection ? raise(once_error('Connection lost after WATCH or MULTI')) : super

    # Follows WATCH, and a MULTI without a block, which a resend on a new connection would lose.
    def once_track(commands)
      @once_needs_connection = @once_transaction && ExactlyOnce.name_of(commands.first.to_a) != 'UNWATCH'
      yield
    ensure
      @once_needs_connection = false
      commands.each do |command|
        case ExactlyOnce.name_of(command)
        when 'MULTI' then @once_transaction = :queuing
        when 'WATCH' then @once_transaction ||= :watching
        when 'UNWATCH' then @once_transaction = nil if @once_transaction == :watching
        when 'EXEC', 'DISCARD', 'RESET' then @once_transaction = nil
        end
      end
    end
  end

  # redis-rb 4, which Sidekiq uses up to version 6. Reconnection is off during its handshake.
  module RedisRb4
    include Client

    def self.install
      ::Redis::Client.prepend(self)
      ::Redis::Cluster.prepend(Module.new do
        def initialize(*) = raise(ArgumentError, 'exactly_once.rb does not support cluster clients')
      end)
    end

    def call(command, &block)
      return super unless @reconnect

      reply = once_call([command], []) { [super(command, &nil)] }.first
      block && reply != 'QUEUED' ? yield(reply) : reply
    end

    def call_with_timeout(command, extra_timeout, &block)
      return super unless @reconnect

      wait = extra_timeout.zero? ? 0 : timeout + extra_timeout
      reply = once_call([command], [wait]) { [super(command, extra_timeout, &nil)] }.first
      block && reply != 'QUEUED' ? yield(reply) : reply
    end

    def call_pipelined(pipeline) = @reconnect ? once_call(pipeline.commands, pipeline.timeouts) { super } : super

    def disconnect
      once_release(connection) if @pending_reads.zero?
      super
    end

    # The library disconnects after any exception, and a new connection may reach another node.
    def once_connected = without_reconnect { ensure_connected { yield connection } }
    def once_read(_connection, wait) = wait ? with_socket_timeout(wait) { read } : read
    def once_address = location
    def once_error(message) = ::Redis::CannotConnectError.new(message)

    def once_write(_connection, frames)
      frames.each do |frame|
        at = frame.first == 'RAFT.ONCE' ? 2 : 0
        write(command_map.key?(frame[at]) ? frame.dup.tap { |copy| copy[at] = command_map[frame[at]] } : frame)
      end
    end

    def once_lost?(error, _command, _timeout)
      [::Redis::BaseConnectionError, SystemCallError, IOError].any? { |kind| error.is_a?(kind) } ||
        error.class.name == 'OpenSSL::SSL::SSLError'
    end
  end

  # redis-client, which redis-rb uses from version 5 on, and Sidekiq from version 7 on.
  module RedisClientGem
    include Client

    # Stands in for the connection of one call.
    Connection = Struct.new(:client, :unhooked) do
      def measure_round_trip_delay = unhooked.call(&:measure_round_trip_delay)

      def call(command, timeout)
        client.once_call([command], [timeout]) { [unhooked.call { |raw| raw.call(command, timeout) }] }.first
      end

      def call_pipelined(commands, timeouts, exception: true)
        client.once_call(commands, timeouts || [], raise_errors: exception) do
          unhooked.call { |raw| raw.call_pipelined(commands, timeouts, exception: exception) }
        end
      end
    end

    def self.install
      ExactlyOnce.check_version('redis-client', ::RedisClient::VERSION, '~> 0.22')
      raise LoadError, 'exactly_once.rb does not support cluster clients' if defined?(::RedisClient::Cluster)

      ::RedisClient.prepend(self)
    end

    def close
      once_release(@raw_connection)
      super
    end

    def once_connected
      finished = false
      ensure_connected(retryable: false) { |connection| yield connection }
      finished = true
    ensure
      # A new connection has no unread replies, and may reach another node.
      close unless finished
      config.reset if !finished && config.sentinel?
    end

    def once_write(connection, frames) = connection.write_multi(frames)
    def once_read(connection, wait) = connection.read(connection.connection_timeout(wait))
    def once_address = config.server_url
    def once_error(message) = ::RedisClient::CannotConnectError.new(message)

    # With blocking_call, a timeout is the usual way to end a wait that has no limit of its own.
    def once_lost?(error, command, timeout)
      error = error.cause while defined?(::Redis::BaseError) && error.is_a?(::Redis::BaseError) # from redis-rb 5.4.1
      ends_wait = error.is_a?(::RedisClient::ReadTimeoutError) && timeout && command.last == '0'
      error.is_a?(::RedisClient::ConnectionError) && !ends_wait
    end

    private

    def ensure_connected(retryable: true, &block)
      return super unless block && retryable && !@disable_reconnection

      yield Connection.new(self, ->(&inner) { super(retryable: true, &inner) })
    end
  end
end
