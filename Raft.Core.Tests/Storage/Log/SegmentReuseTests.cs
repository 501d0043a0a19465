using System.Buffers.Binary;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Storage.Log;

/// <summary>Obsolete segment files are reused, and their stale content is ignored.</summary>
[TestFixture]
[Category("Threads")]
internal sealed class SegmentReuseTests
{
    [Test]
    public void ANewSegment_IsFilledInStepWithTheLog([Values] bool restarts)
    {
        const int size = 2 * 1024 * 1024;
        FaultyDisk disk = new();
        RaftLogOptions options = StorageNode.Options with { SegmentBytes = size };
        RaftLog log = RaftLog.Open(DataDirectory.Open("/data", disk), options);
        long filled = 0;
        for (int index = 1; index <= 40; index++)
        {
            log.Append(StorageNode.Entry(new EntryId(1, index), 60_000));
            log.Syncer.SyncOnce();
            long now = disk.Paths.Where(path => path.Contains("log.0000000002", StringComparison.Ordinal))
                .Sum(path => disk[path].Length);
            Assert.That(now - filled, Is.AtMost(restarts && index == 21 ? size : 256 * 1024));
            Assert.That(now, index < 30 ? Is.AtMost(size) : Is.EqualTo(size));
            filled = now;
            if (restarts && index == 20)
            {
                Assert.That(filled, Is.InRange(1, size - 1));
                disk.Crash(CrashKind.Torn, new Random(1));
                log = RaftLog.Open(DataDirectory.Open("/data", disk), options);
            }
        }

        log.Dispose();
        disk.Restart();
        using RaftLog reopened = RaftLog.Open(DataDirectory.Open("/data", disk), options);
        Assert.That(reopened.Last.Index, Is.EqualTo(40));
    }

    private static readonly Operation[] ThreeFilesAreFreed =
    [
        new(Verb.Append, 11, 1500), new(Verb.Sync), new(Verb.Snapshot, 0), new(Verb.Sync),
    ];

    [Test]
    public void AnObsoleteSegment_IsReusedAsTheNextOne()
    {
        FaultyDisk disk = new();
        StorageNode node = new(disk);
        node.Run(ThreeFilesAreFreed);
        int spares = Spares(disk).Count();
        Assert.That(spares, Is.GreaterThan(0));

        node.Run([new(Verb.Append, 5, 1500), new(Verb.Sync)]);
        string last = Segments(disk).Last();
        Assert.That(Spares(disk).Count(), Is.LessThan(spares));
        Assert.That(SegmentContent.HeaderOf(disk, last).Salt, Is.Not.Zero);
        Assert.That(disk[last].Length, Is.EqualTo(StorageNode.Options.SegmentBytes), "it has its full size already");
    }

    [Test]
    public void EntriesInAReusedSegment_SurviveAPowerCut()
    {
        FaultyDisk disk = new();
        StorageNode node = new(disk);
        node.Run(ThreeFilesAreFreed);
        node.Run([new(Verb.Append, 5, 1500), new(Verb.Sync)]);
        Assert.That(Spares(disk), Is.Not.Empty, "a new file would make the names of all durable");
        disk.Crash(CrashKind.Lost, new Random(1));
        Assert.That(new StorageNode(disk).FindViolation(node), Is.Null);
    }

    /// <summary>
    /// The log's thread writes while another prepares the file, on a disk where renames are slow to be durable.
    /// </summary>
    [Test]
    public void EntriesInAReusedSegment_AreNotDurableBeforeItsRename()
    {
        using TemporaryDirectory temporary = new();
        using SlowRenameDisk disk = new(new PosixDisk());
        using DataDirectory directory = DataDirectory.Open(temporary["node"], disk);
        using RaftLog log = RaftLog.Open(directory, StorageNode.Options with { HasThread = true });
        Append(log, 11);
        WaitUntil(() => log.Durable == log.Last);
        log.CompactThrough(log.Last);
        WaitUntil(() => Directory.GetFiles(directory.Path, $"*{SegmentFile.SpareSuffix}").Length > 2);

        disk.Hold();
        Append(log, 5);
        Assert.That(SpinWait.SpinUntil(() => log.Durable == log.Last, 100), Is.False);
        disk.GoOn();
        WaitUntil(() => log.Durable == log.Last);
    }

