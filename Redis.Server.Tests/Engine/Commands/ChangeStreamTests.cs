using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Changes;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Effects;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Protocol;
using Redis.Server.Snapshots;

namespace Redis.Server.Tests.Engine.Commands;

/// <summary>The rows of the table in docs/changes.md, on one engine.</summary>
internal sealed class ChangeStreamTests
{
    private const string ManyEvents = "EVAL \"for i = 1, 600 do redis.call('INCR', 'counter') end\" 0";

    private static readonly ChangeStreamOptions On = new("changes");

    private LocalExecutor _node = null!;
    private StreamId _last;

    private ChangeStream Changes => _node.Context.State.Changes;

    private StreamValue Stream => (StreamValue)_node.Keyspace.Peek("changes"u8).Object!;

    [SetUp]
    public void Start()
    {
        (_node, _last) = (new LocalExecutor(), default);
        Configure(On);
        Assert.That(Follow(), Is.EqualTo("reset start"));
    }

    [TearDown]
    public void Stop() => _node.Dispose();

    [TestCase("SET a 1; GET a; GET b; DEL b; SETNX a 2; DEL a", "0 a set, 0 a del")]
    [TestCase("RPUSH l x; RENAME l m; LPOP m", "0 l rpush, 0 l rename_from, 0 m rename_to, 0 m lpop, 0 m del")]
    [TestCase("SET a 1; MOVE a 3", "0 a set, 0 a move_from, 3 a move_to")]
    [TestCase("SET \"\" 1; SET 007 1; SET 7 1", "0  set, 0 007 set, 0 7 set")]
    [TestCase("EVAL \"redis.call('SET', 'a', 1) redis.call('INCR', 'b') error()\" 0", "0 a set, 0 b incrby")]
    [TestCase("XGROUP CREATE changes g 0; XREADGROUP GROUP g c STREAMS changes >; XTRIM changes MAXLEN 0", "")]
    [TestCase("SET a 1; COPY a changes DB 1", "0 a set, 1 changes copy_to")]
    [TestCase("SWAPDB 1 1; SWAPDB 1 2", "reset swapdb")]
    [TestCase("SWAPDB 0 1; SET a 1", "reset swapdb, 0 a set")]
    [TestCase("FLUSHALL", "reset flush")]
    [TestCase("SET a 1; FLUSHDB; SET b 1", "gap, reset flush, 0 b set")]
    [TestCase("EVAL \"redis.call('SET', 'a', 1) redis.call('FLUSHALL') redis.call('SET', 'b', 1)\" 0",
        "0 a set, reset flush, 0 b set")]
    [TestCase("DEL changes", "reset stream")]
    [TestCase("RENAME changes old", "0 old rename_to, reset stream")]
    [TestCase("SET a 1; XTRIM changes MAXLEN 0; SET b 1", "gap, 0 b set")]
    [TestCase("SET changes mine; SET a 1; DEL changes; SET b 1", "reset stream, 0 b set")]
    [TestCase("XSETID changes 99999999999999-99; SET a 1", "reset stream, 0 a set")]
    public void Requests_LeaveTheseEvents(string requests, string events)
    {
        Run(requests.Split("; "));

        Assert.That(Follow(), Is.EqualTo(events));
    }

    [Test]
    public void Expiries_AreRecorded_AlsoOfFieldsAndOnAccess()
    {
        Configure(On with { Events = EventClass.Expired | EventClass.Hash });
        Run("SET a 1 PX 10", "SET b 1 PX 20", "HSETEX h PX 30 FIELDS 1 f v");
        _ = Follow();
        _node.Now += 25;
        Run("INCR b");
        _node.Tick(_node.Now + 10);

        Assert.That(Follow(), Is.EqualTo("0 b expired, 0 a expired, 0 h hexpired"));
    }

    [TestCase("HSET h g v", "0 h hexpired, 0 h hset")]
    [TestCase("DEL h", "0 h hexpired")]
    [TestCase("SET h v", "0 h hexpired")]
    public void TheExpiryOfALastField_IsRecorded_AlsoIfAWriteFindsItFirst(string request, string events)
    {
        Configure(On with { Events = EventClass.Hash });
        Run("HSETEX h PX 10 FIELDS 1 f v");
        _ = Follow();
        _node.Now += 20;
        Run(request);

        Assert.That(Follow(), Is.EqualTo(events));
    }

