using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Holds;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Storage.LostFiles;

/// <summary>What counts as evidence that a member has forgotten something, and what must not.</summary>
internal sealed class LossCheckTests
{
    private const string Meta = "/data/raft.meta", Note = "/data/raft.durable", First = "/data/log.0000000001";

    [Test]
    [LongInGate]
    public void APowerCutAtAnyStep_IsNoLoss([Values] CrashKind crash, [Values] bool syncs)
    {
        bool isCut = true;
        for (int step = 1; isCut; step++)
        {
            FaultyDisk disk = new() { CutAt = step };
            try
            {
                ChangeEverything(Start(disk, syncs));
                isCut = false;
            }
            catch (PowerCutException)
            {
                // The restart follows.
            }

            disk.Crash(crash, new Random(step));
            Assert.That(() => Start(disk, syncs), Throws.Nothing, $"step {step}");
            disk.Crash(CrashKind.Torn, new Random(step));
            Assert.That(() => Start(disk, syncs), Throws.Nothing, $"step {step}, and a second cut");
        }
    }

    [Test]
    public void ALogCutAtARecord_IsRefused_EvenWithOnlyOneCopyOfTheNote([Values(Meta, Note)] string lost)
    {
        FaultyDisk disk = new();
        ReplicaFiles files = StartWithEntries(disk, 1);
        int end = (int)files.Log!.Syncer.Durable.Offset;
        Append(files.Log, 1);
        files.Dispose();
        disk.Put(First, disk[First].Content()[..end]);
        disk.Put(lost, lost == Meta ? disk[Meta].Content()[..MetadataFile.NoteOffset] : null);
        AssertRefused(disk, $"no valid record at offset {end}");
    }

    [Test]
    public void ARefusal_NamesTheFileWithTheEvidence([Values(Meta, Note)] string lost, [Values] bool isCut)
    {
        FaultyDisk disk = new();
        StartWithEntries(disk, isCut ? 2 : 4).Dispose();
        DeleteSegments(disk, except: First);
        if (isCut)
            disk.Put(First, disk[First].Content()[..5000]);

        disk.Put(lost, lost == Meta ? disk[Meta].Content()[..MetadataFile.NoteOffset] : null);
        AssertRefused(disk, $"according to '{Path.GetFileName(lost == Meta ? Note : Meta)}'");
    }

    [Test]
    public void AnEmptiedLastSegment_IsRefused_UntilItsLossIsAccepted()
    {
        FaultyDisk disk = new();
        StartWithEntries(disk, 4).Dispose();
        disk.Put("/data/log.0000000002", []);
        Assert.That(() => Start(disk), Throws.TypeOf<LogDamagedException>());

        disk.Restart();
        Assert.That(Open(disk).AcceptLoss(), Does.Contain("log.0000000002"));
        disk.Crash(CrashKind.Lost, new Random(1));
        Assert.That(Start(disk).Log!.Last.Index, Is.EqualTo(3));
    }

    [Test]
    public void AcceptingALoss_ForgetsTheSkipsOfLostEntries_AndRequestsOneWhoseRecordIsLost()
    {
        FaultyDisk disk = new();
        using (ReplicaFiles before = StartWithEntries(disk, 6))
        {
            HoldFile written = new(before) { Promise = new Promise(6, 1, 1), Requested = new EntryPart(6, 0) };
            written.Skips.AddRange(
                [new(new EntryPart(1, 0), 2), new(new EntryPart(3, 0), 4), new(new EntryPart(5, 0), 6)]);
            written.Save();
        }

        DeleteSegments(disk, except: First);
        using ReplicaFiles files = Open(disk);
        files.AcceptLoss();

        HoldFile holds = new(files);
        Assert.That(holds.Skips.Select(skip => skip.Part.Index), Is.EqualTo([1]));
        Assert.That((holds.Promise.Index, holds.Requested?.Index, holds.IsForced), Is.EqualTo((0, 3, true)));
    }

    [Test]
    public void AcceptingALoss_ForgetsThatLostEntriesWereAppliedOrSuspected()
    {
        using TemporaryDirectory directory = new();
        using ReplicaFiles files = new(directory.Path, "log", "snapshot");
        files.SaveIdentity("cluster", 1, isFounding: false);
        ApplyMark mark = ApplyMark.Open(files, lastIndex: 9);
        mark.Begin(EntryPart.PositionOf(8, 0));
        mark.End(isApplied: true);
        mark.Begin(EntryPart.PositionOf(9, 0));
        mark.Close();

        files.AcceptLoss();

        mark = ApplyMark.Read(files);
        Assert.That((EntryPart.IndexOf(mark.Passed), mark.Suspect), Is.EqualTo((0, 0)));
    }

