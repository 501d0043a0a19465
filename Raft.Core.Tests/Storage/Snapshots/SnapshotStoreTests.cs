using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Snapshots;

namespace Raft.Core.Tests.Storage.Snapshots;

[TestFixture]
internal sealed class SnapshotStoreTests
{
    private static readonly byte[] Content = [.. Enumerable.Range(0, 600_000).Select(i => (byte)(i * 7 / 3))];

    [Test]
    public void ASnapshot_IsReadableInChunks_UntilItIsReplaced()
    {
        using DataDirectory directory = DataDirectory.Open("/data", new FaultyDisk());
        using SnapshotStore store = SnapshotStore.Open(directory, "dump.rdb");
        Assert.That(store.Exists, Is.False);
        SnapshotId first = Take(store, 5);
        Assert.That(first, Is.EqualTo(new SnapshotId(new EntryId(1, 5), Content.Length, 55)));
        Assert.That((store.Id, store.Size), Is.EqualTo((first, (long)Content.Length)));
        Assert.That(ReadAll(store, first), Is.EqualTo(Content));

        SnapshotId second = Take(store, 6);
        Assert.That(store.ReadChunk(first, 0, 100).IsEmpty, Is.True);
        Assert.That(store.ReadChunk(second, 0, 100).Length, Is.EqualTo(100));
    }

    [Test]
    public void ASnapshotReceived_ReplacesNothingBeforeItIsInstalled()
    {
        FaultyDisk disk = new();
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        using SnapshotStore store = SnapshotStore.Open(directory, "dump.rdb");
        SnapshotId own = Take(store, 5);
        SnapshotId received = new(new EntryId(2, 9), Content.Length, 1);
        store.StoreChunk(received, 0, new byte[77]); // an interrupted first attempt
        for (int offset = 0; offset < Content.Length; offset += 65536)
        {
            Assert.That(() => store.OpenReceived(received), Throws.InvalidOperationException, "not all of it came");
            store.StoreChunk(received, offset, Content.AsSpan(offset, Math.Min(65536, Content.Length - offset)));
        }

        Assert.That(store.Id, Is.EqualTo(own));
        using (Stream stream = store.OpenReceived(received))
        {
            byte[] bytes = new byte[Content.Length];
            stream.ReadExactly(bytes);
            Assert.That(bytes, Is.EqualTo(Content));
        }

        Assert.That(store.Install(received), Is.True);
        Assert.That(store.Id, Is.EqualTo(received));
        Assert.That(disk.Paths, Has.None.Contains("tmp"));
    }

    [Test]
    public void AnotherSnapshot_CanBeReceivedDuringAnInstall()
    {
        using DataDirectory directory = DataDirectory.Open("/data", new FaultyDisk());
        using SnapshotStore store = SnapshotStore.Open(directory, "dump.rdb");
        SnapshotId first = new(new EntryId(2, 9), 3, 1);
        SnapshotId second = new(new EntryId(3, 12), 4, 1);
        store.StoreChunk(first, 0, [1, 2, 3]);
        using Stream check = store.OpenReceived(first);
        store.StoreChunk(second, 0, [4, 5]);

        Assert.That(store.Install(first), Is.True);
        Assert.That(ReadAll(store, first), Is.EqualTo(new byte[] { 1, 2, 3 }));
        store.StoreChunk(second, 2, [6, 7]);
        Assert.That(store.Install(second), Is.True);
        Assert.That(ReadAll(store, second), Is.EqualTo(new byte[] { 4, 5, 6, 7 }));
    }

    [Test]
    public void ASnapshotThatEndsAfterItsNodeHasStopped_ReplacesNothing()
    {
        FaultyDisk disk = new();
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        SnapshotStore store = SnapshotStore.Open(directory, "dump.rdb");
        Take(store, 5);
        using (SnapshotStream late = store.Create(new EntryId(1, 6)))
        {
            late.Write([1, 2, 3]);
            store.Dispose();
            Assert.That(() => late.Commit(66), Throws.TypeOf<StorageException>());
            Assert.That(store.Size, Is.Zero, "a closed file has no length");
        }

        using SnapshotStore next = SnapshotStore.Open(directory, "dump.rdb");
        Assert.That(next.Size, Is.EqualTo(Content.Length));
    }

