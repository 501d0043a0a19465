using NUnit.Framework;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Modules.RedisReplication.Migration;
using Redis.Server.Protocol;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>A Redis hands over to the cluster that follows it, and then follows the cluster.</summary>
internal sealed class FailoverTests : FollowingSimulation
{
    private const string Continue = "CONTINUE ", FullResync = "FULLRESYNC ";

    [Test]
    public void TheSource_PromotesTheCluster_AndContinues([Values(1, 2)] int node)
    {
        SimulatedSource source = Follow();
        TimeSpan began = Cluster.Now;

        SimulatedClient old = Psync(Cluster[node], source.Id, source.Offset, "failover");

        string reply = old.Read();
        Assert.That(Cluster.Now - began, Is.LessThan(TimeSpan.FromMilliseconds(100)));
        Assert.That(Cluster[3].Call("SET k v"), Is.EqualTo("OK"));
        Assert.That(new[] { old.Read(), old.Read() }, Is.EqualTo(["[SELECT, 0]", "[SET, k, v]"]));
        AssertAlike();
        Assert.That(reply, Does.Not.Contain(source.Id));
        foreach (SimulatedNode member in Cluster.Nodes)
        {
            Assert.That(reply, Is.EqualTo(Continue + Field(member, "master_replid")));
            Assert.That(Field(member, "master_replid2"), Is.EqualTo(source.Id));
            Assert.That(Field(member, "second_repl_offset"), Is.EqualTo($"{source.Offset + 1}"));
            Assert.That(Field(member, "master_repl_offset"), Is.EqualTo($"{source.Offset + 23 + 27}"));
        }
    }

    [Test]
    public void ALastWrite_IsAcknowledgedSoon_BecauseTheSourceWaitsForThat()
    {
        SimulatedSource source = Follow();
        for (int i = 0; i < 5; i++)
        {
            source.Execute(["write", "1"]);
            Cluster.RunFor(300);
            Assert.That(source.IsAcknowledged);
        }
    }

    [Test]
    public void ThePromotion_OutlivesTheLeader_AndSoDoesTheStream()
    {
        SimulatedSource source = Follow();
        string reply = Psync(Cluster[1], source.Id, source.Offset, "FAILOVER").Read();

        Cluster[1].Crash();

        Poll("a write", () => Cluster.CurrentLeader?.Call("SET k v") == "OK");
        SimulatedClient replica = Psync(Cluster[2], source.Id, source.Offset);
        Assert.That(replica.Read(), Is.EqualTo(reply).And.StartsWith(Continue));
        Assert.That(replica.Read(), Is.EqualTo("[SELECT, 0]"));
    }

    [Test]
    public void WithoutAMajority_TheSourceGetsAnError()
    {
        SimulatedSource source = Follow();
        Cluster.Network.Isolate(1);
        Assert.That(Psync(Cluster[1], source.Id, source.Offset, "FAILOVER").Read(), Does.StartWith("-"));
        Cluster.Network.Heal();
        Cluster.Converge();
        Assert.That(Cluster.Leader.Call("SET k v"), Does.StartWith("-READONLY"));
    }

    [TestCase(false, 1, "offset")]
    [TestCase(false, -1, "offset")]
    [TestCase(true, 0, "replid")]
    public void AnotherPosition_IsRefused(bool hasOtherId, int distance, string what)
    {
        SimulatedSource source = Follow();
        string id = hasOtherId ? new string('b', 40) : source.Id;

        Assert.That(Psync(Cluster[2], id, source.Offset + distance, "FAILOVER").Read(),
            Is.EqualTo($"-ERR PSYNC FAILOVER {what} must match my {what}."));

        Assert.That(Cluster[1].Call("SET k v"), Does.StartWith("-READONLY"));
        source.Execute(["write", "1"]);
        CatchUp(source);
    }

