using System.Globalization;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>What TIME returns in and outside the log, and how a cluster time that is ahead is reported.</summary>
internal sealed class TimeTests : FreshSimulation
{
    private const string Write =
        "EVAL \"local t = redis.call('TIME') redis.call('RPUSH', KEYS[1], t[2]) return t\" 1 k";
    private const string Read = "EVAL_RO \"return redis.call('TIME')\" 0";
    private const long TwoHours = 7_200_000;

    // Several requests in a row fit into one millisecond.
    private static readonly ClusterSettings Fast = new()
    {
        NetworkLatency = TimeSpan.FromMicroseconds(10),
        SyncLatency = TimeSpan.FromMicroseconds(10),
        ThreadLatency = TimeSpan.FromMicroseconds(2),
    };

    [Test]
    public void Scripts_NeverSeeTimeGoBack_AndPlainTimeIsLater([Values(1, 2)] int node)
    {
        Cluster = SimulatedCluster.Start(Fast);
        using SimulatedClient client = Cluster[node].Connect();
        List<long> times = [];
        for (int i = 0; i < 300; i++)
        {
            times.Add(Ask(client, Cluster.Random.Next(8) == 0 ? Write : Read));
            Assert.That(Ask(client, "TIME"), Is.GreaterThanOrEqualTo(times[^1]));
        }

        Assert.That(times, Is.Ordered);
    }

    [Test]
    public void ABurstWithoutWrites_GetsDifferentTimes([Values(Read, "TIME")] string request, [Values(1, 2)] int node)
    {
        using SimulatedClient client = Cluster[node].Connect();
        client.Send(Enumerable.Repeat(request, 200));

        Assert.That(client.ReadReplies(200).Select(MicrosecondsOf).ToArray(), Is.Unique);
    }

    [Test]
    public void ATransactionThatReads_SeesOneTime()
    {
        using SimulatedClient client = Cluster[2].Connect();
        long before = Ask(client, "TIME");
        client.Send("MULTI", "TIME", Read, "TIME", "EXEC");

        long[] times = [.. client.ReadReplies(5)[^1].Elements.Select(MicrosecondsOf)];
        Assert.That(times, Is.All.EqualTo(times[0]).And.All.GreaterThan(before));
    }

    [Test]
    public void TimeInATransactionWithoutAScript_AdvancesTheClockOfEveryNode()
    {
        Cluster = SimulatedCluster.Start(Fast);
        using SimulatedClient client = Cluster[2].Connect();
        client.Send(Enumerable.Repeat((string[])["MULTI", "TIME", "INCR n", "EXEC", Write], 20).SelectMany(one => one));
        client.ReadReplies(100);

        AssertAlike();
    }

    [Test]
    public void ARelayedTransaction_SeesTheTimeOfItsGroup()
    {
        using SimulatedShards shards = new(new ClusterSettings { Nodes = 1 }, "0:16000", "16001:16383");
        shards.LinkAll();
        using SimulatedClient client = shards.Cluster[2].Connect();
        client.Send("MULTI", "TIME", Write, "TIME", "EXEC");

        long[] times = [.. client.ReadReplies(5)[^1].Elements.Select(MicrosecondsOf)];
        Assert.That(times, Has.Length.EqualTo(3).And.All.EqualTo(times[0]));
    }

    [Test]
    public void TimeInAScript_IsTheTimeByWhichKeysExpire()
    {
        using SimulatedClient client = Cluster[1].Connect();
        client.Send(Enumerable.Repeat("EVAL \"local t = redis.call('TIME') redis.call('SET', 'k', 1, 'PX', 1000) "
            + "return redis.call('PEXPIRETIME', 'k') - t[1] * 1000 - math.floor(t[2] / 1000)\" 0", 500));

        // The first calls have exactly that millisecond, and the burst spills into the next three.
        string[] lives = [.. client.ReadReplies(500).Select(reply => reply.AsString)];
        Assert.That(lives[..15], Is.All.EqualTo("1000"));
        Assert.That(lives, Is.All.AnyOf("1000", "999", "998", "997"));
    }

    [Test]
    public void ForALoneClient_TheLastDigitsVary([Values(Read, Write)] string script)
    {
        using SimulatedClient client = Cluster[1].Connect();
        List<long> digits = [];
        for (int i = 0; i < 200; i++, Cluster.RunFor(2))
            digits.Add(Ask(client, script) % 100);

        Assert.That(digits.Distinct().Count(), Is.GreaterThan(70));
        Assert.That(digits.Count(last => last % 2 == 0), Is.InRange(70, 130));
    }

