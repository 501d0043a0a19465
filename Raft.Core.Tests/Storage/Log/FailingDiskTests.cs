using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Log;

/// <summary>
/// Fails a write or sync at each step. The failure is permanent: nothing more is acknowledged, and no retry is trusted.
/// </summary>
[TestFixture]
internal sealed class FailingDiskTests
{
    private static readonly Operation[] Workload =
    [
        new(Verb.Append, 2), new(Verb.Sync), new(Verb.Vote, 1), new(Verb.Append, 5, 900), new(Verb.Sync),
        new(Verb.Append, 4, 900),
        new(Verb.Sync), new(Verb.Truncate, 2), new(Verb.Append, 1), new(Verb.Sync), new(Verb.Snapshot, 1),
        new(Verb.Sync),
        new(Verb.Receive, 5), new(Verb.Append, 1), new(Verb.Sync), new(Verb.Vote, 2), new(Verb.Append, 1),
        new(Verb.Idle),
    ];

    [Test]
    public void AFailureAtAnyStep_LosesNothingThatWasAcknowledgedBeforeOrAfterTheRestart(
        [Values(CrashKind.Lost, CrashKind.Torn, CrashKind.Kept)] CrashKind kind)
    {
        int steps = new CrashExplorer(Workload, kind, 1).CountSteps();
        for (int step = 1; step <= steps; step++)
        {
            FaultyDisk disk = new() { FailAt = step };
            StorageNode? failed = RunUntilFailure(disk);
            disk.Restart();
            StorageNode restarted = new(disk);
            string when = $"failure at step {step}";
            if (failed is not null)
                Assert.That(restarted.FindViolation(failed), Is.Null, when);

            restarted.Accept();
            restarted.CatchUp();
            disk.Crash(kind, new Random(step));
            Assert.That(new StorageNode(disk).FindViolation(restarted), Is.Null, $"{when}, then a power cut: {kind}");
        }
    }

    [Test]
    public void AfterAFailure_NothingIsReportedDurableAndNothingWritten()
    {
        FaultyDisk disk = new();
        StorageNode node = new(disk);
        int failures = 0;
        int synced = 0;
        node.Log.Failed = _ => failures++;
        node.Log.Synced = () => synced++;
        node.Run([new(Verb.Append, 1), new(Verb.Sync), new(Verb.Append, 1)]);
        disk.FailAt = disk.Steps + 2; // the write goes through, the sync fails
        node.Run(new Operation(Verb.Sync));
        int steps = disk.Steps;

        node.Log.Append(StorageNode.Entry(new EntryId(9, 3), 10));
        Assert.That(node.Log.Syncer.SyncOnce(), Is.False);
        node.Log.Dispose();

        Assert.That(failures, Is.EqualTo(1));
        Assert.That(synced, Is.EqualTo(1));
        Assert.That(node.Log.Durable, Is.EqualTo(new EntryId(1, 1)));
        Assert.That(disk.Steps, Is.EqualTo(steps), "something was written after the failure");
    }

    [Test]
    public void AFullDisk_IsReported()
    {
        FaultyDisk disk = new();
        StorageNode node = new(disk);
        disk.Capacity = disk.Paths.Sum(path => disk[path].Length) + 100;
        node.Run([new(Verb.Append, 4, 700), new(Verb.Sync)]);
        Assert.That(node.Failure, Is.Null, "the first segment was preallocated");
        node.Run([new(Verb.Append, 3, 700), new(Verb.Sync)]);

        Assert.That(node.Failure?.Message, Does.Contain("No space left on device").And.Contain("log.0000000002"));
    }

    /// <summary>
    /// Otherwise the log would have a gap in place of the first batch, and the later batch would be lost.
    /// </summary>
    [Test]
    public void Writes_DoNotResume_WhenAFullDiskHasFreeSpaceAgain()
    {
        FaultyDisk disk = new();
        StorageNode node = new(disk);
        disk.Capacity = disk.Paths.Sum(path => disk[path].Length) + 100;
        node.Run([new(Verb.Append, 7, 700), new(Verb.Sync)]);
        Assert.That(node.Failure?.Message, Does.Contain("No space left on device"));

        disk.Capacity = long.MaxValue;
        node.Run([new(Verb.Append, 1), new(Verb.Sync), new(Verb.Append, 1), new(Verb.Sync)]);
        disk.Crash(CrashKind.Lost, new Random(1));
        Assert.That(new StorageNode(disk).FindViolation(node), Is.Null);
    }

