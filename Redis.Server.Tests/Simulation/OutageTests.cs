using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Tests.Modules.Sharding;

namespace Redis.Server.Tests.Simulation;

/// <summary>An outage that outlasts every timeout looks like a Redis that stalls to those who take or wait.</summary>
internal sealed class OutageTests
{
    private const string ShortTimeout = "--raft.proxy-response-timeout 1500";
    private const int Outage = 6000;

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
            ("RPUSH k# job", "EVAL \"return redis.call('lpop', KEYS[1])\" 1 k#"),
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
        _cluster[2].SyncDelay = _cluster[3].SyncDelay = TimeSpan.Zero;
        _cluster.Network.Heal();

        foreach ((int i, SimulatedClient worker) in workers.Index())
            Assert.That(LinesOf(jobs[i].Take, i).Select(_ => worker.Read()).ToArray()[^1], Does.Contain("job"));

        static string[] LinesOf(string text, int i) => text.Replace("#", $"{i}", StringComparison.Ordinal).Split("; ");
    }

    [Test]
    public void ABlockingCommand_WaitsThroughTheOutage_WheneverItArrives(
        [Values(-100, 0, 2500, 5000)] int arrival, [Values(1, 2)] int node)
    {
        Start();
        SimulatedClient worker = _cluster[node].Connect(), leaving = _cluster[node].Connect();
        _cluster.Scheduler.After(TimeSpan.FromMilliseconds(100), null, Isolate);
        _cluster.RunFor(100 + arrival);
        leaving.Send("BRPOP jobs 0");
        worker.Send("BRPOP jobs 0");
        _cluster.RunFor(Outage - arrival);
        leaving.Dispose();
        _cluster.RunFor(2000);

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
    public void ATransaction_WaitsThroughTheOutage_IfItsHostRunsAWorker(
        [Values(0, 2500, 5000)] int arrival, [Values(1, 2)] int node, [Values] bool hasWorker)
    {
        Start();
        SimulatedClient acknowledging = _cluster[node].Connect(), other = _cluster[node].Connect();
        other.Call(hasWorker ? "BRPOP jobs 0.01" : "HSET other job 1");
        acknowledging.Pipeline("HSET unacked job 1", "MULTI", "HDEL unacked job");
        Isolate();
        _cluster.RunFor(arrival);
        acknowledging.Send("EXEC");
        _cluster.RunFor(Outage);
        _cluster.Network.Heal();

        Assert.That(acknowledging.Read(), hasWorker ? Is.EqualTo("[1]") : Does.Match("^-(TIMEOUT|CLUSTERDOWN)"));
    }

    [Test]
    public void ASubscriptionLateInAnOutage_PrecedesTheFirstMessageAfterIt([Values(100, 400, 700)] int before)
    {
        Start();
        SimulatedClient subscriber = _cluster[2].Connect(), publisher = _cluster[2].Connect();
        Isolate();
        _cluster.RunFor(Outage);
        subscriber.Send("SUBSCRIBE news");
        _cluster.RunFor(before);
        _cluster.Network.Heal();
        _cluster.RunUntil(() => _cluster[2].KnowsLeader);

        string receivers = publisher.Call("PUBLISH news m");

        Assert.That(receivers, Is.EqualTo(subscriber.Read().StartsWith('-') ? "0" : "1"));
    }

    [Test]
    public void ARelayedChangeOfUsers_EntersTheSlowLog()
    {
        SimulatedShards shards = new(
            new ClusterSettings { Options = "--slowlog-log-slower-than 0" }, "0:16000", "16001:16383");
        _cluster = shards.Cluster;
        shards.LinkAll();

        foreach (int node in (int[])[2, 5])
        {
            Assert.That(_cluster[node].Call("ACL SETUSER ann on"), Is.EqualTo("OK"));
            Assert.That(_cluster[node].Call("SLOWLOG GET"), Does.Contain("setuser").IgnoreCase);
        }
    }

    [Test]
    public void ASubscriber_IsSentAway_UnlessItsHostRunsAWorker([Values] bool hasWorker)
    {
        Start();
        SimulatedClient subscriber = _cluster[2].Connect(), other = _cluster[2].Connect();
        subscriber.Call("SUBSCRIBE control");
        other.Call(hasWorker ? "BRPOP jobs 0.01" : "RPOP jobs");
        Isolate();
        _cluster.RunFor(Outage);

        Assert.That(subscriber.IsClosed, Is.EqualTo(!hasWorker));
    }

    [Test]
    public void AClientThatIsSentAway_FirstGetsItsPop_AndBeginsNoOtherRequest([Values] bool usesSentinel)
    {
        Start(usesSentinel ? "--raft.follower-proxy no --sentinel-port 26379" : "");
        SimulatedClient worker = _cluster[1].Connect();
        worker.Pipeline("HELLO 3", "RPUSH jobs a b", usesSentinel ? "PING" : "SUBSCRIBE news");
        worker.Send("LPOP jobs", usesSentinel ? "BLPOP idle 0" : "PING"); // a subscriber that blocks may stay
        Isolate();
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
        SimulatedShards shards = new(new ClusterSettings { Options = ShortTimeout }, "0:16000", "16001:16383");
        _cluster = shards.Cluster;
        shards.LinkAll();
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
        SimulatedShards shards = new(new ClusterSettings { Options = ShortTimeout }, "0:16000", "16001:16383");
        _cluster = shards.Cluster;
        shards.LinkAll();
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

    private void Start(string options = "") =>
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = $"{ShortTimeout} {options}".Trim() });

    /// <summary>The fault begins while a script waits for its leader's answer to be committed.</summary>
    private void Stall(SimulatedNode leader, SimulatedClient caller, Action fault)
    {
        long script = leader.LastIndex + 1;
        caller.Send("EVAL \"redis.call('del', KEYS[1]) redis.call('info', 'keyspace')\" 1 x");
        _cluster.RunUntil(() => leader.LastIndex > script);
        fault();
    }

    private void Isolate()
    {
        _cluster.Network.Partition(1);
        _cluster.Network.Partition(2);
    }
}
