using System.Reflection;
using System.Text.RegularExpressions;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Digests;
using Raft.Storage.Driver;
using Raft.Storage.Holds;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Disk;

/// <summary>The product writes each file of a data directory (<see cref="StoredFile"/>), and crashes.</summary>
internal sealed class StoredFileTests
{
    private const string Folder = "/data", SnapshotName = "raft.snapshot", LogName = "raft.log";

    private static IEnumerable<string> DurableFiles => StoredFile.NamesIn(StoredFile.OfNode, Durability.Durable);

    private static IEnumerable<string> AdvisoryFiles => StoredFile.NamesIn(StoredFile.OfNode, Durability.Advisory);

    [Test]
    public void APowerCutAtAnyStep_LeavesTheOldOrTheNewContent_AndAfterTheWriteTheNew(
        [ValueSource(nameof(DurableFiles))] string name)
    {
        foreach (CrashKind crash in Enum.GetValues<CrashKind>())
            InterruptEachStep(name, crash, static (disk, step) => disk.CutAt = step);
    }

    [Test]
    public void ADiskErrorAtAnyStep_IsNotTakenForSuccess(
        [Values("raft.meta", "raft.held", "raft.lease", "raft.version", "raft.results", "raft.witness", "snapshot")]
        string name) => InterruptEachStep(name, CrashKind.Lost, static (disk, step) => disk.FailAt = step);

    [Test]
    public void AnyPartOfAnUnsyncedFile_CountsAsNoFile([ValueSource(nameof(AdvisoryFiles))] string name)
    {
        using TemporaryDirectory directory = new();
        using ReplicaFiles files = new(directory.Path, LogName, SnapshotName);
        files.SaveIdentity("cluster", 1, isFounding: false);
        Access access = AccessTo(name);
        access.Writer(files)(1);
        Assert.That(access.Read(files), Is.EqualTo(1));

        byte[] whole = File.ReadAllBytes(directory[name]);
        IEnumerable<byte[]> parts = Enumerable.Range(0, whole.Length).Select(length => whole[..length]);
        foreach (byte[] left in parts.Append(new byte[whole.Length]))
        {
            File.WriteAllBytes(directory[name], left);
            Assert.That(access.Read(files), Is.Zero, $"{left.Length} bytes");
        }
    }

    [Test]
    public void AMemberWithAnotherStoreId_InheritsNothing(
        [Values("raft.held", "raft.lease", "raft.version", "raft.refusals", "raft.stopped", "raft.applying")]
        string name)
    {
        using TemporaryDirectory directory = new();
        using ReplicaFiles files = new(directory.Path, LogName, SnapshotName);
        files.SaveIdentity("cluster", 1, isFounding: false);
        AccessTo(name).Writer(files)(1);
        files.MetadataFile.Save(files.Identity with { StoreId = ~files.Identity.StoreId });
        Assert.That(AccessTo(name).Read(files), Is.Zero);
    }

    [Test]
    public void AnArchive_DurablyTakesEveryFileOfTheMember()
    {
        FaultyDisk disk = new();
        ReplicaFiles files = Open(disk);
        string[] names = [.. StoredFile.OfNode
            .Where(file => file is { Pattern: null, Durability: not Durability.Scratch })
            .Select(file => file.Name).Except(["raft.meta"]), SnapshotName, $"{LogName}.0000000001",
            ReplicaFiles.RuntimeMarkerName];
        foreach (string name in names)
            disk.Open($"{Folder}/{name}", DiskOpen.Create).Dispose();

        disk.SyncDirectory(Folder);
        string archive = files.Archive("old");
        disk.Crash(CrashKind.Lost, new Random(1));
        Assert.That(disk.List(Folder), Is.EqualTo(["raft.lock"]));
        Assert.That(disk.List(archive), Is.EquivalentTo(names.Append("raft.meta")));
    }

    [Test]
    public void EveryFileThatTheLibraryNames_HasARow()
    {
        const BindingFlags constants = BindingFlags.Static | BindingFlags.Public | BindingFlags.NonPublic;
        string[] names = [.. typeof(ReplicaFiles).Assembly.GetTypes()
            .Where(type => type.FullName!.StartsWith("Raft.", StringComparison.Ordinal)) // Coverage adds a type
            .SelectMany(type => type.GetFields(constants))
            .Where(field => field.IsLiteral && field.FieldType == typeof(string))
            .Select(field => (string)field.GetRawConstantValue()!).Where(text => Regex.IsMatch(text, @"^raft\.\w+$"))];
        Assert.That(names.Distinct(),
            Is.EquivalentTo(StoredFile.OfNode.Where(file => file.Pattern is null).Select(file => file.Name)));
    }