    [TestCase(4095, 0)]
    [TestCase(4096, 1)]
    public void TheLog_DoesNotGrowIntoItsReserve(long free, long durable)
    {
        FaultyDisk disk = new();
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        using RaftLog log = RaftLog.Open(directory, StorageNode.Options with { Reserve = 4096 });
        disk.ReportedFreeBytes = free;
        log.LookForRoom();
        log.Append(StorageNode.Entry(new EntryId(1, 1), 5000));
        Assert.That((log.Syncer.SyncOnce(), log.Durable.Index), Is.EqualTo((durable == 1, durable)));
    }

    [Test]
    [Category("Threads")]
    public async Task AFailedLog_CanBeClosedByItsOwnThread()
    {
        FaultyDisk disk = new();
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        RaftLog log = RaftLog.Open(directory, StorageNode.Options with { HasThread = true });
        TaskCompletionSource<Exception> closed = new(TaskCreationOptions.RunContinuationsAsynchronously);
        log.Failed = failure =>
        {
            log.Dispose();
            closed.SetResult(failure);
        };
        disk.FailAt = disk.Steps + 1;
        log.Append(StorageNode.Entry(new EntryId(1, 1), 10));
        log.StartSync();
        Assert.That(await closed.Task.WaitAsync(TimeSpan.FromMinutes(1)), Is.TypeOf<StorageException>());
    }

    [Test]
    public void ASegmentWhosePreallocationFailed_IsBegunAgain()
    {
        FaultyDisk disk = new();
        StorageNode node = new(disk);
        node.Log.Segments.Fill(2, 4096);
        disk.FailAt = disk.Steps + 2;
        Assert.Throws<IOException>(() => node.Log.Segments.Fill(2, 8192));
        node.Log.Segments.Fill(2, 100);
        Assert.That(disk["/data/log.0000000002.tmp"].Length, Is.EqualTo(100));
    }

    [Test]
    public void AFailedWriteOfTheVote_IsPermanent()
    {
        FaultyDisk disk = new();
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        using MetadataFile file = MetadataFile.Open(directory);
        disk.FailAt = disk.Steps + 2;

        Assert.That(() => file.Save(file.Current with { Term = 5 }),
            Throws.TypeOf<StorageException>().With.Message.Contains("raft.meta"));
        Assert.That(file.Current.Term, Is.Zero);
        Assert.That(() => file.Save(file.Current with { Term = 6 }), Throws.TypeOf<StorageException>());
    }

    [Test]
    [Platform(Exclude = "Win", Reason = "Windows does not delete a directory with open files.")]
    public void ADeletedDirectory_IsReported()
    {
        using TemporaryDirectory temporary = new();
        using DataDirectory directory = DataDirectory.Open(temporary["node"], new PosixDisk());
        using MetadataFile metadata = MetadataFile.Open(directory);
        using RaftLog log = RaftLog.Open(directory, StorageNode.Options);
        Exception? failure = null;
        log.Failed = e => failure = e;
        Directory.Delete(directory.Path, recursive: true);

        log.Append(StorageNode.Entry(new EntryId(1, 1), 10));
        Assert.That(log.Syncer.SyncOnce(), Is.False);
        Assert.That(failure?.Message, Does.Contain("vanished").And.Contain(directory.Path));
        Assert.That(() => metadata.Save(metadata.Current with { Term = 1 }),
            Throws.TypeOf<StorageException>().With.Message.Contains("vanished"));
    }

    private static StorageNode? RunUntilFailure(FaultyDisk disk)
    {
        StorageNode? node = null;
        try
        {
            node = new StorageNode(disk);
            foreach (Operation operation in Workload)
            {
                node.Run(operation);
                if (node.Failure is not null)
                {
                    node.Run([new(Verb.Append, 1), new(Verb.Sync)]); // must have no effect
                    break;
                }
            }
        }
        catch (Exception e) when (e is StorageException or IOException)
        {
            // A vote, a snapshot or the start failed: the process ends.
        }

        return node;
    }
}