    [Test]
    public void AGapInTheChunks_IsRefused()
    {
        using DataDirectory directory = DataDirectory.Open("/data", new FaultyDisk());
        using SnapshotStore store = SnapshotStore.Open(directory, "dump.rdb");
        SnapshotId one = new(new EntryId(2, 9), 100, 1);
        store.StoreChunk(one, 0, new byte[10]);

        Assert.That(() => store.StoreChunk(one, 11, new byte[10]), Throws.InvalidOperationException);
        Assert.That(() => store.StoreChunk(one with { Checksum = 2 }, 10, new byte[10]),
            Throws.InvalidOperationException);
        store.StoreChunk(one, 10, new byte[10]);
    }

    [Test]
    public void AnOlderSnapshot_NeverReplacesALaterOne()
    {
        FaultyDisk disk = new();
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        using SnapshotStore store = SnapshotStore.Open(directory, "dump.rdb");
        using SnapshotStream slow = store.Create(new EntryId(1, 4));
        SnapshotId received = new(new EntryId(2, 9), 3, 1);
        store.StoreChunk(received, 0, [1, 2, 3]);
        store.Install(received);

        slow.Write([9]);
        Assert.That(slow.Commit(0), Is.Null);
        Assert.That(store.Id, Is.EqualTo(received));
        Assert.That(disk["/data/dump.rdb"].Content(), Is.EqualTo(new byte[] { 1, 2, 3 }));
        Assert.That(disk.Paths, Has.None.Contains("tmp"));
    }

    [Test]
    public void AnAbandonedSnapshot_LeavesNoFiles()
    {
        FaultyDisk disk = new();
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        using SnapshotStore store = SnapshotStore.Open(directory, "dump.rdb");
        SnapshotStream stream = store.Create(new EntryId(1, 4));
        stream.Write(Content);
        Assert.That(disk.Paths, Has.One.Contains("tmp"));
        stream.Dispose();
        Assert.That(disk.Paths, Has.None.Contains("dump"));
    }

    [Test]
    public void OnWindows_SnapshotsReplaceOneThatIsBeingRead()
    {
        FaultyDisk disk = new();
        using DataDirectory directory = DataDirectory.Open("/data", new WindowsDisk(disk));
        using SnapshotStore store = SnapshotStore.Open(directory, "dump.rdb");
        Take(store, 5);
        using Stream reader = store.OpenRead();
        Take(store, 6);
        Assert.That(ReadAll(store, Receive(store, 7)), Is.EqualTo(new byte[] { 7 }));

        Assert.That(reader.Length, Is.EqualTo(Content.Length));
        Assert.That(disk.Paths.Select(Path.GetFileName), Is.EqualTo(new[] { "dump.rdb", "raft.lock" }));
    }

    [Test]
    public void OnWindows_ACrashOrFailureAtAnyStepLeavesTheOldOrTheNewSnapshot(
        [Values] CrashKind kind, [Values] bool isPowerCut)
    {
        bool isLast = false;
        for (int step = 1; !isLast; step++)
        {
            FaultyDisk disk = new();
            SnapshotStore store = OpenOnWindows(disk);
            Receive(store, 1);
            int before = disk.Steps;
            (disk.CutAt, disk.FailAt) = isPowerCut ? (before + step, 0) : (0, before + step);
            bool isInstalled = false;
            try
            {
                Receive(store, 2);
                isInstalled = true;
                isLast = disk.Steps < before + step; // the fault came too late: every step has been tried
            }
            catch (Exception e) when (e is PowerCutException or StorageException or IOException)
            {
                Assert.That(isPowerCut || disk.Exists(store.Path), $"a failure at step {step} leaves a snapshot");
            }

            disk.Crash(kind, new Random(step));
            using SnapshotStore reopened = OpenOnWindows(disk);
            Assert.That(ReadAll(reopened, default).Single(), isInstalled ? Is.EqualTo(2) : Is.AnyOf(1, 2), $"{step}");
            Assert.That(disk.Paths.Select(Path.GetFileName), Is.EqualTo(new[] { "dump.rdb", "raft.lock" }));
        }
    }

