using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Storage.Log;

/// <summary>Corruption that no crash explains must prevent startup; a torn tail must not.</summary>
[TestFixture]
internal sealed class DamageTests
{
    private static readonly string First = Path.GetFullPath("/data/log.0000000001");
    private static readonly string Second = Path.GetFullPath("/data/log.0000000002");

    private static readonly Operation[] OneByOne =
    [
        new(Verb.Append), new(Verb.Sync), new(Verb.Append), new(Verb.Sync), new(Verb.Append), new(Verb.Sync),
    ];

    [Test]
    public void ACorruptLastRecord_IsTruncatedAndReported()
    {
        FaultyDisk disk = Run(OneByOne);
        long offset = SegmentContent.RecordsOf(disk, First)[^1].Position.Offset;
        for (int at = 0; at < LogRecord.HeadSize + 20; at++)
        {
            FaultyDisk damaged = disk.Clone();
            damaged[First].Corrupt(offset + at);
            StorageNode node = new(damaged);
            Assert.That(node.Log.Last.Index, Is.EqualTo(2), $"byte {at}");
            Assert.That(node.Log.Warnings,
                Has.Count.EqualTo(1).And.One.Contains(First).And.One.Contains($"offset {offset}"));
        }
    }

    [Test]
    [LongInGate]
    public void ACorruptRecordInTheMiddle_PreventsStartup()
    {
        FaultyDisk disk = Run(OneByOne);
        LogRecord[] records = SegmentContent.RecordsOf(disk, First);
        for (long at = SegmentFile.HeaderSize; at < records[^1].Position.Offset; at++)
        {
            FaultyDisk damaged = disk.Clone();
            damaged[First].Corrupt(at);
            byte[] before = damaged[First].Content();
            LogRecord hit = records.Last(r => r.Position.Offset <= at);
            LogDamagedException? refusal =
                Assert.Throws<LogDamagedException>(() => _ = new StorageNode(damaged), $"byte {at}");
            Assert.That(refusal!.File, Is.EqualTo(First));
            Assert.That(refusal.Offset, Is.EqualTo(hit.Position.Offset));
            Assert.That(refusal.Message, Does.Contain("replace the node"));
            Assert.That(damaged[First].Content(), Is.EqualTo(before), "a refused log must not be touched");
        }
    }

    [Test]
    public void ACleanlyStoppedOrIdleLog_ToleratesNoCorruption([Values(Verb.Restart, Verb.Idle)] Verb end)
    {
        FaultyDisk disk = Run([new(Verb.Append, 3), new(end)]);
        LogRecord[] records = SegmentContent.RecordsOf(disk, First);
        Assert.That(records[^1].Kind, Is.EqualTo(RecordKind.Mark));
        for (long at = SegmentFile.HeaderSize; at < records[^1].Position.Offset; at++)
        {
            FaultyDisk damaged = disk.Clone();
            damaged[First].Corrupt(at);
            Assert.Throws<LogDamagedException>(() => _ = new StorageNode(damaged), $"byte {at}");
        }
    }

    [Test]
    public void AShortFile_IsAccepted_OnlyIfItEndsInItsLastRecord()
    {
        FaultyDisk disk = Run([new(Verb.Append, 5, 900), new(Verb.Sync), new(Verb.Append, 1, 600), new(Verb.Sync)]);
        LogRecord[] records = SegmentContent.RecordsOf(disk, Second);
        byte[] content = disk[Second].Content();
        for (long length = records[^1].Position.Offset; length < records[^1].End.Offset; length += 13)
        {
            FaultyDisk damaged = disk.Clone();
            damaged[Second].Replace(content[..(int)length]);
            StorageNode node = new(damaged);
            Assert.That(node.Log.Last.Index, Is.EqualTo(records[^1].Id.Index - 1), $"length {length}");
            node.Accept();
            node.Run([new(Verb.Append, 2, 100), new(Verb.Sync), new(Verb.Restart)]);
        }

        disk[First].Replace(disk[First].Content()[..(int)(SegmentContent.RecordsOf(disk, First)[^1].End.Offset - 1)]);
        Assert.Throws<LogDamagedException>(() => _ = new StorageNode(disk));
    }

