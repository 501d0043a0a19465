using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>A simulated cluster and a proxy, which starts at its first use and prefers node 2, a follower.</summary>
internal abstract class ProxySimulation : FreshSimulation
{
    protected const string Unknown = "-TIMEOUT outcome unknown";
    protected const string NoEffect = "-TRYAGAIN the node did not answer, and the request has had no effect";
    protected const string Overtaken = "-TRYAGAIN the node did not answer, and a later write";

    private SimulatedProxy? _proxy;

    protected SimulatedProxy Proxy
    {
        get => _proxy ??= Started(new SimulatedProxy(Cluster, null, 2, 3, 1));
        set => _proxy = Started(value);
    }

    protected SimulatedNode Node => Proxy.CurrentNode!;

    [SetUp]
    public void StartCluster() => Restart("");

    /// <summary>Replaces the cluster by one with these options.</summary>
    protected void Restart(string options) => Restart(new ClusterSettings { Options = options });

    protected void Restart(ClusterSettings settings)
    {
        Stop();
        _proxy = null;
        Cluster = SimulatedCluster.Start(settings);
    }

    /// <summary>A client whose link to the node is established, and that has run these commands.</summary>
    protected SimulatedClient Connect(params string[] commands)
    {
        SimulatedClient client = Proxy.Connect();
        foreach (string command in commands.DefaultIfEmpty("PING"))
            Assert.That(client.Call(command), Does.Not.StartWith("-"), command);

        return client;
    }

    /// <summary>Lets the node run the calls, and crash before a reply has reached the proxy.</summary>
    protected void SendAndCrash(SimulatedClient client, params string[] calls)
    {
        SendUnanswered(client, calls);
        Node.Crash();
    }

    protected void SendUnanswered(SimulatedClient client, params string[] calls)
    {
        Proxy.LoseReplies(Node);
        client.Send(calls);
        Cluster.RunFor(60);
    }

    protected static string[] Read(SimulatedClient client, int count) =>
        [.. Enumerable.Range(0, count).Select(_ => client.Read())];

    protected void AssertClosed(SimulatedClient client)
    {
        Cluster.RunUntil(() => client.IsClosed, TimeSpan.FromSeconds(3));
        Assert.That(client.Available, Is.Zero, "replies before the close");
    }

    protected TimeSpan TimeOf(Action action)
    {
        TimeSpan start = Cluster.Now;
        action();
        return Cluster.Now - start;
    }

    private SimulatedProxy Started(SimulatedProxy proxy)
    {
        Cluster.RunFor(700);
        return proxy;
    }
}
