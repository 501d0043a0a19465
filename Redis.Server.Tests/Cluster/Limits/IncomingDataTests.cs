using NUnit.Framework;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Protocol;
using Redis.Server.Tests.Modules.RedisReplication;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>Data that does not fit is refused on every way in, and the cluster keeps its own.</summary>
[TestFixture]
internal sealed class IncomingDataTests() : FreshCluster(0, [.. TestCluster.ProductTiming, "--raft.log-fsync", "no"])
{
    private const int Megabyte = 1 << 20;

    // 96 MB, of which data may take half.
    private static readonly Dictionary<string, string> SmallHeap = new() { ["DOTNET_GCHeapHardLimit"] = "6000000" };

    [Test]
    public void KeysOfAnotherGroup_AreRefused_WhenTheDiskIsNearlyFull()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        cluster[1].FillDisk(Megabyte / 2);
        cluster.RunFor(500);

        Assert.That(cluster[1].Call("RAFT.IMPORT 1 0 key dump"), Does.StartWith("-MISCONF"));
        Assert.That(cluster[1].Call("RAFT.RESTORE PIECE 1 0 bytes"), Does.StartWith("-MISCONF"));
    }

    [Test]
    [Category("Long")]
    public async Task AnUpstreamRedis_IsFollowedOnlyWhileItsDataFitsInTheSmallestNode()
    {
        TestNode leader = await Cluster.AddAsync();
        TestNode small = await StartAsync(Cluster.Place("small", LoopbackPorts.Next()));
        await Cluster.FormAsync();
        using FakeMaster huge = new(output => WriteKeys(output, 120)), fitting = new(output => WriteKeys(output, 30));
        await leader.AskAsync("SET", "own", "1");

        await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{huge.Port}");
        await leader.PrintedAsync($"{huge.Port} cannot be followed: its data does not fit");
        Assert.That(await small.AskAsync("GET", "own"), Is.EqualTo("$1"));

        await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{fitting.Port}");
        await leader.PrintedAsync("finished: 30 keys");
        await fitting.SayAsync($"SETRANGE fits {Megabyte} x");
        await Eventually.TrueAsync("the write", async () => await small.AskAsync("DBSIZE") == ":31");
        await fitting.SayAsync($"SETRANGE exceeds {100 * Megabyte} x");
        await leader.PrintedAsync("its writes do not fit");

        // The data fits once, but not twice.
        await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{fitting.Port}");
        await leader.PrintedAsync($"{fitting.Port} cannot be followed: its data does not fit");
        await small.TerminateAsync();
        await StartAsync(small);
        await Eventually.TrueAsync("the replay", async () => await small.AskAsync("DBSIZE") == ":31");
    }

    /// <summary>The copy has the string "big", which fits in memory once, but not twice.</summary>
    [TestCase("SETBIT big 230000000 1;SETRANGE big 30000000 x;BITFIELD big SET u8 #31000000 1", true)]
    [TestCase("BITFIELD other GET u8 #30000000 SET u8 0 1", true)]
    [TestCase("BITFIELD other OVERFLOW SAT INCRBY i16 #15000000 1", false)]
    [TestCase("SELECT 1;SETBIT big 230000000 1", false)]
    [TestCase("MULTI;RENAME big old;SETBIT big 230000000 1;EXEC", false)]
    [TestCase("SETBIT big 230000000 1;RENAME big old;SETBIT big 230000000 1", false)]
    [TestCase("DEL big;SETBIT a 230000000 1;DEL a;SETBIT b 230000000 1;SETBIT a 230000000 1", false)]
    [Category("Long")]
    public async Task AWriteAtALargeOffset_NeedsMemoryOnlyBeyondTheStringsEnd(string commands, bool fits)
    {
        TestNode node = await StartAsync(Cluster.Place("node", LoopbackPorts.Next()));
        await Cluster.FormAsync();
        using FakeMaster source = new(output =>
        {
            using RdbOutput value = new(compress: true);
            value.String(new byte[30 * Megabyte]);
            RdbFile.WriteKey(output, "big"u8, RdbType.String, expiry: -1);
            output.Raw(value.Written);
        });
        await node.AskAsync("REPLICAOF", "127.0.0.1", $"{source.Port}");
        await node.PrintedAsync("finished: 1 keys");

        try
        {
            foreach (string command in $"{commands};SELECT 0;SET last 1".Split(';'))
                await source.SayAsync(command);
        }
        catch (IOException) when (!fits)
        {
            // The node closes the link at the write that it refuses, which may be before the rest is sent.
        }

        await Eventually.TrueAsync("the outcome",
            async () => IsRefused() || await node.AskAsync("GET", "last") == "$1");
        Assert.That(IsRefused(), Is.EqualTo(!fits));

        bool IsRefused() => node.Output.Contains("its writes do not fit", StringComparison.Ordinal);
    }

    [Test]
    [Category("Long")]
    public async Task AFileThatExpandsBeyondTheMemory_IsNeitherImportedNorRestored()
    {
        TestNode node = Cluster.Place("node", LoopbackPorts.Next());
        string path = Path.Combine(Directory.CreateDirectory(node.Directory).FullName, "dump.rdb");
        byte[] file = CreateFile();
        await File.WriteAllBytesAsync(path, file);
        await StartAsync(node);
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.Contain("more data than this node has memory"));

        await node.TerminateAsync();
        File.Delete(path);
        await StartAsync(node);
        await Cluster.FormAsync();
        string id = (await node.AskAsync("RAFT.RESTORE", "BEGIN")).TrimStart(':');
        using RespWriter request = new();
        request.ArrayHeader(5);
        foreach (string word in (string[])["RAFT.RESTORE", "PIECE", id, "0"])
            request.BulkString(word);

        request.BulkString(file);
        using LeaderLink link = new(NodeAccess.Plain, [node.Address]);
        Assert.That(link.Call(request.WrittenMemory).IsError, Is.False);

        Assert.That(await node.AskAsync("RAFT.RESTORE", "END", id), Does.Match("^-(TRYAGAIN|OOM)"));
        Assert.That(await node.AskAsync("RAFT.RESTORE", "CHECK", id), Does.StartWith("-OOM"));
        Assert.That(await node.AskAsync("RAFT.RESTORE", "END", id), Does.StartWith("-OOM"));
        await node.AskAsync("RAFT.RESTORE", "ABORT");
        Assert.That(await node.AskAsync("SET", "own", "1"), Is.EqualTo("+OK"));
    }

    [Test]
    [Category("Long")]
    public async Task AnUncheckedFullSyncInTheLog_IsWithdrawn_UnlessTheClusterHasUsedIt([Values] bool wasUsed)
    {
        TestNode node = Cluster.Place("node", LoopbackPorts.Next());
        const int source = 4; // the index of REPLICAOF
        WriteLog(node,
        [
            [EntryPayload.Version, GroupVersion.CheckedFullSyncs - 1],
            RespClient.Request(["SET", "own", "1"]).ToArray(),
            RespClient.Request(["REPLICAOF", "127.0.0.1", $"{LoopbackPorts.Next()}"]).ToArray(),
            SourcePayload.Build(SourceStep.FullSyncStarted, source, 0, default),
            SourcePayload.Build(SourceStep.FullSyncChunk, source, 0, CreateFile()),
            SourcePayload.Build(SourceStep.FullSyncCompleted, source, 0, "id"u8),
            wasUsed ? RespClient.Request(["REPLICAOF", "NO", "ONE"]).ToArray() : EntryPayload.TickBytes,
        ]);

        node.Start(SmallHeap);
        if (wasUsed)
        {
            Assert.That(await node.Process.ExitAsync(), Is.EqualTo(7));
        }
        else
        {
            await node.PrintedAsync("Snapshot up to entry");
            Assert.That(await node.AskAsync("GET", "own"), Is.EqualTo("$1"));
            await node.TerminateAsync();
        }

        node.Start();
        await node.ReadyAsync();
        await Eventually.TrueAsync("the data", async () => await node.AskAsync("DBSIZE") == (wasUsed ? ":120" : ":1"));
    }

    [TestCase(28, "+OK", "")]
    [TestCase(42, "-OOM", "144")]
    [TestCase(120, null, "160")]
    [Category("Long")]
    public async Task InPlaceOfRedis_ANodeTakesWrites_OrNamesTheLimitItNeeds(int megabytes, string? reply, string limit)
    {
        TestNode node = Cluster.Place("node", LoopbackPorts.Next());
        string path = Path.Combine(Directory.CreateDirectory(node.Directory).FullName, "dump.rdb");
        await File.WriteAllBytesAsync(path, CreateFile(megabytes));
        node.Start(SmallHeap, "--raft.standalone", "yes");
        if (reply is null)
        {
            Assert.That(await node.Process.ExitAsync(), Is.EqualTo(7));
        }
        else
        {
            await node.PrintedAsync("restored");
            await node.ReadyAsync();
            Assert.That(await node.AskAsync("SET", "a", "1"), Does.StartWith(reply));
        }

        Assert.That(node.Output, limit == "" ? Does.Not.Contain("needs a limit")
            : Does.Contain($"needs a limit of at least {limit} MB").And.Not.Contain("Exception"));
    }

    private static async Task<TestNode> StartAsync(TestNode node)
    {
        node.Start(SmallHeap);
        await node.ReadyAsync();
        return node;
    }

    /// <summary>Writes keys of a megabyte each, which compress well.</summary>
    private static void WriteKeys(RdbOutput output, int count)
    {
        using RdbOutput value = new(compress: true);
        value.String(new byte[Megabyte]);
        for (int i = 0; i < count; i++)
        {
            RdbFile.WriteKey(output, ByteText.Encode($"key{i}"), RdbType.String, expiry: -1);
            output.Raw(value.Written);
        }
    }

    private static byte[] CreateFile(int megabytes = 120)
    {
        using RdbOutput output = new(compress: false);
        RdbFile.WriteHeader(output, []);
        WriteKeys(output, megabytes);
        output.Byte((byte)RdbOpcode.Eof);
        output.Int64LittleEndian(0); // no checksum
        return output.Written.ToArray();
    }

    private static void WriteLog(TestNode node, byte[][] payloads)
    {
        string cluster = ReplicaFiles.NewClusterId();
        using DataDirectory directory = DataDirectory.Open(node.Directory, new PosixDisk());
        using MetadataFile metadata = MetadataFile.Open(directory);
        metadata.Save(metadata.Current with { ClusterId = cluster, NodeId = 1, Term = 1 });
        using RaftLog log =
            RaftLog.Open(directory, new RaftLogOptions { ClusterId = cluster, NodeId = 1, FileName = "redisraft.db" });
        byte[] members = ClusterConfiguration.Empty.With(new(1, true, node.Address, metadata.Current.StoreId)).Encode();
        log.Append(new LogEntry(new EntryId(1, 1), EntryType.Configuration, 0, members));
        foreach (byte[] payload in payloads)
            log.Append(new LogEntry(new EntryId(1, log.Last.Index + 1), EntryType.Application, 0, payload));
    }
}
