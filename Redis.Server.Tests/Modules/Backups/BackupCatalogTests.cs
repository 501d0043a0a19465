using System.Formats.Tar;
using System.Text;
using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Which backup is restored and which are deleted, where several clusters and accidents have left theirs.</summary>
[TestFixture(true)]
[TestFixture(false)]
internal sealed class BackupCatalogTests(bool isAtomic)
{
    private MemoryStore _store = null!;
    private int _day;

    [SetUp]
    public void Clear() => (_store, _day) = (new MemoryStore(isAtomic), 0);

    [Test]
    public void EmptyBackupsOfANewCluster_DoNotHideTheLostOne([Values] bool isOld)
    {
        Add("a", isOld: isOld);
        string real = Add("a", isOld: isOld);
        Add("b", hasKeys: false, isOld: isOld);
        Assert.That(Choose(into: "b"), Is.EqualTo(real));
        Assert.That(Choose(into: ""), Is.EqualTo(real));
    }

    [Test]
    public void IfTheNewClusterHasKeysToo_TheOperatorChooses()
    {
        string lost = Add("a");
        string own = Add("b");
        Assert.That(() => Choose(into: "b"), Throws.InstanceOf<IOException>().With.Message.Contains(lost)
            .And.Message.Contains(own).And.Message.Contains("--cluster"));
        Assert.That(Choose(into: "b", cluster: Id('a')), Is.EqualTo(lost));
        Assert.That(Choose(into: "b", cluster: "bb"), Is.EqualTo(own));
        Assert.That(Choose(into: "b", cluster: "c"), Is.Null);
    }

    [Test]
    public void ACluster_GetsItsOwnBackupRatherThanANeighbours()
    {
        string own = Add("a");
        Add("b");
        Assert.That(Choose(into: "a"), Is.EqualTo(own));
        Assert.That(() => Choose(into: "c"), Throws.InstanceOf<IOException>());
    }

    [Test]
    public void ARestoredCluster_SucceedsItsOrigin_UnlessThatGoesOn()
    {
        Add("a");
        Add("b", hasKeys: false);
        string successor = Add("b", origin: 'a');
        Assert.That(Choose(into: "b"), Is.EqualTo(successor));
        Assert.That(Choose(into: "c"), Is.EqualTo(successor));

        Add("a");
        Add("b", origin: 'a');
        Assert.That(() => Choose(into: "c"), Throws.InstanceOf<IOException>());
    }

    [Test]
    public void ACopy_DoesNotSucceedAClusterThatHasArchivedSince()
    {
        Add("a");
        long later = BackupName.TimeOf(Add("b", origin: 'a'))!.Value + 5000;
        _store.Files[$"{new ArchiveName("aaaaaaaa", 1, 2, later, later, 1, IsBase: false)}"] = [];
        Assert.That(() => Choose(into: "c"), Throws.InstanceOf<IOException>().With.Message.Contains("--cluster"));
    }

    [Test]
    public void ABackupAfterFLUSHALL_IsNotRestoredUnasked()
    {
        string empty = Add("a", hasKeys: false);
        Assert.That(Choose(into: "a"), Is.EqualTo(empty), "there is nothing better");
        string full = Add("a");
        Add("a", hasKeys: false);
        Assert.That(() => Choose(into: "a"), Throws.InstanceOf<IOException>().With.Message.Contains(full));
    }

    [Test]
    public void OnlyTheClustersOwnBackups_AreDeletedAlsoAfterItsGroupsHaveChanged([Values] bool isOld)
    {
        string[] foreign = [Add("f", isOld: isOld), Add("f", isOld: isOld)];
        Add("b", isOld: isOld);
        Add("ab", isOld: isOld);
        string[] kept = [Add("ac", isOld: isOld), Add("c")];
        Prune(kept[1], 2);
        Assert.That(_store.Files.Keys, Is.EquivalentTo((string[])[.. foreign, .. kept]));
    }

