using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Memory;

/// <summary>Eviction beside moving slots, reservations, deferred writes and faulty links; client eviction.</summary>
internal sealed class EvictionGuardTests()
    : FreshSimulation("--maxmemory 10000000 --maxmemory-policy allkeys-lfu --lfu-log-factor 0 --lfu-decay-time 0")
{
    // The most data beside which a write fits.
    private const long NoSpace = -1, AmpleSpace = 1L << 40;

    [Test]
    public void TheKeysOfAMovingSlot_AreNotEvenProposed()
    {
        using SimulatedShards shards = new(
            new ClusterSettings { Nodes = 1, Options = "--maxmemory-policy allkeys-random" }, "0:8191", "8192:16383");
        shards.LinkAll();
        SimulatedNode source = shards[0].Nodes[0];
        source.Connect().Pipeline("SET b moving", "SET c settled");
        shards.Reshard([KeySlot.Of("b"u8)], to: 1, isInterrupted: () => !shards[0].State.Guard.IsSettled("b"u8));

        source.Call("CONFIG SET maxmemory 1");
        shards.Cluster.RunFor(500);
        long index = source.LastIndex;
        shards.Cluster.RunFor(200);

        Assert.That((source.Call("KEYS *"), source.LastIndex), Is.EqualTo(("[b]", index)));
    }

    [Test]
    public void AnEvictedKey_DoesNotReturnWithItsReservedElement()
    {
        Cluster[2].Connect().Send("BLPOP jobs 0");
        WaitForBlocked(Cluster[2], 1);
        Cluster.Converge();
        Cluster[2].Pause();
        Cluster[1].Connect().Pipeline("RPUSH jobs a b", "CONFIG SET maxmemory 1");
        Cluster.RunUntil(() => Cluster[1].Server.Context.Databases.EvictedKeys == 1);
        Cluster[1].Call("CONFIG SET maxmemory 0");
        Assert.That(Cluster[1].Server.Context.Databases.Blocked.Reservations.Count, Is.EqualTo(1));

        Cluster.RunUntil(() => Cluster[1].Server.Context.Databases.Blocked.Reservations.Count == 0);

        Assert.That(Cluster[1].Call("LRANGE jobs 0 -1"), Is.EqualTo("[]"));
    }

    [Test]
    public void ADeferredWriteThatIsNotRetried_StopsLoweringTheTarget()
    {
        DeferredWrites writes = new(Cluster[1].Server.Context);
        Assert.That(After(0, () => writes.TryAdmit(default, NoSpace, 1, "large"u8)), Is.False);

        Assert.That(After(400, IsDeferring));
        Assert.That(After(200, IsDeferring), Is.False);

        bool IsDeferring()
        {
            writes.Update(appliedIndex: 0);
            return writes.IsDeferring;
        }
    }

    [Test]
    public void ADeferredWrite_IsOvertakenOnlyBriefly_AndNoWriteWaitsOnceEvictionStalls()
    {
        DeferredWrites writes = new(Cluster[1].Server.Context);
        bool Large() => writes.TryAdmit(default, NoSpace, 1, "large"u8);
        bool Small() => writes.TryAdmit(default, AmpleSpace, 1, "small"u8);
        bool Late() => writes.TryAdmit(default, NoSpace, 1, "late"u8);

        Assert.That((After(0, Large), After(40, Small)), Is.EqualTo((false, true)));
        Assert.That((After(20, Small), After(0, Large), After(900, Large)), Is.EqualTo((false, false, false)));
        Assert.That((After(200, Late), After(0, Large), After(0, Small)), Is.EqualTo((true, true, true)));
        Assert.That(writes.IsDeferring, Is.False);
    }

    [Test]
    public void AfterAStallOfEvictionHasEnded_WritesWaitAgain()
    {
        DeferredWrites writes = new(Cluster[1].Server.Context);
        bool Large() => writes.TryAdmit(default, NoSpace, 1, "large"u8);
        bool Small() => writes.TryAdmit(default, AmpleSpace, 1, "small"u8);

        for (int round = 0; round < 2; round++)
            Assert.That((After(0, Large), After(1100, Large), After(0, Small)), Is.EqualTo((false, true, true)));
    }

    [Test]
    public void OfTwoDeferredWrites_TheOneThatIsLeft_SetsTheTarget()
    {
        DeferredWrites writes = new(Cluster[1].Server.Context);
        After(0, () => writes.TryAdmit(default, NoSpace, 1, "first"u8));
        After(0, () => writes.TryAdmit(default, NoSpace - 1, 1, "second"u8));
        Assert.That(writes.Target, Is.EqualTo(NoSpace - 1));

        writes.Forget("second"u8);
        Assert.That((writes.Target, writes.IsDeferring), Is.EqualTo((NoSpace, true)));
        writes.Forget("first"u8);
        Assert.That(writes.IsDeferring, Is.False);
    }

    [Test]
    public void ForgettingAWriteThatNeverWaited_KeepsTheDeferredOne()
    {
        DeferredWrites writes = new(Cluster[1].Server.Context);
        After(0, () => writes.TryAdmit(default, NoSpace, 1, "large"u8));

        writes.Forget("other"u8);

        Assert.That((writes.Target, writes.IsDeferring), Is.EqualTo((NoSpace, true)));
    }

    [Test]
    public void AfterABrokenConnection_ReadsAreReportedAgain()
    {
        Cluster[1].Call("SET key value");
        ReadAtNode2("key", 300);
        Cluster.Network.Reset(2, 3);
        Cluster.RunFor(1000);
        ReadAtNode2("key", 300);
        ReadAtNode2("key", 300);

        Assert.That(Cluster[3].Call("OBJECT FREQ key"), Is.EqualTo("8"));
    }

    [Test]
    public void ReadsDuringASlowReport_AreReportedAfterIt()
    {
        Cluster[1].Call("MSET a 1 b 1");
        ReadAtNode2("a", 200);
        Cluster.Network.Cut(3, 2);
        ReadAtNode2("a", 200);
        ReadAtNode2("b", 200);
        Assert.That(Cluster[3].Connect().Pipeline("OBJECT FREQ a", "OBJECT FREQ b"), Is.EqualTo(["7", "5"]));

        Cluster.Network.Heal();
        Cluster.RunFor(300);

        Assert.That(Cluster[3].Call("OBJECT FREQ b"), Is.EqualTo("6"));
    }

    /// <summary>Of 200 reports of 5,400 bytes, one is in flight, and 195 fill the queue of 1 MiB.</summary>
    [Test]
    public void ReportsBeyondAFullQueue_AreDropped_OnlyForTheSlowMember()
    {
        string keys = WriteManyKeys();
        ReadAtNode2(keys, 200);
        Cluster.Network.Cut(3, 2);
        for (int report = 0; report < 200; report++)
            ReadAtNode2(keys, 0);

        Cluster.Network.Heal();
        Cluster.RunFor(1000);

        Assert.That(Cluster.Nodes.Select(node => node.Call("OBJECT FREQ 0")), Is.EqualTo(["206", "206", "202"]));
    }

    [Test]
    public void ALongReport_DoesNotWaitForATick()
    {
        string keys = WriteManyKeys();
        for (int count = 6; count <= 8; count++)
        {
            ReadAtNode2(keys, 15);
            Assert.That(Cluster[1].Call("OBJECT FREQ 0"), Is.EqualTo($"{count}"));
        }
    }

    [Test]
    public void APolicyWithoutReports_IgnoresALateOne_AndClosesTheirConnections()
    {
        ReadAtNode2(WriteManyKeys(), 300);
        long sent = Cluster.Network.BytesSent(2, 3);
        Cluster.Network.Delay(2, 3, TimeSpan.FromMilliseconds(200));
        ReadAtNode2("0", 100);

        Cluster[1].Call("CONFIG SET maxmemory-policy noeviction");
        Cluster.RunFor(1500);

        Assert.That(Cluster.Network.BytesSent(2, 3), Is.LessThan(sent), "only open connections count");
    }

    [Test]
    public void AboveMaxmemoryClients_TheLargestIsClosed_UnlessExempt([Values("1000000", "10%")] string limit)
    {
        SimulatedClient[] clients = [Queue(10, "off"), Queue(40, "off"), Queue(60, "on")];

        Assert.That(Cluster[1].Call($"CONFIG SET maxmemory-clients {limit}"), Is.EqualTo("OK"));
        Cluster.RunFor(300);

        Assert.That(clients.Select(client => client.IsClosed), Is.EqualTo([false, true, false]));

        SimulatedClient Queue(int writes, string isExempt)
        {
            SimulatedClient client = Cluster[1].Connect();
            client.Pipeline($"CLIENT NO-EVICT {isExempt}", "MULTI");
            for (int i = 0; i < writes; i++)
                client.Call($"SET key {new string('x', 10_000)}");

            return client;
        }
    }

    private string WriteManyKeys()
    {
        Cluster[1].Call($"MSET {string.Join(' ', Enumerable.Range(0, 600).Select(key => $"{key} v"))}");
        return string.Join(' ', Enumerable.Range(0, 600));
    }

    private void ReadAtNode2(string keys, int thenMilliseconds)
    {
        Cluster[2].Call($"MGET {keys}");
        Cluster.RunFor(thenMilliseconds);
    }

    /// <summary>Runs inside a node, whose clock is simulated.</summary>
    private bool After(int milliseconds, Func<bool> step)
    {
        bool? result = null;
        Cluster.RunFor(milliseconds);
        Cluster[1].Post(() => result = step());
        Cluster.RunUntil(() => result is not null);
        return result!.Value;
    }
}