    /// <summary>The log holds entries 2 and 3, each in the term of that number. A Start also names the base.</summary>
    [TestCase(RecordKind.Application, 3, 5)]
    [TestCase(RecordKind.Application, 2, 4)]
    [TestCase(RecordKind.Truncate, 3, 4)]
    [TestCase(RecordKind.Truncate, 1, 2)]
    [TestCase(RecordKind.Compact, 3, 4)]
    [TestCase(RecordKind.Compact, 1, 2)]
    [TestCase(RecordKind.Compact, 0, 0)]
    [TestCase(RecordKind.Start, 2, 2)]
    [TestCase(RecordKind.Start, 3, 3, 2)]
    public void AnIntactRecordThatDoesNotFit_PreventsStartup(RecordKind kind, int term, int index, int @base = 1)
    {
        FaultyDisk disk = Run([.. OneByOne, new(Verb.Snapshot, 2), new(Verb.Sync)]);
        LogPosition end = SegmentContent.RecordsOf(disk, First)[^1].End;
        byte[] record = new byte[LogRecord.HeadSize + LogRecord.StartPayloadSize];
        new LogRecord(end, end, new EntryId(term, index), 0, kind, LogRecord.StartPayloadSize).Write(record);
        LogRecord.WriteBase(record.AsSpan(LogRecord.HeadSize), new EntryId(@base, @base));
        LogRecord.Seal(record, end, default, salt: 0);
        disk[First].Write(record, end.Offset);
        Assert.That(Assert.Throws<LogDamagedException>(() => _ = new StorageNode(disk))!.Offset,
            Is.EqualTo(end.Offset));
    }

    [TestCase("log.0000000001", 8, 60, "format 9")]
    [TestCase("log.0000000001", 12, 60, "segment 9")]
    [TestCase("raft.meta", 8, 76, "format 9")]
    public void AnIntactHeaderThatDoesNotFit_PreventsStartup(string name, int field, int length, string message)
    {
        FaultyDisk disk = Run(OneByOne);
        FaultyFile file = disk[$"/data/{name}"];
        file.Write([9], field);
        file.Write(BitConverter.GetBytes(Crc32C.Of(file.Content().AsSpan(0, length))), length);
        Assert.That(() => new StorageNode(disk), Throws.InstanceOf<StorageException>().With.Message.Contains(message));
    }

    [Test]
    public void AnEntryThatIsDamagedAfterStartup_IsNeverReturned([Values(0, 6, 8, 24, 48, 99)] int at)
    {
        FaultyDisk disk = Run([new(Verb.Append, 1, 100), new(Verb.Sync)]);
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        Queue<Action> reads = new();
        using RaftLog log =
            RaftLog.Open(directory, StorageNode.Options with { LargeEntryBytes = 1, Schedule = reads.Enqueue });
        log.TryPrefetch(1);
        disk[First].Corrupt(SegmentContent.RecordsOf(disk, First)[^1].Position.Offset + at);
        reads.Dequeue()();
        Assert.Throws<LogDamagedException>(() => _ = log.TryPrefetch(1) && log.Slice(1, 1, 1).IsEmpty);
        Assert.That(log.Segments.Damaged, Has.Length.EqualTo(1));
    }

    [TestCase(RecordKind.Mark, LogRecord.StartPayloadSize)]
    [TestCase(RecordKind.Start, LogRecord.StartPayloadSize + 1)]
    public void ALogThatDoesNotBeginWithAStartRecord_PreventsStartup(RecordKind kind, int length)
    {
        FaultyDisk disk = Run([]);
        Write(disk, new LogRecord(new LogPosition(1, SegmentFile.HeaderSize), default, default, 0, kind, length));
        Assert.That(() => new StorageNode(disk), Throws.TypeOf<LogDamagedException>().With.Message.Contains($"{kind}"));
    }

