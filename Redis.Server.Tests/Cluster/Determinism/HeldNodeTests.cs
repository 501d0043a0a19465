using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Determinism;

/// <summary>Entries that end or hang a node (raft.fail-keys), and the operator's ways past them.</summary>
internal sealed class HeldNodeTests
{
    private const string Skipped = "ERR the request could not be applied, and an operator has skipped it";

    // It asks the leader in each round, and so waits in simulated time.
    private const string EndlessScript = "EVAL \"redis.call('incr', 'half') while true do "
        + "redis.call('info', 'cluster') end\" 0";

    private SimulatedCluster _cluster = null!;

    private IReadOnlyList<SimulatedNode> Nodes => _cluster.Nodes;

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void AnEntryThatNoNodeSurvives_HoldsAll_UntilItIsSkipped([Values("throw", "oom", "hang")] string fault)
    {
        Start();
        long index = HoldAll($"SET fatal:{fault} x");
        foreach (SimulatedNode node in Nodes)
        {
            _cluster.RunUntil(() => node.AppliedIndex == index - 1);
            Assert.That(node.Call("GET kept"), Does.Contain($"HELD This node cannot apply entry {index} "));
            Assert.That(node.Call("SET a 1"), Does.Contain("HELD "));
            Assert.That(node.Call("SUBSCRIBE news"), Does.Contain("HELD "));
            SimulatedClient worker = node.Connect();
            worker.Send("BRPOP jobs 0");
            _cluster.RunUntil(() => worker.IsClosed);
            Assert.That(worker.Available, Is.Zero, "workers exit at an error");
            Assert.That(node.Call("RAFT.HEALTH"), Does.EndWith(" held"));
            Assert.That(node.Call("INFO raft"), Does.Contain("raft_state:held")
                .And.Contain($"raft_held_index:{index}\r\nraft_held_command:set\r\nraft_held_user:default"));
            Assert.That(node.Warnings, Has.Some.Contains($"held at entry {index} (command set, user default)"));
        }

        _cluster.RunFor(30_000);
        Assert.That(Nodes.Select(node => node.Held?.Index), Is.All.EqualTo(index), "nothing is automatic");
        Assert.That(_cluster.Followers[0].Call($"RAFT.HELD SKIP {index}"), Is.EqualTo("OK"));
        AssertAllServe(without: $"fatal:{fault}");
        Assert.That(_cluster.Leader.Call($"RAFT.HELD SKIP {index}"), Is.EqualTo("OK"), "it can be repeated");
    }

    [Test]
    public void AHeldNode_ShowsTheStateBeforeItsEntry()
    {
        Start();
        long index = HoldAll("SET fatal:throw x");
        foreach (SimulatedNode node in Nodes)
        {
            _cluster.RunUntil(() => node.AppliedIndex == index - 1);
            Assert.That(node.Call("INFO keyspace"), Does.Contain("db0:keys=1"));
            Assert.That(node.Call("CONFIG GET *"), Does.Contain("change-stream"));
        }
    }

    [Test]
    public void OfASharedEntry_OnlyTheFatalRequestsAreSkipped()
    {
        Start();
        long index = HoldAll("INCR n", "SET fatal:throw x", "INCR n", "SET fatal:oom x", "INCR n");
        Send($"RAFT.HELD SKIP {index}"); // the next fatal request may end the node before it replies
        RestartUntilHeld([.. Nodes]);
        Assert.That(Nodes.Select(node => node.Held!.Index), Is.All.EqualTo(index));
        Assert.That(_cluster.Leader.Call($"RAFT.HELD SKIP {index}"), Is.EqualTo("OK"));
        AssertAllServe(without: "fatal:throw");
        Assert.That(_cluster.Leader.Call("MGET n fatal:oom"), Is.EqualTo("[3, nil]"));
    }

