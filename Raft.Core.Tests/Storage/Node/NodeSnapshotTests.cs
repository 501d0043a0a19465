using System.Collections.Concurrent;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>When nodes take snapshots and what continues meanwhile, including on nearly full disks.</summary>
[Category("Long")]
public sealed class NodeSnapshotTests
{
    private const int Megabyte = 1 << 20;

    private readonly byte[] _forgotten = new byte[100_000];
    private readonly byte[] _kept = [1, .. new byte[99_999]];

    private TemporaryDirectory _directory = null!;

    [SetUp]
    public void SetUp() => _directory = new TemporaryDirectory();

    [TearDown]
    public void TearDown() => _directory.Dispose();

    [Test]
    public void ASnapshot_IsReadInLargeBlocks()
    {
        using MemoryStream file = new();
        ClusterConfiguration members = ClusterConfiguration.Empty;
        NodeSnapshot.Write(file, "cluster", new StateCopy(
            new EntryId(1, 1), 0, members, NodeSnapshotContent.State, stream => stream.Write(new byte[100_000])));
        NodeSnapshot.Read(file, "snapshot", "cluster", out Stream state, out _);

        Assert.That(state.ReadByte(), Is.Zero);
        Assert.That(file.Position, Is.GreaterThan(60_000));
    }

    [Test]
    public async Task Entries_AreApplied_WhileACapturedStateIsWritten()
    {
        RaftNodeOptions options = Alone() with { SnapshotInterval = 2 * _kept.Length };
        using Archive archive = new() { HasViews = true, IsHeld = true };
        await using (RaftNode<long> node = await RaftNode.StartAsync(options, archive))
        {
            await node.ProposeAsync(_kept);
            await node.ProposeAsync(_forgotten);
            await TestCluster.UntilAsync(() => archive.Saving > 0);
            Assert.That(await node.ProposeAsync(_kept), Is.EqualTo(2 * _kept.Length));
            archive.IsHeld = false;
            await TestCluster.UntilAsync(() => archive.Saved > 0);
        }

        using Archive restored = new();
        await using RaftNode<long> again = await RaftNode.StartAsync(options, restored);
        Assert.That(restored.Restored, Is.EqualTo(_kept.Length), "as it was when the view was taken");
        Assert.That(await again.ReadAsync(() => restored.Length), Is.EqualTo(2 * _kept.Length));
    }

    [Test]
    public async Task ALargeState_IsSavedWhenTheLogHasOutgrownIt()
    {
        using Archive archive = new();
        long large = 20 * _kept.Length;
        await using (RaftNode<long> node =
            await RaftNode.StartAsync(Alone() with { MinSnapshotInterval = _kept.Length }, archive))
        {
            for (int i = 0; i < 2000 && archive.SavedLengths.Count(length => length >= large) < 2; i++)
                await node.ProposeAsync(_kept);
        }

        long[] saved = [.. archive.SavedLengths.Where(length => length >= large)];
        Assert.That(saved, Has.Length.AtLeast(2));
        Assert.That((double)saved[1] / saved[0], Is.GreaterThan(2.2));
    }

    [Test]
    public void AnExplicitSnapshotInterval_AppliesToAnyStateSize() =>
        Assert.That((Alone() with { SnapshotInterval = 1000 }).IntervalAfter(100 * Megabyte), Is.EqualTo(1000));

    /// <summary>A node may not answer while it saves a snapshot, but the others do.</summary>
    [Test]
    public async Task Nodes_TakeSnapshotsOneAtATime()
    {
        string[] addresses = TestCluster.FreeAddresses(3);
        Archive[] archives = [new(), new(), new()];
        RaftNode<long>[] nodes = await Task.WhenAll(addresses.Select((address, i) => RaftNode.StartAsync(
            Alone() with { Directory = _directory[address], Address = address, Members = addresses, SnapshotInterval = 50_000 },
            archives[i])));
        try
        {
            foreach (Archive archive in archives)
                archive.IsHeld = true;

            Task<long> proposal = nodes[0].ProposeAsync(_forgotten); // a node that is saving may answer late
            for (int saved = 0; saved < archives.Length; saved++)
            {
                await TestCluster.UntilAsync(() => archives.Any(archive => archive.Saving > archive.Saved));
                await Task.Delay(30);
                Archive[] saving = [.. archives.Where(archive => archive.Saving > archive.Saved)];
                Assert.That(saving, Has.Length.EqualTo(1));
                saving[0].IsHeld = false;
                await TestCluster.UntilAsync(() => saving[0].Saved > 0);
            }

            await proposal;
        }
        finally
        {
            foreach (Archive archive in archives)
                archive.IsHeld = false;

            foreach (RaftNode<long> node in nodes)
                await node.DisposeAsync();
        }
    }

    [Test]
    public async Task Compaction_LetsTotalWritesExceedTheSizeOfASmallDisk()
    {
        using Archive archive = new();
        await using RaftNode<long> node = await RaftNode.StartAsync(
            Alone() with { Disk = new LimitedSpaceDisk(12 * Megabyte) }, archive);
        for (int i = 0; i < 240; i++)
            await node.ProposeAsync(_forgotten);

        Assert.That(archive.Saved, Is.Positive);
    }

