using System.Security.Cryptography;
using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>The files of the log archive: how they are written, verified, chained and pruned.</summary>
[TestFixture]
internal sealed class LogArchiveTests
{
    private const string GroupId = "139d2eae000000000000000000000000";
    private const string Group = "139d2eae";
    private const long Epoch = 1_785_506_580_000; // 2026-07-31 14:03:00 UTC

    private string _directory = "";

    private BackupDirectory Store => new(_directory);

    private List<ArchiveName> Files => [.. StoreListing.Read(Store).Archive];

    [SetUp]
    public void CreateDirectory() => _directory = Directory.CreateTempSubdirectory("redis-raft-archive").FullName;

    [TearDown]
    public void DeleteDirectory() => Directory.Delete(_directory, recursive: true);

    [Test]
    public void EveryChangedOrMissingByteOfASegment_IsDetected()
    {
        Write(term: 1, after: 0, through: 3);
        byte[] whole = File.ReadAllBytes(Path.Combine(_directory, $"{Files.Single()}"));
        Assert.That(ArchiveSegment.Read(new MemoryStream(whole)).Entries.Select(Text),
            Is.EqualTo(new[] { Entry(1), Entry(2), Entry(3) }.Select(Text)));
        AssertEveryByteIsChecked(whole, stream => ArchiveSegment.Read(stream));
    }

    [Test]
    public void ASegmentOfALaterFormat_IsNotDecoded()
    {
        Write(term: 1, after: 0, through: 1);
        byte[] body = File.ReadAllBytes(Path.Combine(_directory, $"{Files.Single()}"))[..^SHA256.HashSizeInBytes];
        body["RAFTARCH".Length]++;
        Assert.That(() => ArchiveSegment.Read(new MemoryStream([.. body, .. SHA256.HashData(body)])),
            Throws.InstanceOf<InvalidDataException>().With.Message.Contains("later version"));
    }

    [Test]
    public void ADirectory_ReportsSizesAndSpace_IfItExists()
    {
        Store.Put("file", file => file.Write(new byte[123]), _ => { });
        string missing = Path.Combine(_directory, "missing");
        Assert.That((Store.SizeOf("file"), Store.FreeBytes is null or > 0), Is.EqualTo((123L, true)));
        Assert.Throws<FormatException>(() => BackupStores.Open(missing, BackupStores.DefaultTimeout, default));
    }

    [Test]
    public void EveryChangedOrMissingByteOfABase_IsDetected()
    {
        using RdbOutput output = new(compress: false);
        RdbFile.WriteHeader(output, []);
        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        SnapshotFile.Copy(new MemoryStream(output.Written.ToArray()), Stream.Null, default);
        AssertEveryByteIsChecked(output.Written.ToArray(), stream => SnapshotFile.Copy(stream, Stream.Null, default));
    }

    [Test]
    public void SmallUploads_ShareOneFile_AndLargeOnesDoNot()
    {
        using ArchiveWriter writer = new(Store, GroupId, 1, default, default);
        for (int index = 1; index <= 5; index++)
        {
            writer.Add(index == 3 ? Entry(index) with { Payload = new byte[100_000] } : Entry(index));
            Assert.That(writer.Flush(), Is.True);
        }

        Assert.That(writer.Flush(), Is.False);
        Assert.That(Files.Select(file => (file.First, file.Last)), Is.EqualTo(new[] { (1L, 3L), (4L, 5L) }));
    }

    [Test]
    public void AfterAFailedUpload_NothingCountsAndNothingIsLost()
    {
        using ArchiveWriter writer = new(Store, GroupId, 1, default, default);
        writer.Add(Entry(1));
        Directory.Delete(_directory);
        Assert.That(() => writer.Flush(), Throws.InstanceOf<IOException>());
        Assert.That(writer.Position.Index, Is.Zero);

        Directory.CreateDirectory(_directory);
        writer.Add(Entry(2));
        writer.Flush();
        Assert.That(Read(out _), Is.EqualTo(new long[] { 1, 2 }));
    }