    [Test]
    public void ALogThatLacksOnlyItsLastMark_Starts()
    {
        FaultyDisk disk = new();
        ReplicaFiles files = StartWithEntries(disk, 1);
        int end = (int)files.Log!.Syncer.Durable.Offset;
        files.Dispose();
        Start(disk).Dispose();
        disk.Put(First, disk[First].Content()[..end]);
        Assert.That(Start(disk).Log!.Last.Index, Is.EqualTo(1));
    }

    [Test]
    public void WithoutSyncs_ACutAfterACleanStop_IsRefused()
    {
        FaultyDisk disk = new();
        ReplicaFiles files = StartWithEntries(disk, 2, syncs: false);
        files.Log!.Syncer.MarkIdle();
        files.Dispose();
        disk.Put(First, disk[First].Content()[..5000]);
        AssertRefused(disk, "The end of the log is missing");
    }

    [Test]
    public void WithoutSyncs_AMissingSegmentAfterAKill_IsRefused()
    {
        FaultyDisk disk = new();
        StartWithEntries(disk, 4, syncs: false);
        disk.Restart();
        DeleteSegments(disk, except: First);
        AssertRefused(disk, "log.0000000002' is missing");
    }

    [Test]
    public void MetadataFromBeforeAVote_IsRefused([Values(1, 2)] int term)
    {
        FaultyDisk disk = new();
        ReplicaFiles files = StartWithEntries(disk, 1);
        byte[] older = disk[Meta].Content();
        files.SaveTermAndVote(term, votedFor: 3);
        disk.Restart();
        disk.Put(Meta, older);
        AssertRefused(disk, "is older than the node's other files");
    }

    [Test]
    public void RewrittenMetadata_KeepsTheNote()
    {
        FaultyDisk disk = new();
        ReplicaFiles files = StartWithEntries(disk, 2);
        disk[Meta].Corrupt(25);
        files.MetadataFile.Scrub();
        files.MetadataFile.Rewrite();
        disk.Restart();
        disk.Put(First, disk[First].Content()[..5000]);
        AssertRefused(disk, "The end of the log is missing");
    }

    [Test]
    public void ALogThatAnEarlierReleaseHasTruncatedSince_Starts()
    {
        FaultyDisk disk = new();
        StartWithEntries(disk, 5).Dispose();
        using (DataDirectory directory = DataDirectory.Open("/data", disk))
        using (RaftLog log = RaftLog.Open(directory, StorageNode.Options))
            log.TruncateFrom(2);

        Assert.That(Start(disk).Log!.Last.Index, Is.EqualTo(1));
    }

    [Test]
    public void TheNoteOfAnArchivedMember_IsIgnored()
    {
        FaultyDisk disk = new();
        StartWithEntries(disk, 5).Dispose();
        DeleteSegments(disk);
        disk.Put(Meta, null);
        Assert.That(() => Start(disk), Throws.Nothing);
    }

    [Test]
    public void WithoutANote_AMissingLog_IsRefused()
    {
        FaultyDisk disk = OfEarlierRelease(entries: 1);
        DeleteSegments(disk);
        AssertRefused(disk, "log.*' is missing");
    }

    [Test]
    public void WithoutANote_AScratchFileRevealsAMissingSegment([Values("3.tmp", "1.spare")] string name)
    {
        FaultyDisk disk = OfEarlierRelease(entries: 5);
        DeleteSegments(disk, except: First);
        disk.Put($"/data/log.000000000{name}", []);
        AssertRefused(disk, "log.0000000002' is missing");
    }

    [Test]
    public void ScratchFilesFromBeforeARecovery_AreNoLoss()
    {
        FaultyDisk disk = OfEarlierRelease(entries: 1);
        DeleteSegments(disk, except: First);
        disk.Put("/data/log.0000000009.tmp", []);
        disk.Put("/data/log.0000000005.spare", []);
        Assert.That(() => Start(disk), Throws.Nothing);
    }

    [Test]
    public void ADiskWithoutSpaceForTheNote_Starts()
    {
        FaultyDisk disk = OfEarlierRelease(entries: 1);
        disk.Capacity = 0;
        RaftLog log = Start(disk).Log!;
        Append(log, 1);
        Assert.That(log.Durable.Index, Is.EqualTo(2));
    }

    [Test]
    public void ATermThatWasSavedBeforeTheFirstLog_IsNoLoss()
    {
        FaultyDisk disk = new();
        Open(disk).SaveTermAndVote(7, votedFor: 1);
        disk.Crash(CrashKind.Lost, new Random(1));
        Assert.That(Start(disk).Identity.Term, Is.EqualTo(7));
    }

