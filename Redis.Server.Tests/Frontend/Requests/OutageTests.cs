using System.Text;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>What the clients of a node see while it cannot commit.</summary>
internal sealed class OutageTests
{
    private const string ShortTimeout = "--raft.proxy-response-timeout 1500";
    private const int Outage = 6000;
    private const string LongTimeout = "--raft.proxy-response-timeout 6000";
    private const string Script = "EVAL \"return redis.call('incr', KEYS[1])\" 1 n";

    private static readonly string[] Waiting =
    [
        Script, $"{Script}; PING", "MULTI; INCR n; EXEC", "MULTI; GET n; EXEC", "SUBSCRIBE news", "PSUBSCRIBE *",
        "SSUBSCRIBE news", "XREAD BLOCK 1 STREAMS s $", "SET lock 1 PX 500 NX", $"HELLO 3; MULTI; {Script}; EXEC",
    ];

    private SimulatedCluster _cluster = null!;

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void ACommandThatRemovesWhatItReturns_GetsItsOutcome_WhileOtherWritesTimeOut(
        [Values("leader", "follower", "no proxy", "slow disks")] string place)
    {
        (string Fill, string Take)[] jobs =
        [
            ("RPUSH k# job", "LPOP k#"), ("RPUSH k# job", "BRPOP k# 1"), ("RPUSH k# job", "LMPOP 1 k# LEFT"),
            ("RPUSH k# job", "RPOPLPUSH k# to"), ("SADD k# job", "SPOP k#"), ("ZADD k# 1 job", "ZPOPMAX k#"),
            ("ZADD k# 1 job", "ZMPOP 1 k# MIN"), ("SET k# job", "GETDEL k#"), ("SET k# job", "GETSET k# 0"),
            ("SET k# job", "SET k# 0 GET"), ("HSET k# f job", "HGETDEL k# FIELDS 1 f"),
            ("XGROUP CREATE k# g 0 MKSTREAM; XADD k# * f job", "XREADGROUP GROUP g c NOACK STREAMS k# >"),
            ("RPUSH k# job", "EVAL \"return redis.call('del', 'other')\" 0; PING; LPOP k#"),
            ("RPUSH k# job", "EVAL \"return redis.call('lpop', KEYS[1])\" 1 k#"),
            ("RPUSH k# job", "MULTI; EVAL \"return redis.call('lpop', KEYS[1])\" 1 k#; EXEC"),
            ("RPUSH k# job", "MULTI; RPOP k#; EXEC"), ("RPUSH k# job", "DEL other; LPOP k#"),
            ("RPUSH k# job", "MULTI; CONFIG SET slowlog-max-len 5; RPOP k#; EXEC"),
        ];
        Start(place == "no proxy" ? "--raft.follower-proxy no" : "");
        SimulatedNode node = _cluster[place == "follower" ? 2 : 1];
        _cluster[1].Connect().Pipeline([.. jobs.SelectMany((job, i) => LinesOf(job.Fill, i))]);
        SimulatedClient[] workers = [.. jobs.Select(_ => node.Connect())];
        SimulatedClient before = node.Connect(), after = node.Connect();
        before.Send("SET before 1");
        foreach ((int i, SimulatedClient worker) in workers.Index())
            worker.Send(LinesOf(jobs[i].Take, i));

        after.Send("RAFT.ONCE token LPOP idle");
        if (place == "slow disks")
            _cluster[2].SyncDelay = _cluster[3].SyncDelay = TimeSpan.FromMilliseconds(Outage + 500);
        else
            Isolate();

        _cluster.RunFor(Outage);
        Assert.That(new[] { before.Read(TimeSpan.Zero), after.Read(TimeSpan.Zero) }, Has.All.StartsWith("-TIMEOUT"));
        Assert.That(workers.Select(worker => worker.IsClosed), Has.All.False);
        _cluster[2].SyncDelay = _cluster[3].SyncDelay = TimeSpan.Zero;
        _cluster.Network.Heal();
        _cluster.RunFor(5000);

        // A pop that no leader has committed is not sent to the next one, so its job is still there.
        foreach ((int i, SimulatedClient worker) in workers.Index())
        {
            string[] lines = LinesOf(jobs[i].Take, i), replies = Received(worker);
            Assert.That(worker.IsClosed, Is.EqualTo(replies.Length < lines.Length), jobs[i].Take);
            Assert.That((worker.IsClosed ? _cluster.Leader.Connect().Pipeline(lines) : replies)[^1],
                Does.Contain("job"));
        }

        static string[] LinesOf(string text, int i) => text.Replace("#", $"{i}", StringComparison.Ordinal).Split("; ");
    }

