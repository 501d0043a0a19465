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
    public void A_server_is_restarted_with_its_term_and_its_vote()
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
    public void An_interrupted_archive_leaves_no_partial_member([Values] CrashKind crash)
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
                Assert.That(() => Open(disk), Throws.TypeOf<StorageException>().With.Message.Contains("raft.meta"));
        }
    }

    [Test]
    public void A_compacted_log_does_not_start_without_its_snapshot([Values] bool hasOlderSnapshot)
    {
        using ReplicaFiles files = CreateMember(out _);
        files.Log!.ResetTo(new EntryId(1, 2));
        RaftSnapshot older = new(new SnapshotId(new EntryId(1, 1), 1, 1), 0, ClusterConfiguration.Empty);
        Assert.Throws<SnapshotDamagedException>(() => files.Restart(hasOlderSnapshot ? older : null));
    }

    [Test]
    public void A_member_that_lost_its_vote_knows_its_id_but_cannot_vote()
    {
        CreateMember(out FaultyDisk disk).Dispose();
        disk["/data/raft.meta"].Replace([]);
        using ReplicaFiles files = Open(disk);
        Assert.That((files.Identity.ClusterId, files.Identity.NodeId), Is.EqualTo(("cluster", 1)));
        Assert.Throws<LogDamagedException>(() => files.SaveTermAndVote(1, 2));
    }

    [Test]
    public void A_late_repair_does_not_overwrite_the_vote_of_the_next_run()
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
    public void A_damaged_lease_or_promise_prevents_startup([Values] bool isEmpty)
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        foreach (FaultyFile file in (FaultyFile[])[disk["/data/raft.lease"], disk["/data/raft.held"]])
            file.Replace(isEmpty ? [] : [.. file.Content()[..^1], (byte)~file.Content()[^1]]);

        Assert.Throws<LogDamagedException>(() => files.Restart(null));
        Assert.Throws<LogDamagedException>(() => _ = new HoldFile(files));
    }

    [Test]
    public void A_new_member_inherits_nothing_from_an_earlier_one()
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
    public void A_torn_result_of_a_token_is_not_replayed([Values(14, 15, 16)] int at)
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        using ResultJournal before = new(files.Directory), after = new(files.Directory);
        before.Add(1, []);
        before.Add(2, [7]);
        before.Sync(0);
        disk["/data/raft.results"].Corrupt(16 + at, mask: 0x80);
        after.Load();
        Assert.That((after.TryFind(1, out _), after.TryFind(2, out _)), Is.EqualTo((true, false)));
    }

    [Test]
    public void A_database_commits_only_after_the_results_of_its_tokens_are_durable([Range(1, 6)] int step)
    {
        ReplicaFiles files = CreateMember(out FaultyDisk disk);
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        RaftNodeOptions options = new() { Directory = "/data", Address = "n1:1", Disk = disk };
        DurableListMachine database = new(1, new EntryLedger(), []);
        using DurableState<long> state =
            new(database, new VersionState(options, _ => { }, NullLogger.Instance), options);
        state.Open(files);
        state.AddResult(2, [7]);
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
    public void A_journal_drops_only_the_results_in_the_snapshot_and_appends_behind_no_torn_one()
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        using ResultJournal first = new(files.Directory), second = new(files.Directory), third = new(files.Directory);
        foreach (int index in (int[])[1, 2, 3])
            first.Add(index, [7]);

        first.Sync(snapshotIndex: 1);
        disk["/data/raft.results"].Replace(disk["/data/raft.results"].Content()[..^1]);
        second.Load();
        second.Add(4, null);
        second.Sync(snapshotIndex: 0);
        third.Load();
        Assert.That(Enumerable.Range(1, 4).Where(index => third.TryFind(index, out _)), Is.EqualTo([2, 4]));
    }

    [Test]
    public void A_database_that_disagrees_with_the_log_or_the_results_stops_the_replay()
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
        Assert.Throws<InvalidOperationException>(() => state.ResultOf(4));
    }

    [Test]
    public void Recorded_refusals_bind_a_replay_unless_damaged_or_after_a_skip(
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
    public void A_late_preallocation_replaces_no_segment()
    {
        StorageNode node = new(new FaultyDisk());
        node.Log.Segments.Fill(1, 1);
        node.Run([new(Verb.Append, 9, 900), new(Verb.Sync), new(Verb.Restart)]);
        Assert.That(node.Log.Last.Index, Is.EqualTo(9));
    }

    [Test]
    public void A_snapshot_whose_length_has_changed_is_reported_when_sent([Values(0, 2)] int length)
    {
        using ReplicaFiles files = CreateMember(out FaultyDisk disk);
        disk["/data/snapshot"].Replace(new byte[length]);
        files.Snapshots.ReadChunk(files.Snapshots.Id, 0, 10);
        Assert.That(files.Snapshots.Checksum!.Damage, Is.Not.Null);
    }

    [Test]
    public void A_full_disk_keeps_the_earlier_copy_of_a_diverged_state()
    {
        LoneMember node = new();
        node.Lead();
        node.Disk.Open("/data/copy/state", DiskOpen.Create).Dispose();
        node.Disk.ReportedFreeBytes = 0;
        Assert.Throws<IOException>(() => new DivergenceFiles(node.Replica).Preserve("/data/copy"));
        Assert.That(node.Disk.List("/data/copy"), Is.EqualTo(["state"]));
    }

    [Test]
    public void A_restored_cluster_has_a_later_term_than_its_backup_whatever_the_clock_says() =>
        Assert.That(RestoredTerms.After(1L << 60, new ManualTime(), NodeCodec.Version), Is.GreaterThan(1L << 60));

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
