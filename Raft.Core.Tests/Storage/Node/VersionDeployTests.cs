using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>
/// Builds that fail in their replay, and builds that have dropped the code of an old version. A payment adds 100 under
/// version 1, and 99 from version 2 on.
/// </summary>
internal sealed class VersionDeployTests
{
    private enum Build
    {
        Correct,
        Failing,
        Slow,
        WithoutBranch,
        WithoutSave,
    }

    [TestCase(1, 0)]
    [TestCase(3, 0)]
    [TestCase(3, 1)]
    [TestCase(3, 2)]
    public void ABuildThatFailsInItsReplay_CanBeRolledBack(int nodes, int nodesWithSnapshots)
    {
        using SimulatedNodes<long> cluster = Start(nodes);
        foreach (SimulatedRaftNode<long> node in cluster.Nodes.Take(nodesWithSnapshots))
            node.Call(one => one.TakeSnapshotAsync());

        // The slow failure leaves the others the time to elect a leader that has nothing to replay.
        RestartAll(cluster, offer: 2, Build.Failing);
        cluster.RunFor(cluster.Settings.ElectionTimeout * 20);
        Assert.That(cluster.Nodes.Skip(nodesWithSnapshots).Any(node => node.Node.Completion.IsFaulted));

        RestartAll(cluster, offer: 1);
        Assert.That(cluster[nodes].Propose(1), Is.EqualTo(200));
    }

    [Test]
    public void AfterARestartOfAll_TheFirstCallSeesTheNewVersion([Values(1, 3)] int nodes, [Values] bool reads)
    {
        using SimulatedNodes<long> cluster = Start(nodes);
        RestartAll(cluster, offer: 2);
        SimulatedRaftNode<long> first = reads ? cluster.Leader : cluster[nodes];

        Assert.That(reads ? first.Read(() => first.Node.ActiveVersion) : first.Propose(1), Is.EqualTo(reads ? 2 : 199));
    }

    [Test]
    public void AMembersSlowReplay_DelaysTheVersion_ButNoCommand()
    {
        using SimulatedNodes<long> cluster = Start(3);
        Deploy(cluster[1], offer: 2);
        Deploy(cluster[2], offer: 2);
        Restart(cluster[3], offer: 2, Build.Slow);
        cluster.RunFor(cluster.Settings.ElectionTimeout * 2);
        SimulatedRaftNode<long> leader = cluster.Leader;
        TimeSpan before = cluster.Now;
        Assert.That(leader.Propose(1), Is.EqualTo(200));
        Assert.That(cluster.Now - before, Is.LessThan(cluster.Settings.ElectionTimeout / 4));
        Assert.That(leader.Messages, Has.One.Contains($"until node {cluster[3].Node.NodeId} has replayed its log"));
        cluster.RunUntil(() => leader.Node.ActiveVersion == 2);
    }

    [Test]
    public void ALeaderThatHasRestarted_GetsTheUnchangedReportsAgain()
    {
        using SimulatedNodes<long> cluster = Start(3);
        Deploy(cluster[1], offer: 2);
        Deploy(cluster[2], offer: 2);
        cluster.RunFor(cluster.Settings.ElectionTimeout * 2);
        Deploy(cluster[1], offer: 2);
        cluster[1].Call(node => node.HandOverToAsync(node.NodeId));

        Deploy(cluster[3], offer: 2);
        cluster.RunFor(cluster.Settings.ElectionTimeout * 2);

        Assert.That((cluster[1].IsLeader, cluster[1].Node.ActiveVersion), Is.EqualTo((true, 2)));
    }

    [Test]
    public void AfterARestartOfAll_ASlowReplayDefersCallsForOneElectionTimeout()
    {
        using SimulatedNodes<long> cluster = Start(3);
        cluster[1].Call(node => node.TakeSnapshotAsync());
        cluster[2].Call(node => node.TakeSnapshotAsync());
        cluster[3].Stop();
        cluster[1].Propose(1); // node 3 lacks this entry, so another one will lead
        RestartAll(cluster, offer: 2, Build.Slow);
        SimulatedRaftNode<long> leader = cluster.Leader;
        TimeSpan before = cluster.Now;

        Assert.That(leader.Propose(1), Is.EqualTo(300));
        Assert.That(cluster.Now - before, Is.LessThan(cluster.Settings.ElectionTimeout * 2));
    }