    [Test]
    public void InABurst_AtMost200WritesShareAMillisecond_AndAllLastDigitsOccur()
    {
        ScriptClock clock = new();
        long[] times = [.. Enumerable.Range(0, 70_000).Select(_ => clock.Next(TwoHours))];

        Assert.That(times.CountBy(time => time / 1000).Max(group => group.Value), Is.LessThanOrEqualTo(200));
        Assert.That(times.CountBy(time => time % 100).Select(group => group.Value).ToArray(),
            Has.Length.EqualTo(100).And.All.InRange(600, 800));
    }

    [TestCase(150, 1)]
    [TestCase(300, 401)]
    [TestCase(900, 701)]
    [TestCase(2000, 901)]
    public void UnderASustainedLoad_TimeStaysNearClusterTime(int perMillisecond, int mostAhead)
    {
        ScriptClock clock = new();
        long previous = 0, ahead = 0, leastStep = long.MaxValue;
        for (long now = TwoHours; now < TwoHours + 2000; now++)
        {
            for (int i = 0; i < perMillisecond; i++)
            {
                long time = clock.Next(now);
                (leastStep, previous) = (Math.Min(leastStep, time - previous), time);
                ahead = Math.Max(ahead, (time / 1000) - now);
            }
        }

        Assert.That(ahead, Is.LessThanOrEqualTo(mostAhead));
        Assert.That(leastStep, perMillisecond <= 1000 ? Is.Positive : Is.Zero);
    }

    [Test]
    public void InGroupVersion8_WritesCountSingleMicroseconds()
    {
        Cluster.ApplyAsOf(GroupVersion.SpacedScriptTime - 1);
        using SimulatedClient client = Cluster[1].Connect();
        client.Send(Write, Write, Write);

        Assert.That(client.ReadReplies(3).Select(reply => MicrosecondsOf(reply) % 1000),
            Is.EqualTo(new long[] { 100, 101, 102 }));
    }

    [Test]
    public void InGroupVersion8_ReadsBeginAtTheFullMillisecond()
    {
        for (long now = 1; now <= 10; now++)
            Assert.That(ScriptClock.FirstOfRead(now, GroupVersion.SpacedScriptTime - 1), Is.EqualTo(now * 1000));
    }

    [Test]
    public void AfterSnapshotsAndARestartOfAllNodes_TimeContinues()
    {
        // While cluster time is ahead, a new leader's first entries repeat the last timestamp.
        SetClocksBack();
        long before = Ask(Cluster[1].Connect(), Write);
        Cluster.Converge();
        Cluster[1].Compact();
        Cluster[2].Compact();
        foreach (SimulatedNode node in Cluster.Nodes)
            node.Restart();

        Cluster.Converge();
        Assert.That(Cluster.Nodes.Select(node => node.Server.Context.State.ScriptClock.LatestAt(before / 1000)),
            Is.All.EqualTo(before));
        Assert.That(Ask(Cluster.Followers[0].Connect(), Write), Is.GreaterThan(before));
        AssertAlike();
    }

    [Test]
    public void BeforeTheGroupVersion_TimeHasOnlyMilliseconds()
    {
        Cluster.ApplyAsOf(GroupVersion.ScriptMicroseconds - 1);
        using SimulatedClient client = Cluster[1].Connect();
        client.Send(Write, Write, Read);

        Assert.That(client.ReadReplies(3).Select(reply => MicrosecondsOf(reply) % 1000), Is.All.Zero);
        Assert.That(Cluster[1].Server.Context.State.ScriptClock.LatestAt(long.MaxValue / 1000), Is.Zero);
    }

    [Test]
    public void TheClock_SpillsIntoTheNextMillisecond_ButIgnoresTheTimeOfAnotherCluster()
    {
        ScriptClock clock = new(), restored = new();
        long[] times = [.. Enumerable.Range(0, 2000).Select(_ => clock.Next(TwoHours))];
        RdbExtras extras = [];
        clock.Save(extras);
        restored.Restore(extras);

        Assert.That(times, Is.Unique.And.Ordered);
        Assert.That(restored.Next(TwoHours + 1),
            Is.EqualTo(clock.Next(TwoHours + 1)).And.GreaterThan(times[^1]));
        Assert.That(restored.Next(5) / 1000, Is.EqualTo(5));
        Assert.That(() => restored.Restore(new RdbExtras { { "raft-script-time", "x"u8.ToArray() } }),
            Throws.TypeOf<FormatException>());
    }

