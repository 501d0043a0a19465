using System.Globalization;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Rdb;

/// <summary>Streams that earlier releases wrote into snapshots, and could not load.</summary>
internal sealed class StreamRepairTests
{
    private const int Before = GroupVersion.WholeSnapshots - 1;

    private static readonly string[] LowerLastId =
    [
        "XADD s 1000-0 f v", "XADD s 1001-0 f v", "XDEL s 1001-0", "XTRIM s MINID 1001",
        "XSETID s 1001-0 MAXDELETEDID 0-1", "XSETID s 1-0",
    ];

    private static readonly string[] LowerLastIdBehindAnEntry =
        ["XADD s 1-0 f v", "XADD s 1000-0 f v", "XDEL s 1000-0", "XSETID s 1000-0 MAXDELETEDID 0-1", "XSETID s 1-0"];

    private readonly List<string> _warnings = [];

    [SetUp]
    public void ForgetWarnings() => _warnings.Clear();

    [TestCase("2 3", "ann 2 3 1", "2 ann, 3 ann", TestName = "An id that the group lacks")]
    [TestCase("2 3", "ann 2 3 2", "2 ann, 3 ann", TestName = "An id twice at one consumer")]
    [TestCase("1 2 3", "ann 1 3 2; bob 2", "1 ann, 2 bob, 3 ann", TestName = "A leftover before the owner")]
    [TestCase("1 2 3", "ann 2; bob 1 3 2", "1 bob, 2 ann, 3 bob", TestName = "A leftover after the owner")]
    [TestCase("1 2 1", "ann 1 2", "1 ann, 2 ann", TestName = "An id twice in the group")]
    [TestCase("2 3 1", "ann 2; bob 2 3", "1 bob, 2 ann, 3 bob", TestName = "An id that was written as its successor")]
    [TestCase("1 2", "ann 2; bob", "1 ann, 2 ann", TestName = "An id without a consumer")]
    [TestCase("1", "", "1 ", TestName = "A group without consumers")]
    public void PendingLists_FollowTheGroup_InASnapshotOnly(string pending, string consumers, string expected)
    {
        byte[] value = StreamWith(pending, consumers);
        StreamGroup group = Load(SnapshotWith(value)).Groups[0];

        List<string> owners = [];
        for (StreamGroup.PendingCursor at = group.Pending(StreamId.Min, StreamId.Max); at.MoveNext();)
            owners.Add($"{at.Current.Id.Milliseconds} {Encoding.ASCII.GetString(at.Current.ConsumerName)}");
        Assert.That(string.Join(", ", owners), Is.EqualTo(expected));
        Assert.That(group.Consumers.Sum(one => one.PendingCount) + group.ReleasedCount, Is.EqualTo(owners.Count));
        Assert.That(_warnings, Has.One.Contains("key 's' in database 0"));

        Assert.That(CanRestore(value), Is.False);
        Assert.That(() => Load(SnapshotWith(value), Before), Throws.InstanceOf<RdbFormatException>(),
            "Earlier members refuse such a backup.");
    }

    [Test]
    public void IdsThatAreOnlyOutOfOrder_NeedNoRepair()
    {
        byte[] value = StreamWith("2 3 1", "ann 2 3 1");

        Assert.That(Load(SnapshotWith(value)).Groups[0].Consumers[0].PendingCount, Is.EqualTo(3));
        Assert.That(_warnings, Is.Empty);
        Assert.That(CanRestore(value));
    }

    [Test]
    public void EmptyNodes_Load_AndAllMembersRemoveThemAtTheSameEntry([Values(Before - 1, Before)] int former)
    {
        using EngineGroup group = new(former);
        group.Run([.. LowerLastId, "XGROUP CREATE s g 0", .. Add(2, 120)]);
        group.Run("XREADGROUP GROUP g c COUNT 110 STREAMS s >");
        group.Load(group.Save());
        group.Run([.. Add(122, 1000), "XREADGROUP GROUP g c COUNT 1 STREAMS s >"]);
        group.Load(group.Save());
        Assert.That(Load(group.Save()).Count, Is.EqualTo(1120));
        Assert.That(_warnings, Has.One.Contains("empty blocks"));
        Assert.That(group.Digests, Has.Exactly(1).Items);
        Assert.That(DumpPayload.TryRead(group.Run("DUMP s").Text, new DataOptions(), out _), Is.False);

        group.Raise(GroupVersion.WholeSnapshots);

        Assert.That(group.Engines.Select(engine => engine.Context.Budget.UsedBytes).Distinct(), Has.Exactly(1).Items);
        Assert.That(group.Run("XRANGE s 105 114").Elements, Has.Length.EqualTo(10));
        AssertIsSound(group, entries: 1120);
    }