    [Test]
    public void AnotherLogName_IsRefused_ButNotAsDamage()
    {
        FaultyDisk disk = new();
        StartWithEntries(disk, 1).Dispose();
        using ReplicaFiles files = new("/data", "typo", "snapshot", disk);
        Assert.That(() => files.OpenLog(static options => options, NullLogger.Instance),
            Throws.TypeOf<FilesRefusedException>().With.Message.Contains("named 'log'"));
        Assert.That(files.AcceptLoss, Throws.TypeOf<FilesRefusedException>());
    }

    /// <summary>An earlier release began a second log when the name changed. A position fits either of them.</summary>
    [Test]
    public void TheOlderOfTwoLogs_IsRefused_EvenIfItIsLonger()
    {
        FaultyDisk disk = OfEarlierRelease(entries: 5);
        RaftLogOptions renamed = StorageNode.Options with { FileName = "renamed" };
        using (ReplicaFiles files = new("/data", "renamed", "snapshot", disk))
        {
            files.SaveTermAndVote(2, votedFor: 0);
            using RaftLog log = RaftLog.Open(files.Directory, renamed);
            Append(log, 1, term: 2);
        }

        using (ReplicaFiles files = new("/data", "renamed", "snapshot", disk))
        {
            files.OpenLog(_ => renamed, NullLogger.Instance);
            files.RecordDurableState();
        }

        Dictionary<string, byte[]> before = disk.Contents();
        Assert.That(() => Start(disk), Throws.TypeOf<FilesRefusedException>().With.Message.Contains("named 'renamed'"));
        Assert.That(disk.ChangedSince(before), Is.Empty);
    }

    [Test]
    public void ALongerLog_PreventsTheStart_OnlyIfItIsTheMembersOwn([Values(1, 2)] int node, [Values] bool isOfCluster)
    {
        FaultyDisk disk = OfEarlierRelease(entries: 1);
        string cluster = isOfCluster ? StorageNode.Options.ClusterId : "another";
        RaftLogOptions other = StorageNode.Options with { FileName = "other", NodeId = node, ClusterId = cluster };
        using (DataDirectory directory = DataDirectory.Open("/data", disk))
        using (RaftLog log = RaftLog.Open(directory, other))
            Append(log, 2);

        Assert.That(
            () => Start(disk), node == 1 && isOfCluster ? Throws.TypeOf<FilesRefusedException>() : Throws.Nothing);
    }

    [Test]
    public void ALossAfterStartsWithoutAWrite_IsRefused([Values(1, 2)] int starts, [Values] bool isCut)
    {
        FaultyDisk disk = new();
        StartWithEntries(disk, isCut ? 2 : 4).Dispose();
        for (int i = 0; i < starts; i++)
        {
            Start(disk);
            disk.Restart();
        }

        DeleteSegments(disk, except: First);
        if (isCut)
            disk.Put(First, disk[First].Content()[..5000]);

        AssertRefused(disk, isCut ? "The end of the log is missing" : "log.0000000002' is missing");
    }

    [Test]
    public void ACopyOfOneSegment_IsNoNewerLog([Values(1, 2)] int segment)
    {
        FaultyDisk disk = OfEarlierRelease(entries: 5);
        disk.Put($"/data/copy.000000000{segment}", disk[$"/data/log.000000000{segment}"].Content());
        Assert.That(() => Start(disk), Throws.Nothing);
    }

    [Test]
    public void AcceptingOldMetadata_RaisesItsTermToThatOfTheLog()
    {
        FaultyDisk disk = new();
        ReplicaFiles files = StartWithEntries(disk, 1);
        files.SaveTermAndVote(1, votedFor: 3);
        byte[] older = disk[Meta].Content();
        files.SaveTermAndVote(4, votedFor: 2);
        Append(files.Log!, 1, term: 4);
        disk.Restart();
        disk.Put(Meta, older);
        AssertRefused(disk, "is older than the node's other files");

        disk.Restart();
        Metadata saved = Open(disk).Identity;
        Assert.That((saved.Term, saved.VotedFor), Is.EqualTo((4, 0)));
    }

    [Test]
    public void AcceptingALossOnIntactFiles_KeepsTheVote_AndExcusesNoLaterLoss()
    {
        FaultyDisk disk = new();
        using (ReplicaFiles files = StartWithEntries(disk, 2))
            files.SaveTermAndVote(1, votedFor: 3);

        using (ReplicaFiles files = Open(disk))
        {
            Assert.That(files.AcceptLoss(), Is.Null);
            Assert.That(files.Identity.VotedFor, Is.EqualTo(3));
        }

        disk.Put(First, disk[First].Content()[..5000]);
        AssertRefused(disk, "The end of the log is missing");
    }

