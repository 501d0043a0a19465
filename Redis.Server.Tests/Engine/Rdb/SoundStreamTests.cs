using NUnit.Framework;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Values;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine.Rdb;

/// <summary>Wherever a stream comes from, each of its nodes has a live entry, and searches find all entries.</summary>
internal sealed class SoundStreamTests
{
    private const int Sound = GroupVersion.SoundStreams;
    private const string WithEmptyNodes = "empty nodes";

    private static readonly string[] Drain = [.. Add(1000, 2), "XDEL s 1001-0", "XTRIM s MINID 1001"];
    private static readonly string[] Lower = ["XSETID s 1001-0 MAXDELETEDID 0-1", "XSETID s 1-0"];
    private static readonly string[] Hide = [.. Add(1, 1), .. Add(1001, 1), "XDEL s 1001-0", .. Lower];

    private static readonly Dictionary<string, string[]> Histories = new()
    {
        ["only a drained node"] = Drain,
        ["a drained node before another"] = [.. Add(1, 102), "XDEL s 100-0", "XADD s MINID 100 103-0 f v"],
        ["a hiding entry at the end"] = Hide,
        ["a hiding entry in the middle"] = [.. Hide, .. Add(2, 2), "XADD s 1500-0 other 007 g -1"],
        ["a hiding entry that ends a node"] =
            [.. Add(1, 99), .. Add(1001, 1), "XDEL s 1001-0", Lower[0], "XSETID s 99-0", .. Add(100, 2)],
        ["entries below their node's id"] = [.. Drain, .. Lower, "XADD s 2-7 f v", "XADD s 3-1 other 007"],
        [WithEmptyNodes] = [.. Drain, .. Lower, .. Add(2, 105), .. Add(1500, 2)],
    };

    private static IEnumerable<string> Names => Histories.Keys;

    // No release accepts a payload with empty nodes, and nor does Redis.
    private static IEnumerable<string> Restorable => Names.Where(name => name != WithEmptyNodes);

    [Test]
    public void TheRaise_RepairsAStream([ValueSource(nameof(Names))] string history, [Values(8, 9, 10)] int former)
    {
        using EngineGroup group = new(former);
        Reply entries = group.Run([.. Histories[history], "COPY s s DB 3", "XRANGE s - +"]);
        group.Load(group.Save());

        group.Raise(Sound);

        AssertIsSound(group, entries);
        group.Run("SWAPDB 0 3");
        AssertIsSound(group, entries);
    }

    [Test]
    public void Commands_LeaveNothingToRepair([ValueSource(nameof(Names))] string history)
    {
        using EngineGroup earlier = new(9), group = new(Sound);

        group.Run(Histories[history]);

        AssertIsSound(group, earlier.Run([.. Histories[history], "XRANGE s - +"]));
    }

    [Test]
    public void APayload_IsRepaired([ValueSource(nameof(Restorable))] string history, [Values(10, Sound)] int version)
    {
        using EngineGroup earlier = new(9), group = new(version);
        Reply entries = earlier.Run([.. Histories[history], "XRANGE s - +"]);

        group.Run($"RESTORE s 0 {Request.Quote(earlier.Run("DUMP s").Text)}");
        group.Raise(Sound);

        AssertIsSound(group, entries);
    }

    [TestCase(9, 10)]
    [TestCase(9, Sound)]
    [TestCase(10, Sound)]
    [TestCase(Sound, Sound)]
    public void ABackup_IsRepaired_AlsoIfItsRestoreSpansARaise(int atBegin, int atEnd)
    {
        foreach (string history in atBegin < GroupVersion.WholeSnapshots ? Restorable : Names)
        {
            using EngineGroup earlier = new(9), group = new(atBegin);
            Reply entries = earlier.Run([.. Histories[history], "XRANGE s - +"]);

            string id = group.Run("RAFT.RESTORE BEGIN").AsString;
            group.Run($"RAFT.RESTORE PIECE {id} 0 {Request.Quote(earlier.Save())}");
            group.Raise(atEnd);
            group.Run($"RAFT.RESTORE END {id}");
            group.Raise(Sound);

            AssertIsSound(group, entries);
        }
    }

    [Test]
    public void ADrainedNode_StaysInEarlierEntries(
        [Values(9, 10, Sound)] int version, [Values("1001", "1001 DELREF", "~ 1001 DELREF")] string rule)
    {
        using EngineGroup group = new(version);

        Assert.That(group.Run([.. Drain[..^1], $"XTRIM s MINID {rule}"]).AsString, Is.EqualTo("1"));

        Assert.That(StreamOf(group).NodeCount, Is.EqualTo(version < Sound ? 1 : 0));
    }

