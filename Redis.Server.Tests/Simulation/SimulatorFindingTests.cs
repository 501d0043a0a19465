using System.Text;
using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Effects;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Simulation;

/// <summary>Faults that generated schedules have found, each as a short script.</summary>
public sealed class SimulatorFindingTests
{
    [Test]
    public void AScriptThatLosesItsMajority_FailsOnlyPlainRequestsAtTheDeadline([Values(1, 60_000)] int busyThreshold)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new() { Options = $"--raft.proxy-response-timeout 4000 --busy-reply-threshold {busyThreshold}" });
        SimulatedNode node = cluster[1];
        using SimulatedClient caller = node.Connect(), writer = node.Connect(), reader = node.Connect();
        using SimulatedClient worker = node.Connect(), subscriber = node.Connect();
        worker.Send("BLPOP jobs 0");
        subscriber.Call("SUBSCRIBE news");
        cluster.RunFor(100);
        long script = node.LastIndex + 1;
        caller.Send("EVAL \"redis.call('incr', 'n') redis.call('info', 'keyspace') return redis.call('incr', 'n')\" 0");
        cluster.RunUntil(() => node.LastIndex > script); // the leader has proposed its answer
        cluster.Network.Partition(1);
        writer.Send("SET k v");
        reader.Send("GET n");

        cluster.RunFor(4500);

        Assert.That(new[] { worker, caller }.Select(one => (one.Available, one.IsClosed)), Has.All.EqualTo((0, false)));
        Assert.That(writer.Read(TimeSpan.Zero), Does.StartWith("-TIMEOUT not committed"));
        Assert.That((writer.IsClosed, subscriber.IsClosed), Is.EqualTo((true, false)));
        Assert.That(reader.Read(TimeSpan.Zero), Does.StartWith("-BUSY"));

        cluster.Network.Heal();
        cluster.RunFor(5000);
        Assert.That(reader.Pipeline("GET n", "RPUSH jobs a"), Is.EqualTo((string[])["2", "1"]));
        Assert.That((caller.Read(), worker.Read()), Is.EqualTo(("2", "[jobs, a]")));
    }

    [Test]
    public void APopBehindItsClientsStalledScript_WaitsForItsElement([Values("LPOP jobs", "BLPOP jobs 1")] string pop)
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new() { Options = "--raft.proxy-response-timeout 2000" });
        SimulatedNode node = cluster[1];
        using SimulatedClient worker = node.Connect();
        worker.Call("RPUSH jobs a");
        long last = node.LastIndex;
        worker.Send("EVAL \"redis.call('incr', 'n') redis.call('info', 'keyspace') return 1\" 0", pop);
        cluster.RunUntil(() => node.Server.Context.Databases[0].Count == 2 && node.LastIndex > last + 1);
        cluster.Network.Partition(1);
        cluster.RunFor(5000);
        cluster.Network.Heal();

        Assert.That(worker.Read(), Is.EqualTo("1"));
        Assert.That(worker.Read(), Is.AnyOf("a", "[jobs, a]"));
    }

    [Test]
    public void AScriptThatIsAbandonedForASnapshot_ReachesNoReplicaAndNoWaiter([Values] bool isInTransaction)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new() { LinkDelay = TimeSpan.FromMilliseconds(10) });
        SimulatedNode follower = cluster[2];
        using SimulatedClient caller = cluster[1].Connect(), reader = follower.Connect(), watcher = follower.Connect();
        caller.Call("FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() return 1 end)\"");
        StringBuilder effects = new();
        follower.Post(() => EffectStream.Of(follower.Server.Context).EntryApplied +=
            commands => effects.Append(Encoding.Latin1.GetString(commands)));
        reader.Send("BLMOVE from to LEFT LEFT 0");
        watcher.Call("SUBSCRIBE news");
        cluster.RunFor(200);

        const string script = "EVAL \"redis.call('rpush', 'from', 'half') redis.pcall('info', 'keyspace') "
            + "redis.pcall('publish', 'news', 'inner') redis.call('del', 'from')\" 0";
        caller.Send(isInTransaction ? ["MULTI", script, "PUBLISH news later", "EXEC"] : [script]);
        cluster.RunUntil(() => follower.Server.Context.Databases[0].Count > 0); // it waits for the leader's answer
        cluster.Network.Partition(2);
        cluster.Network.Reset(1, 2);
        cluster.RunFor(200);
        cluster[1].Compact();
        cluster.Network.Heal();
        cluster.Converge();

        Assert.That(follower.Server.Host.Snapshots.ReceivedCount, Is.EqualTo(1));
        Assert.That(effects.ToString(), Does.Not.Contain("half"));
        Assert.That(Enumerable.Range(0, reader.Available).Select(_ => reader.Read()), Has.None.EqualTo("half"));
        Assert.That(watcher.Available, Is.Zero, "the script may have published before this message");

        // A failed FUNCTION RESTORE runs the libraries again, outside of any script.
        using SimulatedClient administrator = cluster[1].Connect();
        administrator.Send("FUNCTION DUMP");
        Request restore = new([[.. "FUNCTION"u8], [.. "RESTORE"u8], administrator.ReadReply().Text]);
        administrator.Send(new Request("MULTI"), restore, new("INCR", "n"), new("EXEC"));
        cluster.RunFor(200);
        Assert.That(follower.Call("GET n"), Is.EqualTo("1"));
    }

    [Test]
    public void ANodeWhoseDiskFailsAsItEntersACluster_Stops([Range(1, 4)] int step, [Values] bool joins)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedNode node = cluster.AddNode();
        (node.Arguments, node.MayFailOnDisk) = (["--raft.bootstrap", ""], true);
        node.Start();
        cluster.RunUntil(() => node.IsUninitialized);
        node.Disk.FailAt = node.Disk.Steps + step;
        using SimulatedClient client = node.Connect();

        client.Send(joins ? $"RAFT.CLUSTER JOIN {cluster[1].Address}" : "RAFT.CLUSTER INIT");

        cluster.RunUntil(() => !node.IsUp, TimeSpan.FromSeconds(5));
    }

    [Test]
    public void AClientThatIsDisconnectedForANewRole_PopsNothingWithoutAReply([Values] bool isPipelined)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        using SimulatedClient worker = cluster[2].Connect();
        Assert.That(worker.Call("ROLE"), Does.StartWith("[slave"));
        worker.Send("BLPOP jobs 0");
        if (isPipelined)
            worker.Send("LPOP jobs");

        cluster.RunFor(100);
        Assert.That(cluster[1].Call($"RAFT.TRANSFER_LEADER {cluster[2].MemberId}"), Is.EqualTo("OK"));
        cluster.RunFor(100);
        cluster[3].Call("RPUSH jobs a b");
        cluster.RunFor(2000);

        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
        Assert.That(worker.IsClosed);
        Assert.That(cluster[3].Call("LRANGE jobs 0 -1"), Is.EqualTo("[b]"));
    }

    [Test]
    public void AnAbortedReadOutsideDatabase0_GetsOneReply_OnceTheClusterIsSharded()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new() { Nodes = 1, Options = "--raft.sharding yes" });
        using SimulatedClient client = cluster[1].Connect();
        client.Pipeline("WATCH k", "SET k v");
        Assert.That(client.Call("SELECT 1"), Is.EqualTo("OK"));
        string id = new('b', 32);
        cluster.FoundsWithoutSlots = true;
        Assert.That(cluster[1].Call($"RAFT.SHARDGROUP ADD {id} 0 1 {id}00000001 10.0.0.9:6379"), Is.EqualTo("OK"));

        Assert.That(client.Pipeline("MULTI", "GET k", "EXEC", "PING")[2..], Is.EqualTo((string[])["nil", "PONG"]));
    }

    [Test]
    public void ABusyNodeThatIsStopped_DeliversThePopsBehindItsScript()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new() { Options = "--busy-reply-threshold 1" });
        using SimulatedClient worker = cluster[2].Connect();
        worker.Call("RPUSH jobs a");
        worker.Send("EVAL \"redis.call('incr', 'n') for i = 1, 500 do redis.call('info', 'keyspace') end "
            + "for i = 1, 5100000 do end for i = 1, 500 do redis.call('info', 'keyspace') end return 1\" 0",
            "LPOP jobs");
        cluster.RunUntil(() => cluster[2].BusyAt is not null);

        cluster[2].Stop();

        Assert.That((worker.Read(), worker.Read()), Is.EqualTo(("1", "a")));
    }

    [Test]
    public void AScriptBeforeAFullQueue_WaitsOnlyOnceForItsAnswers()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new() { QueueBytes = 500 });
        using SimulatedClient caller = cluster[1].Connect();

        caller.Send("EVAL \"for i = 1, 30 do redis.call('incr', 'n') redis.call('info', 'keyspace') end return 1\" 0");

        Assert.That(caller.Read(TimeSpan.FromSeconds(1)), Is.EqualTo("1"));
    }

    // The first size fills the apply queue. The second also makes the leader refuse the answer as overloaded.
    [Test]
    public void AScriptInAFullQueue_GetsItsAnswerPromptly([Values(1, 2)] int node, [Values(600, 3000)] int size)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new() { QueueBytes = 500 });
        using SimulatedClient caller = cluster[node].Connect();
        string value = new('v', size);

        caller.Send($"EVAL \"redis.call('incr', 'n') redis.call('info', 'keyspace') return 1\" 0 {value}",
            $"SET k {value}");

        TimeSpan limit = TimeSpan.FromMilliseconds(100);
        Assert.That((caller.Read(limit), caller.Read(limit)), Is.EqualTo(("1", "OK")));
    }

    [Test]
    public void AClientWithTheNodesNewPassword_GetsItsRightsOnceItsNodeHasCaughtUp()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new() { Options = "--requirepass old" });
        cluster[3].WithholdEntries();
        cluster[1].Connect().Pipeline("AUTH old", "ACL SETUSER default >new");
        cluster[3].Configure("raft.cluster-password", "new");
        using SimulatedClient client = cluster[3].Connect();
        Assert.That(client.Call("AUTH new"), Is.EqualTo("OK"));

        client.Send("SET k v");
        cluster.RunFor(100);
        cluster[3].WithholdEntries(false);

        Assert.That(client.Read(), Is.EqualTo("OK"));
    }

    [Test]
    public void AJoinRequestThatWasOvertaken_AddsNoSecondMember()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        string instance = cluster[3].Call("RAFT.NODE INSTANCE");

        Assert.That(cluster[1].Call($"RAFT.NODE ADD 0 {cluster[3].Address} {instance}"), Does.Contain("in progress"));
        Assert.That(cluster[1].Call("INFO raft"), Does.Contain("num_nodes:3"));
    }

    [Test]
    public void ANodeThatLoadsItsDataAcceptsTracking()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Converge();
        cluster[2].Compact();
        cluster[2].HeldThreads.Add("restore");
        cluster[2].Restart();
        SimulatedClient client = cluster[2].Connect();
        client.Call("HELLO 3");

        Assert.That(client.Call("CLIENT TRACKING ON"), Is.EqualTo("OK"));

        cluster[2].HeldThreads.Clear();
        Assert.That(client.Read(), Is.EqualTo("[invalidate, nil]"), "the loaded data replaces all");
        cluster.RunFor(1000);
        Assert.That(client.Call("GET k"), Is.EqualTo("nil"));
        cluster[1].Call("SET k v");
        Assert.That(client.Read(), Is.EqualTo("[invalidate, [k]]"));
    }

    [Test]
    public void ANodeThatIsCutOffSinceItsStartServesATrackingClientWhenItIsBack()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Network.Partition(2);
        cluster[2].Restart();
        cluster.RunFor(15_000);
        SimulatedClient client = cluster[2].Connect();
        Assert.That(client.Call("CLIENT TRACKING ON"), Is.EqualTo("OK"));

        cluster[2].WithholdEntries();
        cluster.Network.Heal();
        cluster.RunUntil(() => cluster[2].Server.Host.Consensus.State.Leader != 0);
        client.Send("GET k");
        cluster.RunFor(100);
        cluster[2].WithholdEntries(false);

        Assert.That(client.Read(), Is.EqualTo("nil"));
    }

    [TestCase("ACL SETUSER worker -set")]
    [TestCase("ACL DELUSER worker")]
    public void ARevocationHoldsForAWriteThatWaitsWhileItsNodeLoadsASnapshot(string revocation)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Call("ACL SETUSER worker on >pw ~* +@all");
        SimulatedClient worker = cluster[3].Connect();
        worker.Call("AUTH worker pw");
        cluster.Network.Partition(3);
        cluster[1].Call("SET other 1");
        cluster[1].Compact();
        cluster[3].StallSnapshotLoading();
        cluster.Network.Reset(1, 3);
        cluster.Network.Heal();
        cluster.RunUntil(() => cluster[3].IsInstallingSnapshot);
        cluster[1].Call(revocation);
        worker.Send("SET k revoked");
        cluster.RunFor(500);
        cluster[3].StallSnapshotLoading(false);
        cluster.RunFor(2000);

        Assert.That(worker.IsClosed || worker.Read().StartsWith("-NOPERM", StringComparison.Ordinal));
        Assert.That(cluster[1].Call("GET k"), Is.EqualTo("nil"));
    }

    /// <summary>A leader with little disk space looks for commands in them. In term 10 they contain a line feed.</summary>
    [Test]
    public void TheServersOwnEntriesHoldNoCommands()
    {
        PayloadCommands commands = new(Workload.Table);
        IEnumerable<byte[]> payloads = Enumerable.Range(1, 3000)
            .Select(index => UnblockPayload.Build(new EntryPosition(10, index), UnblockReason.Disconnected));

        Assert.That(payloads.Count(payload => commands.Any(payload, static _ => true)), Is.Zero);
    }

    [TestCase("GET k")]
    [TestCase("SET k v")]
    [TestCase("WAIT 0 1")]
    public void AFollowerThatFailsToCatchUp_RedirectsNoClient(string request)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[3].Crash();
        cluster[1].Call("RAFT.TRANSFER_LEADER 2");
        cluster[1].Call("SET k v");
        cluster[2].Call("RAFT.TRANSFER_LEADER 1");
        cluster[3].Start();
        cluster.RunUntil(() => cluster[3].IsLoaded && cluster[3].KnowsLeader);
        cluster.Network.Delay(3, 1, TimeSpan.FromMinutes(1));
        cluster.RunFor(10_500);

        Assert.That(cluster[3].Call(request), Does.StartWith("-LOADING"));
    }

    [Test]
    public void FailedCampaignsDoNotExtendTheWaitForALeader()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[2].Crash();
        cluster.Network.Cut(3, 1);
        cluster.RunFor(4000);
        SimulatedClient client = cluster[3].Connect();

        client.Send("SET k v");

        Assert.That(client.Read(TimeSpan.FromSeconds(12)), Does.StartWith("-CLUSTERDOWN"));
    }

    /// <summary>The seeds differ in whether the connection continues before or after it has lost its user.</summary>
    [Test]
    public void TheRestOfADeletedUsersPipelineDoesNotRun([Range(1, 6)] int seed)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Seed = seed });
        cluster[1].Call("ACL SETUSER worker on >pw ~* +@all");
        SimulatedClient worker = cluster[1].Connect();
        worker.Call("AUTH worker pw");

        worker.Send("ACL DELUSER worker", "SET forbidden 1");
        cluster.RunFor(3000);

        Assert.That(worker.IsClosed);
        Assert.That(cluster[1].Call("GET forbidden"), Is.EqualTo("nil"));
    }

    [Test]
    public void WhileNameServersAreSlowAndFail_NodesReconnectToTheLastAddresses()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new() { UsesNames = true, Options = "--raft.connection-timeout 600" });
        cluster.NameServers.Latency = TimeSpan.FromSeconds(1);
        cluster.NameServers.AreDown = true;
        cluster.Network.Reset(1, 3);
        cluster.RunFor(3000);

        Assert.That(cluster[3].Call("SET key value"), Is.EqualTo("OK"));
    }

    [Test]
    public void AClientThatLeavesBeforeItsRequestsRun_LeavesNoWatchOrTracking()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new() { Nodes = 1 });
        using SimulatedClient client = cluster[1].Connect();
        client.Call("HELLO 3");
        cluster[1].SyncTime = TimeSpan.FromMilliseconds(500);
        client.Send("SET key value", "WATCH key", "CLIENT TRACKING ON");
        cluster.RunFor(10);
        cluster[1].Post(() => cluster[1].Server.Parts.Clients.InAnyOrder.Single().End(ConnectionState.Killed));
        cluster.RunFor(2000);

        Assert.That(cluster[1].Call("INFO clients"),
            Does.Contain("total_watched_keys:0").And.Contain("tracking_clients:0"));
    }
}