    [Test]
    public void ABlockingCommand_WaitsThroughAShortOutage_WheneverItArrives(
        [Values(-100, 0, 2500, 8000)] int arrival, [Values(1, 2)] int node)
    {
        Start(LongTimeout);
        SimulatedClient worker = _cluster[node].Connect(), leaving = _cluster[node].Connect();
        _cluster.Scheduler.After(TimeSpan.FromMilliseconds(100), null, Isolate);
        _cluster.RunFor(100 + arrival);
        leaving.Send("BRPOP jobs 0");
        worker.Send("BRPOP jobs 0");
        _cluster.RunFor(8100 - arrival);
        leaving.Dispose();
        _cluster.RunFor(700);

        Assert.That((worker.Available, worker.IsClosed), Is.EqualTo((0, false)));
        Assert.That(_cluster[node].Call("INFO clients"), Does.Contain("connected_clients:2\r"));
        _cluster.Network.Heal();
        Assert.That(_cluster.Leader.Call("LPUSH jobs a"), Is.EqualTo("1"));
        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
    }

    [Test]
    public void AClaimThatCommitsAfterTheOutage_StillDeliversItsElement()
    {
        Start();
        SimulatedClient worker = _cluster[1].Connect();
        worker.Send("BRPOP jobs 1");
        _cluster.RunFor(50);
        _cluster[1].Connect().Send("LPUSH jobs a");
        _cluster.RunUntil(() => _cluster[1].Server.Host.ApplyLoop.Blocked.Reconciler.IsClaiming);
        Isolate();
        _cluster.RunFor(Outage);
        _cluster.Network.Heal();

        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void WhatMustGetNoError_WaitsForTwiceTheTimeout_AndIsThenClosedAndNeverSent(
        [Values(0, 3000, 8500)] int arrival, [Values(1, 2)] int node, [Values] bool isLong)
    {
        Start(LongTimeout);
        string[] requests = arrival == 0 ? Waiting : [.. Waiting, "LPOP l", "BRPOP l 0.01", "MULTI; SPOP l; EXEC"];
        _cluster.Network.Partition(node);
        _cluster.RunFor(arrival);
        SimulatedClient[] clients = SendEach(node, requests), plain = SendEach(node, "GET n", "SET k v");
        _cluster.RunFor(9000 - arrival);
        Assert.That(plain.Select(one => one.Read(TimeSpan.Zero)), Has.All.Match("^-(TIMEOUT|CLUSTERDOWN)"));
        Assert.That(clients.Concat(plain).Select(one => one.IsClosed), Has.All.False);

        _cluster.RunFor(isLong ? 5500 : 0);
        Assert.That(clients.Select(one => one.IsClosed), Has.All.EqualTo(isLong));
        Array.ForEach([3 - node, 3], other => _cluster.Network.Reset(node, other));
        _cluster.Network.Heal();
        _cluster.RunFor(4000);

        foreach ((string request, string[] replies) in requests.Zip(clients.Select(Received)))
        {
            Assert.That(replies, Has.None.StartsWith("-"), request);
            Assert.That(replies.Length < request.Split("; ").Length, Is.EqualTo(isLong), request);
        }

        Assert.That(_cluster[node].Call("GET n"), Is.EqualTo(isLong ? "nil" : "4"));
    }

    [Test]
    public void AnExpiredScriptBehindAPop_ClosesOnlyAfterAllEarlierReplies()
    {
        Start();
        SimulatedClient client = _cluster[1].Connect();
        client.Call("RPUSH jobs a");
        _cluster[2].SyncDelay = _cluster[3].SyncDelay = TimeSpan.FromMilliseconds(Outage + 500);
        client.Send("LPOP jobs", "ECHO between", Script);
        _cluster.RunFor(Outage);
        _cluster[2].SyncDelay = _cluster[3].SyncDelay = TimeSpan.Zero;
        _cluster.RunFor(5000);

        Assert.That(Received(client), Is.EqualTo((string[])["a", "between"]));
        Assert.That(client.IsClosed);
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AScriptThatRunsBeyondTheTimeout_IsNoOutage_AndTheWritesBehindItAreServed([Values(1, 2)] int node)
    {
        Start("--script-max-memory 1mb --busy-reply-threshold 60000");
        _cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(100));
        _cluster.Network.Delay(1, 3, TimeSpan.FromMilliseconds(100));
        SimulatedClient[] clients = SendEach(node,
            "EVAL \"redis.call('incr', 'n') for i = 1, 1000000 do end return redis.call('incr', 'n')\" 0");
        _cluster.RunFor(500);
        clients = [.. clients, .. SendEach(node, "INCR n")];
        _cluster.RunFor(3200);
        Assert.That(clients.Select(one => (one.Available, one.IsClosed)), Has.All.EqualTo((0, false)));

        Assert.That(clients.Select(one => one.Read()), Is.EqualTo((string[])["2", "3"]));
    }

    [Test]
    public void ABlockingPopWithAToken_AwaitsItsOutcome_AndARetryElsewhereGetsTheSame([Values(2, 3)] int protocol)
    {
        const string pop = "RAFT.ONCE token BLPOP jobs 1";
        Start();
        SimulatedClient worker = _cluster[2].Connect();
        worker.Pipeline($"HELLO {protocol}", "RPUSH jobs a b");
        _cluster.Network.Cut(1, 2);
        worker.Send(pop);
        _cluster.RunFor(50);
        _cluster.Network.Partition(2);
        _cluster.RunFor(Outage);

        Assert.That((worker.Available, worker.IsClosed), Is.EqualTo((0, false)));
        Assert.That(_cluster[3].Connect().Pipeline("LLEN jobs", pop, "LLEN jobs"),
            Is.EqualTo((string[])["1", "[jobs, a]", "1"]));
        _cluster.Network.Heal();
        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
    }

    [Test]
    public void AClientThatIsSentAway_IsStillRead_SoThatNoResetDiscardsItsLastReply()
    {
        Start();
        SimulatedClient client = _cluster[2].Connect();
        _cluster.Network.Partition(2);
        _cluster.RunFor(Outage);
        client.PauseReading();
        client.Send("SET k v", "CLIENT ID");
        _cluster.RunUntil(() => client.Socket!.Peer.EndSentAt is not null);
        _cluster.RunFor(100);
        Assert.That(client.Socket!.Peer.IsClosed, Is.False);

        client.PauseReading(false);
        Assert.That(client.Read(), Does.StartWith("-CLUSTERDOWN"));
    }

    [Test]
    public void ASubscriptionThatIsGivenUp_DoesNotGetTheErrorOfTheNextOne()
    {
        Start();
        SimulatedClient client = _cluster[2].Connect();
        _cluster.Network.Partition(2);
        _cluster.RunFor(Outage);
        client.Send("SUBSCRIBE news", "SUBSCRIBE");
        _cluster.RunFor(1000);

        Assert.That((client.Available, client.IsClosed), Is.EqualTo((0, true)));
    }

    [Test]
    public void ARelayedBlockingPopWithAToken_GetsItsOutcome([Values(2, 3)] int protocol)
    {
        StartShards();
        SimulatedClient worker = _cluster[5].Connect();
        worker.Pipeline($"HELLO {protocol}", "RPUSH jobs a");
        _cluster[2].Pause();
        _cluster[3].Pause();
        worker.Send("RAFT.ONCE token BRPOP jobs 1");
        _cluster.RunFor(Outage);
        _cluster[2].Pause(false);
        _cluster[3].Pause(false);

        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
    }

    [Test]
    public void ANodeThatCannotCommit_SendsItsClientsAway_ExceptOperators(
        [Values("leader", "follower", "unheard", "no proxy")] string place)
    {
        Start(place == "no proxy" ? "--raft.follower-proxy no" : "");
        int node = place is "leader" or "no proxy" ? 1 : 2;
        SimulatedClient[] leaving = SendEach(node, "SUBSCRIBE news", "HELLO 3; CLIENT TRACKING ON; GET k",
            "BRPOP jobs 0", "XREAD BLOCK 0 STREAMS s $", "WAIT 5 0");
        SimulatedClient plain = _cluster[node].Connect(), admin = _cluster[node].Connect();
        admin.Call(place == "no proxy" ? "INFO raft" : "INFO replication");
        _cluster.RunFor(50);
        if (place == "unheard")
            _cluster.Network.Cut(2, 1);
        else
            _cluster.Network.Partition(node);

        Assert.That(plain.Call("SET k 1"), Does.StartWith("-TIMEOUT"));
        _cluster.RunFor(Outage);
        Assert.That(leaving.Select(one => one.IsClosed), Has.All.True);
        Assert.That(plain.Call("GET k"), Does.Match("^-(TIMEOUT|CLUSTERDOWN)"));
        _cluster.RunUntil(() => plain.IsClosed, TimeSpan.FromMilliseconds(10));
        Assert.That(admin.Pipeline("SENTINEL get-master-addr-by-name mymaster", "SENTINEL MASTERS", "PING"),
            Is.EqualTo(["nil", "[]", "PONG"]));

        _cluster.Network.Heal();
        _cluster.RunFor(4000);
        Assert.That(admin.Call("SENTINEL get-master-addr-by-name mymaster"), Does.Contain(_cluster.Leader.Host));
        Assert.That(admin.Call("SUBSCRIBE news"), Is.EqualTo("[subscribe, news, 1]"));
        _cluster.Leader.Call("LPUSH jobs a");
        _cluster.RunFor(Outage);
        Assert.That((_cluster.Leader.Call("LLEN jobs"), admin.IsClosed), Is.EqualTo(("1", false)));
    }

    [Test]
    public void ARequestForAGroupWithoutMajority_IsClosedWithoutAnError([Values(0, 3000)] int arrival)
    {
        StartShards();
        SimulatedClient[] blocked = SendEach(5, "XREAD BLOCK 0 STREAMS s $");
        SimulatedClient worker = SendEach(5, "BRPOP jobs 0")[0];
        _cluster.RunFor(100);
        _cluster[2].Crash();
        _cluster[3].Crash();
        _cluster.RunFor(arrival);
        SimulatedClient[] clients = [.. blocked, .. SendEach(5, Script, "MULTI; INCR n; EXEC")];
        _cluster.RunFor(2500);
        Assert.That(clients[1..].Select(one => one.IsClosed), Has.All.False);

        _cluster.RunUntil(() => clients.All(one => one.IsClosed), TimeSpan.FromMilliseconds(Outage));
        Assert.That(clients.SelectMany(Received), Has.None.StartsWith("-"));

        // The pop may have run, so it waits for its outcome.
        _cluster[2].Start();
        _cluster.RunUntil(() => _cluster[1].IsLeader || _cluster[2].IsLeader);
        _cluster[5].Call("RPUSH jobs a");
        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void ARelayedWrite_GoesToNoNewLeader_OnceItsClientIsClosed([Values("frozen", "link breaks")] string fault)
    {
        StartShards(fault == "frozen" ? ShortTimeout : LongTimeout);
        _cluster[5].Call("SET n 0");
        if (fault == "frozen")
            _cluster[1].Pause();

        CutOffOldLeader();
        SimulatedClient client = SendEach(5, Script)[0];
        _cluster.RunFor(100);
        if (fault != "frozen")
            _cluster.Network.Reset(5, 1);

        _cluster.RunUntil(() => client.IsClosed && (_cluster[2].IsLeader || _cluster[3].IsLeader));
        Assert.That(_cluster[_cluster[2].IsLeader ? 2 : 3].Call("SET n 10"), Is.EqualTo("OK"));
        _cluster[1].Pause(false);
        _cluster.RunFor(10);
        _cluster.Network.Heal();
        _cluster.RunFor(5000);

        Assert.That(_cluster[5].Call("GET n"), Is.EqualTo("10"));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void TheRelay_LeavesAFrozenLeader_ForItsSuccessor([Values("GET n", "LPOP jobs")] string first)
    {
        StartShards();
        _cluster[5].Call("SET n 1");
        _cluster[1].Pause();
        SendEach(5, first);
        _cluster.RunUntil(() => _cluster[2].IsLeader || _cluster[3].IsLeader);
        _cluster.RunFor(Outage);

        Assert.That(_cluster[5].Call("INCR n"), Is.EqualTo("2"));
    }

    [Test]
    public void ARelayedWrite_SurvivesAnElection_IfItsClientMerelyClosesItsSendingSide([Values] bool crashes)
    {
        StartShards(LongTimeout);
        _cluster[5].Call("SET n 0");
        if (crashes)
            _cluster[1].Crash();
        else
            CutOffOldLeader();

        _cluster.RunFor(10);
        SimulatedClient client = SendEach(5, Script)[0];
        client.Socket!.ShutdownSend();
        _cluster.RunUntil(() => _cluster[2].IsLeader || _cluster[3].IsLeader);
        _cluster.Network.Heal();

        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [TestCase("LPOP jobs", 7000, true)]
    [TestCase("LPOP jobs", 7000, false)]
    [TestCase("BLPOP jobs 0", 2000, true)]
    [TestCase("BLPOP jobs 0", 7000, false)]
    [LongInGate(DefaultCases = 1)]
    public void ARelayedPop_IsRetriedOnlyForAClientThatStays(string pop, int outage, bool leaves)
    {
        StartShards(LongTimeout);
        _cluster[5].Call("RPUSH jobs a");
        Array.ForEach([1, 2, 3], node => _cluster[node].Crash());
        _cluster.RunFor(10);
        SimulatedClient worker = SendEach(5, pop)[0];
        _cluster.RunFor(1000);
        if (leaves)
            worker.Dispose();

        _cluster.RunFor(outage - 1000);
        Array.ForEach([1, 2, 3], node => _cluster[node].Start());
        _cluster.RunFor(6000);

        Assert.That((_cluster[5].Call("LLEN jobs"), Received(worker).Length), Is.EqualTo(leaves ? ("1", 0) : ("0", 1)));
    }

    [Test]
    public void ARelayedPop_WhoseWaiterTheLeaderHasRemoved_GoesToAnotherMemberAfterOneTimeout()
    {
        StartShards(LongTimeout);
        SimulatedClient worker = SendEach(5, "BLPOP jobs 0")[0];
        _cluster.RunUntil(() => _cluster[1].Server.Host.ApplyLoop.Blocked.Count == 1);
        Assert.That(_cluster[1].Call($"RAFT.TRANSFER_LEADER {_cluster[2].MemberId}"), Is.EqualTo("OK"));
        _cluster.RunFor(500);
        _cluster.Network.Cut(1, 2); // node 1 learns of the removal, but gets no read index
        _cluster.RunUntil(() => _cluster[1].Server.Host.ApplyLoop.Blocked.Count == 0);
        Assert.That(_cluster[2].Call("RPUSH jobs a"), Is.EqualTo("1"));
        _cluster.RunFor(4000);
        Assert.That((worker.Available, worker.IsClosed), Is.EqualTo((0, false)));

        Assert.That(worker.Read(TimeSpan.FromSeconds(5)), Is.EqualTo("[jobs, a]"));
    }

    [Test]
    public void AnEarlierObserver_DelaysNoBusyError([Values("SUBSCRIBE news", "CLIENT TRACKING ON")] string observe)
    {
        _cluster = SimulatedCluster.Start(
            new ClusterSettings { Options = $"{LongTimeout} --busy-reply-threshold 100 --raft.follower-proxy no" });
        Stall(_cluster[1], _cluster[1].Connect(), Isolate);
        _cluster.RunUntil(() => !_cluster[1].KnowsLeader);
        _cluster[1].Connect().Send(observe);
        _cluster.RunFor(10);
        SimulatedClient writer = _cluster[1].Connect();
        writer.Send("SET k v");

        Assert.That(writer.Read(TimeSpan.FromMilliseconds(200)), Does.StartWith("-BUSY"));
    }

    [Test]
    public void APatientRequest_AtABusyNode_WaitsForTheElection()
    {
        _cluster = SimulatedCluster.Start(
            new ClusterSettings { Options = $"{LongTimeout} --busy-reply-threshold 100" });
        Stall(_cluster[1], _cluster[1].Connect(), Isolate);
        _cluster.RunUntil(() => !_cluster[1].KnowsLeader);
        Assert.That(_cluster[1].Call("PING"), Does.StartWith("-BUSY"));

        SimulatedClient[] clients = SendEach(1, "WAIT 1 10", "WAITAOF 1 1 10", "BLPOP jobs 0.01", Script);
        _cluster.RunFor(500);
        Assert.That(clients.Select(client => client.IsClosed), Has.All.False);

        _cluster.Network.Heal();
        _cluster.RunUntil(() => clients.All(client => client.Available > 0));
    }

    [Test]
    public void ALongRelayedScript_KeepsItsClient_WhileItsNodeAnswersOthers()
    {
        StartShards($"{ShortTimeout} --busy-reply-threshold 100");
        _cluster[2].SyncDelay = _cluster[3].SyncDelay = TimeSpan.FromMilliseconds(100);
        SimulatedClient caller = SendEach(5,
            "EVAL \"for i = 1, 50 do redis.call('incr', KEYS[1]) redis.call('info', 'keyspace') end return 1\" 1 n")[0];
        for (int i = 0; i < 4; i++)
        {
            _cluster.RunFor(1000);
            Assert.That(_cluster[5].Call("GET n"), Does.StartWith("-BUSY"));
        }

        Assert.That(caller.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void ARelayedPopWithAToken_GetsItsElement_WhenItIsRetriedAfterTheLeaderDied()
    {
        const string pop = "RAFT.ONCE token BRPOP jobs 0";
        StartShards(LongTimeout);
        _cluster[5].Call("RPUSH jobs a b");
        _cluster.Network.Cut(1, 5);
        SimulatedClient worker = SendEach(5, pop)[0];
        _cluster.RunFor(100);
        _cluster.Network.Reset(5, 1);
        _cluster[1].Crash();
        _cluster.RunUntil(() => worker.IsClosed);
        _cluster.Network.Heal();

        Assert.That(_cluster[5].Connect().Pipeline("LLEN jobs", pop, "LLEN jobs"), Is.EqualTo(["1", "[jobs, b]", "1"]));
    }

    [Test]
    public void TheSentinelPort_ListsNoMasterInInfo_AfterTwiceTheTimeout()
    {
        Start("--sentinel-port 26379");
        _cluster.Network.Partition(2);
        foreach (int masters in (int[])[1, 0])
        {
            StringBuilder info = new();
            _cluster[2].Post(() => _cluster[2].Server.Host.Hooks.Ports[0].InfoSections([]).Single().Write(info));
            _cluster.RunFor(Outage);
            Assert.That($"{info}", Does.Contain($"sentinel_masters:{masters}\r"));
        }
    }

    [Test]
    public void AStalledScript_KeepsItsCaller_AndOtherClientsForTwiceTheTimeout()
    {
        Start();
        SimulatedClient[] clients = SendEach(1, "PING", "SUBSCRIBE news", "BRPOP jobs 0");
        _cluster.RunFor(50);
        Stall(_cluster[1], clients[0], Isolate);
        _cluster.RunFor(2500);
        Assert.That(clients.Select(one => one.IsClosed), Has.All.False);

        _cluster.RunFor(1000);
        Assert.That(clients.Select(one => one.IsClosed), Is.EqualTo([false, true, true]));
        Assert.That(clients.SelectMany(Received), Has.None.StartsWith("-"));

        _cluster.Network.Heal();
        Assert.That(clients[0].Read(), Is.EqualTo("nil"));
    }

    [Test]
    public void WhatMustGetNoError_OutlastsAnOutage_AtANodeWhoseScriptHasStalled([Values] bool logsIn)
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = LongTimeout });
        _cluster[1].Call("ACL SETUSER app on >secret ~* &* +@all");
        _cluster[1].Call("RPUSH jobs a");
        Stall(_cluster[1], _cluster[1].Connect(), Isolate);
        _cluster.RunFor(8500); // beyond the election's pause
        string[] requests = [Script, "MULTI; GET m; EXEC", "SUBSCRIBE news", "SET lock 1 PX 500 NX", "BRPOP jobs 0"];
        SimulatedClient[] clients =
            SendEach(1, [.. requests.Select(request => logsIn ? $"AUTH app secret; {request}" : request)]);
        _cluster.RunFor(100);
        Assert.That(requests.Where((_, i) => clients[i].IsClosed), Is.Empty);

        _cluster.Network.Heal();
        _cluster.RunFor(3000);
        Assert.That(requests.Where((_, i) => clients[i].IsClosed), Is.Empty);
        Assert.That(clients.Select(client => Received(client).LastOrDefault()).ToArray(),
            Is.EqualTo(["1", "[nil]", "[subscribe, news, 1]", "OK", "[jobs, a]"]));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void WhatMustGetNoError_IsClosedAndNeverRuns_AtANodeThatIs(
        [Values("busy", "loading", "restarted")] string state, [Values(1200, 2800)] int arrival)
    {
        Start("--busy-reply-threshold 100");
        SimulatedNode node = _cluster[1];
        if (state == "loading")
        {
            (node = _cluster[3]).Crash();
            _cluster[1].Call("SET missed 1");
            _cluster[1].Compact();
            node.Start();
            node.StallSnapshotLoading();
            _cluster.RunUntil(() => node.IsInstallingSnapshot);
        }

        if (state == "busy")
            Stall(node, node.Connect(), Isolate);
        else
            Isolate();

        _cluster.RunUntil(() => !node.KnowsLeader);
        if (state == "restarted")
            node.Restart();

        _cluster.RunFor(state == "loading" ? arrival + 500 : arrival);
        string[] requests = [.. Waiting.SkipLast(1), "LPOP l", "BRPOP l 0"];
        SimulatedClient[] clients = SendEach(node.Id, requests);
        _cluster.RunFor(3000);
        Assert.That(requests.Where((_, i) => !clients[i].IsClosed), Is.Empty);
        Assert.That(clients.SelectMany(Received), Has.None.StartsWith("-"));

        node.StallSnapshotLoading(false);
        _cluster.Network.Heal();
        _cluster.Converge();
        Assert.That(_cluster.Leader.Call("GET n"), Is.EqualTo("nil"));
    }

    [Test]
    public void ANodeThatRecoversAfterATimeout_KeepsItsIdleClients([Values("GET k", "SET k v")] string request)
    {
        Start(LongTimeout);
        SimulatedClient cache = _cluster[2].Connect();
        cache.Pipeline("HELLO 3", "CLIENT TRACKING ON");
        _cluster.Network.Cut(2, 1);
        Assert.That(_cluster[2].Call(request), Does.StartWith("-TIMEOUT"));
        _cluster.Network.Heal();
        _cluster.RunFor(15_000);

        Assert.That(cache.IsClosed, Is.False);
    }

    [Test]
    public void ADeposedLeaderThatDoesNotForward_ClosesTheClientOfAnOverwrittenTransaction()
    {
        Start($"{LongTimeout} --raft.follower-proxy no");
        _cluster.Network.Partition(1);
        SimulatedClient client = SendEach(1, "MULTI; INCR n; EXEC")[0];
        _cluster.RunFor(4000);
        _cluster.Network.Heal();
        _cluster.RunUntil(() => client.IsClosed);

        Assert.That(Received(client).Append(_cluster.Leader.Call("GET n")), Is.EqualTo(["OK", "QUEUED", "nil"]));
    }

    [Test]
    public void ARelayedScript_DeliversItsOwnError()
    {
        StartShards();
        foreach (string error in (string[])["TIMEOUT of a lock", "TRYAGAIN later", "BUSY queue"])
            Assert.That(_cluster[5].Call($"EVAL \"return {{err='{error}'}}\" 1 n"), Is.EqualTo($"-{error}"));
    }

    /// <summary>Redisson's replicated mode polls this at all nodes.</summary>
    [Test]
    public void WithFollowersAsReplicas_OnlyTheNewLeaderSaysMaster()
    {
        Start("--raft.follower-role replica");
        _cluster.Network.Partition(1);
        _cluster.RunFor(Outage);

        Assert.That(
            _cluster.Nodes.Where(one => one.Call("INFO replication").Contains("role:master", StringComparison.Ordinal)),
            Is.EqualTo([_cluster.Leader]));
    }

    [Test]
    public void ASilentFollower_IsListedAsDown_UntilItAnswersAgain([Values(1, 2)] int node)
    {
        Start();
        foreach (bool isSilent in (bool[])[true, false])
        {
            _cluster[3].Pause(isSilent);
            _cluster.RunFor(isSilent && node == 2 ? 14_000 : 2500);
            string[] lists = _cluster[node].Connect().Pipeline(
                "SENTINEL REPLICAS mymaster", "SENTINEL SENTINELS mymaster", "CLUSTER NODES", "CLUSTER SHARDS");
            Assert.That(lists.Select(list => list.Split(["s_down", "fail"], StringSplitOptions.None).Length - 1),
                Has.All.EqualTo(isSilent ? 1 : 0));
        }
    }

    [Test]
    public void ASubscriptionLateInAnOutage_PrecedesTheFirstMessageAfterIt([Values(100, 400, 700)] int before)
    {
        Start(LongTimeout);
        SimulatedClient subscriber = _cluster[2].Connect(), publisher = _cluster[2].Connect();
        Isolate();
        _cluster.RunFor(8100);
        subscriber.Send("SUBSCRIBE news");
        _cluster.RunFor(before);
        _cluster.Network.Heal();
        _cluster.RunUntil(() => _cluster[2].KnowsLeader);

        string receivers = publisher.Call("PUBLISH news m");

        Assert.That((receivers, subscriber.Read()), Is.EqualTo(("1", "[subscribe, news, 1]")));
    }

    [Test]
    public void ARelayedChangeOfUsers_EntersTheSlowLog()
    {
        StartShards("--slowlog-log-slower-than 0");

        foreach (int node in (int[])[2, 5])
        {
            Assert.That(_cluster[node].Call("ACL SETUSER ann on"), Is.EqualTo("OK"));
            Assert.That(_cluster[node].Call("SLOWLOG GET"), Does.Contain("setuser").IgnoreCase);
        }
    }

    [Test]
    public void AClientThatIsSentAway_FirstGetsItsPop_AndBeginsNoOtherRequest([Values] bool usesSentinel)
    {
        Start(usesSentinel ? "--raft.follower-proxy no --sentinel-port 26379" : "");
        SimulatedClient worker = _cluster[1].Connect();
        worker.Pipeline("HELLO 3", "RPUSH jobs a b", usesSentinel ? "PING" : "SUBSCRIBE news");
        worker.Send("LPOP jobs", usesSentinel ? "BLPOP idle 0" : "PING");
        Array.ForEach([2, 3], follower => _cluster.Network.Cut(follower, 1));
        _cluster.RunFor(Outage);
        worker.Send("LPOP jobs");
        _cluster.Network.Heal();

        Assert.That(worker.Read(), Is.EqualTo("a"));
        _cluster.RunUntil(() => worker.IsClosed, TimeSpan.FromSeconds(1));
        Assert.That(_cluster.Leader.Call("LRANGE jobs 0 -1"), Is.EqualTo("[b]"));
    }

    [Test]
    public void AClientThatIsSentAway_FirstGetsTheElementThatItsNodeHasClaimed()
    {
        Start("--raft.follower-proxy no --sentinel-port 26379");
        SimulatedClient worker = _cluster[1].Connect();
        worker.Send("BRPOP jobs 0");
        _cluster.RunFor(50);
        _cluster[1].Connect().Send("LPUSH jobs a");
        _cluster.RunUntil(() => _cluster[1].Server.Host.ApplyLoop.Blocked.Reconciler.IsClaiming);
        Array.ForEach([2, 3], follower => _cluster.Network.Cut(follower, 1));
        _cluster.RunFor(Outage);
        _cluster.Network.Heal();
        _cluster.RunUntil(() => worker.IsClosed);

        string received = worker.Available > 0 ? worker.Read() : "";
        Assert.That((received == "[jobs, a]" ? 1 : 0) + int.Parse(_cluster.Leader.Call("LLEN jobs"), null),
            Is.EqualTo(1));
    }

    [Test]
    public void AClientThatWaitsForItsStalledScript_IsToldToFlushItsCache()
    {
        Start();
        SimulatedClient caller = _cluster[1].Connect();
        caller.Pipeline("HELLO 3", "CLIENT TRACKING ON", "GET cached");
        Stall(_cluster[1], caller, Isolate);
        _cluster.RunFor(2000);

        Assert.That(caller.Read(TimeSpan.Zero), Does.Contain("invalidate"));
    }

    [Test]
    public void ARelayedPop_WaitsForItsNodesStalledScript()
    {
        StartShards();
        SimulatedClient worker = _cluster[4].Connect();
        worker.Call("RPUSH jobs a");
        Stall(_cluster[4], _cluster[4].Connect(), () => PauseFollowers(true));
        worker.Send("RPOP jobs");
        _cluster.RunFor(Outage);
        PauseFollowers(false);

        Assert.That(worker.Read(), Is.EqualTo("a"));

        void PauseFollowers(bool isPaused) => Array.ForEach([5, 6], node => _cluster[node].Pause(isPaused));
    }

    [Test]
    public void ABlockingCommand_ThatCannotWait_EndsItsConnectionWithoutAnError()
    {
        Start("--raft.follower-proxy no");
        Isolate();
        _cluster.RunFor(3000);
        SimulatedClient worker = _cluster[2].Connect();
        worker.Send("PING", "BRPOP jobs 0", "PING");
        _cluster.RunUntil(() => worker.IsClosed);

        Assert.That((worker.Read(), worker.Available), Is.EqualTo(("PONG", 0)));
    }

    [Test]
    public void ARelayedPop_GetsItsOutcome(
        [Values("RPUSH jobs a; RPOP jobs", "SET jobs a; SET jobs b GET")] string lines)
    {
        StartShards();
        SimulatedClient worker = _cluster[5].Connect();
        worker.Call(lines.Split("; ")[0]);
        _cluster[2].Pause();
        _cluster[3].Pause();
        worker.Send(lines.Split("; ")[1]);
        _cluster.RunFor(Outage);
        _cluster[2].Pause(false);
        _cluster[3].Pause(false);

        Assert.That(worker.Read(), Is.EqualTo("a"));
    }

    [TestCase("SET n 1 NX PX 60000", "OK")]
    [TestCase("MULTI; GET n; EXEC", "[nil]")]
    [TestCase("MULTI; INCR n; EXEC", "[1]")]
    [TestCase("SET n 1", "-TIMEOUT")]
    [TestCase("RAFT.ONCE token SET n 1 NX PX 60000", "-TIMEOUT")]
    [TestCase("MULTI; RAFT.ONCE token; INCR n; EXEC", "-TIMEOUT")]
    public void ARelayedRequest_WaitsAsLongAsOneOfTheGroupsOwnClients(string lines, string reply)
    {
        StartShards(LongTimeout);
        _cluster[5].Call("GET n");
        _cluster[2].Pause();
        _cluster[3].Pause();
        SimulatedClient[] clients = [.. SendEach(1, lines.Replace(" n", " {n}own", StringComparison.Ordinal)
            .Replace("token", "other", StringComparison.Ordinal)), .. SendEach(5, lines)];
        _cluster.RunFor(8000);
        _cluster[2].Pause(false);
        _cluster[3].Pause(false);
        _cluster.RunFor(4000);

        Assert.That(clients.Select(one => one.IsClosed), Has.All.False);
        Assert.That(clients.Select(one => Received(one)[^1]), Has.All.StartsWith(reply));
    }

    [Test]
    public void AFollower_RedirectsOnlyWhatRedisRaftDoes()
    {
        Start("--enable-debug-command yes");
        SimulatedClient client = _cluster[2].Connect();

        Assert.That(client.Pipeline("DEBUG POPULATE 1500", "DBSIZE"), Is.EqualTo(["OK", "1500"]));
        Assert.That(client.Call("RAFT.NODE REMOVE 99"), Does.StartWith("-MOVED 0 "));
    }

    [Test]
    public void AVoter_KeepsItsLease_WhenItRestartsWithOtherOptions([Values("lease", "yes")] string reads)
    {
        _cluster = SimulatedCluster.Start(
            new ClusterSettings { Options = "--raft.quorum-reads lease", ElectionTimeout = TimeSpan.FromSeconds(8) });
        _cluster[1].Call("SET k old");
        _cluster.Network.Partition(1);
        foreach (SimulatedNode voter in _cluster.Followers)
        {
            voter.Options = $"--raft.quorum-reads {reads} --raft.election-timeout 1000 --raft.request-timeout 200";
            voter.Restart(CrashKind.Lost);
        }

        TimeSpan restartedAt = _cluster.Now;
        _cluster.RunUntil(() => _cluster[2].IsLeader || _cluster[3].IsLeader);
        Assert.That((_cluster.Now - restartedAt).TotalSeconds, Is.GreaterThan(8));

        _cluster.RunFor(2000);
        _cluster[2].Restart();
        _cluster[3].Restart();
        _cluster.RunUntil(() => _cluster[2].IsLeader || _cluster[3].IsLeader, TimeSpan.FromSeconds(6));
    }

    /// <summary>On an overloaded machine, links are replaced because their replies are late.</summary>
    [Test]
    public void ACleanStop_WaitsForAPopInFlight_WhileItsLinksAreDown([Values("RPOP jobs", "BRPOP jobs 0")] string pop)
    {
        _cluster = SimulatedCluster.Start();
        _cluster[1].Call("RPUSH jobs a");
        SimulatedClient worker = _cluster[2].Connect();
        _cluster.Network.Cut(1, 2);
        worker.Send(pop);
        _cluster.RunFor(50);
        _cluster.Network.Partition(2);
        _cluster.Network.Reset(2, 1);
        _cluster.Network.Reset(2, 3);
        _cluster[2].Stop();
        _cluster.RunFor(3000);
        _cluster.Network.Heal();

        Assert.That(worker.Read(), Does.Match(@"^(a|\[jobs, a\])$"));
    }

    private static string[] Received(SimulatedClient client) =>
        [.. Enumerable.Range(0, client.Available).Select(_ => client.Read())];

    /// <summary>Sends each pipeline on a connection of its own.</summary>
    private SimulatedClient[] SendEach(int node, params string[] pipelines) => Array.ConvertAll(pipelines, lines =>
    {
        SimulatedClient client = _cluster[node].Connect();
        client.Send(lines.Split("; "));
        return client;
    });

    private void Start(string options = "") =>
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = $"{ShortTimeout} {options}".Trim() });

    /// <summary>Nodes 1 to 3 own the keys of the tests, and nodes 4 to 6 relay to them.</summary>
    private void StartShards(string options = ShortTimeout)
    {
        SimulatedShards shards = new(new ClusterSettings { Options = options }, "0:16000", "16001:16383");
        _cluster = shards.Cluster;
        shards.LinkAll();
    }

    /// <summary>The fault begins while a script waits for its leader's answer to be committed.</summary>
    private void Stall(SimulatedNode leader, SimulatedClient caller, Action fault)
    {
        long script = leader.LastIndex + 1;
        caller.Send("EVAL \"redis.call('del', KEYS[1]) redis.call('info', 'keyspace')\" 1 x");
        _cluster.RunUntil(() => leader.LastIndex > script);
        fault();
    }

    private void CutOffOldLeader()
    {
        foreach (int follower in (int[])[2, 3])
        {
            _cluster.Network.Cut(1, follower);
            _cluster.Network.Cut(follower, 1);
        }
    }

    private void Isolate()
    {
        _cluster.Network.Partition(1);
        _cluster.Network.Partition(2);
    }
}