    [Test]
    public void EmptyNodesOfABackup_AreRemovedWhenItIsRestored()
    {
        using EngineGroup group = new(Before);
        group.Run([.. LowerLastId, .. Add(2, 120)]);

        StreamValue restored = Load(group.Save(), GroupVersion.WholeSnapshots, restoresLayout: false);

        Assert.That((restored.Count, restored.NodeCount, restored.EntriesAdded), Is.EqualTo((120, 2, 122L)));
        Assert.That(restored.Contains(new StreamId(105, 0)));
        Assert.That(_warnings, Has.One.Contains("empty blocks"));
    }

    [Test]
    public void ALowerLastId_MakesNoEmptyNode()
    {
        using EngineGroup group = new(GroupVersion.WholeSnapshots);
        group.Run([.. LowerLastId, .. Add(2, 120)]);

        Assert.That(group.Run("XRANGE s 5 14").Elements, Has.Length.EqualTo(10));
        AssertIsSound(group, entries: 120);
    }

    [Test]
    public void ARestoredNodeWithEntriesBelowItsId_GetsNoEmptyNodeBeforeIt()
    {
        using EngineGroup earlier = new(Before);
        byte[] payload = earlier.Run([.. LowerLastId, .. Add(2, 10), "DUMP s"]).Text;
        using EngineGroup group = new(GroupVersion.WholeSnapshots);

        group.Run([$"RESTORE s 0 {Request.Quote(payload)}", .. Add(12, 110)]);

        AssertIsSound(group, entries: 120);
    }

    [TestCase(GroupVersion.AscendingStreamIds, 0, 3)]
    [TestCase(Before, 0, 3)]
    [TestCase(Before, 3, 0)]
    [TestCase(Before, 120, 0)]
    public void ADeletedEntryAboveALowerLastId_HidesNoLaterEntry(int version, int beforeRaise, int afterRaise)
    {
        using EngineGroup group = new(version);
        group.Run([.. LowerLastIdBehindAnEntry, .. Add(2, beforeRaise)]);
        group.Load(group.Save());
        if (version == Before)
        {
            Assert.That(group.Run("XDEL s 2-0").AsString, Is.EqualTo("0"), "Members of 0.9.0 do not find it either.");
            group.Raise(GroupVersion.AscendingStreamIds);
        }

        group.Run([.. Add(2 + beforeRaise, afterRaise), "XGROUP CREATE s g 0"]);

        Assert.That(group.Run("XRANGE s 1 3").Elements, Has.Length.EqualTo(3));
        Assert.That(group.Run("XCLAIM s g c 0 2-0 FORCE JUSTID").Elements, Has.Length.EqualTo(1));
        Assert.That(group.Run("XDEL s 3-0").AsString, Is.EqualTo("1"));
        AssertIsSound(group, entries: beforeRaise + afterRaise);
    }

    [Test]
    public void ADeletedEntryThatArrivesOutOfOrder_HidesNoLaterEntry([Values(3, 250)] int later)
    {
        using EngineGroup earlier = new(Before);
        earlier.Run([.. LowerLastIdBehindAnEntry, .. Add(2, later), $"XADD s {2 + later}-0 other 007 g -1"]);
        string restore = $"RESTORE s 0 {Request.Quote(earlier.Run("DUMP s").Text)} REPLACE";
        using EngineGroup group = new(GroupVersion.AscendingStreamIds);

        earlier.Run(restore);
        group.Run(restore);

        Assert.That(group.Run("XRANGE s 1 3").Elements, Has.Length.EqualTo(3));
        Assert.That(group.Run("XREVRANGE s + -").ToString(), Is.EqualTo(earlier.Run("XREVRANGE s + -").ToString()));
        AssertIsSound(group, entries: later + 2);
        StreamValue ofBackup = Load(earlier.Save(), GroupVersion.AscendingStreamIds, restoresLayout: false);
        Assert.That(ofBackup.Contains(new StreamId(2, 0)));

        Assert.That(earlier.Run("XRANGE s 1 3").Elements, Has.Length.EqualTo(1), "As on members of 0.9.0");
        Assert.That(Load(earlier.Save()).Contains(new StreamId(2, 0)), Is.False, "As on members that did not restart");
    }