    [Test]
    public void AReceivedSnapshotThatWasNeverInstalled_IsDeleted_WhenTheNextIsComplete()
    {
        FaultyDisk disk = new();
        using SnapshotStore store = SnapshotStore.Open(DataDirectory.Open("/data", disk), "dump.rdb");
        SnapshotId first = new(new EntryId(1, 1), 1, 1);
        store.StoreChunk(first, 0, [1]);
        store.OpenReceived(first).Dispose();
        Receive(store, 2);
        Assert.That(disk.List("/data"), Is.EquivalentTo(["dump.rdb", "raft.lock"]));
    }

    [Test]
    public void ASnapshotThatIsSetAside_IsNotUsedAgain()
    {
        FaultyDisk disk = new();
        using SnapshotStore store = SnapshotStore.Open(DataDirectory.Open("/data", disk), "dump.rdb");
        Receive(store, 1);
        Assert.That((store.SetAside("old"), store.SetAside("old")), Is.EqualTo(($"{store.Path}.old", (string?)null)));
        Assert.That((store.Id, store.Checksum is null), Is.EqualTo((default(SnapshotId), true)));
        Assert.Throws<StorageException>(() => store.OpenRead());
        disk.Crash(CrashKind.Lost, new Random(1));
        Assert.That(disk.List("/data"), Is.EquivalentTo(["dump.rdb.old", "raft.lock"]));
    }

    [Test]
    public void ASnapshotThatCannotBeRead_IsReportedAsDamaged([Values] bool isSent, [Values] bool throws)
    {
        FaultyDisk disk = new();
        using SnapshotStore store = SnapshotStore.Open(DataDirectory.Open("/data", disk), "dump.rdb");
        Receive(store, 1);
        using UnreadableFile file = new(throws);
        long read = isSent ? store.Checksum!.ReadChunk(file, new byte[1], 0)
            : store.Checksum!.Scrub(store, new OpeningDisk(disk, () => file), new byte[1]).Single();
        Assert.That((read, store.Checksum.Damage?.Description),
            Is.EqualTo((0L, throws ? "bad sector" : "its content is not what was written")));
    }

    [Test]
    public void ASnapshotThatIsReplacedWhileItIsChecked_IsNotDamaged()
    {
        FaultyDisk disk = new();
        using SnapshotStore store = SnapshotStore.Open(DataDirectory.Open("/data", disk), "dump.rdb");
        Receive(store, 1);
        SnapshotChecksum former = store.Checksum!;
        OpeningDisk replacing = new(disk, () =>
        {
            Receive(store, 2);
            return disk.Open(store.Path, DiskOpen.Read);
        });
        Assert.That(former.Scrub(store, replacing, new byte[1]).Single(), Is.EqualTo(1));
        Assert.That(former.Damage, Is.Null);
    }

    private static SnapshotStore OpenOnWindows(FaultyDisk disk) =>
        SnapshotStore.Open(DataDirectory.Open("/data", new WindowsDisk(disk)), "dump.rdb");

    /// <summary>Installs a snapshot whose only byte is its index.</summary>
    private static SnapshotId Receive(SnapshotStore store, byte index)
    {
        SnapshotId id = new(new EntryId(1, index), 1, 1);
        store.StoreChunk(id, 0, [index]);
        Assert.That(store.Install(id), Is.True);
        return id;
    }

    private static SnapshotId Take(SnapshotStore store, long index)
    {
        using SnapshotStream stream = store.Create(new EntryId(1, index));
        stream.Write(Content);
        return stream.Commit(55) ?? throw new AssertionException("The snapshot was dropped.");
    }

    private static byte[] ReadAll(SnapshotStore store, SnapshotId id)
    {
        List<byte> bytes = [];
        for (ReadOnlyMemory<byte> chunk; !(chunk = store.ReadChunk(id, bytes.Count, 70_000)).IsEmpty;)
            bytes.AddRange(chunk.Span);

        return [.. bytes];
    }

    private sealed class OpeningDisk(IDisk disk, Func<IDiskFile> open) : DelegatingDisk(disk), IDisk
    {
        IDiskFile IDisk.Open(string path, DiskOpen how) => open();
    }

    private sealed class UnreadableFile(bool throws) : IDiskFile
    {
        public string Path => "/data/dump.rdb";

        public long Length => 1;

        public int Read(Span<byte> buffer, long offset) => throws ? throw new IOException("bad sector") : 0;

        public void Write(ReadOnlySpan<byte> bytes, long offset) => throw new NotSupportedException();

        public void Sync() => throw new NotSupportedException();

        public void Dispose()
        {
        }
    }
}