    /// <summary>Interrupts each of a file's writes at each step, and also crashes right after it.</summary>
    private static void InterruptEachStep(string name, CrashKind crash, Action<FaultyDisk, int> interruptAt)
    {
        Access access = AccessTo(name);
        foreach ((int earlier, int value) in access.Values.Index())
        {
            bool isReached = true;
            for (int step = 1; isReached; step++)
            {
                FaultyDisk disk = new();
                ReplicaFiles files = Open(disk);
                files.SaveIdentity(StorageNode.Options.ClusterId, 1, isFounding: false);
                Action<int> write = access.Writer(files);
                Array.ForEach(access.Values[..earlier], write);
                int target = disk.Steps + step;
                interruptAt(disk, target);
                long[] allowed = Returns(() => write(value))
                    ? [value] : [value, earlier == 0 ? 0 : access.Values[earlier - 1]];
                isReached = disk.Steps >= target;

                string place = $"{crash} at step {step} of write {earlier + 1}";
                disk.Crash(crash, new Random(step));
                Assert.That(disk.List(Folder).Select(file => StoredFile.RowOf(StoredFile.OfNode, file)),
                    Has.None.StartsWith("unlisted"), place);
                long found = access.Read(Open(disk));
                Assert.That(allowed, Does.Contain(found), place);

                // A restarted process acts on what it finds. Only the journal is synced again before that.
                disk.Crash(CrashKind.Lost, new Random(step));
                if (name != ReplicaFiles.ResultsName)
                    Assert.That(access.Read(Open(disk)), Is.EqualTo(found), $"{place}, and then a power cut");
            }
        }
    }

    private static bool Returns(Action write)
    {
        try
        {
            write();
            return true;
        }
        catch (Exception exception) when (exception is PowerCutException or IOException or StorageException)
        {
            return false;
        }
    }

    private static Access AccessTo(string name) => name switch
    {
        "raft.meta" => new([1, 2], files => term => RepairAndVote(files, term), files => files.Identity.Term),
        "raft.held" => new([1, 2, 0],
            files => index => new HoldFile(files) { Promise = new Promise(index, 1, 1) }.Save(),
            files => new HoldFile(files).Promise.Index),
        "raft.lease" => new([1, 2, 0],
            files => ticks => new LeaseFile(files).Write(new TimeSpan(ticks)),
            files => new LeaseFile(files).Read().Ticks),
        "raft.version" => new([1, 2],
            files => version => VersionState.FileOf(files).Write(version), files => VersionState.FileOf(files).Read()),
        "raft.runtime" => new([11, 12], files => runtime => RuntimeRecord.WriteRuntime(files, runtime),
            files => RuntimeRecord.Read(files)?.Runtime ?? 0),
        "raft.results" => new([1, 2, 3, 4], ResultWriter, LastResult),
        "raft.witness" => new([1, 0], files => value => files.IsWitness = value == 1, files => files.IsWitness ? 1 : 0),
        "raft.accepted" => new([1, 0], files => value => SetMarker(files, name, value), files => Count(files, name)),
        "raft.confirmed" => new([1, 0], files => value => SetConfirmed(files, value == 1), files => Count(files, name)),
        "raft.diverged" => new([1, 0], files => value => SetDiverged(files, value == 1), files => Count(files, name)),
        "raft.peers" => new([1, 0], files => value => SetMarker(files, name, value), files => Count(files, name)),
        "raft.users" => new([1, 2], files => length => files.Directory.Replace(name, new byte[length]),
            files => LengthOf(files, name)),
        "snapshot" => new([1, 2, 3], files => index => StoreSnapshot(files, index), SnapshotContent),
        "snapshot from before a join" => new([1], SnapshotMover, files => Count(files, $"{SnapshotName}.before-join")),
        "log segment" => new([1, 2, 3, 4, 5], EntryWriter, files => OpenLog(files).Last.Index),
        "raft.refusals" => new([1], files => index => Refuse(files, index), files => IsRefused(files, 1) ? 1 : 0),
        "raft.stopped" => new([1],
            files => index => new StoppedState(new EntryId(1, index), Build: 2, [3], [4]).Write(files),
            files => StoppedState.Read(files)?.Last.Index ?? 0),
        "raft.laststate" => new([1], files => index => SaveLastState(files, (byte)index), FirstByteOfLastState),
        "raft.applying" => new([1], files => index => Apply(files, index), files => ApplyMark.Read(files).Passed),
        "raft.durable" => new([1], files => _ => WriteNote(files),
            files => DurableNote.Read(files.Directory.Disk, files.Directory.PathOf(name), 0)?.Segment ?? 0),
        "raft.owner" => new([1], files => port => OwnerNote.Write(files, port),
            files => OwnerNote.Read(files.Path)?.Port ?? 0),
        "raft.stamp" => new([1], files => _ => SnapshotStamp.Maintain(files),
            files => SnapshotStamp.SnapshotNameIn(files.Path) is null ? 0 : 1),
        _ => throw new ArgumentException($"Say here how '{name}' is written and read.", nameof(name)),
    };

    private static long LengthOf(ReplicaFiles files, string name)
    {
        if (Count(files, name) == 0)
            return 0;

        using IDiskFile file = files.Directory.Disk.Open(files.Directory.PathOf(name), DiskOpen.Read);
        return file.Length;
    }

    private static void SaveLastState(ReplicaFiles files, byte first) =>
        new StoppedState(new EntryId(1, 1), Build: 2, [], [])
            .Write(files, LastStateFile.Write(files, state => state.Write([first, 2, 3])));