    [Test]
    public void AFileThatTheStoreHasDamaged_NeitherCountsNorSupersedesTheEarlierOne()
    {
        Simulation.SimulatedStore store = new();
        using ArchiveWriter writer = new(store, GroupId, 1, default, default);
        writer.Add(Entry(1));
        writer.Flush();
        int announced = 0;
        writer.Stored += (_, _) => announced++;
        store.Writing = (_, bytes) => bytes[^1] ^= 1;
        writer.Add(Entry(2));
        using MemoryStream snapshot = new(RestoreInputs.Snapshot('a', 2));

        Assert.Throws<InvalidDataException>(() => writer.Flush());
        Assert.Throws<InvalidDataException>(() => writer.WriteBase(snapshot, LogPoint.Of(Entry(2))));
        Assert.That((writer.Position.Index, announced), Is.EqualTo((1L, 0)));
        Assert.That(store.Archive.Select(file => file.Last), Does.Contain(1L));
    }

    [Test]
    public void AFileFromBeforeAGap_IsNotSupersededByTheOneAfterIt()
    {
        using ArchiveWriter writer = new(Store, GroupId, 1, default, default);
        writer.Add(Entry(1));
        writer.Flush();
        writer.MoveTo(LogPoint.Of(Entry(4)));
        writer.Add(Entry(5));
        writer.Flush();
        Assert.That(Files.Select(file => (file.First, file.Last)), Is.EqualTo(new[] { (1L, 1L), (5L, 5L) }));
    }

    /// <summary>Entries may share a time, and a new cluster with the same id repeats the indexes.</summary>
    [TestCase(4, 4, ExpectedResult = true)]
    [TestCase(5, 4, ExpectedResult = false)]
    [TestCase(4, 5, ExpectedResult = false)]
    public bool ABackup_MakesAFileObsolete_OnlyIfItCoversItsIndexAndItsTime(int last, int time)
    {
        ArchiveName file = new(Group, 1, last, Epoch, Epoch + time, 1, IsBase: false);
        bool isObsolete = ArchiveCatalog.Obsolete(ArchiveListing.Sort([file, file with { First = 9, Last = 9 }]),
            new Dictionary<string, LogPoint> { [Group] = LogPoint.Of(Entry(4)) }, new HashSet<string>()).Any();
        Assert.That(new ArchiveStart(4, Epoch + 4, () => true).Supersedes(file), Is.EqualTo(isObsolete));
        return isObsolete;
    }

    [Test]
    public void TheTruncatedFileOfAKilledLeader_IsCoveredByItsSuccessor()
    {
        Write(term: 1, after: 0, through: 2);
        Write(term: 1, after: 2, through: 6);
        Write(term: 2, after: 2, through: 4);
        Write(term: 2, after: 4, through: 7);
        File.WriteAllBytes(Path.Combine(_directory, $"{Files.Single(file => file.Last == 6)}"), "RAFTARCH"u8.ToArray());
        Assert.That(Read(out List<string> problems), Is.EqualTo(new long[] { 1, 2, 3, 4, 5, 6, 7 }));
        Assert.That(problems, Has.One.Contains("damaged"));
    }

    [Test]
    public void EntriesOfAnotherClusterWithTheSameId_AreNotMixedIn()
    {
        Write(term: 1, after: 0, through: 2);
        Write(term: 1, after: 2, through: 4, later: 1000);
        Assert.That(Read(out List<string> problems), Is.EqualTo(new long[] { 1, 2 }));
        Assert.That(problems, Has.One.Contains("different history"));
    }

    [Test]
    public void ASegmentThatIsSupersededDuringARestore_IsFoundUnderItsNewName()
    {
        using ArchiveWriter writer = new(Store, GroupId, 1, default, default);
        writer.Add(Entry(1));
        writer.Flush();
        using StoreHistory source = new(Store, default);
        History history = new([source]);
        writer.Add(Entry(2));
        writer.Flush();
        List<string> problems = [];
        Assert.That(history.Read(Group, 0, default(LogPoint), problems).Count(), Is.EqualTo(2));
        Assert.That(problems, Is.Empty);
    }

