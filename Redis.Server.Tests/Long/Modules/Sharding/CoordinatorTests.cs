using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;
using Redis.Server.Protocol;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// One group orders the changes of users and functions, and restored or joining groups catch up first.
/// </summary>
[Category("Long")]
internal sealed class CoordinatorTests
{
    private const string Bob = "ACL SETUSER bob on >secret +@all ~*";
    private const int SlotOfB = 3300;

    private SimulatedShards _shards = null!;

    [TearDown]
    public void Stop() => _shards.Dispose();

    [Test]
    public void AChangeAtAnyNodeIsInAllGroupsWhenItIsAcknowledged([Values("yes", "no")] string proxy)
    {
        _shards = SimulatedShards.Start(new ClusterSettings { Options = $"--raft.follower-proxy {proxy}" });
        _shards.Cluster.Network.Delay(1, 7, TimeSpan.FromMilliseconds(300));
        foreach (SimulatedNode node in _shards.Cluster.Nodes.Where(node => proxy == "yes" || node.IsLeader))
        {
            Assert.That(node.Call($"ACL SETUSER user{node.Id} on"), Is.EqualTo("OK"));
            Assert.That(_shards.Groups.Select(group => ReplicatedUsers.Of(group.Leader!.Server.Context).Names),
                Is.All.Contains($"user{node.Id}"));
        }
    }

    [Test]
    public void AChangeThatCannotBeOrderedIsRefusedAndTheOtherGroupsKeepServing()
    {
        Start();
        _shards[0].Stop();

        Assert.That(_shards[1].Call("ACL DELUSER bob"), Is.EqualTo($"-{Refusal.NoCoordinator.Text}"));
        Assert.That(_shards[1].Call("SET c 1"), Is.EqualTo("OK"));
        _shards[0].Start();
        _shards.Settle();
        Assert.That(Logins(), Is.All.EqualTo("OK"));
    }