    [Test]
    public async Task ANearlyFullDisk_RefusesWrites_ButServesReads()
    {
        LimitedSpaceDisk disk = new(12 * Megabyte);
        RaftNodeOptions options = Alone() with { Disk = disk };
        long length = 0;
        using (Archive archive = new())
        {
            await using RaftNode<long> node = await RaftNode.StartAsync(options, archive);
            Assert.That(
                async () =>
                {
                    while (length < 12 * Megabyte)
                        length = await node.ProposeAsync(_kept);
                }, Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("nearly full"));
            Assert.That(length, Is.GreaterThan(2 * Megabyte));
            Assert.That(await node.ReadAsync(() => archive.Length), Is.EqualTo(length));
        }

        using Archive restored = new();
        await using RaftNode<long> again = await RaftNode.StartAsync(options, restored);
        Assert.That(await again.ReadAsync(() => restored.Length), Is.EqualTo(length));
        disk.Resize(64 * Megabyte);
        await TestCluster.UntilAsync(
            () => again.Member.Inspect(_ => again.Member.Replica.Disk.HasSpaceForData(_kept.Length), otherwise: false));
        Assert.That(await again.ProposeAsync(_kept), Is.EqualTo(length + _kept.Length));
    }

    /// <summary>A snapshot larger than the maximum array is saved, sent to a new node, and loaded.</summary>
    [Test]
    [NonParallelizable] // writes seven gigabytes, which would delay the syncs of other tests
    [Category("Nightly")]
    public async Task ASnapshotOfGigabytes_IsStreamed()
    {
        const long size = 2_300_000_000;
        string[] addresses = TestCluster.FreeAddresses(3);
        RaftNodeOptions options = Alone() with { Address = addresses[0] };
        string backup = Path.Combine(_directory["elsewhere"], "backup");
        Directory.CreateDirectory(_directory["elsewhere"]);
        await using (RaftNode<long> node = await RaftNode.StartAsync(options, new Zeros { Length = size }))
        {
            await using FileStream written = File.Create(backup);
            await node.BackupAsync(written);
        }

        options = options with { Directory = _directory["restored"], Address = addresses[1] };
        await using (FileStream read = File.OpenRead(backup))
            await RaftNode.RestoreAsync(options, read);

        Zeros[] copies = [new(), new()];
        await using RaftNode<long> first = await RaftNode.StartAsync(options, copies[0]);
        await using RaftNode<long> second = await RaftNode.StartAsync(
            options with { Directory = _directory["second"], Address = addresses[2], Members = [addresses[1]] }, copies[1]);
        await TestCluster.UntilAsync(() => copies[1].Length > 0, seconds: 120);
        Assert.That(copies.Select(copy => copy.Length), Is.All.EqualTo(size));
    }

    private RaftNodeOptions Alone() => new()
    {
        Directory = _directory["node"],
        Address = TestCluster.FreeAddresses(1)[0],
        Raft = new RaftOptions
        {
            ElectionTimeout = TimeSpan.FromSeconds(4),
            HeartbeatInterval = TimeSpan.FromMilliseconds(40),
            MaxEntryBytes = Megabyte,
        },
    };

    /// <summary>A state of many zero bytes that are never held in memory.</summary>
    private sealed class Zeros : IStateMachine<long>
    {
        private readonly byte[] _some = new byte[1 << 16];

        public long Length { get; set; }

        public long Apply(in LogEntry entry) => Length;

        public Action<Stream> Capture() => Save;

        public void Save(Stream snapshot)
        {
            for (long left = Length; left > 0; left -= _some.Length)
                snapshot.Write(_some, 0, (int)Math.Min(left, _some.Length));
        }

        public void Restore(Stream snapshot)
        {
            long length = 0;
            while (snapshot.Read(_some) is > 0 and int count)
                length += count;

            Length = length;
        }
    }

    /// <summary>Stores the entries that begin with a 1, and returns its size in bytes.</summary>
    private sealed class Archive : IStateMachine<long>, IDisposable
    {
        private readonly ManualResetEventSlim _mayGoOn = new(initialState: true);

        public bool HasViews { get; init; }

        /// <summary>Whether saving has to wait.</summary>
        public bool IsHeld
        {
            get => !_mayGoOn.IsSet;
            set
            {
                if (value)
                    _mayGoOn.Reset();
                else
                    _mayGoOn.Set();
            }
        }

        public long Length { get; private set; }

        public long Restored { get; private set; }

        public int Saving { get; private set; }

        public ConcurrentQueue<long> SavedLengths { get; } = [];

        public int Saved => SavedLengths.Count;

        public long Apply(in LogEntry entry) =>
            Length += entry.Payload.Span[0] == 1 ? entry.Payload.Length : 0;

        public Action<Stream>? Capture()
        {
            long length = Length;
            return HasViews ? snapshot => Write(snapshot, length) : null;
        }

        public void Save(Stream snapshot) => Write(snapshot, Length);

        public void Restore(Stream snapshot) => Length = Restored = snapshot.Length;

        public void Dispose() => _mayGoOn.Dispose();

        private void Write(Stream snapshot, long length)
        {
            Saving++;
            _mayGoOn.Wait(TimeSpan.FromSeconds(20));
            snapshot.Write(new byte[length]);
            SavedLengths.Enqueue(length);
        }
    }
}
