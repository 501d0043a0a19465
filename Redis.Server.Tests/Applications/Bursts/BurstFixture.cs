using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Applications;

/// <summary>Where a test's clients connect.</summary>
internal enum BurstTarget
{
    Leader,
    Followers,

    /// <summary>A real Redis 8.8, which shows that the test is fair.</summary>
    Redis,
}

/// <summary>Runs the same test against a simulated cluster or a real Redis.</summary>
internal abstract class BurstFixture(BurstTarget target) : FreshSimulation
{
    private readonly List<IDisposable> _connections = [];
    private RealRedis? _redis;

    [SetUp]
    public async Task StartRedisAsync() => _redis =
        target == BurstTarget.Redis ? await RealRedis.StartAsync(RealRedis.Redis8, ClientProfile.Plain) : null;

    [TearDown]
    public void Disconnect()
    {
        _connections.ForEach(connection => connection.Dispose());
        _connections.Clear();
        _redis?.Dispose();
        _redis = null;
    }

    protected Connection Connect()
    {
        if (_redis is not null)
        {
            TestClient real = _redis.ConnectAsync().GetAwaiter().GetResult();
            _connections.Add(real);
            return new Connection(
                requests => real.SendAsync(TestClient.Encode(requests)).GetAwaiter().GetResult(),
                () => ReadOrEndAsync(real).GetAwaiter().GetResult(), real.EndSending);
        }

        SimulatedNode node = target == BurstTarget.Leader ? Cluster.Leader : Cluster.Followers[_connections.Count % 2];
        SimulatedClient client = node.Connect();
        _connections.Add(client);
        return new Connection(requests => client.Send(requests), () =>
        {
            Cluster.RunUntil(() => client.Available > 0 || client.IsClosed);
            return client.Available > 0 ? client.ReadReply() : null;
        }, client.Socket!.ShutdownSend);
    }

    /// <summary>Lets at least this much time pass.</summary>
    protected void Pass(int milliseconds)
    {
        if (_redis is null)
            Cluster.RunFor(milliseconds);
        else
            Thread.Sleep(milliseconds);
    }

    private static async Task<Reply?> ReadOrEndAsync(TestClient client)
    {
        try
        {
            return await client.ReadAsync();
        }
        catch (EndOfStreamException)
        {
            return null;
        }
    }

    /// <param name="Send">Sends requests in one segment.</param>
    /// <param name="Read">Returns the next reply, or null at the end of the stream.</param>
    /// <param name="EndSending">Closes the sending side.</param>
    protected sealed record Connection(Action<IEnumerable<Request>> Send, Func<Reply?> Read, Action EndSending)
    {
        public Reply Call(params string[] words)
        {
            Send([new Request(words)]);
            return Read()!;
        }
    }
}