    [Test]
    public void ACappedStream_KeepsItsBytes([Values(9, 10)] int former)
    {
        using EngineGroup group = new(former);
        byte[] before = group.Run([.. Add(1, 120), "XTRIM s MAXLEN 70", "XDEL s 100 101 120", "DUMP s"]).Text;
        Assert.That(StreamOf(group).NeedsRepair(), Is.False);

        group.Raise(Sound);

        Assert.That(group.Run("DUMP s").Text, Is.EqualTo(before));
    }

    [Test]
    public void TheRaise_CopiesOnlyTheFaultyNode()
    {
        using EngineGroup group = new(9);
        group.Run([.. Hide, .. Add(2, 1)]);
        group.Run("EVAL \"for i = 1, 4000 do redis.call('xadd', 's', '*', 'f', string.rep('x', 900)) end\" 0");
        long before = GC.GetAllocatedBytesForCurrentThread();

        group.Raise(Sound);

        Assert.That(GC.GetAllocatedBytesForCurrentThread() - before, Is.LessThan(StreamOf(group).CountedBytes / 10));
        Assert.That(StreamOf(group).Contains(new StreamId(2, 0)));
    }

    [Test]
    public void ACopyForASnapshot_KeepsItsBytes([ValueSource(nameof(Names))] string history, [Values(10, Sound)] int to)
    {
        using EngineGroup group = new(9);
        byte[] before = group.Run([.. Histories[history], "DUMP s"]).Text;
        RedisValue frozen = new(StreamOf(group).Freeze());

        group.Raise(to);

        using DumpPayload payload = new();
        Assert.That(payload.Write(frozen).ToArray(), Is.EqualTo(before));
    }

    [Test]
    public void GeneratedHistories_EndSound([Values(9, 10, Sound)] int former)
    {
        Random random = new((int)TestDefaults.Seed);
        for (int round = 0; round < 20; round++)
        {
            using EngineGroup group = new(former);
            DataOptions options = new() { StreamNodeMaxEntries = random.Next(2, 6) };
            group.Apply([EntryPayload.Options, .. DataOptionsCodec.Encode(options)]);
            group.Run(Add(300, 1));
            for (int step = random.Next(40); step > 0; step--)
                group.Run(NextCommands(random, (int)StreamOf(group).LastId.Milliseconds));
            Reply entries = group.Run("XRANGE s - +");

            group.Raise(Sound);

            AssertIsSound(group, entries);
        }
    }

    private static IEnumerable<string> NextCommands(Random random, int last) => random.Next(7) switch
    {
        0 => [$"XDEL s {last}"],
        1 => [$"XDEL s {last}", $"XTRIM s MINID {last}"],
        2 => [$"XDEL s {last - random.Next(9)}"],
        3 or 4 => [$"XSETID s {last} MAXDELETEDID 0-1", $"XSETID s {last - random.Next(12)}"],
        _ => Add(last + random.Next(1, 7), random.Next(1, 3)),
    };

    private static IEnumerable<string> Add(int first, int count) =>
        Enumerable.Range(first, count).Select(id => $"XADD s {id}-0 f {id}");

    private static StreamValue StreamOf(EngineGroup group) =>
        (StreamValue)group.Engines[0].Context.Databases[0].Peek("s"u8).Object!;

    private static void AssertIsSound(EngineGroup group, Reply entries)
    {
        Assert.That(group.Run("XRANGE s - +").Raw, Is.EqualTo(entries.Raw));
        IdTable<StreamNode> nodes = StreamOf(group).Nodes;
        for (IdPosition at = nodes.First; !nodes.IsNone(at); at = nodes.Next(at))
            Assert.That(nodes.ValueAt(at).Entries, Is.Positive, "Redis refuses a file with such a node.");

        group.Run(Add((int)StreamOf(group).LastId.Milliseconds + 1, 1));
        StreamValue stream = StreamOf(group);
        for (StreamCursor at = stream.Range(StreamId.Min, StreamId.Max); at.MoveNext();)
            Assert.That(stream.Contains(at.Id) && stream.ReverseRange(at.Id, at.Id).MoveNext(), $"{at.Id} is hidden");

        Assert.That(group.Load(group.Save()).Repairs, Is.Empty);
        Assert.That(group.Engines.Skip(1).Select(one => EngineGraph.FindDifference(group.Engines[0], one)),
            Is.All.Null);
    }
}