    [Test]
    public void ANodeThatWasKilledInAnEarlierRequestOfTheEntry_DoesNotHaveThatOneSkipped([Values] bool forgets)
    {
        Start();
        long index = HoldAll("SET before 1", "SET fatal:throw 1");
        if (forgets)
        {
            Nodes[0].Restart(CrashKind.Torn);
            _cluster.RunUntil(() => Nodes[0].IsLoaded);
        }

        for (int deaths = 0; deaths < 2; deaths++)
        {
            Nodes[0].Crash();
            BitConverter.GetBytes(EntryPart.PositionOf(index, 0)).CopyTo(Nodes[0].MarkFile, 16); // the running command
            Array.Clear(Nodes[0].MarkFile, 24, 8); // the last applied one
            Nodes[0].Start();
            _cluster.RunUntil(() => Nodes[0].IsLoaded || Nodes[0].Held is not null);
        }

        _cluster.RunUntil(() => Nodes.All(node => node.KnowsLeader));
        _cluster.RunFor(1000);
        Assert.That(Nodes[0].Call($"RAFT.HELD SKIP {index} FORCE"), Is.EqualTo("OK"));

        AssertAllServe(without: "fatal:throw");
        Assert.That(Nodes[0].Call("GET before"), Is.EqualTo("1"));
    }

    [Test]
    public void ASkippedRequestWithAToken_DoesNotRunWhenItIsRetried()
    {
        Start();
        Skip(HoldAll("RAFT.ONCE token SET fatal:throw x"));
        foreach (SimulatedNode node in Nodes)
            node.Options = "--raft.fail-keys other:";

        RestartAll();
        Assert.That(_cluster.Leader.Call("RAFT.ONCE token SET fatal:throw x"), Does.Contain(Skipped));
        AssertAllServe(without: "fatal:throw");
    }

    [Test]
    public void WithPasswords_OnlyAnAdministratorSkips_AndTheUserIsNamed()
    {
        Start("--requirepass secret " + Swarm.NodeUserOptions("nodes-secret"), setsUp: false);
        using (SimulatedClient setup = _cluster.Leader.Connect())
            setup.Pipeline("AUTH secret", "ACL SETUSER app on >pw ~* +@all -@admin", "ACL SETUSER ops on >pw +@admin");

        using SimulatedClient sender = _cluster.Followers[0].Connect();
        sender.Call("AUTH app pw");
        sender.Send("SET fatal:throw x");
        RestartUntilHeld([.. Nodes]);
        long index = Nodes[0].Held!.Index;
        _cluster.RunUntil(() => Nodes.All(node => node.AppliedIndex == index - 1));

        using SimulatedClient client = _cluster.Followers[0].Connect();
        Assert.That(client.Call($"RAFT.HELD SKIP {index}"), Does.Contain("NOAUTH"));
        Assert.That(client.Pipeline("AUTH app pw", $"RAFT.HELD SKIP {index}")[1], Does.Contain("NOPERM"));
        Assert.That(client.Pipeline("AUTH ops pw", "RAFT.HELD SHOW", $"RAFT.HELD SKIP {index}"),
            Is.EqualTo(new[] { "OK", $"[state, held, index, {index}, command, set, user, app]", "OK" }));
        _cluster.Converge();
    }

    [Test]
    public void AHeldNode_AnswersAUserAtOnce_AndStops([Values] bool leads)
    {
        Start("--requirepass secret " + Swarm.NodeUserOptions("nodes-secret"), setsUp: false);
        using SimulatedClient sender = _cluster.Leader.Connect();
        sender.Pipeline("AUTH secret", "ACL SETUSER ops on >pw ~* &* +@all");
        sender.Send("SET fatal:throw x");
        RestartUntilHeld([.. Nodes]);
        _cluster.RunUntil(() => Nodes.All(one => one.AppliedIndex == one.Held!.Index - 1));
        SimulatedNode node = leads ? _cluster.Leader : _cluster.Followers[0];

        using SimulatedClient client = node.Connect();
        using (Assert.EnterMultipleScope())
        {
            foreach (string line in (string[])
            [
                "AUTH ops pw", "HELLO 2 AUTH ops pw", "PING", "INFO", "INFO keyspace", "RAFT.HELD SHOW", "CLIENT LIST",
                "CONFIG GET maxmemory", "ACL USERS", "ROLE",
            ])
            {
                Assert.That(CallAtOnce(line), Does.Not.StartWith("-"), line);
            }

            foreach (string line in (string[])
                ["LPOP queue", "PUBLISH news x", "RAFT.ONCE token SET a 1", "ACL SETUSER other"])
            {
                Assert.That(CallAtOnce(line), Does.StartWith("-HELD "), line);
            }

            Assert.That(CallAtOnce("CONFIG SET maxclients 99"), Does.Contain("cannot confirm your login"));
            Assert.That(node.Connect().Pipeline("AUTH secret", "CONFIG SET maxclients 99"), Is.All.EqualTo("OK"));
        }

        client.Send("SHUTDOWN");
        _cluster.RunUntil(() => !node.IsUp, TimeSpan.FromSeconds(5));

        string CallAtOnce(string line)
        {
            TimeSpan sent = _cluster.Now;
            string reply = client.Call(line);
            Assert.That(_cluster.Now - sent, Is.LessThan(TimeSpan.FromSeconds(1)), line);
            return reply;
        }
    }

