using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Only intact files of the group count as archived, or justify the deletion of others.</summary>
internal sealed class ArchiveInventoryTests
{
    private const string Group = "aaaaaaaa";

    // The time between two entries, which exceeds the tolerance for clocks.
    private const long Step = 120_000;

    private SimulatedStore _store = null!;
    private ArchiveInventory _inventory = null!;

    [SetUp]
    public void Clear() =>
        _inventory = new(_store = new SimulatedStore(), Group, SimulatedTools.Context.SnapshotCheck, default);

    [TestCase(4, false, ExpectedResult = 6)]
    [TestCase(4, true, ExpectedResult = 2)]
    [TestCase(2, false, ExpectedResult = 2)]
    public long ASegmentThatNoLeaderVerified_CountsOnlyIfItIsNeededAndIntact(int verified, bool isDamaged)
    {
        AddSegment(1, 2);
        Damage(AddSegment(3, 6), isDamaged);
        return Refreshed().FindReplayEnd(verified).Index;
    }

    [TestCase('a', 6, 0, false, ExpectedResult = 8)]
    [TestCase('a', 4, 0, false, ExpectedResult = 8)]
    [TestCase('a', 3, 0, false, ExpectedResult = 3)]
    [TestCase('a', 3, (2 * Step) + 59_000, false, ExpectedResult = 3)]
    [TestCase('b', 6, 0, false, ExpectedResult = 0)]
    [TestCase('a', 6, 0, true, ExpectedResult = 0)]
    public long EntriesAfterAGap_NeedABackupThatCoversIt(char group, int index, long clockAhead, bool isUnfinished)
    {
        AddSegment(5, 8);
        string backup = AddBackup(index, group, clockAhead);
        Damage(backup, isUnfinished);
        if (isUnfinished)
            _store.Files[backup + BackupName.Unfinished] = [];

        return Refreshed().FindReplayEnd(8).Index;
    }

    [Test]
    public void UnusableSnapshots_AreNoStart()
    {
        AddBackup(1);
        AddBackup(6, hasPosition: false);
        _store.Files[AddBackup(7)] = [1, 2, 3];
        Assert.That((Refreshed().NewestStart()?.Index, _inventory.HasBackupSince(7 * Step)), Is.EqualTo((1L, false)));

        AddBase(2);
        Damage(AddBase(3));
        Assert.That(Refreshed().NewestStart()?.Index, Is.EqualTo(2));
    }

    [Test]
    public void ABackupThatCouldNotBeRead_IsTriedAgain([Values] bool isUnfinished)
    {
        string backup = AddBackup(4);
        Damage(backup, isUnfinished);
        _store.Files[backup + BackupName.Unfinished] = [];
        _inventory.Refresh();
        _store.IsDown = !isUnfinished;
        Assert.That(_inventory.NewestStart(), Is.Null);

        _store.Heal();
        AddBackup(4);
        Assert.That(Refreshed().NewestStart()?.Index, Is.EqualTo(4));
    }

    [TestCase(1000, false, ExpectedResult = "3-4 4-4 5-6 7-8")]
    [TestCase(50_000, false, ExpectedResult = "4-4 5-6")]
    [TestCase(75_000, false, ExpectedResult = "4-4")]
    [TestCase(1000, true, ExpectedResult = "1-2 3-4 4-4 5-6")]
    public string Eviction_TakesWhatAnIntactStartSupersedes_ThenTheNewestEntries(int size, bool hasDamagedBackup)
    {
        for (int first = 1; first < 8; first += 2)
            _store.Files[AddSegment(first, first + 1)] = new byte[20_000];

        Damage(AddBase(4), hasDamagedBackup);
        if (hasDamagedBackup)
            Damage(AddBackup(6));

        (_store.Capacity, _store.ReportsSpace) = (_store.Size + 5000, true);
        Assert.That(ArchiveEviction.MakeSpace(_store, new(default, [new(Id('a'), [], size)]),
            SimulatedTools.Context.SnapshotCheck, _ => { }, default));
        return string.Join(' ', _store.Archive.Select(file => $"{file.First}-{file.Last}"));
    }

    [TestCase("backup", 4, false, ExpectedResult = "5-6 7-8")]
    [TestCase("backup", 5, false, ExpectedResult = "5-6 7-8")]
    [TestCase("backup", 8, false, ExpectedResult = "7-8")]
    [TestCase("backup", 4, true, ExpectedResult = "1-2 3-4 5-6 7-8")]
    [TestCase("foreign", 4, false, ExpectedResult = "1-2 3-4 5-6 7-8")]
    [TestCase("base", 4, false, ExpectedResult = "4-4 5-6 7-8")]
    [TestCase("base", 4, true, ExpectedResult = "1-2 3-4 4-4 5-6 7-8")]
    public string Trimming_TakesWhatAnIntactStartCovers_ButNotTheNewestFile(string start, int index, bool isDamaged)
    {
        for (int first = 1; first < 8; first += 2)
            AddSegment(first, first + 1);

        Damage(start == "base" ? AddBase(index) : AddBackup(index, start == "foreign" ? 'b' : 'a'), isDamaged);
        Refreshed().DeleteOldest();
        return string.Join(' ', _store.Archive.Select(file => $"{file.First}-{file.Last}"));
    }

