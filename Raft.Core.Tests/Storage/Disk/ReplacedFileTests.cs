using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Holds;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Disk;

/// <summary>
/// The files that are replaced by a rename. Each stores the versions 1, 2, and so on. Wherever the power is cut, a
/// restart finds the last version that was reported as stored, or the one in progress.
/// </summary>
internal sealed class ReplacedFileTests
{
    private const int Versions = 4;

    private static readonly Subject[] Subjects =
    [
        new("results", OpenResults), new("holds", OpenHolds), new("metadata", OpenMetadata),
        new("own snapshot", files => (ReadSnapshot(files), version => TakeSnapshot(files.Snapshots, version))),
        new("leader's snapshot", files => (ReadSnapshot(files), version => InstallSnapshot(files.Snapshots, version))),
    ];

    [Test]
    public void APowerCutAtAnyStep_LosesNothingThatWasStored(
        [ValueSource(nameof(Subjects))] Subject subject, [Values] CrashKind kind)
    {
        int stored = 0;
        for (int step = 1; stored < Versions; step++)
        {
            FaultyDisk disk = new() { CutAt = step };
            stored = StoreUntilCut(subject, disk);
            disk.Crash(kind, new Random(step));
            (int found, Action<int> store) = subject.Open(OpenFiles(disk));
            Assert.That(found, Is.InRange(stored, stored + 1), $"after a cut at step {step}");

            store(found + 1);
            disk.Crash(CrashKind.Lost, new Random(step));
            Assert.That(subject.Open(OpenFiles(disk)).Found, Is.EqualTo(found + 1), $"after step {step} and a restart");
        }
    }

    private static int StoreUntilCut(Subject subject, FaultyDisk disk)
    {
        int stored = 0;
        try
        {
            for (Action<int> store = subject.Open(OpenFiles(disk)).Store; stored < Versions; stored++)
                store(stored + 1);
        }
        catch (PowerCutException)
        {
            // The process has ended.
        }

        return stored;
    }

    private static ReplicaFiles OpenFiles(FaultyDisk disk) => new("/data", "log", "snapshot", disk);

    /// <summary>A version is an entry. Every second one follows a snapshot, so appends and rewrites alternate.</summary>
    private static (int, Action<int>) OpenResults(ReplicaFiles files)
    {
        ResultJournal journal = new(files.Directory);
        journal.Load();
        int last = Enumerable.Range(1, Versions + 1).LastOrDefault(index => journal.TryFind(index, out _));
        for (int index = SnapshotBefore(last) + 1; index <= last; index++)
        {
            Assert.That(journal.TryFind(index, out TokenOutcome? result), $"entry {index} has a result");
            Assert.That(result?.Bytes, Is.EqualTo(ResultOf(index)));
        }

        return (last, Store);

        static int SnapshotBefore(int index) => Math.Max(0, index - 1) / 2;

        static byte[]? ResultOf(int index) => index == 2 ? null : [(byte)index];

        void Store(int index)
        {
            using (Affinity.Enter(ThreadRole.Apply))
            {
                journal.Add(index, ResultOf(index) is { } bytes ? new TokenOutcome(bytes) : null);
                journal.Sync(SnapshotBefore(index));
            }
        }
    }

    private static (int, Action<int>) OpenHolds(ReplicaFiles files)
    {
        HoldFile file = new(files);
        Assert.That(file.Skips.Select(skip => skip.LoggedAt), Is.EqualTo(Enumerable.Range(1, (int)file.Promise.Index)));
        return ((int)file.Promise.Index, Store);

        void Store(int version)
        {
            file.Promise = new Promise(version, 1, 1);
            file.Skips.Add(new LoggedSkip(new EntryPart(version, 0), version));
            file.Save();
        }
    }

    /// <summary>A version is a term. The file is damaged before each, because only a repair replaces it.</summary>
    private static (int, Action<int>) OpenMetadata(ReplicaFiles files)
    {
        return ((int)files.Identity.Term, Store);

        void Store(int term)
        {
            ((FaultyDisk)files.Directory.Disk)[files.Directory.PathOf(MetadataFile.FileName)].Corrupt(0);
            files.MetadataFile.Scrub();
            Assert.That(files.MetadataFile.Damage, Is.Not.Null);
            files.MetadataFile.Rewrite();
            files.MetadataFile.Save(files.Identity with { Term = term });
        }
    }

    private static int ReadSnapshot(ReplicaFiles files)
    {
        using Stream? file = files.Snapshots.Exists ? files.Snapshots.OpenRead() : null;
        return file?.ReadByte() ?? 0;
    }

    private static void TakeSnapshot(SnapshotStore store, int version)
    {
        using SnapshotStream stream = store.Create(new EntryId(1, version));
        stream.Write([(byte)version]);
        stream.Commit(1);
    }

    private static void InstallSnapshot(SnapshotStore store, int version)
    {
        SnapshotId id = new(new EntryId(1, version), 1, 1);
        store.StoreChunk(id, 0, [(byte)version]);
        store.Install(id);
    }

    /// <summary>A file. Opening it gives the version that it holds, and a function that stores the next.</summary>
    internal sealed record Subject(string Name, Func<ReplicaFiles, (int Found, Action<int> Store)> Open)
    {
        public override string ToString() => Name;
    }
}