    [Test]
    public void AChangedSelection_IsAReset_ButAChangedLengthIsNot()
    {
        ChangeStreamOptions some = On with { Events = EventClass.New | EventClass.Generic, Patterns = "user:* *:lock" };
        Configure(some);
        Configure(some with { MaxLength = 50 });
        Run("SET user:1 x", "SET other x", "SET a:lock x", "DEL other user:1");

        Assert.That(Follow(), Is.EqualTo("reset selection, 0 user:1 new, 0 a:lock new, 0 user:1 del"));
    }

    [Test]
    public void TurningItOff_EndsTheStreamWithAReset_AndTheNumbersContinueLater()
    {
        Configure(null);
        Run("SET a 1");
        Assert.That(Follow(), Is.EqualTo("reset stop"));
        Assert.That(_node.Databases.Observer, Is.Null);

        Run("DEL changes");
        _node.Now -= 5000;
        Configure(On);
        Assert.That(Follow(), Is.EqualTo("reset start"));
    }

    [Test]
    public void AnotherName_MovesTheRecording()
    {
        Configure(On with { Key = "other" });
        Run("SET a 1");

        Assert.That((Follow(), Follow("other")), Is.EqualTo(("reset stop", "reset start, 0 a set")));
    }

    [TestCase("SET changes mine", "GET changes", "mine")]
    [TestCase("XADD changes 18446744073709551615-5 a b", "XLEN changes", "2")]
    public void AValueThatTakesNoEvents_IsKept_AndWritesGoOn(string request, string read, string value)
    {
        Run(request);

        Assert.That(Run("SET a 1").AsString, Is.EqualTo("OK"));
        Assert.That((Changes.IsStalled, Run(read).AsString), Is.EqualTo((true, value)));
        Run("DEL changes");
        Assert.That((Changes.IsStalled, Follow()), Is.EqualTo((false, "reset stream")));
    }

    [Test]
    public void AStreamThatExpires_BeginsAgain()
    {
        Run("PEXPIRE changes 10");
        _node.Now += 20;
        Run("SET a 1");

        Assert.That(Follow(), Is.EqualTo("0 a set, reset stream"));
    }

    [Test]
    public void TheLength_IsKept_AndTrimmingLeavesAGap([Values(1, 10, 1000)] int length)
    {
        Configure(On with { MaxLength = length });
        Run("EVAL \"for i = 1, 8000 do redis.call('SET', 'key' .. i, 1) end\" 0");

        Assert.That(Stream.Count, Is.InRange(length, length * 101 / 100));
        Assert.That(Follow(), Does.StartWith("gap, 0 key").And.EndWith("0 key8000 set"));
    }

    [Test]
    public void AGroupThatAcknowledgesNothing_IsBounded_AndStillShowsWhatItHasLost()
    {
        Configure(On with { MaxLength = 100 });
        Run("XGROUP CREATE changes g $");
        StringBuilder effects = new();
        EffectStream.Of(_node.Context).EntryApplied += commands => effects.Append(Encoding.Latin1.GetString(commands));
        for (int round = 0; round < 15; round++)
        {
            _node.Database = 2;
            _node.Run(["MSET", .. Enumerable.Repeat("k", 2 * 100)]);
            _node.Database = 0;
            Run("XREADGROUP GROUP g c STREAMS changes >");
        }

        // The last read came after the last trimming.
        Assert.That(Stream.Groups[0].PendingCount, Is.EqualTo(1100 + 100));
        Assert.That(Run("XAUTOCLAIM changes g c 0 0 COUNT 5").Elements[2].Elements, Is.Not.Empty);

        // A Redis replica drops the same entries, and in database 0.
        string[] afterSelect = effects.ToString().Split("SELECT\r\n$1\r\n");
        Assert.That(afterSelect.Where(part => part[0] == '0').Sum(part => part.Split("XACK").Length - 1),
            Is.EqualTo(300 + 5));
    }

    [Test]
    public void TheManyEventsOfOneCommand_AreAnnounced_SoThatTheNodeMakesSpace()
    {
        string[] keys = [.. Enumerable.Range(0, 2000).Select(i => $"{i}{new string('k', 1000)}")];
        _node.Run(["MSET", .. keys.SelectMany(key => new[] { key, "1" })]);
        long announced = 0;
        ((LocalObservers)_node.Context.Observers).Allocating = bytes => announced += bytes;
        _node.Run(["DEL", .. keys]);

        Assert.That(announced, Is.GreaterThan(2_000_000));
    }

    [Test]
    public void ALongScript_AppendsItsEventsInOrder_BeforeItEnds()
    {
        Reply seen = Run(
            "EVAL \"for i = 1, 8000 do redis.call('SET', 'key' .. i, 1) end return redis.call('XLEN', 'changes')\" 0");

        Assert.That(seen.AsString, Has.Length.EqualTo(4));
        Assert.That(Follow().Split(", "), Is.EqualTo(Enumerable.Range(1, 8000).Select(i => $"0 key{i} set")));
    }

