using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>The archiver on simulated nodes, with a destination that is full, loses files or is not shared.</summary>
internal sealed class SimulatedArchiveTests
{
    // Enough for a segment of its own.
    private const int WriteBytes = 40_000;

    private SimulatedCluster _cluster = null!;

    private SimulatedStore Store => _cluster.Store;

    private string GroupId => _cluster.Leader.Server.Host.Self.ClusterId;

    [SetUp]
    public void Start() => _cluster =
        SimulatedCluster.Start(new ClusterSettings { Options = "--backup-to store --backup-archive-every 1" });

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void TheBudget_HoldsWithoutBackups_AcrossLeaders()
    {
        const int budget = 6 * WriteBytes;
        foreach (SimulatedNode node in _cluster.Nodes)
            node.Configure("backup-archive-max-size", $"{budget}");

        for (int round = 1; round <= 5; round++)
        {
            Write(4);
            Assert.That(Store.Size, Is.InRange(budget / 3, budget + WriteBytes));
            AssertRestorable();
            Lead((round % 3) + 1);
        }

        AssertNoAlarm();
    }

    [Test]
    public void ByDefault_EntriesAreDeletedOnlyWhenSpaceRunsShort()
    {
        Assert.That(_cluster.Leader.Call("CONFIG GET backup-archive-max-size"), Does.Not.Match("[1-9]"));
        (Store.Capacity, Store.ReportsSpace) = (20 * WriteBytes, true);
        BackUp();
        Write(14);
        Assert.That(ArchiveCatalog.Ranges(Store.Archive).Single().First, Is.EqualTo(1));

        Write(10);
        Assert.That(Store.FreeBytes, Is.GreaterThan(WriteBytes));
        AssertRestorable();
        AssertNoAlarm();
    }

    [Test]
    public void WhileTheStoreIsDown_NothingCountsAsArchived_AndEveryNodeKeepsItsLog([Values(1, 2)] int nextLeader)
    {
        Write(1);
        Store.IsDown = true;
        Write(2);
        Assert.That(_cluster[3].Info().Number("raft_archived_index"), Is.AtMost(Store.Archive.Max(file => file.Last)));

        foreach (SimulatedNode node in _cluster.Nodes)
            node.Compact();

        if (nextLeader != 1)
            Lead(nextLeader);

        Store.Heal();
        _cluster.RunFor(3000);
        AssertRestorable();
        Assert.That(Store.Archive.Where(file => file.IsBase), Is.Empty);
        Assert.That(ArchiveCatalog.Ranges(Store.Archive).Single().First, Is.EqualTo(1));
    }

    [Test]
    public void ARestore_CannotHaveAToken() => Assert.That(
        _cluster.Leader.Call("RAFT.ONCE token RAFT.RESTORE CHECK 1"), Does.Contain("cannot have a token"));

    [Test]
    public void TheBudget_DeletesNothingBehindADamagedBackup()
    {
        Write(3);
        string backup = BackUp();
        Store.Files[backup][^1] ^= 1;
        Write(1);
        _cluster.Leader.Configure("backup-archive-max-size", $"{3 * WriteBytes}");
        _cluster.RunFor(12_000);

        Assert.That(Store.Size, Is.LessThan(3 * WriteBytes));
        AssertRestorable();
    }

    [Test]
    public void ALeaderThatDiesDuringAnUpload_CausesNoAlarm([Values(1, 3, 5)] int transfers)
    {
        Write(1);
        _cluster.RunFor(2000);
        Store.Latency = TimeSpan.FromMilliseconds(20);
        int files = Store.Files.Count;
        _cluster.RunUntil(() => Store.Files.Count > files);
        _cluster.Network.Partition([1]);
        _cluster.RunFor((transfers * 20) - 10);
        _cluster[1].Crash();

        Write(1);
        AssertRestorable();
        AssertNoAlarm();
    }