    [Test]
    public void AcceptingALossInAnEmptyDirectory_CreatesNoLog()
    {
        FaultyDisk disk = new();
        using ReplicaFiles files = Open(disk);
        Assert.That(files.AcceptLoss(), Is.Null);
        Assert.That(disk.Exists(First), Is.False);
    }

    [Test]
    public void AcceptingALossWithAnOpenLog_Throws()
    {
        using ReplicaFiles files = Start(new FaultyDisk());
        Assert.That(files.AcceptLoss, Throws.InvalidOperationException);
    }

    [Test]
    public void ASnapshotOfALaterTermThanTheMetadata_IsRefused()
    {
        using ReplicaFiles files = StartWithEntries(new FaultyDisk(), 1);
        RaftSnapshot snapshot = new(new SnapshotId(new EntryId(2, 5), 1, 0), 0, ClusterConfiguration.Empty);
        Assert.That(() => files.Restart(snapshot), Throws.TypeOf<SnapshotDamagedException>());
        files.SaveTermAndVote(2, votedFor: 0);
        Assert.That(() => files.Restart(snapshot), Throws.Nothing);
    }

    [Test]
    public void ASegmentCutToItsHeader_IsNamedWithItsOwnOffset()
    {
        const string second = "/data/log.0000000002";
        FaultyDisk disk = new();
        StartWithEntries(disk, 4).Dispose();
        disk.Put(second, disk[second].Content()[..SegmentFile.HeaderSize]);
        AssertRefused(disk, $"no valid record at offset {SegmentFile.HeaderSize}");
    }

    private static ReplicaFiles Open(FaultyDisk disk) => new("/data", "log", "snapshot", disk);

    private static ReplicaFiles Start(FaultyDisk disk, bool syncs = true)
    {
        ReplicaFiles files = Open(disk);
        if (!files.IsMember)
            files.SaveIdentity(StorageNode.Options.ClusterId, 1, isFounding: false);

        files.OpenLog(_ => StorageNode.Options with { Fsync = syncs }, NullLogger.Instance);
        files.RecordDurableState();
        return files;
    }

    private static ReplicaFiles StartWithEntries(FaultyDisk disk, int count, bool syncs = true)
    {
        ReplicaFiles files = Start(disk, syncs);
        files.SaveTermAndVote(1, votedFor: 0);
        Append(files.Log!, count);
        return files;
    }

    private static FaultyDisk OfEarlierRelease(int entries)
    {
        FaultyDisk disk = new();
        StartWithEntries(disk, entries).Dispose();
        disk.Put(Meta, disk[Meta].Content()[..MetadataFile.NoteOffset]);
        disk.Put(Note, null);
        return disk;
    }

    /// <summary>Three entries fill a segment.</summary>
    private static void Append(RaftLog log, int count, long term = 1)
    {
        for (int i = 0; i < count; i++)
        {
            log.Append(StorageNode.Entry(new EntryId(term, log.Last.Index + 1), 1100));
            log.Syncer.SyncOnce();
        }
    }

    private static void ChangeEverything(ReplicaFiles files)
    {
        RaftLog log = files.Log!;
        files.SaveTermAndVote(1, votedFor: 2);
        Append(log, 8);
        log.Syncer.MarkIdle();
        files.SaveTermAndVote(2, votedFor: 0);
        log.TruncateFrom(6);
        Append(log, 2, term: 2);
        log.CompactThrough(Snapshot(new EntryId(2, 6)));
        Append(log, 4, term: 2);
        log.ResetTo(Snapshot(new EntryId(2, 50)));
        Append(log, 2, term: 2);
        files.Dispose();

        EntryId Snapshot(EntryId last)
        {
            SnapshotStream file = files.Snapshots.Create(last);
            file.Write([1]);
            file.Commit(0);
            return last;
        }
    }

    private static void DeleteSegments(FaultyDisk disk, string? except = null)
    {
        foreach (string path in disk.Paths.ToArray())
        {
            if (path.StartsWith("/data/log.", StringComparison.Ordinal) && path != except)
                disk.Put(path, null);
        }
    }

    private static void AssertRefused(FaultyDisk disk, string text)
    {
        Dictionary<string, byte[]> before = disk.Contents();
        Assert.That(() => Start(disk), Throws.TypeOf<LogDamagedException>().With.Message.Contains(text));
        Assert.That(disk.ChangedSince(before), Is.Empty);

        disk.Restart();
        Assert.That(Open(disk).AcceptLoss(), Does.Contain(text));
        disk.Crash(CrashKind.Lost, new Random(1));
        Assert.That(() => Start(disk), Throws.Nothing, "once the loss is accepted");
    }
}
