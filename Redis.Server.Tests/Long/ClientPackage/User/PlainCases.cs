using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using StackExchange.Redis.Configuration;
using static User.Given;

namespace User;

/// <summary>Each public method is a test, in a process of its own, with nodes that need no TLS and no login.</summary>
public static class PlainCases
{
    public static void ThePackage_HasOnePublicMethod_AndNeedsNoOtherPartOfTheServer()
    {
        System.Reflection.Assembly package = typeof(RedisOnRaftExtensions).Assembly;

        Assert.That(package.GetExportedTypes().Single().GetMethods().Where(one => one.IsStatic), Has.One.Items);
        Assert.That(package.GetReferencedAssemblies().Select(one => one.Name),
            Has.All.Match(@"^(System|Microsoft\.(Win32|Extensions\.Logging)|StackExchange\.Redis$)"));
    }

    public static void TheLibrary_SeesOneStandaloneServer()
    {
        ConfigurationOptions options = Parse($"{Nodes},serviceName=mymaster,resolveDns=true");
        using ConnectionMultiplexer redis = ConnectionMultiplexer.Connect(options);

        Assert.That(redis.GetDatabase().StringIncrement(NewKey()), Is.EqualTo(1));
        Assert.That(redis.GetServers().Single(), Has.Property("ServerType").EqualTo(ServerType.Standalone));
        Assert.That(redis.GetServers().Single().IsReplica, Is.False);
        Assert.That(options.ToString(), Does.Not.Contain("127.0.0.1"), "a connection string would lose the tunnel");
    }

    public static async Task AWriteWhoseReplyIsLost_RunsOnce_InBothProtocols()
    {
        foreach (string protocol in (string[])["resp2", "resp3"])
        {
            using Relay relay = new();
            using ConnectionMultiplexer redis = Connect($"{relay.Address},protocol={protocol},defaultDatabase=3");
            string key = NewKey();
            relay.CutAfterNextIncrement();

            Assert.That(await redis.GetDatabase().StringIncrementAsync(key), Is.EqualTo(1));
            Assert.That(relay.Requests.Split("\nRAFT.ONCE\r"), Has.Length.EqualTo(3), "it was sent twice");
            Assert.That((int)redis.GetDatabase(3).StringGet(key), Is.EqualTo(1));
            Assert.That($"{redis.GetServers().Single().Protocol}", Is.EqualTo(protocol).IgnoreCase);
        }
    }

    public static async Task TheLossOfAllConnections_IsInvisibleToTheLibrary()
    {
        foreach (string protocol in (string[])["resp2", "resp3"])
        {
            using Relay relay = new();
            using ConnectionMultiplexer redis = Connect($"{relay.Address},protocol={protocol}");
            await redis.GetDatabase().PingAsync();
            relay.Dispose();
            relay.Restart();

            Assert.That(await redis.GetDatabase().StringIncrementAsync(NewKey()), Is.EqualTo(1));
            Assert.That(relay.Requests, Does.Not.Contain("SUBSCRIBE"));
            Assert.That(redis.GetCounters().Interactive.SocketCount, Is.EqualTo(1));
        }
    }

    public static async Task LargeValuesAndMessages_Pass()
    {
        using ConnectionMultiplexer redis = Connect(Nodes);
        byte[] value = System.Security.Cryptography.RandomNumberGenerator.GetBytes(8 << 20);
        RedisChannel channel = RedisChannel.Literal(NewKey());
        ChannelMessageQueue messages = await redis.GetSubscriber().SubscribeAsync(channel);

        redis.GetDatabase().StringSet("large", value);
        await redis.GetSubscriber().PublishAsync(channel, "hello");

        Assert.That(value.SequenceEqual((byte[])redis.GetDatabase().StringGetDelete("large")!));
        Assert.That((string?)(await messages.ReadAsync()).Message, Is.EqualTo("hello"));
    }

    public static void OnlyDefaultTimeouts_AreRaised()
    {
        Assert.That(Timeouts(Parse(Nodes)), Is.EqualTo((25_000, 25_000, 5000)));
        Assert.That(Timeouts(Parse($"{Nodes},syncTimeout=5000")), Is.EqualTo((5000, 5000, 5000)));
        Assert.That(Timeouts(Parse($"{Nodes},asyncTimeout=700,connectTimeout=9")), Is.EqualTo((25_000, 700, 9)));
        Assert.That(Timeouts(Parse(Nodes).Apply(late => late.SyncTimeout = 800).UseRedisOnRaft()),
            Is.EqualTo((800, 800, 5000)));

        static (int, int, int) Timeouts(ConfigurationOptions options) =>
            (options.SyncTimeout, options.AsyncTimeout, options.ConnectTimeout);
    }