    [TestCase("\"\"")]
    [TestCase("?")]
    public void AClusterWithoutACopy_IsNotPromoted(string id)
    {
        Cluster[1].Call("REPLICAOF 10.9.9.9 6379");
        Assert.That(Psync(Cluster[1], id, 0, "FAILOVER").Read(), Does.StartWith("-ERR PSYNC FAILOVER replid"));
        Assert.That(SourceOf(Cluster[1]), Is.Not.Null);
    }

    [Test]
    public void AMaster_RefusesIt() => Assert.That(Psync(Cluster[1], new string('b', 40), 5, "FAILOVER").Read(),
        Is.EqualTo("-ERR PSYNC FAILOVER can't be sent to a master."));

    [Test]
    public void CommandsThatAreStillOnTheirWay_AreAwaited()
    {
        SimulatedSource source = Follow();
        source.Execute(["write", "3"]);
        Assert.That(Psync(Cluster[1], source.Id, source.Offset, "FAILOVER").Read(), Does.StartWith(Continue));
        Assert.That(Cluster[1].Call("GET n0"), Does.EndWith("3"));
    }

    [Test]
    public void ThePosition_IsComparedInTheLog([Values(-1, 1)] int distance)
    {
        SimulatedSource source = Follow();
        byte[] payload = SourcePayload.Build(
            SourceStep.Promoted, SourceOf(Cluster[1])!.SourceId, source.Offset + distance, ByteText.Encode(source.Id));

        Propose(payload);

        Assert.That(Cluster[1].Call("SET k v"), Does.StartWith("-READONLY"));
    }