    [Test]
    public void AfterARetirement_ANewNodeWithoutTheBranch_GetsTheSameState([Values] bool bySnapshots)
    {
        using SimulatedNodes<long> cluster = StartInVersion2();
        Assert.That(cluster[2].Node.OldestVersionInUse, Is.Zero);
        foreach (SimulatedRaftNode<long> node in bySnapshots ? cluster.Nodes : [])
            node.Call(one => one.TakeSnapshotAsync());

        if (!bySnapshots)
            cluster[2].Call(node => node.RetireVersionsBeforeAsync(2));

        cluster.RunUntil(() => cluster.Nodes.All(node => node.Node.OldestVersionInUse == 2));
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            Deploy(node, offer: 2, Build.WithoutBranch, oldest: bySnapshots ? 0 : 2);

        cluster[2].Call(node => node.HandOverToAsync(node.NodeId));
        Restart(cluster.AddNode(), offer: 2, Build.WithoutBranch, oldest: bySnapshots ? 0 : 2);

        Assert.That(SumsOf(cluster), Is.All.EqualTo(199));
        cluster.RunUntil(() => cluster.Nodes.All(node => node.Node.OldestVersionInUse == 2));
    }

    [Test]
    public void ASnapshot_KeepsTheEntriesOfItsOwnVersion_ForAFollowerThatLags()
    {
        using SimulatedNodes<long> cluster = StartInVersion2();
        cluster[1].Call(node => node.HandOverToAsync(node.NodeId));
        cluster[3].Stop();
        cluster[1].Propose(1);
        cluster[1].Call(node => node.TakeSnapshotAsync());
        cluster[3].Start();

        Assert.That(SumsOf(cluster), Is.All.EqualTo(298));
        Assert.That(cluster[3].Node.Member.Replica.Snapshots.ReceivedCount, Is.Zero);
    }

    [Test]
    public void ARetirement_WaitsForTheVersion_AndForAMemberThatIsDown()
    {
        using SimulatedNodes<long> cluster = Start(3);
        Deploy(cluster[1], offer: 2);
        Assert.That(() => cluster[1].Node.RetireVersionsBeforeAsync(3), Throws.TypeOf<ArgumentOutOfRangeException>());
        Assert.That(() => cluster[1].Call(node => node.RetireVersionsBeforeAsync(2)),
            Throws.TypeOf<RaftUnavailableException>().With.Message.Contains("Version 1 is still active"));

        Deploy(cluster[2], offer: 2);
        Deploy(cluster[3], offer: 2);
        cluster.RunUntil(() => cluster[1].Node.ActiveVersion == 2);
        int down = cluster[3].Node.NodeId;
        cluster[3].Stop();
        Assert.That(() => cluster[1].Call(node => node.RetireVersionsBeforeAsync(2)),
            Throws.TypeOf<RaftUnavailableException>().With.Message.Contains($"Node {down} has not"));

        cluster[3].Start();
        cluster.RunUntil(() => cluster[1].Node.OldestVersionInUse == 2);
    }

    [Test]
    public void ARetirement_StopsNoNodeWithoutSave()
    {
        using SimulatedNodes<long> cluster = StartInVersion2(Build.WithoutSave);
        Assert.That(() => cluster[1].Call(node => node.RetireVersionsBeforeAsync(2)),
            Throws.TypeOf<RaftUnavailableException>());
        Assert.That(SumsOf(cluster), Is.All.EqualTo(199));
    }

    [Test]
    public void ABuildThatStatesItsOldestVersion_StopsBeforeAnOlderEntry([Values] bool isNew)
    {
        using SimulatedNodes<long> cluster = StartInVersion2();
        SimulatedRaftNode<long> node = isNew ? cluster.AddNode() : cluster[3];
        node.MayFail = true;
        Restart(node, offer: 2, Build.WithoutBranch, oldest: 2);
        cluster.RunUntil(() => node.Node.Completion.IsCompleted);

        Assert.That(node.Node.Completion.Exception?.InnerException, Is.TypeOf<StorageException>()
            .With.Message.Match(@"belongs to application version 1.*RetireVersionsBeforeAsync\(2\)"));
        Assert.That(((Till)node.StateMachine).Sum, Is.Zero);
        Restart(node, offer: 2);
        Assert.That(SumsOf(cluster), Is.All.EqualTo(199));
    }

