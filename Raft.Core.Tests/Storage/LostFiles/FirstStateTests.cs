using System.Formats.Tar;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.LostFiles;

/// <summary>A cluster begins with a state that is in no log: a database, or a snapshot without its node.</summary>
[Parallelizable(ParallelScope.All)]
internal sealed class FirstStateTests
{
    [Test]
    public void TheFoundersRows_ReachAllNodes([Values] bool startsAlone)
    {
        using FoundingScene scene = new(MachineKind.Database, rows: 100);
        if (startsAlone)
        {
            scene[1].ConfigureNode = options => options with { Members = [], ApplicationVersion = 1 };
            scene.AssertAllWritesAt(1);
        }

        scene.AssertAllWritesAt(1, 2, 3);
        Assert.That(scene.PathsOf(1, "replaced-database"), Is.Empty);
    }

    [Test]
    public void TheFirstSnapshot_EndsNoWatchAndFailsNoProposal_OfANodeThatHasJustStarted()
    {
        using FoundingScene scene = new(MachineKind.Database, rows: 100);
        scene.Nodes.ForEach(node => node.Start());
        var watches = scene.Nodes.ConvertAll(machine => machine.Begin(node => node.Watch().FirstAsync().AsTask()));
        var writes = scene.Nodes.ConvertAll(machine => machine.Begin(node => node.ProposeAsync(new byte[2])));

        Assert.That(writes.ConvertAll(write => scene.Cluster.Await(write)), Is.EquivalentTo([101L, 102L, 103L]));
        Assert.That(watches.ConvertAll(watch => scene.Cluster.Await(watch).Result), Is.All.EqualTo(101));
    }

    [Test]
    public void TheRowsOfAnotherNode_AreCopiedBeforeTheyAreReplaced_EachTime()
    {
        using FoundingScene scene = new(MachineKind.Database);
        scene.Databases[2].Count = 70;
        scene.AssertAllWritesAt(1, 2, 3);
        StoredCount[] later = [new() { Count = 80 }, new() { Count = 90, Checkpoint = "abc:1:90" }];
        foreach (StoredCount database in later)
        {
            scene[3].Crash();
            scene.Databases[2] = database with { };
            scene.AssertAllWritesAt(1, 2, 3);
            Assert.That(RowsIn(scene[3].Disk, "latest.tar"), Is.EqualTo(database.Count));
        }

        Assert.That(RowsIn(scene[3].Disk, "first.tar"), Is.EqualTo(70));
        Assert.That(scene[3].Messages, Has.One.Contains("first.tar"));
    }

    [Test]
    public void RowsThatCannotBeSaved_StopTheirNode_UntilTheyCan([Values(1, 3)] int id)
    {
        using FoundingScene scene = new(MachineKind.Database, rows: 100);
        StoredCount database = scene.Databases[id - 1];
        database.Count = id * 100;
        database.SaveFailure = new InvalidOperationException("The disk is full.");
        scene.Nodes.ForEach(node => node.Start());

        for (int start = 0; start < 2; start++)
            Assert.That(scene.RefusalOf(id), Does.Contain("The disk is full"));

        Assert.That(database.Count, Is.EqualTo(id * 100));
        database.SaveFailure = null;
        scene.AssertAllWritesAt(1, 2, 3);
    }

    [TestCase(typeof(NotSupportedException))]
    [TestCase(typeof(NotImplementedException))]
    [TestCase(typeof(NullReferenceException))]
    public void AProgramWithoutSnapshots_FormsItsClusterFromTheLog(Type fault)
    {
        using FoundingScene scene = new(MachineKind.Database);
        Array.ForEach(scene.Databases, database => database.SaveFailure = (Exception?)Activator.CreateInstance(fault));

        scene.AssertAllWritesAt(1, 2, 3);

        Assert.That(scene[1].Messages, Has.One.Contains("reach no other node"));
    }

    [Test]
    public void AMembersUnreadableDatabase_IsReplacedWithoutACopy()
    {
        using FoundingScene scene = new(MachineKind.Database);
        scene.Form();
        scene[1].Crash();
        scene.Databases[0] = new StoredCount { SaveFailure = new InvalidDataException() };

        scene.AssertAllWritesAt(1, 2, 3);
    }