    /// <summary>The abandoned scan might have found proof that the tail was durable.</summary>
    [Test]
    public void ATailThatTakesTooLongToScan_PreventsStartup([Values(16, 17)] int headers)
    {
        FaultyDisk disk = Run(OneByOne);
        LogPosition end = SegmentContent.RecordsOf(disk, First)[^1].End;
        byte[] head = new byte[LogRecord.HeadSize];
        for (int i = 0; i < headers; i++, end = end.Plus(head.Length))
        {
            new LogRecord(end, default, default, 0, RecordKind.Application, 1_000_000).Write(head);
            disk[First].Write(head, end.Offset);
        }

        Assert.That(() => new StorageNode(disk), headers == 16 ? Throws.Nothing
            : Throws.TypeOf<LogDamagedException>().With.Message.Contains("what follows cannot be read"));
    }

    [Test]
    public void ATornTail_IsClearedBeyondAGap()
    {
        FaultyDisk disk = Run(OneByOne);
        disk[First].Write([1], 200_000);
        Assert.That(new StorageNode(disk).Log.Last.Index, Is.EqualTo(3));
        Assert.That(disk[First].Content()[200_000], Is.Zero);
    }

    [Test]
    public void ARecordThatIsReplacedOrCutAfterStartup_EndsTheReadableEntries(
        [Values("term", "kind", "cut before", "cut header", "cut payload")] string change, [Values] bool prefetches)
    {
        FaultyDisk disk = Run([new(Verb.Append), new(Verb.Idle), new(Verb.Append, 2), new(Verb.Sync)]);
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        using RaftLog log = RaftLog.Open(directory, StorageNode.Options with { LargeEntryBytes = 1 });
        LogRecord second = SegmentContent.RecordsOf(disk, First)[^2];
        int kept = change switch { "cut before" => -1, "cut header" => 20, _ => LogRecord.HeadSize + 1 };
        if (change is "term" or "kind")
            Write(disk, change == "term" ? second with { Id = new(9, 2) } : second with { Kind = RecordKind.Mark });
        else
            disk[First].Replace(disk[First].Content()[..(int)(second.Position.Offset + kept)]);

        Assert.That(log.Slice(1, 3, long.MaxValue).Length, Is.EqualTo(1));
        Assert.That(!prefetches || log.TryPrefetch(2), Is.True);
        Assert.That(Assert.Throws<LogDamagedException>(() => log.Slice(2, 1, 1))!.Offset,
            Is.EqualTo(second.Position.Offset));
    }

    [Test]
    public void AFileThatShrinksDuringAScan_EndsTheScan()
    {
        FaultyDisk disk = Run([new(Verb.Append, 1, RecordReader.WindowSize), new(Verb.Sync)]);
        long offset = SegmentContent.RecordsOf(disk, First)[^1].Position.Offset;
        using IDiskFile file = disk.Open(First, DiskOpen.Read);
        RecordReader reader = new(file, segment: 1, salt: 0);
        disk[First].Replace(disk[First].Content()[..100_000]);
        Assert.That(reader.Scan(offset, static _ => true, out _), Is.EqualTo(RecordScan.NotFound));
    }

    [Test]
    public void AMissingSegment_PreventsStartup()
    {
        FaultyDisk disk = Run([new(Verb.Append, 30, 900), new(Verb.Sync)]);
        string[] segments = [.. disk.Paths.Where(path => path.StartsWith("/data/log.", StringComparison.Ordinal))];
        Assert.That(segments, Has.Length.GreaterThan(4));
        foreach (string segment in segments[..^2])
        {
            FaultyDisk damaged = disk.Clone();
            damaged.Delete(segment);
            Assert.Throws<LogDamagedException>(() => _ = new StorageNode(damaged), segment);
        }
    }

    [Test]
    public void ALogOfAnotherNodeOrCluster_IsRefusedWithAClearError()
    {
        FaultyDisk disk = Run(OneByOne);
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        RaftLogOptions options = StorageNode.Options;

        Assert.That(
            () => RaftLog.Open(directory, options with { NodeId = 2 }),
            Throws.TypeOf<ForeignFileException>().With.Message.Contains("node 1 of cluster 'c'")
                .And.Message.Contains("node 2"));
        Assert.That(
            () => RaftLog.Open(directory, options with { ClusterId = "d" }),
            Throws.TypeOf<ForeignFileException>().With.Message.Contains("cluster 'd'"));
    }