    [Test]
    public void AGap_IsListed_AndEndsTheReading()
    {
        Write(term: 1, after: 0, through: 2);
        Write(term: 1, after: 2, through: 3);
        Write(term: 1, after: 5, through: 6);
        Assert.That(Read(out _), Is.EqualTo(new long[] { 1, 2, 3 }));
        Assert.That(ArchiveCatalog.Lines(ArchiveListing.Sort(Files)), Is.EqualTo(new[]
        {
            $"log archive of group {Group}",
            "  entries 1 to 3, 2026-07-31T14:03:00.001Z to 2026-07-31T14:03:00.003Z",
            "  GAP from 2026-07-31T14:03:00.003Z to 2026-07-31T14:03:00.006Z",
            "  entries 6 to 6, 2026-07-31T14:03:00.006Z to 2026-07-31T14:03:00.006Z",
        }));
    }

    [Test]
    public void Pruning_KeepsWhatFollowsTheOldestBackup_AndOtherClusters()
    {
        ArchiveName[] files = [Name(Group, 1, 4), Name(Group, 5, 8), Name(Group, 9, 9), Name("stranger", 1, 2),
            Name("departed", 1, 2), Name("justleft", 1, 2), Name("justleft", 3, 9)];
        IEnumerable<ArchiveName> Obsolete(int index) => ArchiveCatalog.Obsolete(ArchiveListing.Sort(files),
            new Dictionary<string, LogPoint> { [Group] = LogPoint.Of(Entry(index)) },
            new HashSet<string> { "departed", "justleft" });
        Assert.That(Obsolete(7), Is.EqualTo(new[] { files[0], files[4] }));
        Assert.That(Obsolete(9), Is.EqualTo(new[] { files[0], files[1], files[4] }), "the newest file stays");

        static ArchiveName Name(string group, long first, long last) =>
            new(group, first, last, Epoch + first, Epoch + last, 1, IsBase: false);
    }

    [TestCase("redis-raft-1.tar.unfinished", 2, ExpectedResult = false)]
    [TestCase("redis-raft-1.tar.unfinished", 0, ExpectedResult = true)]
    [TestCase("notes.unfinished", 2, ExpectedResult = true)]
    public bool AnUpload_KeepsAllButAbandonedUploads(string name, int hours)
    {
        string path = Path.Combine(_directory, name);
        File.WriteAllText(path, "");
        File.SetLastWriteTimeUtc(path, DateTime.UtcNow.AddHours(-hours));
        new BackupDirectory(_directory).Put("next", _ => { }, _ => { });
        return File.Exists(path);
    }

    /// <summary>Without a backup, the first entries are needed for all later ones.</summary>
    [TestCase(1000, ExpectedResult = new long[] { 1, 2 })]
    [TestCase(60_000, ExpectedResult = new long[] { 1, 2, 3 })]
    public long[] ABackup_EvictsTheLastEntries_AndOnlyIfItThenFits(int size)
    {
        Simulation.SimulatedStore store = new() { Capacity = 60_000, ReportsSpace = true };
        for (int i = 1; i <= 3; i++)
            store.Files[$"{new ArchiveName("aaaaaaaa", i, i, i, i, 1, IsBase: false)}"] = new byte[20_000];

        ArchiveEviction.MakeSpace(store, new(default, [new(new string('a', 32), [], size)]),
            Simulation.SimulatedTools.Context.SnapshotCheck, _ => { }, default);
        return [.. store.Archive.Select(file => file.Last).Order()];
    }