    private static long FirstByteOfLastState(ReplicaFiles files)
    {
        using Stream? state = StoppedState.Read(files)!.OpenState();
        return state?.ReadByte() ?? 0;
    }

    private static ReplicaFiles Open(FaultyDisk disk) => new(Folder, LogName, SnapshotName, disk);

    private static RaftLog OpenLog(ReplicaFiles files) =>
        files.OpenLog(static _ => StorageNode.Options with { FileName = LogName }, NullLogger.Instance);

    private static int Count(ReplicaFiles files, string name) =>
        files.Directory.Disk.List(Folder).Count(file => file == name);

    private static RaftReplica ReplicaOn(ReplicaFiles files)
    {
        RaftReplica replica = new LoneMember().Replica;
        replica.Open(files);
        return replica;
    }

    /// <summary>The second vote goes into a file that has just replaced a damaged one.</summary>
    private static void RepairAndVote(ReplicaFiles files, int term)
    {
        if (term == 2)
        {
            ((FaultyDisk)files.Directory.Disk)[$"{Folder}/raft.meta"].Corrupt(25);
            files.MetadataFile.Scrub();
            files.MetadataFile.Rewrite();
        }

        files.SaveTermAndVote(term, votedFor: 1);
    }

    /// <summary>The odd results rewrite the journal, and the even ones are appended.</summary>
    private static Action<int> ResultWriter(ReplicaFiles files)
    {
        ResultJournal journal = new(files.Directory);
        return index =>
        {
            using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
            journal.Add(index, new([7]));
            journal.Sync(snapshotIndex: (index - 1) / 2);
        };
    }

    private static long LastResult(ReplicaFiles files)
    {
        using ResultJournal journal = new(files.Directory);
        journal.Load();
        return Enumerable.Range(1, 4).LastOrDefault(index => journal.TryFind(index, out _));
    }

    private static void SetMarker(ReplicaFiles files, string name, int value)
    {
        if (value == 1)
            files.Directory.CreateMarker(name);
        else
            files.Directory.Delete(name);
    }

    private static void SetConfirmed(ReplicaFiles files, bool isConfirmed)
    {
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Consensus);
        if (isConfirmed)
            new StateConfirmation(ReplicaOn(files), NullLogger.Instance).Confirm();
        else
            files.SaveIdentity("other", 2, isFounding: false);
    }

    private static void SetDiverged(ReplicaFiles files, bool isDiverged)
    {
        DivergenceFiles divergence = new(ReplicaOn(files));
        if (isDiverged)
            divergence.Mark();
        else
            divergence.Unmark();
    }

    /// <summary>The second snapshot comes from a leader.</summary>
    private static void StoreSnapshot(ReplicaFiles files, int index)
    {
        EntryId last = new(1, index);
        if (index == 2)
        {
            SnapshotId id = new(last, 1, 7);
            files.Snapshots.StoreChunk(id, 0, [(byte)index]);
            files.Snapshots.OpenReceived(id).Dispose();
            files.Snapshots.Install(id);
            return;
        }

        using SnapshotStream file = files.Snapshots.Create(last);
        file.Write([(byte)index]);
        file.Commit(0);
    }

    private static long SnapshotContent(ReplicaFiles files)
    {
        using Stream? content = files.Snapshots.Exists ? files.Snapshots.OpenRead() : null;
        return content?.ReadByte() ?? 0;
    }

    private static Action<int> SnapshotMover(ReplicaFiles files)
    {
        StoreSnapshot(files, 1);
        return _ => files.Snapshots.SetAside("before-join");
    }

    private static Action<int> EntryWriter(ReplicaFiles files)
    {
        RaftLog log = OpenLog(files);
        files.SaveTermAndVote(1, votedFor: 0);
        return index =>
        {
            log.Append(StorageNode.Entry(new EntryId(1, index), 1500));
            log.Syncer.SyncOnce();
        };
    }

    private static void WriteNote(ReplicaFiles files)
    {
        OpenLog(files);
        files.RecordDurableState();
        files.Close();
    }

    private static void Refuse(ReplicaFiles files, int index)
    {
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        new RefusalRecord(files, NullLogger.Instance).OnRefused(index, new FormatException(), mayWrite: true);
    }

    private static bool IsRefused(ReplicaFiles files, int index)
    {
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        RefusalRecord record = new(files, NullLogger.Instance);
        try
        {
            record.OnAccepted(index);
            return false;
        }
        catch (InvalidOperationException)
        {
            return true;
        }
    }

    private static void Apply(ReplicaFiles files, int position)
    {
        ApplyMark mark = ApplyMark.Open(files, lastIndex: 1);
        mark.Begin(position);
        mark.End(isApplied: true);
        mark.Close();
    }

    /// <param name="Values">What is stored, one after the other. A new directory has 0.</param>
    /// <param name="Writer">Prepares the writing, and returns the function that stores a value.</param>
    /// <param name="Read">What a process that starts on the files finds.</param>
    private sealed record Access(int[] Values, Func<ReplicaFiles, Action<int>> Writer, Func<ReplicaFiles, long> Read);
}