    [Test]
    public void TheEvents_TakeAnEighthOfMaxMemory_AndWhatCannotFitIsAReset()
    {
        Configure(On, new DataOptions { MaxMemory = 800_000 });
        for (int i = 0; i < 300; i++)
            Run($"SET {new string('k', 1000)} 1");

        Assert.That(Stream.CountedBytes, Is.InRange(90_000, 101_000));
        _ = Follow();
        Run($"SET {new string('k', 12_500)} 1", $"SET {new string('k', 12_501)} 1");
        Assert.That(Follow(), Is.EqualTo($"0 {new string('k', 12_500)} set, reset size"));

        _node.Run(["MSET", .. Enumerable.Repeat(new string('k', 1000), 2 * 200)]);
        Assert.That(Follow(), Does.StartWith("reset size, 0 kk"));
    }

    [Test]
    public void AboveMaxMemory_DeletionsAndExpiriesAreRecorded()
    {
        Run("SET a 1", "SET b 1 PX 10");
        _ = Follow();
        Configure(On, new DataOptions { MaxMemory = 1 });

        Assert.That(Run("SET c 1").AsString, Does.StartWith("OOM"));
        Run("DEL a");
        _node.Tick(_node.Now + 20);
        Assert.That(Follow(), Is.EqualTo("0 a del, 0 b expired"));
    }

    [Test]
    public void Eviction_IsRecorded_AndSparesOnlyTheStream([Values] bool isVolatile)
    {
        Run("SET a 1 EX 100", "COPY a changes DB 1", "EXPIRE changes 50");
        _ = Follow();
        Configure(On, new DataOptions
        {
            MaxMemory = 1,
            Eviction = isVolatile ? EvictionScope.Volatile : EvictionScope.AllKeys,
        });
        _node.Context.State.EntryKinds.Add(
            EntryPayload.Eviction, new EntryKind(payload => EvictionPayload.Apply(payload, _node.Context)));
        _node.ApplyPayload(EvictionPayload.Build(
            [new Victim(_node.Keyspace, 0), new Victim(_node.Keyspace, 1), new Victim(_node.Databases[1], 0)]));

        Assert.That(Follow(), Is.EqualTo("0 a evicted, 1 changes evicted"));
        Assert.That((_node.Budget.IsEvictionDue, _node.Budget.IsFull), Is.EqualTo((false, true)));
    }

    [TestCase("XADD changes 1-1 a b; XGROUP CREATE changes g 0; SET a 1", "0 a set")]
    [TestCase("RPUSH changes x; SET a 1; DEL changes; SET b 1", "reset stream, 0 b set")]
    [TestCase("SELECT 1; XADD changes 1-1 a b", "1 changes xadd")]
    [TestCase("RPUSH l x; RPOPLPUSH l changes; DEL changes", "reset stream")]
    [TestCase("XADD changes:eu 1-1 a b; SET a changes", "0 changes:eu xadd, 0 a set")]
    public void CommandsOfAnUpstreamRedis_AreRecorded_AndNeverFailOverTheStreamsKey(string commands, string events)
    {
        RunUpstream(commands);

        Assert.That(Follow(), Is.EqualTo(events));
    }

    [Test]
    public void AnUpstreamValueUnderTheStreamsName_SurvivesItsSecondWrite()
    {
        RunUpstream("RPUSH changes x; RPUSH changes y");

        Assert.That(Run("LLEN changes").AsString, Is.EqualTo("2"));
    }

    [TestCase("SET a 1")]
    [TestCase("SWAPDB 1 2")]
    [TestCase("DEL changes")]
    [TestCase("FLUSHALL")]
    [TestCase(ManyEvents)]
    [TestCase(null, Description = "a lower length")]
    public void ARunningSnapshot_HasTheStreamAsItWas(string? request)
    {
        Configure(On with { MaxLength = 500 });
        for (int round = 0; round < 2; round++)
        {
            Run(ManyEvents, ManyEvents);
            Digest before = Digest.Of(_node.Databases);
            SnapshotSink sink = new(long.MaxValue);
            using SnapshotView view = SnapshotView.Begin(_node.Databases, [], sink, compress: false);
            if (request is null)
                Configure(On with { MaxLength = 10 - round });
            else
                Run(request, request);

            Assert.That(DigestOf(view, sink), Is.EqualTo(before));
        }
    }