    [Test]
    public void AnOptionThatIsSetAtAHeldNode_ReachesTheGroupAfterTheSkip()
    {
        Start();
        long index = HoldAll("SET fatal:throw x");
        _cluster.RunUntil(() => Nodes.All(node => node.AppliedIndex == index - 1));
        Assert.That(_cluster.Followers[0].Call("CONFIG SET maxmemory 100000000"), Does.Contain("is set at this node"));

        Skip(index);
        AssertAllServe(without: "fatal:throw");
        Assert.That(Nodes.Select(node => node.Server.Context.Options.MaxMemory), Is.All.EqualTo(100_000_000));
    }

    [Test]
    public void AnEntryOfAnEarlierGroupVersion_IsSkipped_AndTheVersionRisesAfterwards()
    {
        _cluster = new SimulatedCluster(new ClusterSettings { Options = FatalEntries.Options });
        _cluster.VersionLimit = GroupVersion.Newest - 1;
        _cluster.Form();
        _cluster.Leader.Call("SET kept 1");
        long index = HoldAll("SET fatal:oom x");
        _cluster.VersionLimit = GroupVersion.Newest;

        Skip(index);
        _cluster.RunUntil(() => Nodes.All(node => node.Server.Context.Version == GroupVersion.Newest));
        AssertAllServe(without: "fatal:oom");
    }

    [Test]
    public void WhileAMemberHasAppliedTheEntry_ItIsNotSkipped_AndThatMembersSnapshotIsTheCure()
    {
        Start(survivor: 3);
        Send("SET fatal:oom x");
        RestartUntilHeld(Nodes[0], Nodes[1]);
        _cluster.RunUntil(() => Nodes[2].IsLeader && Nodes[2].Server.Host.Group.IsUpToDateLeader);
        long index = Nodes[0].Held!.Index;

        Assert.That(Nodes[2].Call("SET later 1"), Is.EqualTo("OK"), "held nodes vote and replicate");
        foreach (string force in (string[])["", " FORCE"])
            Assert.That(Nodes[0].Call($"RAFT.HELD SKIP {index}{force}"), Does.Contain("node 3 has applied entry"));

        _cluster.RunFor(1000);
        Assert.That(Nodes[0].Call("RAFT.HELD RELOAD"), Is.EqualTo("OK"));
        Assert.That(Nodes[1].Call("RAFT.HELD RELOAD"), Is.EqualTo("OK"));
        AssertAllServe(without: "nothing");
        Assert.That(Nodes[0].Call("MGET fatal:oom later"), Is.EqualTo("[x, 1]"));
    }

    [Test]
    public void ARetry_HoldsAgainAfterOneDeath_OrAppliesTheEntryOnceTheFaultIsGone()
    {
        Start(nodes: 1);
        SimulatedNode node = Nodes[0];
        Assert.That(node.Call("RAFT.HELD RETRY"), Does.Contain("not held"));
        HoldAll("SET fatal:throw x");
        Assert.That(node.Call("RAFT.HELD RELOAD"), Does.Contain("no leader has reported"));

        node.Connect().Send("RAFT.HELD RETRY");
        _cluster.RunUntil(() => !node.IsUp);
        node.Options = "--raft.fail-keys other:";
        node.Start();
        _cluster.RunUntil(() => node.Held is not null && node.IsLeader);

        Assert.That(node.Call("RAFT.HELD RETRY"), Is.EqualTo("OK"));
        Assert.That(node.Call("GET fatal:throw"), Is.EqualTo("x"));
    }