    [Test]
    public void TheCheckpoint_SurvivesASnapshot_ButNotTheBootstrapOfAnotherCluster()
    {
        CommandContext context =
            new() { Table = new CommandTable(Array.Empty<Command>()) };
        ArchiveState state = new(context);
        state.Advance(LogPoint.Of(Entry(5)), isAfterGap: false);
        state.Advance(LogPoint.Of(Entry(9)), isAfterGap: true);
        state.Advance(LogPoint.Of(Entry(7)), isAfterGap: true);
        RdbExtras extras = [];
        state.Save(extras);

        ArchiveState restored = new(context);
        restored.Restore(extras);
        context.Step.BeginApply(new EntryPosition(2, 10), Epoch);
        restored.OnTermBegan();
        Assert.That(
            restored.Current, Is.EqualTo(new ArchiveCheckpoint(LogPoint.Of(Entry(9)), 1, Epoch + 5, Epoch + 9)));
        context.Step.BeginApply(new EntryPosition(1, 2), Epoch);
        restored.OnTermBegan();
        Assert.That(restored.Current, Is.EqualTo(ArchiveCheckpoint.None));

        RdbExtras damaged = [];
        damaged.Add("raft-archive", "1 2 x"u8.ToArray());
        Assert.That(() => restored.Restore(damaged), Throws.InstanceOf<FormatException>());
    }

    [TestCase("2026-07-31T14:03:00Z", 0)]
    [TestCase("2026-07-31T14:03:00.412Z", 412)]
    [TestCase("2026-07-31 14:03:00Z", 0)]
    [TestCase("2026-07-31 14:03:00 UTC", 0)]
    [TestCase("2026-07-31 14:03 ", 0)]
    [TestCase("2026-07-31T16:03:01+02:00", 1000)]
    [TestCase("20260731T140300Z", 0)]
    [TestCase("20260731T140300412Z", 412)]
    [TestCase("redis-raft-20260731T140300Z-139d2eae.tar", 0)]
    [TestCase("31 Jul 2026 14:03:00.412 UTC", 412)]
    [TestCase("31 Jul 2026 16:03:00 +02:00", 0)]
    public void ATime_IsTakenAsItIsPrintedOrTyped(string text, int milliseconds) =>
        Assert.That(RecoveryTarget.ParseTime(text), Is.EqualTo(Epoch + milliseconds));

    [Test]
    public void ATimeOfTheServersLog_IsLocal() => Assert.That(RecoveryTarget.ParseTime("31 Jul 2026 14:03:00.412"),
        Is.EqualTo(new DateTimeOffset(new DateTime(2026, 7, 31, 14, 3, 0, 412, DateTimeKind.Local))
            .ToUnixTimeMilliseconds()));

    private static LogEntry Entry(int index, long later = 0) =>
        new(new EntryId(1, index), EntryType.Application, Epoch + later + index, new[] { (byte)index });

    private static string Text(LogEntry entry) =>
        $"{entry.Id} {entry.Type} {entry.Time} {Convert.ToHexString(entry.Payload.Span)}";

    private static void AssertEveryByteIsChecked(byte[] whole, Action<Stream> read)
    {
        for (int i = 0; i < whole.Length; i++)
        {
            byte[] changed = [.. whole];
            changed[i] ^= 1;
            Assert.Throws<InvalidDataException>(() => read(new MemoryStream(changed)), $"byte {i} changed");
            Assert.Throws<InvalidDataException>(() => read(new MemoryStream(whole, 0, i)), $"cut after {i} bytes");
        }
    }

    private void Write(long term, int after, int through, long later = 0)
    {
        using ArchiveWriter writer =
            new(Store, GroupId, term, after == 0 ? default : LogPoint.Of(Entry(after, later)), default);
        for (int index = after + 1; index <= through; index++)
            writer.Add(Entry(index, later));

        writer.Flush();
    }

    private long[] Read(out List<string> problems)
    {
        using StoreHistory source = new(Store, default);
        return [.. new History([source]).Read(Group, 0, default(LogPoint), problems = []).Select(entry => entry.Index)];
    }
}