    [Test]
    public void Metadata_SurvivesOneCorruptCopy_ButNotTwo()
    {
        FaultyDisk disk = Run([new(Verb.Vote, 1), new(Verb.Vote, 3)]);
        foreach (int copy in (int[])[0, 4096])
        {
            FaultyDisk damaged = disk.Clone();
            damaged["/data/raft.meta"].Corrupt(copy + 25);
            StorageNode node = new(damaged);
            node.Accept();
            Assert.That(node.Votes[^1], Is.EqualTo((2L, 3)));
            Assert.That(damaged["/data/raft.meta"].Content()[..80],
                Is.EqualTo(damaged["/data/raft.meta"].Content()[4096..4176]), "repaired");
        }

        disk["/data/raft.meta"].Corrupt(25);
        disk["/data/raft.meta"].Corrupt(4096 + 25);
        Assert.Throws<LogDamagedException>(() => _ = new StorageNode(disk));
    }

    /// <summary>For any file content, startup ends promptly, with a log or with an error that names a file.</summary>
    [FsCheck.NUnit.Property(MaxTest = 400)]
    public Property FilesOfAnyContent_AreRefusedOrRead(int seed) => Prop.ToProperty(() =>
    {
        Random random = new(seed);
        FaultyDisk disk = Run([
            new(Verb.Vote, 1), new(Verb.Append, 20, 300), new(Verb.Sync), new(Verb.Truncate, 4),
            new(Verb.Append, 9, 700), new(Verb.Sync),
            new(Verb.Snapshot, 9), new(Verb.Sync)]);
        for (int i = random.Next(1, 6); i > 0; i--)
            Fuzz(disk, random);

        try
        {
            StorageNode node = new(disk);
            node.Accept();
            node.Run([new(Verb.Append, 3, 500), new(Verb.Sync), new(Verb.Restart)]);
        }
        catch (StorageException e)
        {
            Assert.That(e.Message.Replace('\\', '/'), Does.Contain("/data/"));
        }
    });

    private static void Fuzz(FaultyDisk disk, Random random)
    {
        string[] paths =
            [.. disk.Paths.Where(path => path.Contains("log.", StringComparison.Ordinal)
                || path.EndsWith("meta", StringComparison.Ordinal))];
        FaultyFile file = disk[paths[random.Next(paths.Length)]];
        byte[] content = file.Content();
        int at = random.Next(Math.Max(content.Length, 1));
        switch (random.Next(6))
        {
            case 0:
                content = content[..at];
                break;
            case 1:
                random.NextBytes(content.AsSpan(at, Math.Min(random.Next(3000), content.Length - at)));
                break;
            case 2: // a misplaced block
                int from = random.Next(Math.Max(content.Length, 1));
                int count = Math.Min(Math.Min(content.Length - at, content.Length - from), random.Next(4000));
                content.AsSpan(from, count).ToArray().CopyTo(content, at);
                break;
            case 3:
                content = [.. content, .. new byte[random.Next(5000)]];
                break;
            case 4:
                content.AsSpan(at, Math.Min(random.Next(3000), content.Length - at)).Clear();
                break;
            default:
                for (int i = 0; i < random.Next(1, 20) && content.Length > 0; i++)
                    content[random.Next(content.Length)] ^= (byte)(1 << random.Next(8));

                break;
        }

        file.Replace(content);
    }

    /// <summary>Writes an intact record, whose payload is zeros, into the first segment.</summary>
    private static void Write(FaultyDisk disk, LogRecord record)
    {
        byte[] bytes = new byte[record.Size];
        record.Write(bytes);
        LogRecord.Seal(bytes, record.Durable, default, salt: 0);
        disk[First].Write(bytes, record.Position.Offset);
    }

    private static FaultyDisk Run(Operation[] workload)
    {
        FaultyDisk disk = new();
        new StorageNode(disk).Run(workload);
        disk.Crash(CrashKind.Kept, new Random(1));
        return disk;
    }
}