    [Test]
    public void TheNodesThatASnapshotHasYetToWrite_AreNotReused()
    {
        string events = $"EVAL \"for i = 1, 1500 do redis.call('SET', '{new string('k', 960)}', i) end\" 0";
        Configure(On with { MaxLength = 1500 });
        Run(events);
        AssertNodesAreReusable();
        Digest before = Digest.Of(_node.Databases);
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(_node.Databases, [], sink, compress: false);

        Run(events.Replace('k', 'n'));

        Assert.That(DigestOf(view, sink), Is.EqualTo(before));
    }

    [Test]
    public void TheNodesThatACopyShares_AreNotReused()
    {
        Configure(On with { MaxLength = 1000 });
        Run(ManyEvents, ManyEvents, "COPY changes copy");
        AssertNodesAreReusable();
        Run("XRANGE copy - +");
        byte[] before = _node.Writer.Written.ToArray();

        Run(ManyEvents.Replace("counter", "another", StringComparison.Ordinal), ManyEvents, "XRANGE copy - +");

        Assert.That(_node.Writer.Written.SequenceEqual(before));
    }

    [TestCase("DEL a", false)]
    [TestCase("EXPIRE changes 100", false)]
    [TestCase("SET a 1", true)]
    [TestCase("SET changes mine", true)]
    [TestCase("SET changes mine EX 100", true)]
    [TestCase("COPY changes changes DB 1", true)]
    public void ASnapshot_HasUserData_UnlessItsOnlyKeyIsTheStream(string request, bool expected)
    {
        Run(request);
        RdbExtras extras = [];
        new DataOptionsPart(_node.Context).Save(extras);
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(_node.Databases, extras, sink, compress: false);
        using MemoryStream file = Finish(view, sink);

        Assert.That(new RdbReader(file, new DataOptions()).FindUserData(), Is.EqualTo(expected));
    }

    [TestCase(RdbType.StreamListPacks)]
    [TestCase(RdbType.StreamListPacks2)]
    [TestCase(RdbType.StreamListPacks3)]
    [TestCase(RdbType.StreamListPacks4)]
    [TestCase(RdbType.StreamListPacks5)]
    public void AStreamInAnyFormat_IsUserData_OnlyUnderAnotherName(RdbType type)
    {
        Assert.That(UserData.Includes(_node.Options, 0, "changes"u8, type), Is.False);
        Assert.That(UserData.Includes(_node.Options, 0, "orders"u8, type));
    }

    [Test]
    public void ALoadedState_ReplacesAllOfTheEarlierOne(
        [Values("SET a 1", "SET changes mine", "EXPIRE changes 100")] string request)
    {
        Run(request);
        (bool, int) before = (Changes.IsStalled, Changes.CountPinned(EvictionScope.Volatile));
        RdbExtras saved = [];
        Changes.Save(saved);

        Changes.Restore([]);
        RdbExtras empty = [];
        Changes.Save(empty);
        Assert.That(empty, Is.Empty);
        Assert.That(Changes.CountPinned(EvictionScope.Volatile), Is.Zero);

        Changes.Restore(saved);
        Assert.That((Changes.IsStalled, Changes.CountPinned(EvictionScope.Volatile)), Is.EqualTo(before));
    }

    [Test]
    public void ALoadedState_TurnsTheStreamOffAndOn_AndNoEventIsRecordedTwice()
    {
        RdbExtras saved = [];
        Changes.Save(saved);
        foreach (ChangeStreamOptions? options in (ChangeStreamOptions?[])[On with { Patterns = "b" }, null, On, On])
        {
            _node.Options = _node.Options with { ChangeStream = options };
            Changes.Restore(saved);
            Assert.That(Changes.IsRecording, Is.EqualTo(options is not null));
        }

        Run("SET a 1");
        Assert.That(Follow(), Is.EqualTo("0 a set"));
    }

    [Test]
    public void AStalledStream_IsNotPinned_AndNoLongerStalledOnceItIsOff()
    {
        Run("SET changes mine");
        Assert.That(Changes.IsPinned(_node.Keyspace, "changes"u8), Is.False);
        Assert.That(Changes.CountPinned(EvictionScope.AllKeys), Is.Zero);

        Configure(null);
        Assert.That(Changes.IsStalled, Is.False);
    }

    [Test]
    public void AStreamThatLosesItsExpiry_NoLongerCountsAsVolatile([Values("PERSIST", "DEL")] string command)
    {
        Run("EXPIRE changes 100", $"{command} changes");

        Assert.That(Changes.CountPinned(EvictionScope.Volatile), Is.Zero);
    }