    [Test]
    public void ALatePreparation_DoesNotBringBackARemovedSegment()
    {
        Stack<Action> background = new();
        using DataDirectory directory = DataDirectory.Open("/data", new FaultyDisk());
        using (RaftLog log = RaftLog.Open(directory, StorageNode.Options with { Schedule = background.Push }))
        {
            Append(log, 1);
            log.Syncer.SyncOnce(); // schedules the preparation of segment 2
            Append(log, 4);
            log.CompactThrough(log.Last);
            log.Syncer.SyncOnce();
            Assert.That((log.FirstSegmentInUse, background.Count), Is.EqualTo((3u, 2)));
            while (background.TryPop(out Action? work))
                work();
        }

        using RaftLog reopened = RaftLog.Open(directory, StorageNode.Options);
        Assert.That(reopened.Last.Index, Is.EqualTo(5));
    }

    [Test]
    public void AFailedRemoval_AndThenAPowerCut_LeaveTheLogIntact([Range(1, 3)] int failAt, [Range(1, 4)] int cutAt)
    {
        FaultyDisk disk = new();
        Stack<Action> background = new();
        RaftLog log = RaftLog.Open(
            DataDirectory.Open("/data", disk), StorageNode.Options with { Schedule = background.Push });
        Append(log, 5);
        log.CompactThrough(log.Last);
        log.Syncer.SyncOnce();
        (Action prepare, Action remove) = (background.Pop(), background.Pop());
        disk.FailAt = disk.Steps + failAt;
        remove();
        disk.CutAt = disk.Steps + cutAt;
        Assert.Throws<PowerCutException>(() => prepare());
        disk.Crash(CrashKind.Lost, new Random(1));

        using RaftLog reopened = RaftLog.Open(DataDirectory.Open("/data", disk), StorageNode.Options);
        Assert.That(reopened.Last.Index, Is.EqualTo(5));
    }

    [Test]
    public void SpareSegments_AreDeleted_WhenDiskSpaceIsLow()
    {
        FaultyDisk disk = new();
        StorageNode node = new(disk);
        node.Run(ThreeFilesAreFreed);
        Assert.That(Spares(disk), Is.Not.Empty);

        disk.Capacity = disk.Paths.Sum(path => disk[path].Length) + (2 * StorageNode.Options.SegmentBytes);
        node.Log.LookForRoom();
        Assert.That(Spares(disk), Is.Empty);
        node.Run(ThreeFilesAreFreed);
        Assert.That(Spares(disk), Is.Empty, "none is kept while room is short");
    }

    /// <summary>One of the two is about to change a spare file when another thread begins the other.</summary>
    [Test]
    public void ASpare_IsEitherReusedOrDeleted([Values] bool isReusedFirst)
    {
        FaultyDisk disk = new();
        SpareWatchingDisk watching = new(disk);
        RaftLog log = RaftLog.Open(DataDirectory.Open("/data", watching), StorageNode.Options);
        Append(log, 11);
        log.Syncer.SyncOnce();
        log.CompactThrough(log.Last);
        log.Syncer.SyncOnce();

        Task? other = null;
        bool? isStillThere = null;
        watching.BeforeNextChange = spare =>
        {
            other = RunUntilBlocked(isReusedFirst ? log.Segments.DeleteSpares : AddSegments);
            isStillThere = disk.Exists(spare);
        };
        Action first = isReusedFirst ? AddSegments : log.Segments.DeleteSpares;
        Assert.Multiple(() =>
        {
            Assert.DoesNotThrow(() => first());
            Assert.That(isStillThere, Is.True);
        });
        other!.GetAwaiter().GetResult();

        disk.Crash(CrashKind.Lost, new Random(1));
        using RaftLog reopened = RaftLog.Open(DataDirectory.Open("/data", disk), StorageNode.Options);
        Assert.That(reopened.Last.Index, Is.EqualTo(16));

        void AddSegments()
        {
            Append(log, 5);
            log.Syncer.SyncOnce();
        }
    }

    [Test]
    public void StaleDataInAReusedSegment_IsNotATornRecord()
    {
        FaultyDisk disk = Reused(out long last);
        disk.Crash(CrashKind.Kept, new Random(1));
        StorageNode restarted = new(disk);
        Assert.That(restarted.Log.Last.Index, Is.EqualTo(last));
        Assert.That(restarted.Log.Warnings, Is.Empty);
        Assert.That(Spares(disk), Is.Empty, "spare files do not outlive the process");
    }

