using NUnit.Framework;
using Raft.Core;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>A listing answers as a sorted list would, and an old archive takes little memory.</summary>
internal sealed class ArchiveListingTests
{
    private const string Group = "aaaaaaaa";

    [Test]
    public void AnyFiles_AreListedLikeASortedList([Values(0, 1, 129, 17_000)] int count)
    {
        Random random = new(count);
        List<ArchiveName> files = [.. Enumerable.Range(0, count).Select(_ =>
        {
            long first = random.Next(count), from = random.NextInt64(1L << 45);
            return new ArchiveName(new string("abc"[random.Next(3)], 8), first,
                random.Next(500) == 0 ? long.MaxValue : first + random.Next(20), from, from + random.Next(-5, 60_000),
                random.Next(9), IsBase: random.Next(9) == 0);
        })];
        ArchiveListing listing = ArchiveListing.Sort(files.Concat(files.Take(10)));
        files.Sort(ArchiveListing.Order);
        List<ArchiveName> own = files.FindAll(file => file.Group == Group);

        Assert.That(listing.SequenceEqual(files));
        Assert.That(listing.Of(Group).Descending.Reverse().SequenceEqual(own));
        Assert.That(listing.OldestFirst(Group).Select(file => file.Last)
            .SequenceEqual(own.Select(file => file.Last).Order()));
        Assert.That(listing.Containing(Group, count / 2),
            Is.EqualTo(own.Where(file => file.First <= count / 2 && file.Last >= count / 2)));
    }

    [Test]
    public void Sizes_AreMeasuredOnce_AlsoAcrossListingsAndFailures()
    {
        OldStore store = new(300) { FailsAtRead = 200 };
        ArchiveInventory inventory = new(store, Group, Simulation.SimulatedTools.Context.SnapshotCheck, default);
        inventory.Refresh();
        Assert.Throws<IOException>(() => inventory.TryFetchSizes(TimeSpan.MaxValue));
        inventory.Refresh();
        inventory.LogBytesAfter(0);
        inventory.Refresh();
        long bytes = inventory.LogBytesAfter(150);
        Assert.That(store.Reads, Is.EqualTo(301));
        Assert.That(bytes, Is.EqualTo(inventory.Files.Skip(150).Sum(file => store.SizeOf($"{file}"))));
    }

    /// <summary>A month of uploads has 86,400 files.</summary>
    [Test]
    [Category("Long")]
    [NonParallelizable]
    [Category("Nightly")]
    public void AnArchiveOfTenMonths_IsInspectedListedPrunedAndRead_InLittleMemory()
    {
        const int files = 864_000, read = 20_000;
        OldStore store = new(files);
        long before = GC.GetTotalMemory(forceFullCollection: true);
        store.Sample = () => Assert.That(GC.GetTotalMemory(true) - before, Is.LessThan(32L * files));

        ArchiveInventory inventory = new(store, Group, Simulation.SimulatedTools.Context.SnapshotCheck, default);
        inventory.Refresh();
        Assert.That(inventory.FindReplayEnd(files).Index, Is.EqualTo(files));
        store.Sample();
        Assert.That(ArchiveCatalog.Lines(inventory.Files).Last(), Does.StartWith($"  entries 1 to {files},"));
        Dictionary<string, LogPoint> backup = new() { [Group] = LogPoint.Of(OldStore.Entry(files - 1)) };
        long deleted = 0;
        foreach (ArchiveName file in ArchiveCatalog.Obsolete(inventory.Files, backup, new HashSet<string>()))
        {
            if (file.Last != ++deleted)
                Assert.Fail($"{file} is out of order");

            if (deleted == files / 2)
                store.Sample();
        }

        Assert.That(deleted, Is.EqualTo(files - 1));
        before = GC.GetTotalMemory(forceFullCollection: true);
        using StoreHistory source = new(store, default);
        History history = new([source]);
        Assert.That(history.FindEnd(Group, 0, 0)!.Last, Is.EqualTo(files));
        Assert.That(history.Read(Group, 0, null, []).Take(read).Last().Index, Is.EqualTo(read));
        Assert.That(history.ReadBackward(Group, 0, long.MaxValue, []).Take(read).Last().Index,
            Is.EqualTo(files - read + 1));
    }

    /// <summary>Makes up an archive with one entry in each file, and lists it out of order, like a directory.</summary>
    private sealed class OldStore(int files) : IBackupStore
    {
        private const int SampleInterval = 16_000;

        public bool IsAtomic => true;

        public int Reads { get; private set; }

        public int FailsAtRead { get; init; }

        public Action Sample { get; set; } = () => { };

        public static LogEntry Entry(long index) =>
            new(new EntryId(1, index), EntryType.Application, 30_000 * index, new byte[1]);

        public T List<T>(Func<IEnumerable<string>, T> read) => read(Enumerable.Range(0, files).Select(number =>
        {
            if (number == files - 1)
                Sample();

            LogEntry entry = Entry(1 + (number * 104_729L % files)); // a prime
            return $"{new ArchiveName(Group, entry.Index, entry.Index, entry.Time, entry.Time, 1, IsBase: false)}";
        }));

        public void Read(string name, Action<Stream> read)
        {
            if (++Reads == FailsAtRead)
                throw new IOException("connection reset");

            if (Reads % SampleInterval == 0)
                Sample();

            long index = ArchiveName.Parse(name)!.First;
            using ArchiveSegment segment = new(new string('a', 32), LogPoint.Of(Entry(index - 1)));
            segment.Add(Entry(index));
            using MemoryStream file = new();
            segment.WriteTo(file);
            file.Position = 0;
            read(file);
        }

        public void ReadStart(string name, Action<Stream> read) => Read(name, read);

        public void Put(string name, Action<Stream> write, Action<Stream> check) => throw new NotSupportedException();

        public void Delete(string name) => throw new NotSupportedException();
    }
}