    public static async Task EndpointsAfterTheLine_AreNodesToo()
    {
        using Relay relay = new();
        using Relay dead = new();
        dead.Dispose();
        ConfigurationOptions[] all = [new ConfigurationOptions().UseRedisOnRaft(), Parse(dead.Address), Parse(Nodes)];
        all[2].EndPoints.Clear();
        foreach (ConfigurationOptions options in all)
        {
            options.EndPoints.Add(relay.Address);
            await AssertServesAsync(options);
        }

        Assert.That(relay.Requests.Split("RAFT.ONCE"), Has.Length.EqualTo(1 + all.Length));
    }

    public static async Task AnEndpointWithoutAPort_HasTheLibrarysDefault()
    {
        foreach ((string settings, int port) in new[] { ("", 6379), (",ssl=true", 6380) })
        {
            // The callback fails before anything connects to that port.
            ConcurrentQueue<EndPoint> dialed = new();
            ConfigurationOptions options = Parse($"127.0.0.1{settings}");
            options.BeforeSocketConnect = (node, _, socket) =>
            {
                socket.NoDelay = true;
                dialed.Enqueue(node);
                throw new SocketException((int)SocketError.ConnectionRefused);
            };

            await Assert.ThatAsync(() => ConnectionMultiplexer.ConnectAsync(options), Throws.Exception);
            Assert.That(dialed.Distinct(), Is.EqualTo(new[] { new IPEndPoint(IPAddress.Loopback, port) }));
        }
    }

    public static async Task Options_ServeSeveralMultiplexers_AlsoAsAClone_AndAfterASecondLine()
    {
        ConfigurationOptions options = Parse(Nodes).UseRedisOnRaft();
        using (ConnectionMultiplexer first = ConnectionMultiplexer.Connect(options))
        {
            await AssertServesAsync(options);
            await AssertServesAsync(options.Clone());
            await AssertServesAsync(options.Clone().UseRedisOnRaft());
            Assert.That(first.GetDatabase().StringIncrement(NewKey()), Is.EqualTo(1));
        }

        await AssertServesAsync(options);
    }

    public static async Task ACloneWithOtherNodes_NeverReachesThoseOfItsOriginal()
    {
        using Relay original = new();
        ConfigurationOptions clone = Parse(original.Address).Clone();
        clone.EndPoints.Clear();
        clone.EndPoints.Add(IPAddress.Loopback, Ports[1]);

        AssertRefused(clone, "Call it on the clone");
        await AssertServesAsync(clone.UseRedisOnRaft());
        Assert.That(original.Requests, Is.Empty);
    }

    public static void AnotherTunnelOrAUnixSocket_IsRefused_AndNothingChanges()
    {
        ConfigurationOptions tunnelled = ConfigurationOptions.Parse(Nodes);
        tunnelled.Tunnel = Tunnel.HttpProxy(new IPEndPoint(IPAddress.Loopback, Ports[0]));
        foreach (ConfigurationOptions options in new[] { tunnelled, ConfigurationOptions.Parse("!node.sock,ssl=true") })
        {
            string before = options.ToString();
            Assert.That(() => options.UseRedisOnRaft(), Throws.TypeOf<NotSupportedException>());
            Assert.That(options.ToString(), Is.EqualTo(before));
        }
    }

    public static void AServerThatIsNoNode_IsNamedInTheException()
    {
        using TcpListener redis = new(IPAddress.Loopback, 0);
        redis.Start();
        _ = Task.Run(async () =>
        {
            while (true)
                await (await redis.AcceptSocketAsync()).SendAsync("-ERR unknown command 'RAFT.PROXY'\r\n"u8.ToArray());
        });

        AssertRefused(Parse($"{redis.LocalEndpoint}"), "not a node of Redis on Raft");
    }

    public static async Task WithNoNodeUp_ConnectFails_AndTheLogSaysWhy()
    {
        using Relay relay = new();
        relay.Dispose();
        ListLogger log = new();
        ConfigurationOptions options = ConfigurationOptions.Parse($"{relay.Address},connectTimeout=10000");

        AssertRefused(options.UseRedisOnRaft(log), "abortConnect=false");

        Assert.That(log.Lines, Has.Some.StartsWith($"Cannot use {relay.Address}"));
        relay.Restart();
        await AssertServesAsync(options);
    }

    /// <summary>The time of Connect cannot show this, because the library sometimes misses a quick failure.</summary>
    public static async Task WithNoNodeUp_TheTunnelCloses_LongBeforeTheOutageTimeout()
    {
        using Relay relay = new();
        relay.Dispose();
        ConfigurationOptions options = ConfigurationOptions.Parse(relay.Address).UseRedisOnRaft();
        (Tunnel tunnel, EndPoint cluster) = (options.Tunnel!, options.EndPoints.Single());
        using Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        await socket.ConnectAsync((await tunnel.GetSocketConnectEndpointAsync(cluster, default))!);
        using Stream stream =
            (await tunnel.BeforeAuthenticateAsync(cluster, ConnectionType.Interactive, socket, default))!;

        await stream.WriteAsync("*1\r\n$4\r\nPING\r\n"u8.ToArray());

        Assert.That(await stream.ReadAsync(new byte[1]).AsTask().WaitAsync(TimeSpan.FromSeconds(10)), Is.Zero);
    }