    [Test]
    public void ANodeWithItsOwnDestination_IsReported_AndSoIsTheGapThatItLeaves([Values] bool isCompacted)
    {
        Write(1);
        _cluster[2].Store = new SimulatedStore();
        _cluster[2].Restart();
        Lead(2);
        Write(2);
        Assert.That(_cluster[2].Call("INFO raft"), Does.Contain("raft_backup_warning:backup-to lacked entries"));
        if (isCompacted)
            _cluster[1].Compact();

        Lead(1);
        _cluster.RunFor(12_000);
        AssertRestorable();
        Assert.That(ArchiveCatalog.LatestGap(Store.Archive).HasValue, Is.EqualTo(isCompacted));
        Assert.That(_cluster[3].Call("INFO raft"), Does.Contain($"raft_archive_gaps:{(isCompacted ? 1 : 0)}\r"));
        if (ArchiveCatalog.LatestGap(Store.Archive) is var (from, to))
        {
            Assert.That(_cluster[3].Call("INFO raft"),
                Does.Contain($"has a gap from {LogPoint.Format(from)} to {LogPoint.Format(to)}"));
        }
    }

    [Test]
    public void AScheduledBackupThatWentElsewhere_IsReported([Values] bool isShared)
    {
        Assert.That(_cluster.Leader.Call("RAFT.BACKUP BEGIN other 1000"), Is.EqualTo("1"));
        if (isShared)
            BackUp();

        _cluster.Leader.Call("RAFT.BACKUP DONE");
        _cluster.RunFor(2000);
        Assert.That(_cluster.Leader.Call("INFO raft"),
            isShared ? Does.Not.Contain("raft_backup_warning") : Does.Contain("lacks the last scheduled backup"));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void ADeletedFile_IsNoticed_AndLaterWritesAreRestorableAgain([Values(0, 1)] int file)
    {
        Write(3);
        _cluster.Leader.Compact();
        Store.Delete($"{Store.Archive[file]}");
        _cluster.RunFor(25_000);

        AssertRestorable();
        Assert.That(_cluster.Leader.Call("INFO raft"), Does.Contain("raft_backup_warning"));
    }

    [Test]
    public void AFullDestination_LosesItsOldestEntries_NotTheNewest()
    {
        Write(3);
        string backup = BackUp();
        Store.Capacity = Store.Size + 1000;
        Write(2);

        AssertRestorable();
        Assert.That(Store.Files, Does.ContainKey(backup));
    }

    [Test]
    public void ABackup_GetsTheSpaceOfTheArchive_WhichThenContinues()
    {
        string first = BackUp();
        Write(3);
        Store.Capacity = Store.Size;
        _cluster.Leader.Call($"SET large {new string('x', 10 * WriteBytes)}");
        _cluster.Leader.Call("DEL large key");
        _cluster.RunFor(3000);
        Assert.That(() => BackUp(), Throws.InstanceOf<IOException>());

        string[] before = [.. Store.Files.Keys];
        Assert.That(MakeSpace(10 * WriteBytes), Is.False, "it would not fit anyway");
        Assert.That(Store.Files.Keys, Is.EqualTo(before));

        Assert.That(MakeSpace(WriteBytes / 2), Is.True);
        Assert.That(Store.ReadLatest(GroupId).Entries.Count(entry => entry.Payload.Length > WriteBytes), Is.EqualTo(2));
        BackUp();
        _cluster.RunFor(3000);
        AssertRestorable();
        Assert.That(Store.Files, Does.ContainKey(first));

        bool MakeSpace(long size) =>
            ArchiveEviction.MakeSpace(Store, Manifest(size), SimulatedTools.Context.SnapshotCheck, _ => { }, default);
    }

    [Test]
    public void ReadingBackward_FetchesOnlyTheFilesOfTheRange()
    {
        Write(4);
        ArchiveName second = Store.Archive[1];
        using StoreHistory source = new(Store, default);
        History history = new([source]);
        int before = Store.Reads;

        LogEntry[] entries = [.. history.ReadBackward(second.Group, second.From, second.To, [])];
        Assert.That(entries.Select(entry => entry.Index),
            Is.Ordered.Descending.And.Unique.And.Contain(second.First).And.Contain(second.Last));
        Assert.That(Store.Reads - before, Is.EqualTo(1));
    }

    [Test]
    public void AnArchiveThatAnEarlierReleaseBegan_GetsASnapshot_OnceAllNodesAgree([Values] bool isEarlier)
    {
        Write(2);
        _cluster[2].Call("RAFT.DEBUG EXEC SET imported 1");
        _cluster[3].Call("RAFT.DEBUG EXEC SET imported 2");
        Assert.That(_cluster[1].Call("RAFT.COMPARE"), Does.Contain("no-majority"));
        if (isEarlier)
            LowerFirstVersion();

        _cluster[1].Compact();
        _cluster.RunFor(3000);
        Assert.That(Store.Archive.Where(file => file.IsBase), Is.Empty);

        _cluster[3].Call("RAFT.DEBUG EXEC SET imported 1");
        _cluster.RunFor(35_000);

        Assert.That(Store.Archive.Where(file => file.IsBase)
            .Select(file => Store.Files[$"{file}"].AsSpan().IndexOf("imported"u8) > 0),
            Is.EqualTo(Enumerable.Repeat(true, isEarlier ? 1 : 0)));
        AssertRestorable();
    }

    [Test]
    public void AnArchiveThatAnEarlierReleaseBegan_WaitsOnlyForOtherVoters([Values] bool isAlone)
    {
        if (isAlone)
        {
            _cluster.Dispose();
            _cluster = SimulatedCluster.Start(_cluster.Settings with { Nodes = 1 });
        }
        else
        {
            Assert.That(_cluster[1].Call("RAFT.NODE ROLE 3 LEARNER"), Is.EqualTo("OK"));
            _cluster[3].Crash();
            _cluster[1].Call("RAFT.COMPARE");
        }

        Write(2);
        LowerFirstVersion();
        _cluster[1].Compact();
        _cluster.RunFor(2000);
        Assert.That(Store.Archive.Count(file => file.IsBase), Is.EqualTo(1));
    }

    [Test]
    public void EntriesThatARunningBackupHasEvicted_AreStoredAgainOnlyAfterIt()
    {
        Write(2);
        Assert.That(_cluster.Leader.Call("RAFT.BACKUP BEGIN other 1000"), Is.EqualTo("1"));
        Store.Delete($"{Store.Archive[0]}");
        _cluster.RunFor(12_000);
        Assert.That(Store.Archive.Count(file => file.First == 1), Is.Zero);

        _cluster.Leader.Call("RAFT.BACKUP DONE");
        AssertRestorable();
    }

    [Test]
    public void AFullDestinationWithoutASnapshot_LosesNothing_AndIsReportedAsOverdue()
    {
        Write(2);
        Store.Capacity = Store.Size;
        Write(1);
        _cluster.RunFor(25_000);
        Assert.That(_cluster.Leader.Call("INFO raft"), Does.Not.Contain("s overdue"));
        _cluster.RunFor(7000);
        Assert.That(_cluster.Leader.Call("INFO raft"), Does.Contain("s overdue"));

        Store.Heal();
        AssertRestorable();
        Assert.That(Store.ReadLatest(GroupId).Start, Is.Zero);
    }

    [Test]
    public void ASecondGapSoonAfterTheFirst_WaitsForItsSnapshot()
    {
        for (int bases = 1; bases >= 0; bases--)
        {
            Write(2);
            _cluster.Leader.Compact();
            Store.Files.Clear();
            _cluster.Leader.Call("RAFT.BACKUP DONE"); // makes the leader inspect the store
            _cluster.RunFor(2000);
            Assert.That(Store.Archive.Count(file => file.IsBase), Is.EqualTo(bases));
        }

        _cluster.RunFor(5000);
        AssertRestorable();
    }

    [Test]
    public void ANewLeaderThatMeasuresASlowArchive_KeepsUploading()
    {
        Write(12);
        List<int> reads = [];
        _cluster[2].Configure("backup-archive-max-size", "1gb");
        Lead(2);
        (Store.Latency, Store.Stored) = (TimeSpan.FromMilliseconds(300), (_, _) => reads.Add(Store.Reads));
        reads.Add(Store.Reads);
        _cluster.RunFor(15_000);

        Assert.That(reads.Zip(reads.Skip(1), (before, after) => after - before).Max(), Is.InRange(2, 5));
    }

    [Test]
    [LongInGate]
    public void ABacklogThatFillsASegment_ContinuesInTheNext()
    {
        const int segmentBytes = 16 << 20;
        _cluster.Dispose();
        _cluster = SimulatedCluster.Start(_cluster.Settings with { Nodes = 1 });
        _cluster[1].HeldThreads.Add(LogArchiver.ThreadName);
        using SimulatedClient client = _cluster[1].Connect();
        client.Send(new Request(["SET"u8.ToArray(), "key"u8.ToArray(), new byte[segmentBytes]]));
        Assert.That(client.Read(), Is.EqualTo("OK"));
        Write(1);
        long last = _cluster[1].LastIndex;

        _cluster[1].HeldThreads.Clear();
        _cluster.RunFor(3000);
        Assert.That(Store.Files.Values.Max(file => file.Length), Is.InRange(segmentBytes, segmentBytes + WriteBytes));
        Assert.That(ArchiveCatalog.Ranges(Store.Archive).Single().Last, Is.AtLeast(last));
    }

    [Test]
    public void ANewDestination_DoesNotWaitForTheSnapshotThatTheBudgetBegan()
    {
        Write(2);
        _cluster[1].StallSnapshotWriting();
        _cluster[1].Configure("backup-archive-max-size", $"{WriteBytes}");
        _cluster.RunUntil(() => _cluster[1].Server.Host.Snapshots.IsInProgress);
        _cluster[1].Configure("backup-archive-every", "100"); // the longest wait for that snapshot
        Write(1);
        long last = _cluster[1].LastIndex;
        Assert.That(Store.Archive.Max(file => file.Last), Is.LessThan(last));

        _cluster[1].Configure("backup-to", "other");
        _cluster.RunFor(1000);
        Assert.That(Store.Archive.Max(file => file.Last), Is.AtLeast(last));
    }

    private void LowerFirstVersion()
    {
        string name = $"{Store.Archive.Single(file => file.First == 1)}";
        using MemoryStream stored = new(Store.Files[name]);
        using ArchiveSegment segment = new(GroupId, default);
        byte[] version = [EntryPayload.Version, GroupVersion.ArchivedImports - 1];
        foreach (LogEntry entry in ArchiveSegment.Read(stored).Entries)
            segment.Add(entry.Payload.Span is [EntryPayload.Version, ..] ? entry with { Payload = version } : entry);

        Store.Put(name, segment.WriteTo, _ => { });
    }

    private void Write(int count)
    {
        for (int i = 0; i < count; i++)
        {
            Assert.That(_cluster.Leader.Call($"SET key {new string('x', WriteBytes)}"), Is.EqualTo("OK"));
            _cluster.RunFor(1500);
        }
    }

    private void Lead(int id)
    {
        _cluster.Converge();
        _cluster.RunFor(10); // until the leader has the reply of a node that has just restarted
        Assert.That(_cluster.Leader.Call($"RAFT.TRANSFER_LEADER {id}"), Is.EqualTo("OK"));
        _cluster.RunUntil(() => _cluster[id].IsLeader);
    }

    private BackupContents Manifest(long size) =>
        new(SimulatedTime.Start + _cluster.Now, [new BackedUpGroup(GroupId, [RestoreRun.AllSlots], size)]);

    private string BackUp()
    {
        _cluster.Converge();
        _cluster[3].Compact();
        using MemoryStream snapshot = new(_cluster[3].ReadSnapshot());
        BackupContents contents = Manifest(snapshot.Length);
        string name = BackupName.Create(contents.Time, GroupId);
        Store.Put(name, stream => BackupArchive.Write(stream, contents, [snapshot]), _ => { });
        return name;
    }

    private void AssertRestorable()
    {
        _cluster.Leader.Call("INCR counter");
        long last = _cluster.Leader.LastIndex;
        _cluster.RunFor(1500);
        (long start, List<LogEntry> entries) = Store.ReadLatest(GroupId);
        Assert.That(start + entries.Count, Is.AtLeast(last), string.Join('\n', _cluster.Leader.Warnings));
    }

    private void AssertNoAlarm() =>
        Assert.That(_cluster.Nodes.SelectMany(node => node.Warnings), Has.None.Contains("archive"));
}