    [Test]
    public void ANewClusterWithAWitness_BeginsWithoutTheRetiredVersions()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new Till(Build.WithoutBranch), options =>
            options with
            {
                ApplicationVersion = 2,
                OldestApplicationVersion = 2,
                Members = [.. options.Members.Take(2)],
                Role = options.Address == options.Members[2] ? MemberRole.Witness : MemberRole.Voter,
            });

        Assert.That(cluster[2].Propose(1), Is.EqualTo(99));
        cluster[2].Call(node => node.RetireVersionsBeforeAsync(2));
    }

    [Test]
    public void ALeaderWithoutTheCodeOfTheActiveVersion_TakesNoCommand()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new Till(Build.WithoutBranch), options =>
            options.Address == options.Members[2] ? options
            : options with { ApplicationVersion = 2, OldestApplicationVersion = 2 });

        Assert.That(cluster[1].Read(() => 0), Is.Zero);
        Assert.That(() => cluster[1].Propose(1),
            Throws.TypeOf<RaftUnavailableException>().With.Message.Contains("applies no version before 2"));
    }

    [Test]
    public void ARetirement_WaitsForALearner()
    {
        using SimulatedNodes<long> cluster = StartInVersion2();
        SimulatedRaftNode<long> learner = cluster.AddNode();
        StartAsLearner(learner, offer: 2);
        learner.Read(() => 0);
        learner.Stop();

        Assert.That(() => cluster[1].Call(node => node.RetireVersionsBeforeAsync(2)),
            Throws.TypeOf<RaftUnavailableException>().With.Message.Contains("Node 4 has not"));
        learner.Start();
        cluster[1].Call(node => node.RetireVersionsBeforeAsync(2));
    }

    [Test]
    public void AVersion_WaitsForTheOfferOfALearner_AndThenForItsReplay()
    {
        using SimulatedNodes<long> cluster = Start(1);
        SimulatedRaftNode<long> learner = cluster.AddNode();
        StartAsLearner(learner, offer: 1);
        learner.Read(() => 0);
        Deploy(cluster[1], offer: 2);
        cluster.RunFor(2000);
        Assert.That(cluster[1].Node.ActiveVersion, Is.EqualTo(1));

        learner.Stop();
        StartAsLearner(learner, offer: 2, Build.Slow);
        cluster.RunFor(4000);
        Assert.That(cluster[1].Node.ActiveVersion, Is.EqualTo(1));
        cluster.RunUntil(() => cluster[1].Node.ActiveVersion == 2);
    }

    [Test]
    public void ARetirementAfterAnotherDeploy_RemovesAllEarlierVersions([Values] bool isSecond)
    {
        using SimulatedNodes<long> cluster = StartInVersion2();
        if (isSecond)
            cluster[2].Call(node => node.RetireVersionsBeforeAsync(2));

        cluster[1].Propose(1);
        long lastOfVersion2 = cluster[1].Node.Member.Replica.Loop.AppliedIndex;
        RestartAll(cluster, offer: 3);
        cluster[2].Call(node => node.RetireVersionsBeforeAsync(3));

        Assert.That(cluster.Nodes.Select(node => node.OpenFiles!.Log!.Base.Index), Is.All.GreaterThan(lastOfVersion2));
    }

    [Test]
    public void ASnapshot_DoesNotRetireItsOwnVersion_IfTheNextBeginsAndIsBackedUpMeanwhile()
    {
        ScriptedMachine machine = new() { Captures = true, OnSave = _ => Platform.Sleep(8000) };
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(
            2, id => id == 1 ? machine : new ScriptedMachine(),
            options => options with { ApplicationVersion = options.Address == options.Members[0] ? 2 : 1 });
        cluster[1].Propose(1);
        Task snapshot = cluster[1].Begin(node => node.TakeSnapshotAsync());
        cluster[2].Stop();
        cluster[2].ConfigureNode = options => options with { ApplicationVersion = 2 };
        cluster[2].Start();
        cluster.RunUntil(() => cluster[1].Node.ActiveVersion == 2);
        machine.OnSave = _ => { };
        cluster[1].Call(node => node.BackupAsync(Stream.Null));
        cluster[2].Call(node => node.TakeSnapshotAsync());
        Assert.That(snapshot.IsCompleted, Is.False);

        cluster.Await(snapshot);
        cluster.RunFor(500);
        Assert.That(cluster[1].Node.OldestVersionInUse, Is.EqualTo(1));
        cluster[2].Call(node => node.RetireVersionsBeforeAsync(2));
    }

    [Test]
    public void AFullDisk_DelaysTheVersion_ButNoRead()
    {
        using SimulatedNodes<long> cluster = Start(1);
        cluster[1].Disk.ReportedFreeBytes = 200_000;
        Restart(cluster[1], offer: 2);
        Assert.That(cluster[1].Read(() => cluster[1].Node.ActiveVersion), Is.EqualTo(1));
        long term = cluster[1].Node.Member.State.Term;

        cluster[1].Disk.ReportedFreeBytes = null;
        cluster.RunUntil(() => cluster[1].Node.ActiveVersion == 2);
        Assert.That(cluster[1].Node.Member.State.Term, Is.EqualTo(term));
    }

    [Test]
    public void ARetirement_ReportsTheFailureOfItsNode()
    {
        using SimulatedNodes<long> cluster = Start(2);
        Deploy(cluster[2], offer: 2);
        Task retirement = cluster[2].Begin(node => node.RetireVersionsBeforeAsync(2));
        cluster.RunFor(1000);
        IOException failure = new("The disk has failed.");
        cluster[2].MayFail = true;
        cluster[2].Run(() => cluster[2].Node.Member.Fail(failure));

        Assert.That(() => cluster.Await(retirement),
            Throws.TypeOf<RaftUnavailableException>().With.InnerException.SameAs(failure));
    }

    [Test]
    public void ARetirement_RemovesAllEntries_IfTheOneThatRaisedTheVersionIsDamaged([Values] bool isDamaged)
    {
        using SimulatedNodes<long> cluster = Start(1);
        SimulatedRaftNode<long> node = cluster[1];
        node.SegmentBytes = RaftLogOptions.MinSegmentBytes;
        Deploy(node, offer: 2);

        // After more segments and a restart, the entry is no longer in memory.
        for (int i = 0; i < 10; i++)
            node.Propose(new byte[8000]);

        Deploy(node, offer: 2);
        foreach (string path in node.Disk.Paths)
        {
            int offset = node.Disk[path].Content().AsSpan().IndexOf(TokenEntry.ForVersion(2));
            if (isDamaged && offset >= 0)
                node.Disk[path].Corrupt(offset);
        }

        long last = node.OpenFiles!.Log!.Last.Index;
        node.Call(one => one.RetireVersionsBeforeAsync(2));
        Assert.That(node.OpenFiles.Log.Base.Index, isDamaged ? Is.EqualTo(last) : Is.LessThan(last));
    }

    /// <summary>Starts a cluster in version 1, in which all nodes have applied one payment.</summary>
    private static SimulatedNodes<long> Start(int nodes)
    {
        SimulatedNodes<long> cluster =
            SimulatedNodes.Start(nodes, _ => new Till(), options => options with { ApplicationVersion = 1 });
        cluster[1].Propose(1);
        Assert.That(SumsOf(cluster), Is.All.EqualTo(100));
        return cluster;
    }

    /// <summary>As <see cref="Start"/>, followed by a rolling deploy and a payment under version 2.</summary>
    private static SimulatedNodes<long> StartInVersion2(Build build = Build.Correct)
    {
        SimulatedNodes<long> cluster = Start(3);
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            Deploy(node, offer: 2, build);

        cluster.RunUntil(() => cluster[1].Node.ActiveVersion == 2);
        cluster[1].Propose(1);
        Assert.That(SumsOf(cluster), Is.All.EqualTo(199));
        return cluster;
    }

    private static long[] SumsOf(SimulatedNodes<long> cluster) =>
        [.. cluster.Nodes.Select(node => node.Read(() => ((Till)node.StateMachine).Sum))];

    private static void Deploy(SimulatedRaftNode<long> node, int offer, Build build = Build.Correct, int oldest = 0)
    {
        Restart(node, offer, build, oldest);
        node.Read(() => 0);
    }

    private static void StartAsLearner(SimulatedRaftNode<long> node, int offer, Build build = Build.Correct)
    {
        node.CreateStateMachine = _ => new Till(build);
        node.ConfigureNode = options => options with
        {
            ApplicationVersion = offer,
            Role = MemberRole.Learner,
            Members = [options.Members[0]],
        };
        node.Start();
    }

    private static void RestartAll(SimulatedNodes<long> cluster, int offer, Build build = Build.Correct)
    {
        foreach (SimulatedRaftNode<long> node in cluster.Nodes.Where(node => node.IsUp))
            node.Stop();

        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
        {
            node.MayFail = build == Build.Failing;
            Restart(node, offer, build);
        }
    }

    private static void Restart(SimulatedRaftNode<long> node, int offer, Build build = Build.Correct, int oldest = 0)
    {
        if (node.IsUp)
            node.Stop();

        node.CreateStateMachine = _ => new Till(build);
        node.ConfigureNode = options => options with { ApplicationVersion = offer, OldestApplicationVersion = oldest };
        node.Start();
    }

    /// <summary>A slow or failing build takes five election timeouts for the first payment.</summary>
    private sealed class Till(Build build = Build.Correct) : IStateMachine<long>
    {
        public int ActiveVersion { get; set; }

        public long Sum { get; private set; }

        public long Apply(in LogEntry entry)
        {
            if (Sum == 0 && build is Build.Slow or Build.Failing)
                Platform.Sleep(TimeSpan.FromSeconds(5));

            return build == Build.Failing ? throw new InvalidOperationException("This build is broken.")
                : Sum += ActiveVersion < 2 && build != Build.WithoutBranch ? 100 : 99;
        }

        public void Save(Stream snapshot) =>
            snapshot.Write(build == Build.WithoutSave ? throw new NotSupportedException() : BitConverter.GetBytes(Sum));

        public void Restore(Stream snapshot)
        {
            using BinaryReader reader = new(snapshot);
            Sum = reader.ReadInt64();
        }
    }
}