    [Test]
    public void AHeldNodeWithAnotherBuild_TriesAgain()
    {
        Start(nodes: 1);
        HoldAll("SET fatal:throw x");
        Nodes[0].Crash();
        Nodes[0].MarkFile[8] ^= 1; // the hash of the build and its memory
        Nodes[0].Options = "--raft.fail-keys other:";
        Nodes[0].Start();
        AssertAllServe(without: "nothing");
        Assert.That(Nodes[0].Call("GET fatal:throw"), Is.EqualTo("x"));
    }

    [Test]
    public void AHeldEntryThatTheLogHasLost_IsNamedOnceTheLeaderHasSentIt()
    {
        Start();
        Nodes[2].Crash();
        _cluster.Leader.Call("SET lost 1");
        long index = _cluster.Leader.LastIndex;
        BitConverter.GetBytes(EntryPart.PositionOf(index, 0)).CopyTo(Nodes[2].MarkFile, 48); // the suspect
        (Nodes[2].MarkFile[56], Nodes[2].MarkFile[64]) = (2, 1); // two deaths, by an exception
        Nodes[2].Start();
        _cluster.RunUntil(() => Nodes[2].Held is not null);
        Assert.That((Nodes[2].Held!.Index, Nodes[2].Held!.Command), Is.EqualTo((index, "unknown")));
        _cluster.RunFor(3000);
        Assert.That((Nodes[2].Held!.Index, Nodes[2].Held!.Command), Is.EqualTo((index, "set")));
    }

    [Test]
    public void AScriptThatEndsDuringAPromise_IsAnsweredOnlyOnceItsSkipIsRefused()
    {
        Start();
        Nodes[2].Crash();
        using SimulatedClient sender = Nodes[0].Connect();
        sender.Send("EVAL \"for i = 1, 12 do redis.call('info', 'cluster') end return redis.call('incr', 'n')\" 0");
        _cluster.RunUntil(() => Nodes[0].Server.Host.ApplyLoop.Gate.Mark.Running != 0);
        long index = Nodes[0].AppliedIndex + 1;
        Task<(SkipOutcome, int)>? skip = null;
        Nodes[0].Post(() => skip = Nodes[0].Server.Host.Holds.SkipAsync(index, isForced: false));
        _cluster.RunFor(2500);
        Assert.That(sender.Available, Is.Zero);
        Assert.That((sender.Read(), skip!.IsCompleted), Is.EqualTo(("1", true)));
        Assert.That(skip.Result, Is.EqualTo((SkipOutcome.MemberUnreachable, 3)));
    }

    [TestCase("RAFT.HELD SKIP 1", "-NOCLUSTER ")]
    [TestCase("RAFT.COMPARE", "-NOCLUSTER ")]
    [TestCase("RAFT.HELD HELP", "[RAFT.HELD ")]
    public void ANodeWithoutACluster_OffersOnlyHelp(string line, string reply)
    {
        _cluster = new SimulatedCluster(new ClusterSettings { Nodes = 1, Formation = Formation.ByHand });
        Nodes[0].Start();
        _cluster.RunFor(100);
        Assert.That(Nodes[0].Call(line), Does.StartWith(reply));
    }