    [TestCase(MachineKind.Database, "raft.log raft.meta", "")]
    [TestCase(MachineKind.Database, "raft.", "")]
    [TestCase(MachineKind.Database, "raft.meta", "raft.log")]
    [TestCase(MachineKind.Database, "raft.log", "raft.")]
    [TestCase(MachineKind.Bytes, "raft.meta", "raft.log")]
    [TestCase(MachineKind.Typed, "raft.log", "raft.meta")]
    [TestCase(MachineKind.Dictionary, "raft.log raft.meta", "")]
    public void ASurvivorWithoutItsIdentity_FoundsACluster_OnlyAfterEachLossIsAccepted(
        MachineKind kind, string lost, string zeroed)
    {
        using FoundingScene scene = new(kind);
        scene.Form();
        for (int loss = 0; loss < 2; loss++)
        {
            scene[3].Call(node => node.TakeSnapshotAsync());
            if (kind == MachineKind.Database)
                scene.AssertAllWritesAt(3);

            long term = scene[3].Node.Status!.Term;
            scene.Wipe(1);
            scene.Wipe(2);
            scene.Lose(3, lost);
            foreach (string path in zeroed.Length > 0 ? scene.PathsOf(3, zeroed) : [])
                scene[3].Disk.Put(path, new byte[scene[3].Disk[path].Length]);

            scene[1].Start();
            scene[2].Start();
            Assert.That(scene.RefusalOf(3), Does.Contain("AcceptLossAsync"));
            Assert.That(scene[1].Node.NodeId, Is.Zero);

            scene.AcceptLoss(3);
            scene[3].Start();
            scene.Cluster.RunFor(loss * 1000); // the second time, the waiting nodes join before the call
            scene[3].Call(node => node.RecoverAloneAsync());

            Assert.That(scene[3].Node.Status!.Term, Is.GreaterThan(term + 1000));
            if (lost != "raft." && zeroed != "raft.")
                Workload.Write(scene[3], 1); // a retry, whose token is in the snapshot

            scene.AssertAllWritesAt(1, 2, 3);
        }
    }

    [Test]
    public void ASurvivorWithNothingReadable_DoesNotPassForAnEmptyNode()
    {
        using FoundingScene scene = new(MachineKind.Bytes, nodes: 1);
        scene.Form();
        scene.Lose(1, "raft.meta");
        Array.ForEach(scene.PathsOf(1, "raft.log"), path => scene[1].Disk.Put(path, [1]));

        Assert.That(scene.AcceptLoss(1), Does.Contain("raft.meta"));

        for (int start = 0; start < 2; start++)
            Assert.That(scene.RefusalOf(1), Does.Contain("RestoreAsync"));
    }

    [Test]
    public void ANodeWithOnlyItsSnapshot_KeepsIt_AndJoinsAHealthyClusterAgain()
    {
        using FoundingScene scene = new(MachineKind.Bytes);
        scene.Form();
        scene[3].Call(node => node.TakeSnapshotAsync());
        scene.Lose(3, "raft.log raft.meta");

        scene.AssertAllWritesAt(1, 2, 3);

        Assert.That(scene[3].Disk.Exists("/data/raft.snapshot.before-join"));
    }

    [Test]
    [LongInGate]
    public void APowerCutAtAnyStepOfAFounding_CostsNoRow([Values] bool isRecovery)
    {
        for (int step = 1; ; step++)
        {
            using FoundingScene scene = new(MachineKind.Database, nodes: 2, rows: 100);
            scene[1].ConfigureNode = options => options with { Members = [], ApplicationVersion = 1 };
            if (isRecovery)
            {
                scene.AssertAllWritesAt(1);
                scene.Lose(1, "raft.log raft.meta");
                scene.AcceptLoss(1);
            }

            if (!IsStartInterrupted(scene, id: 1, step))
                return;

            scene.AssertAllWritesAt(1, 2);
        }
    }

    [Test]
    [LongInGate]
    public void APowerCutAtAnyStepOfAJoin_LeavesTheCopy()
    {
        for (int step = 1; ; step++)
        {
            using FoundingScene scene = new(MachineKind.Database, nodes: 2);
            scene[1].ConfigureNode = options => options with { Members = [], ApplicationVersion = 1 };
            scene.AssertAllWritesAt(1);
            scene.Databases[1].Count = 70;
            if (!IsStartInterrupted(scene, id: 2, step))
                return;

            scene.AssertAllWritesAt(1, 2);
            Assert.That(RowsIn(scene[2].Disk, "first.tar"), Is.EqualTo(70), $"step {step}");
        }
    }

    private static bool IsStartInterrupted(FoundingScene scene, int id, int step)
    {
        SimulatedRaftNode<long> machine = scene[id];
        machine.Disk.CutAt = machine.Disk.Steps + step;
        machine.Start();
        scene.Cluster.RunUntil(() => machine.Process is null || (machine.IsUp && machine.Node.IsReady));
        machine.Disk.CutAt = 0;
        Assert.That(!machine.IsUp || step > 20, "The first steps must be interrupted.");
        return !machine.IsUp;
    }

    private static long RowsIn(FaultyDisk disk, string name)
    {
        using TarReader archive = new(new MemoryStream(disk[$"/data/replaced-database/{name}"].Content()));
        using BinaryReader file = new(archive.GetNextEntry()!.DataStream!);
        return file.ReadInt64();
    }
}