    [Test]
    public void AStreamThatReturnsAfterAStall_GetsAReset()
    {
        Run("EVAL \"redis.call('RENAME', 'changes', 'aside') redis.call('SET', 'changes', 1)\" 0", "SET lost 1");
        Run("RENAME aside changes");

        Assert.That(Follow(), Is.EqualTo("0 aside rename_from, reset stream"));
    }

    [Test]
    public void TrimmingWithinAScript_BoundsEveryGroup_AndKeepsTheScriptsDatabase()
    {
        Run(ManyEvents, ManyEvents);
        foreach (string group in (string[])["g", "h"])
            Run($"XGROUP CREATE changes {group} 0", $"XREADGROUP GROUP {group} c STREAMS changes >");

        Configure(On with { MaxLength = 10 });
        Assert.That(Stream.Groups.Select(group => group.PendingCount), Is.All.EqualTo(1010));

        _node.Database = 2;
        Run("EVAL \"for i = 1, 200 do redis.call('SET', string.rep('k', 1000) .. i, 1) end\" 0");
        Assert.That(_node.Databases[2].Count, Is.EqualTo(200));
    }

    [Test]
    public void TheState_IsRestored_AndInANewClusterBeginsWithAReset()
    {
        RdbExtras extras = [];
        Changes.Save(extras);
        _node.Dispose();
        _node = new LocalExecutor { Options = DataOptionsCodec.Decode(DataOptionsCodec.Encode(_node.Options)) };
        Changes.Restore(extras);
        Run("SET a 1");

        Assert.That(Follow(), Is.EqualTo("reset copy, 0 a set"));
        foreach (byte[] damaged in (byte[][])[[9], [1, 0, 0]])
        {
            Assert.That(() => Changes.Restore(new RdbExtras { { "raft-change-stream", damaged } }),
                Throws.TypeOf<FormatException>());
        }
    }

    private static Digest DigestOf(SnapshotView view, SnapshotSink sink)
    {
        using MemoryStream file = Finish(view, sink);
        Databases loaded = new();
        new RdbReader(file, new DataOptions()).Load(loaded);
        return Digest.Of(loaded);
    }

    private static MemoryStream Finish(SnapshotView view, SnapshotSink sink)
    {
        while (!view.Step(100_000))
        {
        }

        MemoryStream file = new();
        sink.WriteTo(file);
        file.Position = 0;
        return file;
    }

    // A node that its events do not nearly fill moves to a smaller array, which is never reused.
    private void AssertNodesAreReusable()
    {
        StreamNode second = Stream.Nodes.ValueAt(Stream.Nodes.Next(Stream.Nodes.First));
        Assert.That(second.Pack.BackingArray, Has.Length.EqualTo(NodeBlocks.DefaultNodeSize));
    }

    private void RunUpstream(string commands)
    {
        _node.Context.Step.BeginApply(new EntryPosition(1, 5), _node.Now);
        ReplicationSource after = new SourceCommands(_node.Context).Run(new ReplicationSource(1, "redis", 6379),
            [.. commands.Split("; ").SelectMany(command => RespClient.Request(command.Split(' ')))]);
        _node.Context.Step.EndApply(maxExpiries: 0);
        Assert.That(after.StopReason, Is.Empty);
    }

    private void Configure(ChangeStreamOptions? changes, DataOptions? others = null) => _node.ApplyPayload(
        (byte[])[EntryPayload.Options, .. DataOptionsCodec.Encode((others ?? new()) with { ChangeStream = changes })]);

    private Reply Run(params string[] lines) => lines.Select(line => _node.Run(Request.Parse(line))).ToArray()[^1];

    /// <summary>What a consumer gets after its last id, with "gap" wherever a number is missing.</summary>
    private string Follow(string key = "changes")
    {
        List<string> events = [];
        foreach (Reply entry in Run($"XRANGE {key} ({_last} +").Elements)
        {
            _ = StreamId.TryParse(entry.Elements[0].Text, 0, out StreamId id);
            if (id.Sequence != _last.Sequence + 1)
                events.Add("gap");

            _last = id;
            events.Add(entry.Elements[1].Elements.Select(word => Encoding.Latin1.GetString(word.Text)).ToArray() switch
            {
                ["db", "-1", "key", "", "event", "reset", "cause", var cause] => $"reset {cause}",
                ["db", var database, "key", var name, "event", var what] => $"{database} {name} {what}",
                var other => string.Join(' ', other),
            });
        }

        return string.Join(", ", events);
    }
}