    [Test]
    public void APartOfABackup_NeverCounts([Values] bool isOld)
    {
        string first = Add("a");
        string part = Add("a", isOld: isOld);
        _store.Files[part] = _store.Files[part][..^1600];
        if (!isAtomic && !isOld)
        {
            _store.Files[part + BackupName.Unfinished] = [];
            Assert.That(Choose(into: "a"), Is.EqualTo(first));
        }

        string second = Add("a");
        Prune(second, 2);
        Assert.That(_store.Files.Keys, Is.SupersetOf((string[])[first, second]));

        string third = Add("a");
        Prune(third, 2);
        Assert.That(_store.Files.Keys, Is.EquivalentTo((string[])[second, third]));
    }

    [Test]
    public void ABadBackup_DisplacesNeitherAGoodOneNorItsLog_AndGoesWhenItIsOld(
        [Values("damaged", "unloadable", "unreadable")] string fault)
    {
        string[] log = [.. Enumerable.Range(1, 3).Select(
            index => $"{new ArchiveName("aaaaaaaa", index, index, index, index, 1, IsBase: false)}")];
        Array.ForEach(log, file => _store.Files[file] = []);
        string good = Add("a");
        string bad = Add("a", isUnloadable: fault == "unloadable");
        Damage(bad, fault == "damaged");
        _store.Unreadable = fault == "unreadable" ? bad : "";
        string written = Add("a");
        Prune(written, 2, failures: fault == "unreadable" && isAtomic ? 0 : 1);
        Assert.That(_store.Files.Keys, Is.EquivalentTo((string[])[good, bad, written, .. log[1..]]));

        string next = Add("a");
        Prune(next, 2);
        Assert.That(_store.Files.Keys.Where(BackupName.IsBackup), Is.EquivalentTo((string[])[written, next]));
    }

    /// <summary>From the oldest backup on: c is cold, g good, d damaged, f cold and foreign, w just written.</summary>
    [TestCase("cccw", 2, ExpectedResult = "cccw")]
    [TestCase("ccccw", 2, ExpectedResult = "-cccw")]
    [TestCase("ccccccgw", 3, ExpectedResult = "--ccccgw")]
    [TestCase("gccccw", 2, ExpectedResult = "g-cccw")]
    [TestCase("cccdw", 2, ExpectedResult = "cccdw")]
    [TestCase("fccfcw", 2, ExpectedResult = "fccfcw")]
    [TestCase("wccccc", 2, ExpectedResult = "wccccc")]
    public string ABackupThatCannotBeFetched_GoesOnlyBeyondTwiceTheNumber(string kinds, int keep) =>
        PruneSeries(kinds, keep);

    [Test]
    public void BackupsThatCannotBeFetched_GoOldestFirst_UpToTheFirstFailure()
    {
        _store.Undeletable = "redis-raft-20260103T000000Z-aaaaaaaa.tar";
        Assert.That(PruneSeries("ccccccw", 2), Is.EqualTo("-cccccw"));
    }

    [TestCase("ccw", ExpectedResult = new long[] { 1, 2, 9 })]
    [TestCase("cccw", ExpectedResult = new long[] { 2, 9 })]
    public long[] TheArchive_IsPrunedToTheOldestBackupThatCannotBeFetched(string kinds)
    {
        foreach (int day in (int[])[1, 2, 9])
        {
            long noon = new DateTimeOffset(2026, 1, day, 12, 0, 0, TimeSpan.Zero).ToUnixTimeMilliseconds();
            _store.Files[$"{new ArchiveName("aaaaaaaa", day, day, noon, noon, 1, IsBase: false)}"] = [];
        }

        PruneSeries(kinds, 2);
        return [.. new BackupCatalog(_store).Archive.Select(file => file.Last)];
    }