    [Test]
    public void AVoidedPromotion_NeverTakesEffect_AndTheCopyResumes(
        [Values(GroupVersion.Promotions, GroupVersion.Newest)] int version)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = Options, VersionLimit = version });
        SimulatedSource source = Follow();
        string formerId = source.Id;
        byte[] late = SourcePayload.Build(
            SourceStep.Promoted, SourceOf(Cluster[1])!.SourceId, source.Offset, ByteText.Encode(formerId));
        string presentId = $"{long.Parse(formerId, null) + 1:d40}";

        Assert.That(Cluster[1].Call($"REPLCONF raft-void {formerId}:{presentId}"), Is.EqualTo("OK"));
        Poll("the entry", () => Field(Cluster[1], "raft_source_replid") == presentId);

        Propose(late);
        Assert.That(FirstReply(Cluster[2], formerId, source.Offset, "FAILOVER"), Does.Contain("replid must match"));
        Assert.That(Cluster[1].Call("SET k v"), Does.StartWith("-READONLY"));
        source.Execute(["failover"]);
        source.Execute(["write", "1"]);
        CatchUp(source);
        Assert.That(FirstReply(Cluster[2], source.Id, source.Offset, "FAILOVER"), Does.StartWith(Continue));
    }

    [Test]
    public void AVoiding_ForAnotherId_OrAfterThePromotion_ChangesNothing()
    {
        SimulatedSource source = Follow();
        string other = new('b', 40);
        Assert.That(Cluster[1].Call($"REPLCONF raft-void {source.Id}:short"), Is.EqualTo("-ERR syntax error"));
        Assert.That(Cluster[1].Call($"REPLCONF raft-void {other}:{other}"), Is.EqualTo("OK"));
        Assert.That(FirstReply(Cluster[1], source.Id, source.Offset, "FAILOVER"), Does.StartWith(Continue));

        Assert.That(Cluster[1].Call($"REPLCONF raft-void {source.Id}:{other}"), Is.EqualTo("OK"));

        Assert.That(Cluster[1].Call("SET k v"), Is.EqualTo("OK"));
    }

    [Test]
    public void AFence_EndsTheWritesOfAllNodes_ButNotTheStream_AndCanBeLifted()
    {
        SimulatedSource source = Follow();
        FirstReply(Cluster[1], source.Id, source.Offset, "FAILOVER");
        Cluster[1].Call("SET k v");
        Cluster[1].Call("CLIENT PAUSE 1000 WRITE");

        Assert.That(Cluster[1].Call(string.Join(' ', Fence.Request(position: null))), Is.EqualTo("OK"));

        Cluster[1].Crash();
        Poll("a refusal", () => Cluster[2].Call("SET k late").StartsWith("-READONLY", StringComparison.Ordinal));
        SimulatedClient old = Psync(Cluster[3], source.Id, source.Offset);
        Assert.That(old.Read(), Does.StartWith(Continue));
        Assert.That(Cluster.Leader.Call("REPLICAOF NO ONE"), Is.EqualTo("OK"));
        Assert.That(Cluster[2].Call("SET k again GET"), Is.EqualTo("v"));
        Assert.That(Field(Cluster.Leader, "raft_promoted_replid"), Is.EqualTo(source.Id));
    }

    [Test]
    public void AGroupAtTheFormerVersion_StoresNothingNew()
    {
        Cluster.ApplyAsOf(GroupVersion.Promotions - 1);
        SimulatedSource source = Follow();
        Cluster[1].Compact();
        Assert.That(ByteText.Decode(Cluster[1].ReadSnapshot()), Does.Not.Contain("raft-source-exact"));

        Cluster[1].Call("REPLICAOF NO ONE");

        Assert.That(Field(Cluster[1], "raft_promoted_from"), Is.Empty);
        Assert.That(FirstReply(Cluster[1], source.Id, source.Offset), Does.StartWith(FullResync));
    }

    /// <summary>A leader of an earlier release would append the entry, which its older members do not know.</summary>
    [Test]
    public void AFollower_ProposesNoPromotion_BeforeTheVersionIsRaised()
    {
        SimulatedSource source = Follow();
        Cluster.Converge();
        Cluster[2].Server.Context.Version = GroupVersion.OldestPeer - 1;

        SimulatedClient old = Psync(Cluster[2], source.Id, source.Offset, "FAILOVER");
        Cluster.RunFor(Cluster.Settings.ElectionTimeout);
        Assert.That(Cluster[1].Call("SET k v"), Does.StartWith("-READONLY"));

        Cluster[2].Server.Context.Version = GroupVersion.Newest;
        Assert.That(old.Read(), Does.StartWith(Continue));
    }

    [Test]
    public void ACopyFromBeforeTheUpgrade_IsPromoted_ButNotKnownToBeExact()
    {
        Cluster.ApplyAsOf(GroupVersion.Promotions - 1);
        SimulatedSource source = Follow();
        Cluster.ApplyAsOf(GroupVersion.Newest);

        Assert.That(FirstReply(Cluster[1], source.Id, source.Offset, "FAILOVER"), Does.StartWith(FullResync));
        Assert.That(Cluster[1].Call("SET k v"), Is.EqualTo("OK"));
    }

    [Test]
    public void AClusterWhoseReplicationHasStopped_IsNeitherPromotedByTheSource_NorContinued()
    {
        SimulatedSource source = Follow();
        Propose(SourcePayload.Build(SourceStep.Refused, SourceOf(Cluster[1])!.SourceId, 0, "a command failed"u8));

        Assert.That(FirstReply(Cluster[1], source.Id, source.Offset, "FAILOVER"), Does.EndWith("has stopped."));
        Cluster[1].Call("REPLICAOF NO ONE");
        Assert.That(FirstReply(Cluster[1], source.Id, source.Offset), Does.StartWith(FullResync));
    }

    [TestCase(0, Continue)]
    [TestCase(-1, FullResync)]
    [TestCase(23, FullResync)] // the new stream has this offset too
    public void AfterReplicaOfNoOne_OnlyAReplicaAtThatOffsetContinues(int distance, string reply)
    {
        SimulatedSource source = Follow();
        Cluster[1].Call("REPLICAOF NO ONE");
        Cluster[1].Call("SET k v");
        Assert.That(FirstReply(Cluster[3], source.Id, source.Offset + distance), Does.StartWith(reply));
    }

    [Test]
    public void WritesInThePromotingTransaction_ReachTheReplicas()
    {
        SimulatedSource source = Follow();
        Cluster[1].Connect().Pipeline("MULTI", "SLAVEOF NO ONE", "EVAL \"redis.call('SET', 'k', 'v')\" 0", "EXEC");
        SimulatedClient replica = Psync(Cluster[2], source.Id, source.Offset);
        Assert.That(replica.Read(), Does.StartWith(Continue));
        Assert.That(new[] { replica.Read(), replica.Read() }, Is.EqualTo(["[SELECT, 0]", "[SET, k, v]"]));
    }

    [Test]
    public void AReplicaThatCannotChangeItsId_GetsAFullSync()
    {
        SimulatedSource source = Follow();
        Cluster[1].Call("REPLICAOF NO ONE");
        using SimulatedClient replica = Cluster[1].Connect();
        Assert.That(replica.Call($"PSYNC {source.Id} {source.Offset + 1}"), Does.StartWith(FullResync));
    }

    [Test]
    public void AClusterWithDataOfItsOwn_IsPromoted_ButDoesNotContinue([Values] bool isBeforeCopy)
    {
        if (isBeforeCopy)
            Assert.That(Cluster[1].Call("CONFIG SET change-stream changes"), Is.EqualTo("OK"));

        SimulatedSource source = Follow();
        if (!isBeforeCopy)
        {
            Cluster[1].Call("CONFIG SET change-stream changes");
            Cluster[1].Call("CONFIG SET change-stream \"\"");
        }

        Assert.That(Cluster[1].Call("EXISTS changes"), Is.EqualTo("1"));
        Assert.That(FirstReply(Cluster[1], source.Id, source.Offset, "FAILOVER"), Does.StartWith(FullResync));
        Assert.That(Cluster[1].Call("SET k v"), Is.EqualTo("OK"));
    }

    [Test]
    public void ARedisThatLacksCommandsOfTheStream_DoesNotContinue()
    {
        SimulatedSource source = Follow(NewSource(isRedis6: true));
        Assert.That(FirstReply(Cluster[1], source.Id, source.Offset, "FAILOVER"), Does.StartWith(FullResync));
    }

    [Test]
    public void AfterAnotherCopy_TheFormerIdIsNotContinued()
    {
        SimulatedSource first = Follow(), second = NewSource();
        Cluster[1].Call("REPLICAOF NO ONE");
        second.Execute(["restart"]);
        Follow(second);

        Assert.That(Field(Cluster[1], "raft_promoted_from"), Is.Empty);
        Assert.That(FirstReply(Cluster[1], first.Id, first.Offset), Does.StartWith(FullResync));
        Assert.That(FirstReply(Cluster[1], second.Id, second.Offset, "FAILOVER"), Does.StartWith(Continue));
    }

    [Test]
    public void ReplicaOfNoOne_KeepsTheStreamOfTheClustersOwnReplicas()
    {
        Follow();
        string[] position = FirstReply(Cluster[2], "?", -2).Split(' ');

        Cluster[1].Call("REPLICAOF NO ONE");

        Assert.That(FirstReply(Cluster[2], position[1], long.Parse(position[2], null)), Does.StartWith(Continue));
    }

    [Test]
    public void AFullSyncThatWouldBeginBelowZero_RaisesTheOffsets()
    {
        SimulatedSource source = Follow();
        Cluster[1].Call("REPLICAOF NO ONE");
        Cluster[1].Call("HSETEX h EX 900 FIELDS 1 f v");

        // Each COPY adds less to the stream than its key adds to the commands after a full sync.
        for (int i = 0; i < 50; i++)
            Cluster[1].Call($"COPY h c{i}");

        SimulatedClient first = Psync(Cluster[2], "?", -2);
        Cluster.RunUntil(() => first.IsClosed || first.Available > 0);
        Assert.That(first.Available, Is.Zero);
        Cluster.RunFor(100);

        Assert.That(long.Parse(FirstReply(Cluster[2], "?", -2).Split(' ')[2], null), Is.GreaterThan(source.Offset));
    }

    [Test]
    public void ARepeatedVersionEntry_KeepsTheStream()
    {
        SimulatedSource source = Follow();
        Cluster[1].Call("REPLICAOF NO ONE");
        Propose([EntryPayload.Version, GroupVersion.Newest, 0]);
        Assert.That(FirstReply(Cluster[1], source.Id, source.Offset), Does.StartWith(Continue));
    }

    [TestCase("GET n1", "0")]
    [TestCase("PUBLISH __sentinel__:hello text", "0")]
    [TestCase("EVAL \"return redis.call('GET', 'n1')\" 0", "0")]
    [TestCase("SET k v", "1")]
    [TestCase("EVAL \"return redis.call('DEL', 'n1')\" 0", "1")]
    [TestCase("SWAPDB 0 1", "1")]
    [TestCase("FUNCTION FLUSH", "1")]
    public void Info_ShowsThePromotion_AndWhetherWritesHaveFollowed_AlsoAfterASnapshot(string line, string writes)
    {
        SimulatedSource source = Follow();
        RestartFromSnapshot(Cluster[2]);
        Assert.That(FirstReply(Cluster[2], source.Id, source.Offset, "FAILOVER"), Does.StartWith(Continue));
        Assert.That(Cluster[1].Call(line), Does.Not.StartWith("-"));
        RestartFromSnapshot(Cluster[3]);

        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(Field(node, "raft_promoted_from"), Is.EqualTo($"{source.Host}:{SimulatedNode.Port}"));
            Assert.That(Field(node, "raft_promoted_replid"), Is.EqualTo(source.Id));
            Assert.That(Field(node, "raft_promoted_offset"), Is.EqualTo($"{source.Offset}"));
            Assert.That(Field(node, "raft_promoted_writes"), Is.EqualTo(writes));
            Assert.That(Field(node, "master_replid2"), Is.EqualTo(source.Id));
        }
    }

    [Test]
    public void AReplicaOfWithoutACopy_KeepsTheRecordOfThePromotion()
    {
        SimulatedSource source = Follow();
        Cluster[1].Call("REPLICAOF NO ONE");
        Cluster[1].Call("SET k v");
        Cluster[1].Call("REPLICAOF 10.9.9.9 6379");
        Cluster[1].Call("REPLICAOF NO ONE");
        Assert.That(Field(Cluster[1], "raft_promoted_replid"), Is.EqualTo(source.Id));
        Assert.That(Field(Cluster[1], "raft_promoted_writes"), Is.EqualTo("1"));
    }

    /// <summary>Sends PSYNC as a Redis that has reached an offset.</summary>
    private static SimulatedClient Psync(SimulatedNode node, string id, long offset, string option = "")
    {
        SimulatedClient replica = node.Connect();
        replica.Call("REPLCONF capa psync2");
        replica.Send($"PSYNC {id} {offset + 1} {option}".TrimEnd());
        return replica;
    }

    private static string FirstReply(SimulatedNode node, string id, long offset, string option = "")
    {
        using SimulatedClient replica = Psync(node, id, offset, option);
        return replica.Read();
    }

    /// <summary>Returns once the leader has applied the entry.</summary>
    private void Propose(byte[] payload)
    {
        bool isApplied = false;
        Cluster[1].Post(() => Cluster[1].Server.Host.Consensus.ProposeAsLeader(payload, _ => isApplied = true));
        Cluster.RunUntil(() => isApplied);
    }

    private void RestartFromSnapshot(SimulatedNode node)
    {
        Cluster.Converge();
        node.Compact();
        node.Restart();
        Cluster.Converge();
    }
}