    [Test]
    public void AGroup_ReadsOn_WhenALowerLastIdHasMovedTheEntries()
    {
        using EngineGroup group = new(GroupVersion.AscendingStreamIds);
        group.Run([.. Add(1, 5), "XADD s 1000-0 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 3 STREAMS s >",
            "XDEL s 1-0 1000-0", "XSETID s 1000-0 MAXDELETEDID 0-1", "XSETID s 5-0", .. Add(6, 1)]);

        group.Run("XREADGROUP GROUP g other STREAMS s >");

        Assert.That(group.Run("XPENDING s g - + 10 other").Elements.Select(entry => entry.Elements[0].AsString),
            Is.EqualTo(["4-0", "5-0", "6-0"]));
        AssertIsSound(group, entries: 5);
    }

    private static IEnumerable<string> Add(int first, int count) =>
        Enumerable.Range(first, count).Select(id => $"XADD s {id}-0 f v");

    /// <summary>A stream without entries. Each consumer is given as its name and its ids.</summary>
    private static byte[] StreamWith(string pending, string consumers)
    {
        using RdbOutput output = new(compress: false);
        output.Raw([0, 0, 9, 0, 0, 0, 0, 0, 9, 1]); // no node, the ids and counts of the stream, one group
        output.String("g"u8);
        output.Raw([9, 0, 9]);
        output.Length((ulong)pending.Split(' ').Length);
        foreach (string id in pending.Split(' '))
        {
            WriteId(id);
            output.Int64LittleEndian(1000);
            output.Length(1);
        }

        string[] lists = consumers.Split("; ", StringSplitOptions.RemoveEmptyEntries);
        output.Length((ulong)lists.Length);
        foreach (string[] words in lists.Select(list => list.Split(' ')))
        {
            output.String(Encoding.ASCII.GetBytes(words[0]));
            output.Int64LittleEndian(1000);
            output.Length((ulong)words.Length - 1);
            Array.ForEach(words[1..], WriteId);
        }

        return output.Written.ToArray();

        void WriteId(string id) =>
            StreamRdb.WriteRaw(output, new StreamId(ulong.Parse(id, CultureInfo.InvariantCulture), 0));
    }

    private static byte[] SnapshotWith(byte[] stream)
    {
        using RdbOutput output = new(compress: false);
        RdbFile.WriteHeader(output, [], time: 0, usedMemory: 0);
        RdbFile.WriteKey(output, "s"u8, RdbType.StreamListPacks2, expiry: -1);
        output.Raw(stream);
        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        return output.Written.ToArray();
    }

    private static bool CanRestore(byte[] stream)
    {
        using RdbOutput output = new(compress: false);
        output.Byte((byte)RdbType.StreamListPacks2);
        output.Raw(stream);
        output.EndPayload();
        return DumpPayload.TryRead(output.Written, new DataOptions(), out _);
    }

    private void AssertIsSound(EngineGroup group, int entries)
    {
        _warnings.Clear();
        Assert.That(Load(group.Save()).Count, Is.EqualTo(entries));
        Assert.That(_warnings, Is.Empty);
        Assert.That(group.Run("XRANGE s - +").Elements, Has.Length.EqualTo(entries));
        Assert.That(DumpPayload.TryRead(group.Run("DUMP s").Text, new DataOptions(), out _));
    }

    private StreamValue Load(byte[] snapshot, int version = GroupVersion.Newest, bool restoresLayout = true)
    {
        using MemoryStream file = new(snapshot);
        Databases loaded = new();
        new RdbReader(file, new DataOptions())
        {
            GroupVersion = version,
            RestoresLayout = restoresLayout,
            Repaired = _warnings.Add,
        }.Load(loaded);
        return (StreamValue)loaded[0].Peek("s"u8).Object!;
    }
}