    public static async Task WithoutAbortConnect_ItServesOnceANodeIsUp_AndAgainAfterALongOutage()
    {
        using Relay relay = new();
        relay.Dispose();
        using ConnectionMultiplexer redis = Connect($"{relay.Address},abortConnect=false");
        string key = NewKey();
        for (int outage = 1; outage <= 2; outage++)
        {
            await UntilAsync("the library to see the outage", () => !redis.IsConnected);
            await Task.Delay(TimeSpan.FromSeconds(2)); // in which it tries to reconnect
            Assert.That(redis.IsConnected, Is.False);
            relay.Restart();
            await UntilAsync("the library to reconnect", () => redis.IsConnected);
            Assert.That(await redis.GetDatabase().StringIncrementAsync(key), Is.EqualTo(outage));
            relay.Dispose();
        }
    }

    public static async Task AfterADispose_TheLastTokenIsReleased_AndNothingRuns()
    {
        using Relay relay = new();
        int sockets = CountSockets();
        foreach (bool allowsCommandsToComplete in (bool[])[true, false])
        {
            ConnectionMultiplexer redis = Connect(relay.Address);
            redis.GetDatabase().StringIncrement(NewKey());
            string token = relay.Requests.Split("RAFT.ONCE\r\n")[^1].Split("\r\n")[1];
            redis.Close(allowsCommandsToComplete);

            await AssertNothingRunsAsync(sockets);
            Assert.That(relay.Requests.Split("RAFT.RELEASE")[^1], Does.Contain(token));
        }
    }

    public static async Task AfterADisposeInAnOutage_NothingRuns()
    {
        using Relay relay = new();
        int sockets = CountSockets() - 1;
        ConnectionMultiplexer redis = Connect($"{relay.Address},syncTimeout=2000");
        relay.Dispose();
        Task pending = redis.GetDatabase().StringIncrementAsync(NewKey());
        redis.Dispose();

        await Assert.ThatAsync(() => pending.WaitAsync(Limit), Throws.Exception.Not.TypeOf<TimeoutException>());
        await AssertNothingRunsAsync(sockets);
    }

    /// <summary>The test that runs this checks the nodes.</summary>
    public static void AProgramThatExitsAtOnce_LeavesNoReplyStored() =>
        Assert.That(Connect(Nodes).GetDatabase().StringIncrement(NewKey()), Is.EqualTo(1));

    public static async Task SynchronousCallers_ThatStarveTheThreadPool_AreServedOnce()
    {
        const int Callers = 12;
        const int Calls = 20;
        ListLogger log = new();
        using ConnectionMultiplexer redis =
            ConnectionMultiplexer.Connect(ConfigurationOptions.Parse(Nodes).UseRedisOnRaft(log));
        string key = NewKey();

        await Task.WhenAll(Enumerable.Range(0, Callers).Select(_ => Task.Run(() =>
        {
            for (int i = 0; i < Calls; i++)
                redis.GetDatabase().StringIncrement(key);
        })));

        Assert.That((int)redis.GetDatabase().StringGet(key), Is.EqualTo(Callers * Calls));
        Assert.That(log.Lines, Has.None.StartsWith("Moving"));
    }

#if VERSION_3
    public static void WithDedicatedThreads_Calls_NeedNoThreadPool()
    {
        ConnectionMultiplexer.SetFeatureFlag("DedicatedThreads", true);
        using ConnectionMultiplexer redis = Connect(Nodes);
        string key = NewKey();
        redis.GetDatabase().StringIncrement(key);
        ThreadPool.SetMinThreads(2, 2);
        Assert.That(ThreadPool.SetMaxThreads(2, 2));
        for (int i = 0; i < 100; i++)
            ThreadPool.QueueUserWorkItem(_ => Thread.Sleep(Timeout.Infinite));

        for (int i = 2; i <= 20; i++)
            Assert.That(redis.GetDatabase().StringIncrement(key), Is.EqualTo(i));

        redis.GetDatabase().StringSet(key, new byte[4 << 20]);
        Assert.That(redis.GetDatabase().StringGetDelete(key).Length(), Is.EqualTo(4 << 20));
        Environment.Exit(0); // closing the multiplexer may need the pool
    }
#endif

    private static ConfigurationOptions Parse(string text) => ConfigurationOptions.Parse(text).UseRedisOnRaft();

    private static ConnectionMultiplexer Connect(string text) => ConnectionMultiplexer.Connect(Parse(text));
}