    /// <summary>Backup 0 is the oldest of 14.</summary>
    [TestCase(1, ExpectedResult = true)]
    [TestCase(2, ExpectedResult = false)]
    [TestCase(4, ExpectedResult = true)]
    public bool OfALongSeries_TheNewestTenAndTheOldestAreChecked(int damaged)
    {
        string[] names = [.. Enumerable.Range(0, 14).Select(_ => Add("a"))];
        Damage(names[damaged]);
        new BackupCatalog(_store).Prune(names[^1], BackupArchive.Read(new MemoryStream(_store.Files[names[^1]])), 13,
            new BackupCheck(SimulatedTools.Context.SnapshotCheck, default), _ => { });
        return _store.Files.ContainsKey(names[0]);
    }

    [Test]
    public void ABackupWithOneBadGroup_DisplacesNoGoodOne([Values('a', 'b', 'c')] char bad)
    {
        string[] names = [Add("abc"), Add("abc", keysIn: bad, isUnloadable: true), Add("abc")];

        Prune(names[^1], 2, failures: 1);

        Assert.That(_store.Files.Keys, Is.SupersetOf(names));
    }

    [Test]
    public void AFailedBackup_IsListedAsSuch_IsNoPredecessor_AndItsMarkerGoesWithIt()
    {
        string[] names = [Add("a"), Add("a", isUnloadable: true), Add("a")];
        _store.Files[names[1] + BackupName.Failed] = [];
        Assert.That(new BackupCatalog(_store).Lines().Single(line => line.Contains("failed")),
            Does.StartWith(names[1]));
        Assert.That(new BackupCatalog(_store).FindPrevious(names[2]), Is.EqualTo(names[0]));

        _store.Files.Remove(names[1]);
        Prune(names[2], 2);
        Assert.That(_store.Files.Keys, Is.EquivalentTo((string[])[names[0], names[2]]));
    }

    [Test]
    public void TheBackupJustWritten_StaysBesideThoseOfAClockThatWasAhead()
    {
        string written = Add("a");
        Add("a");
        Prune(written, 1);
        Assert.That(_store.Files.Keys, Is.EquivalentTo((string[])[written]));
    }

    [Test]
    public void ABackupWhoseClusterCannotBeAskedFor_Stays()
    {
        string locked = _store.Unreadable = Add("f", isOld: true);
        string written = Add("a");
        Prune(written, 1);
        Assert.That(_store.Files.Keys, Is.EquivalentTo((string[])[locked, written]));
    }

    [Test]
    public void OnlyTheClustersOwnOldMarkers_AreDeleted([Values] bool isWrittenListed)
    {
        string[] names = [Add("a"), Add("f"), Add("a"), Add("a")];
        _store.Unlisted = isWrittenListed ? null : names[2];
        foreach (string upload in names.Except([names[2]]))
        {
            _store.Files.Remove(upload);
            _store.Files[upload + BackupName.Unfinished] = [];
        }

        Prune(names[2], 1);

        Assert.That(names.Select(name => _store.Files.ContainsKey(name + BackupName.Unfinished)),
            Is.EqualTo(new[] { isAtomic, true, false, true }));
    }

    [Test]
    public void TheList_HasClusterTimeAndState()
    {
        Add("ab", isOld: true);
        Add("c", hasKeys: false);
        _store.Files[Add("c")] = [1, 2, 3];
        Assert.That(new BackupCatalog(_store).Lines().Skip(1).Select(line => string.Join(' ',
            line.Split(' ', StringSplitOptions.RemoveEmptyEntries).Where(word => !word.EndsWith('B')))), Is.EqualTo((string[])
        [
            "redis-raft-20260104T000000Z-cccccccc.tar cccccccc unreadable: this is not a backup, or its beginning is damaged",
            "redis-raft-20260103T000000Z-cccccccc.tar cccccccc 2026-01-03 00:00:00 UTC 1 no keys",
            "redis-raft-20260102T000000Z.tar aaaaaaaa 2026-01-02 00:00:00 UTC 2",
        ]));
    }

