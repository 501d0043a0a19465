using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Digests;
using Raft.Storage.Driver;
using Raft.Storage.Holds;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Driver;

internal sealed class MemberFilesTests
{
    /// <summary>A server that forgot its vote could vote twice in one term.</summary>
    [Test]
    public void AServer_IsRestartedWithItsTermAndItsVote()
    {
        using TemporaryDirectory directory = new();
        using (ReplicaFiles before = new(directory["node"], "log", "snapshot"))
        {
            before.SaveIdentity("cluster", 1, isFounding: false);
            before.OpenLog(static log => log, NullLogger.Instance);
            before.SaveTermAndVote(term: 7, votedFor: 3);
        }

        using ReplicaFiles files = new(directory["node"], "log", "snapshot");
        files.OpenLog(static log => log, NullLogger.Instance);
        RaftRestart restart = files.Restart(snapshot: null);
        Assert.That((restart.Term, restart.VotedFor), Is.EqualTo((7, 3)));
    }

    [Test]
    public void AnInterruptedArchive_LeavesNoPartialMember([Values] CrashKind crash)
    {
        for (int step = 1, steps = 1; step <= steps + 1; step++)
        {
            ReplicaFiles files = CreateMember(out FaultyDisk disk);
            string[] whole = [.. disk.List("/data")];
            disk.CutAt = disk.Steps + step;
            try
            {
                Assert.That(disk.List(files.Archive("old")), Has.Count.EqualTo(whole.Length - 1), "all but the lock");
            }
            catch (PowerCutException)
            {
                steps = step;
            }

            disk.Crash(crash, new Random(step));
            if (disk.List("/data").Count is > 1 and var left && left < whole.Length)
                Assert.That(() => Open(disk), Throws.TypeOf<FilesRefusedException>().With.Message.Contains("raft.meta"));
        }
    }

    [Test]
    public void ACompactedLog_DoesNotStartWithoutItsSnapshot([Values] bool hasOlderSnapshot)
    {
        using ReplicaFiles files = CreateMember(out _);
        files.Log!.ResetTo(new EntryId(1, 2));
        RaftSnapshot older = new(new SnapshotId(new EntryId(1, 1), 1, 1), 0, ClusterConfiguration.Empty);
        Assert.Throws<SnapshotDamagedException>(() => files.Restart(hasOlderSnapshot ? older : null));
    }

    [Test]
    public void AMemberThatLostItsVote_KnowsItsId_ButCannotVote()
    {
        CreateMember(out FaultyDisk disk).Dispose();
        disk["/data/raft.meta"].Replace([]);
        using ReplicaFiles files = Open(disk);
        Assert.That((files.Identity.ClusterId, files.Identity.NodeId), Is.EqualTo(("cluster", 1)));
        Assert.Throws<LogDamagedException>(() => files.SaveTermAndVote(1, 2));
    }

    [Test]
    public void ALateRepair_DoesNotOverwriteTheVoteOfTheNextRun()
    {
        ReplicaFiles before = CreateMember(out FaultyDisk disk);
        disk["/data/raft.meta"].Corrupt(25);
        before.MetadataFile.Scrub();
        before.Dispose();
        using ReplicaFiles files = Open(disk);
        files.SaveTermAndVote(7, 3);
        before.MetadataFile.Rewrite();
        Assert.That(MetadataFile.Inspect(disk, "/data/raft.meta").Current.Term, Is.EqualTo(7));
    }

    [Test]
    public void ADamagedLeaseOrPromise_PreventsStartup([Values] bool isEmpty)
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        foreach (FaultyFile file in (FaultyFile[])[disk["/data/raft.lease"], disk["/data/raft.held"]])
            file.Replace(isEmpty ? [] : [.. file.Content()[..^1], (byte)~file.Content()[^1]]);