    [Test]
    public void ClusterTimeThatIsAhead_IsReported_AlsoByTheNextLeader()
    {
        SetClocksBack();
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(node.Info().Number("raft_time_ahead_milliseconds"), Is.InRange(TwoHours - 5000, TwoHours));
            long inAnHour = (Ask(node.Connect(), "TIME") / 1_000_000) + 3600;
            node.Call($"SET session x EXAT {inAnHour}");
            Assert.That(node.Call("EXISTS session"), Is.EqualTo("1"));
        }

        for (int leader = 0; leader < 2; leader++)
        {
            Assert.That(Cluster.Leader.Info().Field("raft_time_warning"), Does.StartWith("cluster time is 71"));
            Assert.That(Cluster.Leader.Warnings, Has.One.Contains("Cluster time is 71"));
            Cluster.Leader.Crash();
            Cluster.RunFor(6000);
        }
    }

    [Test]
    public void TheWarning_EndsAfterTwiceTheLead()
    {
        SetClocksBack(milliseconds: 10_000);
        Assert.That(Cluster[1].Info().Field("raft_time_warning"), Is.Not.Empty);

        Cluster.RunFor(17_000);

        Assert.That(Cluster[1].Info().Field("raft_time_warning"), Is.Empty);
        Assert.That(Ask(Cluster[1].Connect(), Write) / 1000,
            Is.EqualTo((SimulatedTime.Start + Cluster.Now).ToUnixTimeMilliseconds()).Within(5));
    }

    [Test]
    public void WhileClusterTimeIsAhead_ARedisReplicaStaysConnected([Values(1, 2)] int node)
    {
        SetClocksBack();
        SimulatedSocket replica = Cluster.Network.TryConnect(null, node)!;
        _ = replica.SendAsync("PSYNC ? -1\r\n"u8.ToArray()).AsTask();
        Cluster.RunFor(2000);

        Cluster[1].Call("SET k v");
        Cluster.RunFor(500);

        Assert.That((Cluster[node].Server.Context.State.FeedsReplicas, replica.Peer.IsClosed),
            Is.EqualTo((true, false)));
    }

    [Test]
    public void WhileClusterTimeIsAhead_AFollowerKeepsItsScheduleOfBackups()
    {
        SetClocksBack();
        BackupTimes times = BackupTimes.Of(Cluster[2].Server.Context);
        Cluster[1].Call("RAFT.BACKUP DONE");
        Cluster.RunFor(10_000);
        long last = times.LastAt;
        Assert.That(Cluster.Nodes.Select(node => node.Server.Host.Hooks.Metrics.Read("raft.backup.last.age.seconds")),
            Is.All.EqualTo(5.0).Within(1.0));

        foreach ((string name, string value) in BackupSteps.OptionsOf(keep: "2"))
            Cluster[2].Configure(name, value);

        Cluster.RunFor(5000);
        Assert.That(times.LastAt, Is.GreaterThan(last));
    }

    [Test]
    public void AFollowerWithASlowClock_DoesNotBlameClusterTime()
    {
        Cluster[2].ClockSkew = TimeSpan.FromHours(-2);
        Cluster[1].Call("SET k v");
        Cluster.RunFor(3000);

        Assert.That(Cluster.Nodes.Select(node => node.Info().Field("raft_time_warning")), Is.All.Empty);
        Assert.That(Cluster.Nodes.SelectMany(node => node.Warnings), Has.None.Contains("Cluster time"));
    }

    private static long Ask(SimulatedClient client, string request)
    {
        client.Send(request);
        return MicrosecondsOf(client.ReadReply());
    }

    private static long MicrosecondsOf(Reply time) =>
        (long.Parse(time.Elements[0].AsString, CultureInfo.InvariantCulture) * 1_000_000)
        + long.Parse(time.Elements[1].AsString, CultureInfo.InvariantCulture);

    /// <summary>All clocks are ahead for one write, and are then corrected.</summary>
    private void SetClocksBack(long milliseconds = TwoHours)
    {
        foreach (long skew in (long[])[milliseconds, 0])
        {
            foreach (SimulatedNode node in Cluster.Nodes)
                node.ClockSkew = TimeSpan.FromMilliseconds(skew);

            Cluster.RunFor(skew > 0 ? 500 : 4000);
            Cluster[1].Call("SET k2 v");
        }
    }
}