    [Test]
    public void ARevocationOutlastsAnEarlierChangeByALaterClock()
    {
        Start();
        _shards[0].Nodes[0].ClockSkew = TimeSpan.FromMinutes(5);
        _shards.Cut(0, 1);
        _shards.Cut(0, 2);
        Assert.That(_shards[0].Call("ACL SETUSER bob &*"),
            Does.StartWith("-ERR done in this shard group, but not yet in b"));
        _shards[0].Stop();
        _shards.Cluster.Network.Reset(1, 2);
        _shards.Cluster.Network.Heal();

        Assert.That(_shards[1].Call("RAFT.SHARDGROUP TAKEOVER"), Is.EqualTo("OK").Or.StartWith("-TRYAGAIN"));
        _shards.Cluster.RunFor(6000);
        Assert.That(_shards[1].Call("RAFT.SHARDGROUP TAKEOVER"), Is.EqualTo("OK"));
        Assert.That(_shards[1].Call("ACL DELUSER bob"),
            Does.StartWith("-ERR done in this shard group, but not yet in a"));
        _shards[0].Start();
        _shards.Settle();
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void ARetryIsNotAcknowledgedWhileAGroupLacksTheChange([Values("", "RAFT.ONCE token ")] string prefix)
    {
        Start();
        _shards[2].Stop();

        for (int i = 0; i < 2; i++)
            Assert.That(_shards[1].Call($"{prefix}ACL DELUSER bob"), Does.StartWith("-ERR done in this shard group"));

        _shards[2].Start();
        Assert.That(_shards[1].Call($"{prefix}ACL DELUSER bob"), Is.EqualTo(prefix.Length > 0 ? "1" : "0"));
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void OldTombstonesAreForgotten_UnlessTheyHideAConfiguredUser_AndALaggingGroupStillLosesTheUser()
    {
        _shards = SimulatedShards.Start(new ClusterSettings { Options = "--user ann on >secret +@all" });
        Assert.That(_shards[1].Call(Bob), Is.EqualTo("OK"));
        Assert.That(_shards[1].Call("ACL DELUSER ann"), Is.EqualTo("1"));
        _shards[2].Stop();
        Assert.That(_shards[0].Call("ACL DELUSER bob"), Does.StartWith("-ERR done in this shard group"));
        int round = 0;
        while (round < 13)
            CreateAndDelete(round++);

        Assert.That(_shards[0].State.SharedItems.OldestBasis, Is.Positive);

        _shards[2].Start();
        _shards.Settle();
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
        for (int last = 10 * round; round < last; round++)
            CreateAndDelete(round);

        _shards.Settle();
        const int most = (SharedItems.KeptVersions + SharedItems.Period) / 2;
        foreach (SimulatedNode node in _shards.Cluster.Nodes)
        {
            Assert.That(SimulatedShards.StateOf(node)!.SharedItems.Stamps, Has.Count.InRange(900, most + 10));
            Assert.That(ReplicatedUsers.Of(node.Server.Context).Names, Has.Count.AtMost(most));
            Assert.That(node.Call("AUTH ann secret"), Does.StartWith("-WRONGPASS"));
        }

        void CreateAndDelete(int number)
        {
            using SimulatedClient client = _shards[0].Leader!.Connect();
            client.Pipeline(["MULTI", .. Enumerable.Range(100 * number, 100).SelectMany(name => name % 10 == 0
                ? [$"FUNCTION LOAD \"#!lua name=l{name}\\nredis.register_function('f', function() end)\"",
                    $"FUNCTION DELETE l{name}"]
                : new[] { $"ACL SETUSER u{name} on", $"ACL DELUSER u{name}" }), "EXEC"]);
        }
    }

    [Test]
    public void TheRoleMovesByCommand()
    {
        Start();

        Assert.That(_shards[1].Call("RAFT.SHARDGROUP TAKEOVER"), Does.StartWith("-ERR the coordinator aaaa"));
        Assert.That(_shards[1].Call("RAFT.SHARDGROUP HANDOVER c"),
            Does.StartWith("-ERR this shard group is not the coordinator"));
        Assert.That(_shards[0].Call("RAFT.SHARDGROUP HANDOVER x"), Does.StartWith("-ERR 'x' does not name"));
        Assert.That(_shards[0].Call("RAFT.SHARDGROUP HANDOVER c"), Is.EqualTo("OK"));
        Assert.That(_shards.Groups.Select(group => group.Call("RAFT.SHARDGROUP COORDINATOR")),
            Is.All.StartWith($"[{_shards[2].Id}, 1, "));
        Assert.That(_shards[0].Call("ACL DELUSER bob"), Is.EqualTo("1"));
    }

    [Test]
    public void ATransactionIsForwardedOnlyIfItChangesNothingElse()
    {
        Start();
        using SimulatedClient client = _shards[1].Leader!.Connect();

        Assert.That(client.Pipeline("MULTI", "SET c 1", "ACL DELUSER bob", "EXEC")[^1], Does.StartWith("-EXECABORT"));
        Assert.That(client.Pipeline("MULTI", "ACL SETUSER ann on", "ACL DELUSER bob", "EXEC", "GET c")[^2..],
            Is.EqualTo(["[OK, 1]", "nil"]));
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void FunctionsMoveBetweenLibrariesWhileAGroupIsAway()
    {
        Start();
        _shards[0].Call(Load("z", "f"));
        _shards[2].Stop();
        _shards[0].Call(Load("z", "g"));
        _shards[0].Call(Load("y", "f"));
        _shards[2].Start();
        _shards.Settle();

        Assert.That(_shards[2].Call("FCALL f 0") + _shards[2].Call("FCALL g 0"), Is.EqualTo("yz"));
    }

    [Test]
    public void AJoiningGroupAddsItsOwnItemsAndYieldsInConflicts()
    {
        _shards = new SimulatedShards(new ClusterSettings { Nodes = 1 }, "0:99", "100:16383");
        _shards[1].Nodes[0].ClockSkew = TimeSpan.FromDays(1);
        _shards[0].Call("ACL SETUSER bob off");
        _shards[0].Call(Load("first", "f"));
        foreach (string line in (string[])[Bob, "ACL SETUSER ann on", Load("second", "f"), Load("third", "g")])
            _shards[1].Call(line);

        _shards.LinkAll();

        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
        Assert.That(_shards.Groups.Select(group =>
            group.Call("ACL USERS") + group.Call("FCALL f 0") + group.Call("FCALL g 0")),
            Is.All.EqualTo("[ann, bob, default]firstthird"));
    }

    [Test]
    public void ADeletedUserDoesNotReturnWithARemovedGroup([Values(0, 1)] int removed, [Values] bool isToldOfRemoval)
    {
        _shards = new SimulatedShards(
            new ClusterSettings { Nodes = 1 }, removed == 0 ? ["0:99", "100:16383"] : ["0:16283", "16284:16383"]);
        _shards.LinkAll();
        (SimulatedShard leaving, SimulatedShard staying) = (_shards[removed], _shards[1 - removed]);
        leaving.Call(Bob);
        Assert.That(_shards.Reshard(Enumerable.Range(0, 16384), to: 1 - removed));
        _shards.Cluster.RunFor(500);
        Assert.That(staying.State.Coordination.IsCoordinator, "the role has left the emptied group");
        if (isToldOfRemoval)
            Assert.That(leaving.Call($"RAFT.SHARDGROUP REPLACE 1 {leaving.Id} 0 0"), Is.EqualTo("OK"));

        leaving.Stop();
        Assert.That(staying.Call($"RAFT.SHARDGROUP REPLACE 1 {staying.Id} 1 0 0 16383 1 0"), Is.EqualTo("OK"));
        Assert.That(staying.Call("ACL DELUSER bob"), Is.EqualTo("1"));
        staying.TakeSnapshot();
        staying.Nodes[0].Restart();
        leaving.Start();
        _shards.Cluster.RunFor(2000);

        Assert.That(_shards.Reshard([SlotOfB], to: removed));
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void Reshard_GivesUp_IfEachMigrationFailsAfterTheToolsTimeout()
    {
        _shards = new SimulatedShards(new ClusterSettings { Nodes = 1 }, "0:99", "100:16383", "");
        _shards.LinkAll();
        _shards[1].Call("SET b 1");
        _shards[0].Stop();
        _shards.Cut(0, 2);
        _shards[0].Start();

        Assert.That(_shards.Reshard([SlotOfB], to: 2), Is.False);
        Assert.That(_shards.ToolFailure, Does.Contain("RAFT.IMPORT failed").Or.Contain("importing keys"));
        Assert.That(_shards[1].Call("GET b"), Is.EqualTo("1"));
    }

    [Test]
    public void AGroupServesItsFirstSlotsOnlyOnceItHasCaughtUp()
    {
        _shards = new SimulatedShards(new ClusterSettings { Nodes = 1 }, "0:99", "100:16383", "");
        _shards.LinkAll();
        _shards[1].Call("SET b 1");
        _shards[0].Stop();
        _shards.Cut(0, 2);
        _shards[0].Start();

        TimeSpan end = _shards.Cluster.Now + TimeSpan.FromSeconds(10);
        Assert.That(_shards.Reshard([SlotOfB], to: 2, isInterrupted: () => _shards.Cluster.Now > end), Is.False);
        Assert.That(_shards[2].Nodes[0].Connect().Pipeline("ASKING", "SET {b}new 1")[1], Is.EqualTo("-TRYAGAIN"));
        Assert.That(_shards[1].Call("GET b"), Is.EqualTo("1"));
        _shards.Cluster.Network.Heal();
        _shards.Settle();
        Assert.That(_shards.Reshard([SlotOfB], to: 2));
        Assert.That(_shards[2].Call("GET b"), Is.EqualTo("1"));
    }

    [Test]
    public void RestoredGroupsWaitForAllOthers([Values] bool isRestoredTwice)
    {
        Start();
        _shards[0].Call("SET b old");
        byte[][] snapshots = [_shards[0].TakeSnapshot()!, _shards[1].TakeSnapshot()!];
        Assert.That(_shards.Reshard([SlotOfB], to: 2));
        _shards[2].Call("SET b moved");
        Assert.That(_shards[2].Call("ACL DELUSER bob"), Is.EqualTo("1"));
        if (isRestoredTwice)
        {
            _shards.Restore(0, snapshots[0]);
            _shards.Settle();
        }

        _shards[2].Stop();
        _shards.Restore(0, snapshots[0]);
        _shards.Restore(1, snapshots[1]);
        _shards.Cluster.RunFor(8000);

        foreach (string line in (string[])["SET b new", "KEYS *", "EVAL 'return 1' 0", "ACL SETUSER ann on"])
            Assert.That(_shards[0].Call(line), Is.EqualTo($"-{ShardState.RestoredError}"));

        _shards[2].Start();
        _shards.Settle();
        Assert.That(_shards[0].Call("GET b"), Is.EqualTo("moved"));
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
        Assert.That(_shards[1].Call("ACL SETUSER ann on"), Is.EqualTo("OK"));
    }

    [Test]
    public void AGroupThatIsForcedToServeDoesNotUndoARevocation([Values] bool isAlone)
    {
        Start();
        byte[] snapshot = _shards[0].TakeSnapshot()!;
        _shards[1].Call("ACL DELUSER bob");
        _shards[1].Stop();
        _shards[2].Stop();
        _shards.Restore(0, snapshot);

        Assert.That(_shards[0].Call(isAlone ? $"RAFT.SHARDGROUP REPLACE 1 {_shards[0].Id} 1 0 0 4999 1 0"
            : "RAFT.SHARDGROUP RESUME"), Is.EqualTo("OK"));
        Assert.That(_shards[0].Call("SET b 1"), Is.EqualTo("OK"));
        _shards[1].Start();
        _shards[2].Start();
        _shards.Cluster.RunFor(3000);
        _shards.LinkAll();
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void ARetryWhileAMigrationIsRevertedGetsTheFirstReply()
    {
        Start();
        const string increment = "RAFT.ONCE token INCR b";
        Assert.That(_shards[0].Call(increment), Is.EqualTo("1"));
        Assert.That(_shards.Reshard([SlotOfB], to: 1, isInterrupted: () => _shards[0].Call("DBSIZE") == "0"), Is.False);
        List<string?> replies = [];

        _shards.Reshard([], to: 0, reverts: true, isInterrupted: () =>
        {
            replies.Add(_shards[1].Call(increment));
            return false;
        });

        Assert.That(replies, Has.Some.EqualTo("1").And.None.EqualTo("2"));
        Assert.That(_shards[0].Call("GET b"), Is.EqualTo("1"));
    }

    [Test]
    public void AGroupRestoredDuringAMigrationDoesNotServeKeysThatHadMoved()
    {
        Start();
        _shards[0].Call("SET b old");
        byte[] snapshot = _shards[0].TakeSnapshot()!;
        Assert.That(_shards.Reshard([SlotOfB], to: 2, isInterrupted: () => _shards[0].Call("DBSIZE") == "0"), Is.False);
        Assert.That(_shards[1].Call("SET b new"), Is.EqualTo("OK"));
        _shards.Restore(0, snapshot);
        _shards.Settle();

        Assert.That(_shards[0].Call("SET b lost"), Is.EqualTo($"-{ShardState.UnfinishedMoveError}"));
        Assert.That(_shards[0].Call($"RAFT.SHARDGROUP MIGRATE {SlotOfB}"),
            Is.EqualTo($"-{ShardState.UnfinishedMoveError}"));
        Assert.That(_shards[0].Call("SET key3 1"), Is.EqualTo("OK"));
        Assert.That(_shards.Reshard([], to: 0, reverts: true));
        Assert.That(_shards[0].Call("GET b"), Is.EqualTo("new"));
    }

    /// <summary>
    /// Its log begins anew, so an entry may have the index that the last change had in the log before.
    /// </summary>
    [Test]
    public void ARestoredGroupRefusesAPlanFromBeforeItCaughtUp()
    {
        Start();
        byte[] snapshot = _shards[1].TakeSnapshot()!;
        long revision = _shards[1].State.Revision;
        Assert.That(_shards.Reshard([SlotOfB], to: 1));
        _shards.Restore(1, snapshot);
        _shards.Settle();

        Assert.That(_shards[1].Call($"RAFT.SHARDGROUP REPLACEIF {revision} 1 {_shards[1].Id} 1 0 5000 9999 1 0"),
            Is.EqualTo($"-{ShardState.OutdatedError}"));
        Assert.That(_shards[1].State.Table!.PlaceOf(SlotOfB), Is.EqualTo(SlotPlace.Here));
    }

    [Test]
    public void AGroupThatMissedTheEndOfItsLastMoveDoesNotUndoARevocation(
        [Values("TAKEOVER", "REPLACE", "REPLACE, TAKEOVER")] string commands)
    {
        Start("0:16382", "16383");
        (SimulatedShard staying, SimulatedShard emptied) = (_shards[0], _shards[1]);
        _shards.Reshard([16383], to: 0,
            isInterrupted: () => emptied.State.Table!.PlaceOf(16383) == SlotPlace.Migrating);
        _shards.Cut(0, 1);
        Assert.That(staying.Call(Replace((0, "0 16383"), (1, ""))), Is.EqualTo("OK"));
        _shards.Cluster.RunFor(20_000);
        Assert.That(staying.Call("ACL DELUSER bob"), Is.EqualTo("1"));

        if (commands != "TAKEOVER")
        {
            Assert.That(emptied.Call(commands == "REPLACE" ? Replace((1, "0 16383"))
                : Replace((0, "0 16382"), (1, "16383 16383"))), Is.EqualTo("OK"));
        }

        if (commands != "REPLACE")
            Assert.That(emptied.Call("RAFT.SHARDGROUP TAKEOVER"), Does.StartWith("-ERR"));

        _shards.Cluster.Network.Heal();
        emptied.Call(Replace((0, "0 16383"), (1, "")));
        _shards.Settle();
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void ARemovedCoordinator_CatchesUpBeforeItServesAgain([Values(0, SlotOfB)] int lastSlot)
    {
        SimulatedShard removed = RemoveCoordinatorDuringItsLastMove(lastSlot);

        _shards.Reshard([SlotOfB], to: 0,
            isInterrupted: () => removed.State.Table!.PlaceOf(SlotOfB) == SlotPlace.Importing);
        _shards.Cluster.RunFor(1000);

        Assert.That(removed.State.Coordination.IsCoordinator);
        Assert.That(removed.Nodes[0].Connect().Pipeline("ASKING", "GET b")[1], Is.EqualTo("-TRYAGAIN"));
        _shards.Cluster.Network.Heal();
        Assert.That(_shards.Reshard([SlotOfB], to: 0));
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    /// <summary>The reshard tool of release 0.3.0 sends such a table.</summary>
    [Test]
    public void ARemovedCoordinator_IsFenced_IfOneTableEndsItsLastMoveAndBeginsAnImport()
    {
        SimulatedShard removed = RemoveCoordinatorDuringItsLastMove(0);
        SlotPlan plan = new([removed.Describe(), _shards[1].State.TableOrAllSlots(_shards[1].Id).Own]);
        plan.Begin(new SlotBatch(From: 1, To: 0, [SlotOfB]));
        string table = string.Join(' ', plan.ToReplaceArguments([removed.Describe(), _shards[1].Describe()], 7));

        Assert.That(removed.Call($"RAFT.SHARDGROUP REPLACEIF {removed.State.Revision} {table}"), Does.Match(@"^\d+$"));
        _shards.Cluster.RunFor(1000);
        Assert.That(removed.Nodes[0].Connect().Pipeline("ASKING", "GET b")[1], Is.EqualTo("-TRYAGAIN"));
    }

    [Test]
    public void AGroupThatTakesBackItsLastSlot_IsNotFenced()
    {
        Start($"{SlotOfB}", "0:99");
        _shards.Reshard([SlotOfB], to: 1,
            isInterrupted: () => _shards[0].State.Table!.PlaceOf(SlotOfB) == SlotPlace.Migrating);
        _shards.Cut(0, 1);

        _shards.Reshard([], to: 0, reverts: true,
            isInterrupted: () => _shards[0].State.Table!.PlaceOf(SlotOfB) == SlotPlace.Importing);

        Assert.That(_shards[0].Nodes[0].Connect().Pipeline("ASKING", "SET b 1")[1], Is.EqualTo("OK"));
    }

    [Test]
    public void ARemovedGroupThatServedAloneDoesNotOutrankItsCluster()
    {
        Start("0:16382", "16383");
        Assert.That(_shards.Reshard([16383], to: 0));
        Assert.That(_shards[0].Call(Replace((0, "0 16383"))), Is.EqualTo("OK"));
        Assert.That(_shards[1].Call(Replace((1, "0 16383"))), Is.EqualTo("OK"));
        Assert.That(_shards[0].Call("ACL DELUSER bob"), Is.EqualTo("1"));

        foreach (SimulatedShard group in _shards.Groups)
            Assert.That(group.Call(Replace((0, "0 16383"), (1, ""))), Is.EqualTo("OK"));

        _shards.Settle();
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void AResumedGroupTakesOverOnlyOnceItHasCaughtUp([Values] bool isByReplace)
    {
        RestoreAfterRevocation();
        Assert.That(_shards[1].Call(isByReplace ? Replace((0, "0 4999"), (1, "5000 9999"), (2, "10000 16383"))
            : "RAFT.SHARDGROUP RESUME"), Is.EqualTo("OK"));
        _shards[1].TakeSnapshot();
        _shards[1].Nodes[0].Restart();

        Assert.That(_shards[1].Call("RAFT.SHARDGROUP TAKEOVER"), Does.StartWith("-ERR this shard group may lack"));
        _shards[0].Start();
        _shards[2].Start();
        _shards.Cluster.RunFor(15_000);
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
        _shards[0].Stop();
        Assert.That(_shards[1].Call("RAFT.SHARDGROUP TAKEOVER"), Is.EqualTo("OK"));
    }

    [Test]
    public void AResumedGroupThatServedAloneDoesNotOutrankItsCluster()
    {
        RestoreAfterRevocation();
        Assert.That(_shards[1].Call("RAFT.SHARDGROUP RESUME"), Is.EqualTo("OK"));
        Assert.That(_shards[1].Call(Replace((1, "5000 9999"))), Is.EqualTo("OK"));
        Assert.That(_shards[1].Call("ACL SETUSER ann on"), Is.EqualTo("OK"));

        _shards[0].Start();
        _shards[2].Start();
        _shards.Cluster.RunFor(3000);
        Assert.That(_shards[1].Call($"RAFT.SHARDGROUP LINK {Address(0)}"), Does.Contain(Coordination.DivergedReason));
        Assert.That(_shards[0].Call($"RAFT.SHARDGROUP TAKEOVER {Address(1)}"), Is.EqualTo("OK"));
        _shards.LinkAll();
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void ResumedGroupsElectACoordinatorOnceTheLostGroupIsRemoved()
    {
        Start();
        byte[][] snapshots = [.. _shards.Groups.Select(group => group.TakeSnapshot()!)];
        _shards[0].Stop();
        foreach (int group in (int[])[1, 2])
        {
            _shards.Restore(group, snapshots[group]);
            Assert.That(_shards[group].Call("RAFT.SHARDGROUP RESUME"), Is.EqualTo("OK"));
        }

        _shards.Cluster.RunFor(8000);
        foreach (int group in (int[])[1, 2])
            Assert.That(_shards[group].Call(Replace((1, "0 9999"), (2, "10000 16383"))), Is.EqualTo("OK"));

        _shards.Cluster.RunFor(15_000);
        Assert.That(_shards[2].Call("ACL DELUSER bob"), Is.EqualTo("1"));
    }

    /// <summary>The delay varies whether the new coordinator reaches the old one before the reverse happens.</summary>
    [Test]
    public void ANewCoordinatorWaitsForAGroupWhoseFirstSlotsItMissed([Values(0, 350, 700)] int delay)
    {
        Start("0:99", "100:16383", "");
        _shards.Cut(1, 0);
        _shards.Cut(1, 2);
        Assert.That(_shards[1].Call("RAFT.SHARDGROUP TAKEOVER"), Is.EqualTo("OK"));
        _shards[1].Stop();
        foreach (int group in (int[])[0, 2])
            Assert.That(_shards[group].Call(Replace((0, "1 99"), (1, "100 16383"), (2, "0 0"))), Is.EqualTo("OK"));

        _shards[2].Stop();
        _shards.Cluster.Network.Heal();
        _shards.Cluster.RunFor(20_000 + delay);
        _shards[1].Start();

        Assert.That(_shards[1].Call("ACL DELUSER bob"),
            Does.StartWith("-ERR done in this shard group, but not yet in c"));
    }

    [Test]
    public void ADeadGroupWithoutSlotsDoesNotPreventTheFirstEpoch()
    {
        _shards = new SimulatedShards(new ClusterSettings { Nodes = 1 }, "0:99", "100:16383", "");
        _shards[2].Stop();
        _shards.Cut(0, 1);
        foreach (SimulatedShard group in _shards.Groups.Take(2))
        {
            // An upgrade from release 0.2.0 leaves the groups gossiping.
            Assert.That(group.Call(Replace((0, "0 99"), (1, "100 16383"), (2, ""))), Is.EqualTo("OK"));
            SimulatedNode node = group.Nodes[0];
            ShardProposals proposals = new(node.Server.Host.Consensus, node.Server.Host.Self, group.State);
            node.Post(() => _ = proposals.RunAsync(new ShardWriter(ShardAction.BeginGossip).Text(group.Id)));
            _shards.Cluster.RunUntil(() => group.State.Coordination.IsGossiping);
            node.Restart();
        }

        _shards.Cluster.Network.Heal();
        _shards.Cluster.RunFor(20_000);
        Assert.That(_shards[0].State.Coordination.IsCoordinator);
    }

    [Test]
    public void ASplitSideThatChangedNoUserFollowsTheOther(
        [Values("ACL DELUSER bob", "ACL SETUSER bob off")] string line)
    {
        StartAndSplit();
        Assert.That(_shards[0].Call(line), Does.Not.StartWith("-"));
        Assert.That(_shards[1].Call("SCRIPT LOAD 'return 1'"), Does.Not.StartWith("-"));

        _shards.LinkAll();
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void DivergedSidesAreLinkedOnlyOnceTheOperatorHasChosenOne([Values(0, 1)] int kept)
    {
        StartAndSplit();
        _shards.Groups.ToList().ForEach(group => group.TakeSnapshot());
        _shards.Cluster.Nodes.ToList().ForEach(node => node.Restart());
        Assert.That(_shards[kept].Call("ACL DELUSER bob"), Is.EqualTo("1"));
        Assert.That(_shards[1 - kept].Call("ACL SETUSER ann on"), Is.EqualTo("OK"));

        Assert.That(_shards[0].Call($"RAFT.SHARDGROUP LINK {Address(1)}"), Does.Contain(Coordination.DivergedReason));
        Assert.That(_shards[1].Call($"RAFT.SHARDGROUP LINK {Address(0)}"), Does.Contain(Coordination.DivergedReason));
        Assert.That(_shards[kept].Call($"RAFT.SHARDGROUP TAKEOVER {Address(kept)}"), Does.StartWith("-ERR no shard"));
        Assert.That(_shards[kept].Call("RAFT.SHARDGROUP TAKEOVER nonsense"), Does.StartWith("-ERR invalid address"));
        Assert.That(_shards[kept].Call($"RAFT.SHARDGROUP TAKEOVER {Address(1 - kept)}"), Is.EqualTo("OK"));
        _shards.LinkAll();
        Assert.That(_shards.Groups.Select(group => group.Call("ACL USERS")), Is.All.EqualTo("[default]"));
    }

    [Test]
    public void DivergedSidesThatReplaceJoinsKeepTheirOwnUsersAndSaySo([Values("no", "yes")] string isExternal)
    {
        StartAndSplit($"--raft.external-sharding {isExternal}");
        _shards[0].Call("ACL DELUSER bob");
        _shards[1].Call("ACL SETUSER ann on");

        foreach (SimulatedShard group in _shards.Groups)
            Assert.That(group.Call(Replace((0, "0 4999"), (1, "5000 16383"))), Is.EqualTo("OK"));

        _shards.Cluster.RunFor(15_000);
        Assert.That(_shards.Groups.Select(group => group.Call("ACL USERS")),
            Is.EqualTo(["[default]", "[ann, bob, default]"]));
        Assert.That(_shards[1].Call("SET c 1"), Is.EqualTo("OK"));
        Assert.That(_shards[1].Call("ACL DELUSER ann"),
            Does.StartWith("-ERR done in this shard group").And.Contains(Coordination.DivergedReason));
        Assert.That(_shards[0].Nodes[0].Warnings, Has.Some.Contains(Coordination.DivergedReason));
        Assert.That(_shards[0].Call($"RAFT.SHARDGROUP TAKEOVER {Address(1)}"), Is.EqualTo("OK"));
        _shards.Settle();
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void AGroupThatTookOverWithoutKnowingOfItsRemovalDoesNotUndoARevocation([Values] bool isListedWithoutSlots)
    {
        Start("0:4999", "5000:16383");
        _shards.Cut(0, 1);
        Assert.That(_shards[1].Call("RAFT.SHARDGROUP TAKEOVER"), Is.EqualTo("OK"));
        Assert.That(_shards[0].Call("ACL DELUSER bob"), Does.StartWith("-ERR done"));
        _shards[0].Call(isListedWithoutSlots ? Replace((0, "0 16383"), (1, "")) : Replace((0, "0 16383")));
        _shards.Cluster.RunFor(20_000);
        Assert.That(_shards[0].Call("ACL DELUSER bob"), Is.EqualTo("0"));

        _shards.Cluster.Network.Heal();
        _shards[0].Call(Replace((0, "0 16383"), (1, "")));
        _shards.Settle();
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    [Test]
    public void AGroupThatHasSlotsOnlyInItsOwnTableCannotTakeOver()
    {
        StartTwo("--raft.external-sharding yes");
        Assert.That(_shards[0].Call(Replace((0, "0 16383"), (1, ""))), Is.EqualTo("OK"));
        _shards.Settle();
        _shards.Cut(0, 1);
        _shards.Cluster.RunFor(20_000);
        Assert.That(_shards[0].Call("ACL DELUSER bob"), Is.EqualTo("1"));

        Assert.That(_shards[1].Call("RAFT.SHARDGROUP TAKEOVER"), Is.EqualTo($"-{Coordination.StaleError}"));
        _shards.Cluster.Network.Heal();
        _shards.Settle();
        Assert.That(Logins(), Is.All.StartWith("-WRONGPASS"));
    }

    /// <summary>The third group is the only survivor that has the deletion, and acknowledges it to a retry.</summary>
    [Test]
    public void ARevocationThatOnlyARetryAcknowledgedIsNotUndone()
    {
        Start();
        _shards[1].Stop();
        Assert.That(_shards[0].Call("ACL DELUSER bob"), Does.StartWith("-ERR done"));
        _shards[0].Stop();
        _shards[2].Call(Replace((2, "10000 16383")));
        _shards[1].Start();
        _shards.Cluster.RunFor(3000);
        Assert.That(_shards[1].Call(Replace((1, "0 9999"))), Is.EqualTo("OK"));

        Assert.That(_shards[2].Call("ACL DELUSER bob"), Is.EqualTo("0"));
        Assert.That(_shards[1].Call("ACL SETUSER ann on"), Is.EqualTo("OK"));
        Assert.That(_shards[1].Call($"RAFT.SHARDGROUP LINK {Address(2)}"), Does.Contain(Coordination.DivergedReason));
    }

    [Test]
    public void AGroupThatOnlyTheCoordinatorHasRemovedIsStillWaitedFor()
    {
        Start();
        _shards[0].Call(Replace((0, "0 4999"), (1, "5000 9999")));

        Assert.That(_shards[0].Call("ACL DELUSER bob"),
            Does.StartWith("-ERR done in this shard group, but not yet in c"));
        _shards[1].Call(Replace((0, "0 4999"), (1, "5000 9999")));
        Assert.That(_shards[0].Call("ACL DELUSER bob"), Is.EqualTo("0"));
    }

    private static string Load(string library, string function) =>
        $"FUNCTION LOAD REPLACE \"#!lua name={library}\\nredis.register_function('{function}', function() return '{library}' end)\"";

    private void Start()
    {
        _shards = SimulatedShards.Start(new ClusterSettings { Nodes = 1 });
        Assert.That(_shards[1].Call(Bob), Is.EqualTo("OK"));
    }

    private void Start(params string[] slots)
    {
        _shards = new SimulatedShards(new ClusterSettings { Nodes = 1 }, slots);
        _shards.LinkAll();
        Assert.That(_shards[1].Call(Bob), Is.EqualTo("OK"));
    }

    /// <summary>Restores the second group to before bob was deleted, while the other groups are down.</summary>
    private void RestoreAfterRevocation()
    {
        Start();
        byte[] snapshot = _shards[1].TakeSnapshot()!;
        Assert.That(_shards[0].Call("ACL DELUSER bob"), Is.EqualTo("1"));
        _shards[0].Stop();
        _shards[2].Stop();
        _shards.Restore(1, snapshot);
    }

    /// <summary>Cuts off and removes the first group while its only slot is migrating, then deletes bob.</summary>
    private SimulatedShard RemoveCoordinatorDuringItsLastMove(int slot)
    {
        // A proxying node would hide its TRYAGAIN, and retry the request in the group that it cannot reach.
        _shards = new SimulatedShards(
            new ClusterSettings { Nodes = 1, Options = "--raft.follower-proxy no" }, $"{slot}", $"{slot + 1}:16383");
        _shards.LinkAll();
        Assert.That(_shards[1].Call(Bob), Is.EqualTo("OK"));
        (SimulatedShard removed, SimulatedShard staying) = (_shards[0], _shards[1]);
        _shards.Reshard([slot], to: 1, isInterrupted: () => removed.State.Table!.PlaceOf(slot) == SlotPlace.Migrating);
        _shards.Cluster.RunFor(500);
        _shards.Cut(0, 1);
        removed.Nodes[0].Restart(); // it forgets the other group's digest, and so cannot hand over its role
        Assert.That(staying.Call(Replace((1, "0 16383"))), Is.EqualTo("OK"));
        Assert.That(staying.Call("ACL DELUSER bob"), Is.EqualTo("1"));
        return removed;
    }

    /// <summary>The REPLACE command for groups that each have one range ("first last") or none.</summary>
    private string Replace(params (int Group, string Range)[] groups) =>
        $"RAFT.SHARDGROUP REPLACE {groups.Length} " + string.Join(' ',
            from pair in groups
            let node = _shards[pair.Group].Describe().Nodes[0]
            let ranges = pair.Range.Length > 0 ? $"1 1 {pair.Range} 1 0" : "0 1"
            select $"{_shards[pair.Group].Id} {ranges} {node.Id} {node.Address}");

    private void StartTwo(string options)
    {
        _shards = new SimulatedShards(new ClusterSettings { Nodes = 1, Options = options }, "0:4999", "5000:16383");
        _shards.LinkAll();
        Assert.That(_shards[1].Call(Bob), Is.EqualTo("OK"));
    }

    /// <summary>Two groups that share the user bob, and then each remove the other.</summary>
    private void StartAndSplit(string options = "")
    {
        StartTwo(options);
        Assert.That(_shards[0].Call(Replace((0, "0 4999"))), Is.EqualTo("OK"));
        Assert.That(_shards[1].Call(Replace((1, "5000 16383"))), Is.EqualTo("OK"));
    }

    private string Address(int group) => SimulatedShard.AddressOf(_shards[group].Nodes[0]);

    private string[] Logins() => [.. _shards.Groups.Select(group => group.Call("AUTH bob secret"))];
}