    [Test]
    public void AStartThatDoesNotLoad_JustifiesNoDeletion([Values("base", "backup", "marked")] string start)
    {
        AddSegment(1, 4);
        AddSegment(5, 6);
        byte[] bad = BadSnapshots.Create('a', 4, 4 * Step);
        if (start == "base")
            _store.Files[AddBase(4)] = bad;
        else
            RestoreInputs.PutBackup(_store, (int)(4 * Step / 1000), ('a', RestoreRun.AllSlots, bad));
        if (start == "marked")
            _store.Files[_store.Files.Keys.Single(BackupName.IsBackup) + BackupName.Failed] = [];

        Assert.That(Refreshed().DeleteOldest(), Is.Null);
        Assert.That(_inventory.NewestStart()?.Index, Is.EqualTo(start == "marked" ? null : 4));
    }

    [Test]
    public void AStartThatWasDamagedAfterItsCheck_JustifiesNoDeletion([Values] bool isBase)
    {
        AddSegment(1, 4);
        AddSegment(5, 6);
        string start = isBase ? AddBase(4) : AddBackup(4);
        Assert.That(Refreshed().NewestStart()!.Verify(), Is.True);
        Damage(start);
        Assert.That(Refreshed().DeleteOldest(), Is.Null);
    }

    [TestCase(".log", ".log.bak")]
    [TestCase(".log", ".txt")]
    [TestCase("-000000000001-", "-1-")]
    [TestCase("-000000000001-", "-00000000000x-")]
    [TestCase("T000200000Z", "T009900000Z")]
    public void AFileWithASimilarName_IsNotPartOfTheArchive(string part, string other) =>
        Assert.That(ArchiveName.Parse(AddSegment(1, 2).Replace(part, other, StringComparison.Ordinal)), Is.Null);

    [Test]
    public void ASnapshotWithinARange_IsNotListedAsAGap()
    {
        AddSegment(1, 6);
        AddBase(2);
        AddBase(5);
        Assert.That(ArchiveCatalog.Lines(Refreshed().Files).Skip(1).Select(line => line.Split(',')[0]),
            Is.EqualTo(new[] { "  entries 1 to 6", "  snapshot at entry 2", "  snapshot at entry 5" }));
    }

    private static string Id(char group) => new(group, 32);

    private static byte[] Snapshot(int index, bool hasPosition = true)
    {
        using RdbOutput output = new(compress: false);
        RdbExtras extras = [];
        if (hasPosition)
            new SnapshotFields(new(1, index), index * Step, Id('a'), ClusterConfiguration.Empty).AddTo(extras);

        RdbFile.WriteHeader(output, extras);
        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        return output.Written.ToArray();
    }

    private ArchiveInventory Refreshed()
    {
        _inventory.Refresh();
        return _inventory;
    }

    private void Damage(string name, bool isDamaged = true) => _store.Files[name][^1] ^= (byte)(isDamaged ? 1 : 0);

    private string AddSegment(int first, int last)
    {
        using ArchiveSegment segment = new(Id('a'), new LogPoint(new EntryId(1, first - 1), (first - 1) * Step));
        for (int index = first; index <= last; index++)
            segment.Add(new LogEntry(new EntryId(1, index), EntryType.Application, index * Step, new byte[1]));

        return Add($"{segment.FileNameForTerm(1)}", segment.WriteTo);
    }

    private string AddBase(int index) =>
        Add($"{new ArchiveName(Group, index, index, index * Step, index * Step, 1, IsBase: true)}",
            file => file.Write(Snapshot(index)));

    private string AddBackup(int index, char group = 'a', long clockAhead = 0, bool hasPosition = true)
    {
        using MemoryStream snapshot = new(Snapshot(index, hasPosition));
        BackupContents contents = new(DateTimeOffset.FromUnixTimeMilliseconds((index * Step) + clockAhead),
            [new BackedUpGroup(Id(group), [RestoreRun.AllSlots], snapshot.Length)]);
        return Add(
            BackupName.Create(contents.Time, Id(group)), file => BackupArchive.Write(file, contents, [snapshot]));
    }

    private string Add(string name, Action<Stream> write)
    {
        _store.Put(name, write, _ => { });
        return name;
    }
}