    [Test]
    public void ADamagedBackup_IsNotSkippedInSilence_AndItsPredecessorIsOfItsCluster()
    {
        Assert.That(Choose(into: "a"), Is.Null);
        string[] names = [Add("a"), Add("f"), Add("a")];
        _store.Files[names[2]] = [1, 2, 3];

        Assert.That(Choose(into: "a", cluster: "a"), Is.EqualTo(names[2]));
        Assert.That(names.Append("other").Select(new BackupCatalog(_store).FindPrevious),
            Is.EqualTo(new[] { null, null, names[0], null }));
    }

    [TestCase("changes", "PING", ExpectedResult = false)]
    [TestCase("changes", "SET a 1; DEL a; XGROUP CREATE changes g 0; XREADGROUP GROUP g c STREAMS changes >",
        ExpectedResult = false)]
    [TestCase("changes", "SET a 1", ExpectedResult = true)]
    [TestCase("changes", "SET a 1; MOVE a 3", ExpectedResult = true)]
    [TestCase("changes", "COPY changes changes DB 3", ExpectedResult = true)]
    [TestCase("changes", "SET changes mine", ExpectedResult = true)]
    [TestCase("changes", "PEXPIRE changes 100000", ExpectedResult = false)]
    [TestCase("\"\"", "XADD changes * a 1", ExpectedResult = true)]
    [LongInGate(DefaultCases = 2)]
    public bool ABackup_HasKeys_ExactlyIfARestoreIntoItsClusterNeedsReplace(string stream, string requests)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        using SimulatedClient client = cluster[1].Connect();
        client.Pipeline([$"CONFIG SET change-stream {stream}", .. requests.Split("; ")]);
        cluster[1].Compact();
        using MemoryStream file = new(cluster[1].ReadSnapshot()), archive = new();
        BackupContents contents = new(DateTimeOffset.UnixEpoch, [new BackedUpGroup(Id('a'), ["0"], file.Length)]);
        BackupArchive.Write(archive, contents, [file]);
        archive.Position = 0;

