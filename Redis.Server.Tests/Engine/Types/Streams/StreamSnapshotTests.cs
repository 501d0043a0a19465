using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Snapshots;
using Redis.Server.Tests.Oracle;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Engine.Types.Streams;

/// <summary>A snapshot holds streams as of its start, including groups and consumer timestamps.</summary>
internal sealed class StreamSnapshotTests
{
    [TestCase(50)]
    [TestCase(20_000, TestName = "Also of a stream that is written in parts")]
    [LongInGate(DefaultCases = 1)]
    public void AStreamThatChangesMeanwhile_IsSavedAsItWas(int entries)
    {
        Databases databases = new();
        Redis.Server.Engine.Store.Keyspace keyspace = databases[0];
        foreach (byte key in "abcd"u8)
            keyspace.Set([key], new RedisValue(Pairs.StreamWithGroup(entries)));
        keyspace.EndEntry();
        Digest before = Digest.Of(databases);

        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(databases, [], sink, compress: true);
        ulong id = (ulong)entries;
        while (!view.Step(1000))
        {
            foreach (byte key in "acd"u8)
                Change((StreamValue)keyspace.FindForWrite([key]).Object!, ++id);
            keyspace.EndEntry();
        }

        Assert.That(Digest.Of(Load(sink)), Is.EqualTo(before));
        Assert.That(Digest.Of(databases), Is.Not.EqualTo(before));
    }

    /// <summary>Redis 7.0's format cannot store producers or released entries.</summary>
    [Test]
    public void GeneratedStreams_AreLoadedAsTheyWereSaved()
    {
        Gen<Request> requests = Gen.Frequency((2, StreamFamily.Instance.Requests),
            (1, Words.Command("XADD", Words.Key, Words.Text("IDMP"), Words.Member, Words.Member, Words.Text("*"),
                Words.Member, Words.Member)));
        for (ulong round = 0; round < 200; round++)
        {
            using LocalExecutor local = new();
            Request[] sequence = Gen.ArrayOf(requests, 60).Sample(1, new Rnd(round), 100)[0];
            foreach (Request request in sequence)
                local.RunRaw(request);
            SnapshotSink sink = new(long.MaxValue);
            using SnapshotView view = SnapshotView.Begin(local.Databases, [], sink, compress: true);
            while (!view.Step(1000))
            {
            }

            Assert.That(Digest.Of(Load(sink)), Is.EqualTo(Digest.Of(local.Databases)),
                () => string.Join('\n', sequence.Select(request => request.ToString())));
        }
    }

    private static Databases Load(SnapshotSink sink)
    {
        MemoryStream file = new();
        sink.WriteTo(file);
        file.Position = 0;
        Databases loaded = new();
        new RdbReader(file, new DataOptions()).Load(loaded);
        return loaded;
    }

    private static void Change(StreamValue stream, ulong id)
    {
        new Pairs("field", "new").AppendTo(stream, new StreamId(id, 0), new DataOptions());
        stream.Delete(new StreamId(id / 2, 0));
        stream.Trim(StreamTrim.ByLength(stream.Count - 1));
        StreamGroup group = stream.FindGroup("group"u8)!;
        group.Acknowledge(new StreamId(id / 5, 0));
        group.SetPending(new StreamId(id, 0), group.FindConsumer("ann"u8)!, 7, 7);
        group.FindConsumer("eve"u8)!.ActiveTime = (long)id;
        stream.AddGroup([(byte)id], StreamId.Min, 0);
    }
}