    [Test]
    public void AnEntryThatWasAppliedBeforeARestart_IsSkippedOnlyByForce()
    {
        Start(nodes: 1, survivor: 1);
        Assert.That(Nodes[0].Call("SET fatal:oom x"), Is.EqualTo("OK"));
        Nodes[0].Options = "";
        Nodes[0].Restart();
        RestartUntilHeld(Nodes[0]);
        long index = Nodes[0].Held!.Index;

        Assert.That(_cluster.Leader.Call($"RAFT.HELD SKIP {index}"), Does.Contain("before it restarted"));
        Assert.That(_cluster.Leader.Call($"RAFT.HELD SKIP {index} FORCE"), Is.EqualTo("OK"));
        AssertAllServe(without: "fatal:oom");
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AMemberThatIsDown_NeedsForce_AndReloadsIfItHadAppliedTheEntry([Values] bool hasSnapshot)
    {
        Start(survivor: 3);
        Send("SET fatal:oom x");
        RestartUntilHeld(Nodes[0], Nodes[1]);
        long index = Nodes[0].Held!.Index;
        _cluster.RunUntil(() => Nodes[2].AppliedIndex >= index);
        if (hasSnapshot)
            Nodes[2].Compact();

        Nodes[2].Crash();
        Assert.That(_cluster.Leader.Call($"RAFT.HELD SKIP {index}"), Does.Contain("node 3 does not answer"));
        Assert.That(_cluster.Leader.Call($"RAFT.HELD SKIP {index} FORCE"), Is.EqualTo("OK"));

        Nodes[2].Start();
        _cluster.RunFor(20_000);
        AssertAllServe(without: "fatal:oom");
    }

    [Test]
    public void ASkip_OutlastsRestarts_AndANewMemberNeverGetsTheEntry([Values] bool takesSnapshots)
    {
        Start(takesSnapshots ? "" : "--raft.snapshot-disable yes");
        Skip(HoldAll("SET fatal:throw x"));
        RestartAll(CrashKind.Lost);
        _cluster.RunFor(2000);
        SimulatedNode added = _cluster.AddNode();
        added.Start();

        // Without a snapshot it replays the log, and learns of the skip in time or after its deaths.
        _cluster.RunUntil(() => added.HasDiedInEntry || added.Voters == 4);
        Assert.That(added.HasDiedInEntry && takesSnapshots, Is.False);
        for (int deaths = 0; added.HasDiedInEntry && deaths < 2; deaths++)
        {
            _cluster.RunFor(1);
            added.Start();
            _cluster.RunFor(5000);
        }

        AssertAllServe(without: "fatal:throw");
    }

    [Test]
    [LongInGate]
    public void AScriptThatHasWritten_IsUndoneOnAllNodes_AndItsClientGetsAnError()
    {
        Start("--busy-reply-threshold 100");
        using SimulatedClient sender = _cluster.Followers[0].Connect();
        sender.Send(EndlessScript);
        _cluster.RunUntil(() => Nodes.All(node => node.Server.Host.Status.Slow is not null));
        long index = Nodes[0].Server.Host.Status.Slow!.Index;

        using SimulatedClient administrator = _cluster.Followers[1].Connect();
        Assert.That(_cluster.Leader.Call("SCRIPT KILL"), Does.Contain("UNKILLABLE"));
        Assert.That(administrator.Call("RAFT.HELD SHOW"),
            Is.EqualTo($"[state, running, index, {index}, command, eval, user, default]"));
        Assert.That(administrator.Call($"RAFT.HELD SKIP {index}"), Is.EqualTo("OK"));
        Assert.That(sender.Read(), Does.Contain(Skipped));
        AssertAllServe(without: "half");
    }

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void AScriptThatEndsWhileItsSkipIsDecided_IsEitherAppliedOrSkippedOnAllNodes([Range(0, 7)] int seed)
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Seed = seed, Options = "--busy-reply-threshold 1" });
        _cluster.Leader.Call("SET kept 1");
        long index = _cluster.Leader.LastIndex + 1;
        using SimulatedClient sender = _cluster.Leader.Connect(), administrator = _cluster.Leader.Connect();
        sender.Send("EVAL \"for i = 1, 12 do redis.call('info', 'cluster') end return redis.call('incr', 'n')\" 0");
        _cluster.RunFor(3 * seed + 3);
        Task<(SkipOutcome Outcome, int)>? skip = null;
        Nodes[0].Post(() => skip = Nodes[0].Server.Host.Holds.SkipAsync(index, isForced: false));
        _cluster.RunFor(10_000);

        bool isAcknowledged = sender.Available > 0 && sender.Read() == "1";
        Assert.That(isAcknowledged, Is.EqualTo(skip!.Result.Outcome != SkipOutcome.Skipped));
        AssertAllServe(without: isAcknowledged ? "nothing" : "n");
    }

    [Test]
    public void AScriptBeforeTheHeldEntry_GetsItsAnswerFromBehindIt()
    {
        Start();
        _cluster.Leader.Connect().Send("EVAL \"redis.call('info', 'cluster') redis.call('set', 'script', 1)\" 0");
        long index = HoldAll("SET fatal:throw x");

        _cluster.RunUntil(() => Nodes.All(node => node.AppliedIndex == index - 1));
        Skip(index);
        Assert.That(_cluster.Leader.Call("GET script"), Is.EqualTo("1"));
    }

    [Test]
    public void ANodeThatIsKilledRepeatedlyInAnInnocentEntry_DoesNotStayHeld([Values(1, 3)] int nodes)
    {
        Start(nodes: nodes);
        SimulatedNode victim = Nodes[^1];
        victim.SyncDelay = TimeSpan.FromMilliseconds(nodes == 1 ? 20 : 0);
        Send("EVAL \"for i = 1, 20 do redis.call('info', 'cluster') end redis.call('set', 'script', 1)\" 0");

        // The first kill comes before a tick has recorded the command.
        for (int kills = 0; kills < 3; kills++)
        {
            // Only the leader's next answer ends the wait, so a follower must not have it yet.
            _cluster.RunUntil(() => victim.HasBlockedThread && victim.Server.Host.ApplyLoop.Gate.Mark.Running != 0);
            Nodes[0].SyncDelay = TimeSpan.FromMilliseconds(20);
            victim.Restart();
        }

        _cluster.RunUntil(() => victim.Held is not null);
        AssertAllServe(without: "nothing");
        Assert.That(victim.Call("GET script"), Is.EqualTo("1"));
    }

    [Test]
    public void AnEntryThatWasAppliedBefore_HoldsNoNodeThatIsKilledInItsReplay()
    {
        Start(nodes: 1, survivor: 1);
        SimulatedNode node = Nodes[0];
        node.Call("SET fatal:hang x");
        _cluster.RunFor(300);
        node.Options = "";
        for (int kills = 0; kills < 3; kills++)
        {
            node.Restart();
            _cluster.RunFor(5000);
            Assert.That(node.HangsInEntry);
        }

        node.Options = "--raft.fail-keys other:";
        node.Restart();
        AssertAllServe(without: "nothing");
        Assert.That(node.Warnings, Has.None.Contains("is held"));
    }

    [Test]
    public void TheApplyLoop_DoesNotWriteTheMarksFile_AlsoAfterAKill()
    {
        Start(nodes: 1);
        RestartAll();
        using SimulatedClient client = Nodes[0].Connect();
        HashSet<string> contents = [];
        for (int write = 0; write < 20; write++)
        {
            Assert.That(client.Call("SET a 1"), Is.EqualTo("OK"));
            contents.Add(Convert.ToHexString(Nodes[0].MarkFile));
        }

        Assert.That(contents, Has.Count.AtMost(3), "only ticks write it");
    }

    [Test]
    public void AHeldLeader_SkipsBehindMoreEntriesThanItsQueuesHold()
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = FatalEntries.Options, QueueBytes = 500 });
        _cluster.Leader.Call("SET kept 1");
        Send("SET fatal:hang x");
        for (int i = 0; i < 10; i++)
            Send($"SET later {new string('x', 400)}");

        _cluster.RunFor(100);
        RestartUntilHeld([.. Nodes]);
        Skip(Nodes[0].Held!.Index);
        AssertAllServe(without: "fatal:hang");
    }

    [Test]
    public void OneHeldNode_GetsOthersThatHangPastTheEntry()
    {
        Start();
        Send("SET fatal:hang x");
        RestartUntilHeld(Nodes[1]);

        Assert.That(Nodes[1].Call($"RAFT.HELD SKIP {Nodes[1].Held!.Index}"), Is.EqualTo("OK"));
        AssertAllServe(without: "fatal:hang");
    }

    [TestCase("SKIP 0", "invalid entry index")]
    [TestCase("SKIP x", "invalid entry index")]
    [TestCase("SKIP 1 NOW", "unknown subcommand")]
    [TestCase("SKIP 1", "has applied entry 1")]
    [TestCase("SKIP 9223372036854775807", "no node is held")]
    [TestCase("SHOW", "nil")]
    public void AHealthyCluster_SkipsNothing(string words, string reply)
    {
        Start();
        Assert.That(_cluster.Followers[0].Call($"RAFT.HELD {words}"), Does.Contain(reply));
        AssertAllServe(without: "nothing");
    }

    [Test]
    [Category("Long")]
    public void ARestore_HonoursTheSkip_AlsoAtAMomentBeforeIt()
    {
        Start("--backup-to store --backup-archive-every 1");
        long index = HoldAll("SET before 1", "SET fatal:throw x", "SET after 1");
        Skip(index);
        _cluster.RunFor(5000);

        foreach (RecoveryTarget target in (RecoveryTarget[])[RecoveryTarget.Before(index + 1), RecoveryTarget.Latest])
        {
            using TemporaryDirectory directory = new();
            using StoreHistory source = new(_cluster.Store, default);
            GroupReplay replay = new(new History([source]), BackupName.ShortId(Nodes[0].Server.Host.Self.ClusterId),
                target, SimulatedTools.Context, default);
            using OracleEngine restored = new([], File.ReadAllBytes(replay.Run(directory.Path).Path));
            Assert.That(StateDigest.Of(restored.Context).Data, Is.EqualTo(_cluster.Leader.Digest), $"{target}");
        }
    }

    /// <param name="options">Further options of all nodes.</param>
    /// <param name="nodes">The size of the cluster.</param>
    /// <param name="survivor">The node that can apply every entry, if there is one.</param>
    /// <param name="setsUp">Whether to write the key that must survive.</param>
    [Test]
    public void AHeldFollower_NeitherStandsInForAVoterNorSucceedsTheLeader()
    {
        _cluster = new SimulatedCluster(new ClusterSettings { Options = FatalEntries.Options });
        _cluster[1].Options = "--raft.fail-keys other:";
        _cluster[3].Options = "--raft.fail-keys other:";
        _cluster.Form();
        _cluster[1].HeldThreads.Add("snapshot"); // which would end the hold
        Send("SET fatal:throw x");
        RestartUntilHeld(_cluster[2]);
        _cluster.RunFor(500);
        long term = _cluster[1].Term;

        Assert.That(_cluster[3].Call("RAFT.NODE CANSTOP"), Does.StartWith("must not"));
        Assert.That(_cluster[1].Call("RAFT.TRANSFER_LEADER"), Is.EqualTo("OK"));
        Assert.That((_cluster.Leader.Id, _cluster.Leader.Term), Is.EqualTo((3, term + 1)));
    }

    private void Start(string options = "", int nodes = 3, int survivor = 0, bool setsUp = true)
    {
        _cluster = new SimulatedCluster(
            new ClusterSettings { Nodes = nodes, Options = $"{FatalEntries.Options} {options}" });
        if (survivor > 0)
            _cluster[survivor].Options = "--raft.fail-keys other:";

        _cluster.Form();
        if (setsUp)
            _cluster.Leader.Call("SET kept 1");
    }

    private void Send(params string[] lines) => _cluster.Leader.Connect().Send(lines);

    /// <summary>Sends a pipeline, and returns the entry at which all nodes are held in the end.</summary>
    private long HoldAll(params string[] lines)
    {
        Send(lines);
        RestartUntilHeld([.. Nodes]);
        _ = _cluster.Leader;
        return Nodes[0].Held!.Index;
    }

    /// <summary>Starts nodes again when they have died or have hung for a while, at most twice each.</summary>
    private void RestartUntilHeld(params SimulatedNode[] nodes)
    {
        int restarts = 0;
        _cluster.RunUntil(() => nodes.Any(node => node.HasDiedInEntry || node.HangsInEntry));
        while (nodes.Any(node => node.Held is null || node.HasDiedInEntry))
        {
            _cluster.RunFor(5000);
            foreach (SimulatedNode node in nodes.Where(node => node.HasDiedInEntry || node.HangsInEntry))
            {
                Assert.That(++restarts, Is.LessThanOrEqualTo(2 * nodes.Length));
                node.Restart();
            }

            _cluster.RunFor(100);
            Assert.That(_cluster.Now, Is.LessThan(TimeSpan.FromMinutes(5)));
        }
    }

    private void RestartAll(CrashKind kind = CrashKind.Killed)
    {
        foreach (SimulatedNode node in Nodes)
            node.Restart(kind);

        _cluster.Converge();
    }

    private void Skip(long index)
    {
        Assert.That(_cluster.Leader.Call($"RAFT.HELD SKIP {index}"), Is.EqualTo("OK"));
        _cluster.Converge();
    }

    private void AssertAllServe(string without)
    {
        _cluster.RunFor(2000);
        _cluster.RunUntil(() => Nodes.All(node => node.IsLoaded));
        _cluster.Converge();
        foreach (SimulatedNode node in Nodes)
        {
            Assert.That(node.Call($"MGET kept {without}"), Is.EqualTo("[1, nil]"));
            Assert.That(node.Digest, Is.EqualTo(Nodes[0].Digest));
        }
    }
}