    [Test]
    public void ATornRecordInAReusedSegment_IsTruncated()
    {
        FaultyDisk disk = Reused(out long last);
        disk.Crash(CrashKind.Kept, new Random(1));
        string file = Segments(disk).Last();
        LogRecord torn = SegmentContent.RecordsOf(disk, file)[^1];
        disk[file].Corrupt(torn.Position.Offset + LogRecord.HeadSize);
        StorageNode restarted = new(disk);
        Assert.That(restarted.Log.Last.Index, Is.EqualTo(last - 1));
        Assert.That(restarted.Log.Warnings,
            Has.Count.EqualTo(1).And.One.Contains(Path.GetFullPath(file))
                .And.One.Contains($"offset {torn.Position.Offset}"));
    }

    /// <summary>
    /// Clients choose payloads, so one may contain bytes that look like a record of the segment that reuses the file.
    /// </summary>
    [Test]
    public void APayload_CannotPassForARecordOfALaterSegment()
    {
        FaultyDisk disk = Reused(out long last);
        disk.Crash(CrashKind.Kept, new Random(1));
        string file = Segments(disk).Last();
        LogRecord[] records = SegmentContent.RecordsOf(disk, file);
        LogPosition end = records[^1].End;
        byte[] content = disk[file].Content();
        Span<byte> forged = content.AsSpan((int)end.Offset, LogRecord.HeadSize);
        LogRecord record = new(end, default, new EntryId(records[^1].Id.Term, last + 1), 0, RecordKind.Application, 0);
        record.Write(forged);
        LogRecord.Seal(forged, end, default, salt: 0);
        disk[file].Replace(content);
        Assert.That(new StorageNode(disk).Log.Last.Index, Is.EqualTo(last));
    }

    [Test]
    public void AnOlderRelease_RefusesAReusedSegment()
    {
        FaultyDisk disk = Reused(out _);
        byte[] content = disk[Segments(disk).Last()].Content();
        Assert.That(BinaryPrimitives.ReadUInt32LittleEndian(content.AsSpan(8)), Is.EqualTo(2),
            "it knows format 1 only, and no salt");
    }

    private static FaultyDisk Reused(out long last)
    {
        FaultyDisk disk = new();
        StorageNode node = new(disk);
        node.Run(ThreeFilesAreFreed);
        node.Run([new(Verb.Append, 5, 1500), new(Verb.Sync), new(Verb.Append, 1, 40), new(Verb.Sync)]);
        last = node.Log.Last.Index;
        Assert.That(SegmentContent.HeaderOf(disk, Segments(disk).Last()).Salt, Is.Not.Zero);
        return disk;
    }

    private static void Append(RaftLog log, int count)
    {
        for (int i = 0; i < count; i++)
            log.Append(StorageNode.Entry(new EntryId(1, log.Last.Index + 1), 1500));

        log.StartSync();
    }

    /// <summary>Starts work on a thread of its own, and returns when it has ended or waits for a lock.</summary>
    private static Task RunUntilBlocked(Action work)
    {
        Task task = new(work);
        Thread thread = new(task.RunSynchronously) { IsBackground = true };
        thread.Start();
        WaitUntil(() => task.IsCompleted || thread.ThreadState.HasFlag(ThreadState.WaitSleepJoin));
        return task;
    }

    private static void WaitUntil(Func<bool> done) =>
        Assert.That(SpinWait.SpinUntil(done, TimeSpan.FromSeconds(20)), "it takes too long");

    private static IEnumerable<string> Spares(FaultyDisk disk) =>
        disk.Paths.Where(path => path.EndsWith(SegmentFile.SpareSuffix, StringComparison.Ordinal));

    private static IEnumerable<string> Segments(FaultyDisk disk) =>
        disk.Paths.Where(path => SegmentFile.TryParseName("log", Path.GetFileName(path), out _)
            && SegmentContent.RecordsOf(disk, path).Length > 0);

    private sealed class SpareWatchingDisk(IDisk disk) : DelegatingDisk(disk)
    {
        /// <summary>Called once, with the next spare file that is about to be renamed or deleted.</summary>
        public Action<string>? BeforeNextChange { get; set; }

        public override void Rename(string from, string to)
        {
            Announce(from);
            base.Rename(from, to);
        }

        public override void Delete(string path)
        {
            Announce(path);
            base.Delete(path);
        }

        private void Announce(string path)
        {
            if (path.EndsWith(SegmentFile.SpareSuffix, StringComparison.Ordinal) && BeforeNextChange is { } action)
            {
                BeforeNextChange = null;
                action(path);
            }
        }
    }
}