        Assert.Throws<LogDamagedException>(() => files.Restart(null));
        Assert.Throws<LogDamagedException>(() => _ = new HoldFile(files));
    }

    [Test]
    public void ANewMember_InheritsNothingFromAnEarlierOne()
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        new RefusalRecord(files, NullLogger.Instance).OnRefused(1, new FormatException(), mayWrite: true);
        files.MetadataFile.Save(files.Identity with { StoreId = ~files.Identity.StoreId });
        files.SaveIdentity("other", 2, isFounding: false);
        Assert.DoesNotThrow(() => new RefusalRecord(files, NullLogger.Instance).OnAccepted(1));
        disk.Crash(CrashKind.Lost, new Random(1));
        Assert.That(disk.List("/data"), Has.No.Member(StateConfirmation.FileName));
        Assert.That((new LeaseFile(files).Read(), new HoldFile(files).Promise.Index), Is.EqualTo((TimeSpan.Zero, 0L)));
    }

    [Test]
    public void ATornResultOfAToken_IsNotReplayed([Values(14, 15, 16)] int at)
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        using ResultJournal before = new(files.Directory), after = new(files.Directory);
        before.Add(1, new([]));
        before.Add(2, new([7]));
        before.Sync(0);
        disk["/data/raft.results"].Corrupt(16 + at, mask: 0x80);
        after.Load();
        Assert.That((after.TryFind(1, out _), after.TryFind(2, out _)), Is.EqualTo((true, false)));
    }

    [Test]
    public void ADatabase_CommitsOnlyAfterTheResultsOfItsTokensAreDurable([Range(1, 6)] int step)
    {
        ReplicaFiles files = CreateMember(out FaultyDisk disk);
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        RaftNodeOptions options = new() { Directory = "/data", Address = "n1:1", Disk = disk };
        DurableListMachine database = new(1, new EntryLedger(), []);
        using DurableState<long> state =
            new(database, new VersionState(options, _ => { }, NullLogger.Instance), options);
        state.Open(files);
        state.AddResult(2, new([7]));
        disk.CutAt = disk.Steps + step;
        Assert.That(() => state.Commit(new EntryId(1, 2)),
            step < 6 ? Throws.TypeOf<PowerCutException>() : Throws.Nothing);

        disk.Crash(CrashKind.Lost, new Random(1));
        using ResultJournal journal = new(Open(disk).Directory);
        journal.Load();
        Assert.That((database.ReadCheckpoint() is not null, journal.TryFind(2, out _)),
            Is.EqualTo((step == 6, step == 6)));
    }

    [Test]
    public void AJournal_DropsOnlyTheResultsInTheSnapshot_AndAppendsBehindNoTornOne()
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        using ResultJournal first = new(files.Directory), second = new(files.Directory), third = new(files.Directory);
        foreach (int index in (int[])[1, 2, 3])
            first.Add(index, new([7]));

        first.Sync(snapshotIndex: 1);
        disk["/data/raft.results"].Replace(disk["/data/raft.results"].Content()[..^1]);
        second.Load();
        second.Add(4, null);
        second.Sync(snapshotIndex: 0);
        third.Load();
        Assert.That(Enumerable.Range(1, 4).Where(index => third.TryFind(index, out _)), Is.EqualTo([2, 4]));
    }

    [Test]
    public void ADatabaseThatDisagreesWithTheLogOrTheResults_StopsTheReplay()
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        RaftNodeOptions options = new() { Directory = "/data", Address = "n1:1", Disk = disk };
        using DurableState<long> state = new(
            new DurableListMachine(1, new EntryLedger(), [($"{files.Identity.StoreId:x}:2:5", [])]),
            new VersionState(options, _ => { }, NullLogger.Instance), options);
        state.Open(files);
        Assert.That(state.Holds(new EntryId(2, 5)), Is.True);
        Assert.Throws<InvalidOperationException>(() => state.Holds(new EntryId(1, 5)));
        Assert.Throws<InvalidOperationException>(() => state.Holds(new EntryId(3, 4)));
        LogEntry withToken = new(new EntryId(2, 4), EntryType.Application, 0, TokenEntry.Wrap(Guid.NewGuid(), []));
        Assert.Throws<InvalidOperationException>(() => state.RestoreResult(withToken, new TokenResults<long>(null)));
    }

    [Test]
    public void RecordedRefusals_BindAReplay_UnlessDamagedOrAfterASkip(
        [Values("none", "short", "flipped", "skip")] string change)
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        RefusalRecord record = new(files, NullLogger.Instance);
        record.OnRefused(3, new FormatException(), mayWrite: true);
        record.Save(3);
        FaultyFile file = disk["/data/raft.refusals"];
        file.Sync();
        file.Corrupt(0, mask: change == "flipped" ? 1 : 0);
        file.Replace(change == "short" ? [] : file.Content());
        record = new(files, NullLogger.Instance);
        record.OnSkipped(change == "skip" ? 2 : 4);
        Assert.That(() => record.OnAccepted(3), change == "none" ? Throws.InvalidOperationException : Throws.Nothing);
    }

    [Test]
    public void ALatePreallocation_ReplacesNoSegment()
    {
        StorageNode node = new(new FaultyDisk());
        node.Log.Segments.Fill(1, 1);
        node.Run([new(Verb.Append, 9, 900), new(Verb.Sync), new(Verb.Restart)]);
        Assert.That(node.Log.Last.Index, Is.EqualTo(9));
    }

    [Test]
    public void ASnapshotWhoseLengthHasChanged_IsReportedWhenSent([Values(0, 2)] int length)
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        disk["/data/snapshot"].Replace(new byte[length]);
        files.Snapshots.ReadChunk(files.Snapshots.Id, 0, 10);
        Assert.That(files.Snapshots.Checksum!.Damage, Is.Not.Null);
    }

    [Test]
    public void AFullDisk_KeepsTheEarlierCopyOfADivergedState()
    {
        LoneMember node = new();
        node.Lead();
        node.Disk.Open("/data/copy/state", DiskOpen.Create).Dispose();
        node.Disk.ReportedFreeBytes = 0;
        Assert.Throws<IOException>(() => new DivergenceFiles(node.Replica).Preserve("/data/copy"));
        Assert.That(node.Disk.List("/data/copy"), Is.EqualTo(["state"]));
    }

    [Test]
    public void ARestoredCluster_HasALaterTermThanItsBackup_WhateverTheClockSays() =>
        Assert.That(RestoredTerms.After(1L << 60, new ManualTime()), Is.GreaterThan(1L << 60));

    private static ReplicaFiles Open(FaultyDisk disk) => new("/data", "log", "snapshot", disk);

    private static ReplicaFiles CreateMember(out FaultyDisk disk)
    {
        ReplicaFiles files = Open(disk = new FaultyDisk());
        files.SaveIdentity("cluster", 1, isFounding: false);
        files.OpenLog(static _ => StorageNode.Options with { ClusterId = "cluster" }, NullLogger.Instance);
        disk.Open($"/data/{StateConfirmation.FileName}", DiskOpen.Create).Dispose();
        new LeaseFile(files).Write(TimeSpan.FromSeconds(1));
        new HoldFile(files) { Promise = new Promise(1, 1, 1) }.Save();
        using SnapshotStream snapshot = files.Snapshots.Create(new EntryId(1, 1));
        snapshot.Write([1]);
        snapshot.Commit(0);
        return files;
    }
}