        bool hasKeys = BackupArchive.ReadSummary(archive).HasKeys;
        Assert.That(client.Call("RAFT.RESTORE BEGIN").Contains("keys", StringComparison.Ordinal), Is.EqualTo(hasKeys));
        return hasKeys;
    }

    [Test]
    public void KeysInTheFirstGroupOnly_AreKeys()
    {
        Add("a");
        string newest = Add("ab", keysIn: 'a');
        Assert.That(Choose(into: "a"), Is.EqualTo(newest));
    }

    [TestCase("ba", false, ExpectedResult = "a3 f1")]
    [TestCase("ab", false, ExpectedResult = "a3 f1")]
    [TestCase("ab", true, ExpectedResult = "a1 a2 a3 b1 f1")]
    public string TheArchiveOfTheClusterAndItsFormerGroups_IsPruned_UpToTheFirstFailure(string former, bool fails)
    {
        string[] files = [.. "a1 a2 a3 b1 f1".Split(' ').Select(file =>
            $"{new ArchiveName(new string(file[0], 8), file[1] - '0', file[1] - '0', 1, 1, 1, IsBase: false)}")];
        Array.ForEach(files, file => _store.Files[file] = []);
        _store.Undeletable = fails ? files[0] : null;
        Add(former);
        Prune(Add("a"), 1, failures: fails ? 1 : 0);
        return string.Join(' ', new BackupCatalog(_store).Archive.Select(file => $"{file.Group[0]}{file.Last}"));
    }

    [TestCase(1, ExpectedResult = "4 5")]
    [TestCase(2, ExpectedResult = "3 4 5")]
    [TestCase(3, ExpectedResult = "2 3 4 5")]
    [TestCase(4, ExpectedResult = "1 2 3 4 5")]
    public string TheArchive_IsPrunedToTheOldestKeptBackup_OnceThereAreEnough(int keep)
    {
        for (int index = 1; index <= 5; index++)
            _store.Files[$"{new ArchiveName("aaaaaaaa", index, index, index, index, 1, IsBase: false)}"] = [];

        string[] backups = [Add("a"), Add("a"), Add("a")];
        Prune(backups[2], keep);
        Assert.That(_store.Files.Keys.Where(BackupName.IsBackup), Is.EquivalentTo(backups.TakeLast(keep)));
        return string.Join(' ', new BackupCatalog(_store).Archive.Select(file => file.Last));
    }

    [TestCase(2, ExpectedResult = true)]
    [TestCase(1, ExpectedResult = false)]
    public bool AnUploadInProgress_StaysWhileItIsAmongTheNewest(int keep)
    {
        string part = Add("a");
        (_store.Files[part], _store.Files[part + BackupName.Unfinished]) = ([1, 2, 3], []);
        Prune(Add("a"), keep);
        return _store.Files.ContainsKey(part);
    }

    [Test]
    public void APartThatCannotBeDeleted_KeepsItsMarker()
    {
        string part = _store.Undeletable = Add("a");
        _store.Files[part + BackupName.Unfinished] = [];
        Prune(Add("a"), 1, failures: 1);
        Assert.That(_store.Files, Does.ContainKey(part + BackupName.Unfinished));
    }

    [Test]
    public void ARenamedBackup_IsKnownByItsManifest([Values("copy", "Z-COPYCOPY", "Z-abc", "x-aaaaaaaa")] string name)
    {
        string original = Add("f"), renamed = $"redis-raft-{name}.tar";
        _store.Files[renamed] = _store.Files[original];
        StoredBackup backup = new(_store, renamed, isMarked: false);
        Assert.That(backup.NamedGroup, Is.Null);
        Assert.That(backup.Time, Is.EqualTo(BackupName.TimeOf(original)));
    }

    [Test]
    public void AListingThatFailsTwice_IsRepeated()
    {
        string name = Add("a");
        _store.FailingListings = 2;
        Assert.That(new RetryingStore(_store, 5, (_, _) => { }, default).List(Enumerable.ToList),
            Is.EqualTo(new[] { name }));
    }

    private string PruneSeries(string kinds, int keep)
    {
        string[] names = [.. kinds.Select(kind => Add(kind == 'f' ? "f" : "a"))];
        _store.Cold.UnionWith(names.Where((_, i) => kinds[i] is 'c' or 'f'));
        foreach (string name in names.Where((_, i) => kinds[i] == 'd'))
            Damage(name);

        string written = names[kinds.IndexOf('w', StringComparison.Ordinal)];
        new BackupCatalog(_store).Prune(written, BackupArchive.Read(new MemoryStream(_store.Files[written])), keep,
            new BackupCheck(SimulatedTools.Context.SnapshotCheck, default), _ => { });
        return string.Concat(names.Select((name, i) => _store.Files.ContainsKey(name) ? kinds[i] : '-'));
    }

    private static string Id(char group) => new(group, 32);

    /// <summary>Changes the value of the key.</summary>
    private void Damage(string name, bool isDamaged = true)
    {
        if (isDamaged)
            _store.Files[name][_store.Files[name].AsSpan().IndexOf("k\u0001v"u8) + 2] ^= 1;
    }

    private string? Choose(string into, string cluster = "") =>
        new BackupCatalog(_store).Choose(cluster, () => into.Select(Id), _ => { });

    private void Prune(string written, int keep, int failures = 0)
    {
        List<string> lines = [];
        new BackupCatalog(_store).Prune(written, BackupArchive.Read(new MemoryStream(_store.Files[written])), keep,
            new BackupCheck(SimulatedTools.Context.SnapshotCheck, default), lines.Add);
        Assert.That(lines, Has.Count.EqualTo(failures));
    }

    /// <summary>Adds a backup, a day after the last one. Only one group has a key.</summary>
    /// <param name="groups">A letter for each.</param>
    /// <param name="hasKeys">Whether it has that key.</param>
    /// <param name="origin">The group that the cluster was restored from.</param>
    /// <param name="isOld">Whether it has name and format of release 0.2.0.</param>
    /// <param name="keysIn">The group with the key; by default the last.</param>
    /// <param name="isUnloadable">Whether it has a bad key instead.</param>
    private string Add(string groups, bool hasKeys = true, char? origin = null, bool isOld = false, char? keysIn = null,
        bool isUnloadable = false)
    {
        DateTimeOffset time = new DateTimeOffset(2026, 1, 1, 0, 0, 0, TimeSpan.Zero).AddDays(++_day);
        MemoryStream[] files = [.. groups.Select(one => new MemoryStream(isUnloadable && one == (keysIn ?? one)
            ? BadSnapshots.Create(one, _day, _day) : RdbFileOf(hasKeys && one == (keysIn ?? groups[^1]), origin)))];
        BackupContents contents =
            new(time, [.. groups.Select((group, i) => new BackedUpGroup(Id(group), [$"{i}"], files[i].Length))]);
        using MemoryStream archive = new();
        if (isOld)
            WriteOld(archive, contents, files);
        else
            BackupArchive.Write(archive, contents, files);

        string name = BackupName.Create(time, Id(groups[0]));
        name = isOld ? name[..name.LastIndexOf('-')] + BackupName.Extension : name;
        _store.Files[name] = archive.ToArray();
        return name;
    }

    private static void WriteOld(Stream archive, BackupContents contents, MemoryStream[] files)
    {
        using TarWriter writer = new(archive, leaveOpen: true);
        string json = Encoding.UTF8.GetString(contents.ToJson()).Replace("\"checksum\": \"sha256\",", "", StringComparison.Ordinal);
        Write(BackupContents.FileName, new MemoryStream(Encoding.UTF8.GetBytes(json)));
        foreach ((BackedUpGroup group, MemoryStream file) in contents.Groups.Zip(files))
            Write(group.FileName, file);

        void Write(string name, Stream data) =>
            writer.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, name) { DataStream = data });
    }

    private byte[] RdbFileOf(bool hasKey, char? origin)
    {
        using RdbOutput output = new(compress: false);
        RdbExtras extras = [];
        long time = new DateTimeOffset(2026, 1, 1, 0, 0, 0, TimeSpan.Zero).AddDays(_day).ToUnixTimeMilliseconds();
        new SnapshotFields(new EntryId(1, _day), time, Id('0'), ClusterConfiguration.Empty).AddTo(extras);
        if (origin is { } group)
            extras.Add("raft-backup-origins", Encoding.ASCII.GetBytes(Id(group)));

        RdbFile.WriteHeader(output, extras);
        if (hasKey)
        {
            RdbFile.WriteDatabase(output, 0);
            output.Raw("\0\u0001k\u0001v"u8);
        }

        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        return output.Written.ToArray();
    }

    private sealed class MemoryStore(bool isAtomic) : IBackupStore
    {
        public Dictionary<string, byte[]> Files { get; } = [];

        public string Unreadable { get; set; } = "";

        public HashSet<string> Cold { get; } = [];

        public string? Undeletable { get; set; }

        /// <summary>A file that listings lack, as in an eventually consistent store.</summary>
        public string? Unlisted { get; set; }

        public int FailingListings { get; set; }

        public bool IsAtomic => isAtomic;

        public T List<T>(Func<IEnumerable<string>, T> read) => FailingListings-- > 0
            ? throw new TransferException("connection reset") : read(Files.Keys.Where(name => name != Unlisted));

        public void Put(string name, Action<Stream> write, Action<Stream> check) => throw new NotSupportedException();

        public void Read(string name, Action<Stream> read)
        {
            if (name == Unreadable || Cold.Contains(name))
                throw new IOException("access denied");

            using MemoryStream file = new(Files[name]);
            using HashingStream pipe = new(file); // cannot seek
            read(isAtomic ? file : pipe);
        }

        public void ReadStart(string name, Action<Stream> read) => Read(name, read);

        public void Delete(string name) =>
            Files.Remove(name == Undeletable ? throw new IOException("access denied") : name);
    }
}
