using System.Buffers.Binary;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Core;
using Raft.Core.Tests.Harness;
using Raft.Storage;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Snapshots;
using Redis.Server.Tests.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>Which files a node loads. A refusal must name the right cause, because the remedies differ.</summary>
internal sealed class SnapshotLoadingTests : FreshSimulation
{
    private const string ClusterId = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";
    private const string Append = "*3\r\n$3\r\nSET\r\n$8\r\nappended\r\n$1\r\nv\r\n";

    [TestCase("foreign", true, "imported")]
    [TestCase("foreign", false, "belongs to a redis-server")]
    [TestCase("foreign damaged", true, "Copy it once more")]
    [TestCase("foreign unsupported", true, "is whole, but cannot be loaded here")]
    [TestCase("foreign unsupported damaged", true, "Copy it once more")]
    [TestCase("foreign unsupported unchecked", true, "is whole, but cannot be loaded here")]
    [TestCase("foreign truncated unchecked", true, "Copy it once more")]
    [TestCase("foreign incomplete", true, "the field raft-last-term is missing")]
    [TestCase("own damaged", true, "replace the node")]
    [TestCase("own newer", false, "is whole, but cannot be loaded by this version")]
    [TestCase("own newer damaged", false, "replace the node")]
    public void AFile_IsLoadedOrRefusedForItsCause(string traits, bool mayImport, string outcome) =>
        Assert.That(Load(CreateFile(traits.Split(' ')), mayImport), Does.Contain(outcome));

    [Test]
    public void ABadKey_IsNamedWithEscapes_AndWithTheRemedy([Values] bool isDamaged)
    {
        byte[] file = BadSnapshots.Create('b', 1, 1);
        file[^1] ^= (byte)(isDamaged ? 1 : 0);
        Assert.That(Load(file, mayImport: true),
            Does.Contain(BadSnapshots.Named).And.Contain(isDamaged ? "replace the node" : "recover --skip-bad-keys"));
    }

    [TestCase(false, Append, "imported", "[appended]")]
    [TestCase(true, Append, "restored", "[key]")]
    [TestCase(false, Append + "*1\r\n$7\r\nUNKNOWN\r\n", "cannot be loaded here", "[]")]
    public void AnAppendOnlyFile_IsImportedWhole_AndNeverOverASnapshot(
        bool hasSnapshot, string commands, string outcome, string keys)
    {
        Assert.That(Load(hasSnapshot ? CreateFile("own") : null, mayImport: true, commands), Does.Contain(outcome));
        Assert.That(Cluster[1].Call("RAFT.DEBUG EXEC KEYS *"), Is.EqualTo(keys));
    }

    [Test]
    public void AReceivedFileOfAnotherSize_IsNotIntact([Values(-1, 0, 1)] int excess)
    {
        byte[] file = CreateFile("foreign");
        SnapshotId id = new(default, file.Length + excess, RdbFormat.ChecksumOf(file.AsSpan(..^8)));

        Assert.That(RdbLoader.IsIntact(new MemoryStream(file), id), Is.EqualTo(excess == 0));
    }

    [Test]
    public void WithSnapshotDisableLoad_TheLeadersSnapshotIsRefused()
    {
        Cluster[3].Crash();
        Cluster[1].Call("SET key value");
        Cluster[1].Compact();
        Cluster[3].Options = "--raft.snapshot-disable-load yes";
        Cluster[3].Start();
        Cluster.RunFor(3000);
        Assert.That(Cluster[3].Server.Context.Databases.Count, Is.Zero);

        Cluster[3].Configure("raft.snapshot-disable-load", "no");
        AssertAlike();
    }

    [Test]
    public void ACopyWithTooManyDatabases_IsRefusedOnlyInOldLogs([Values] bool isOld)
    {
        using IncomingCopy copy = new(new DataOptions(), now: 0, GroupVersion.SourceBypassesLimits - (isOld ? 1 : 0));
        copy.Add(CreateFile("foreign", "unsupported"));

        Assert.That(copy.Complete(), isOld ? Does.Contain("keys in database 16") : Is.Null);
    }

    /// <summary>Without options, reading a set throws as a bug would. Other nodes may load the same file.</summary>
    [Test]
    public void ACopyWhoseLoaderFails_IsNeitherAcceptedNorRefused()
    {
        using IncomingCopy copy = new(options: null!, now: 0, GroupVersion.Newest);
        copy.Add([.. "REDIS0009"u8, (byte)RdbType.Set, 1, (byte)'k', 1]);

        Assert.That(() => copy.Complete(),
            Throws.InvalidOperationException.With.InnerException.TypeOf<NullReferenceException>());
    }

    private static byte[] CreateFile(params string[] traits)
    {
        using RdbOutput output = new(compress: false);
        RdbFile.WriteHeader(output, traits.Contains("incomplete") ? new() { { "raft-last-index", [(byte)'1'] } } : []);
        RdbFile.WriteDatabase(output, traits.Contains("unsupported") ? 16 : 0);
        RdbFile.WriteKey(output, "key"u8, RdbType.String, expiry: -1);
        output.Raw([(byte)(traits.Contains("truncated") ? 60 : 1), (byte)'v', (byte)RdbOpcode.Eof]);
        byte[] file = traits.Contains("own") ? TakeSnapshot() : [.. output.Written, .. new byte[8]];
        if (traits.Contains("newer"))
            "REDIS0099"u8.CopyTo(file);
        if (!traits.Contains("unchecked"))
            BinaryPrimitives.WriteUInt64LittleEndian(file.AsSpan(^8), RdbFormat.ChecksumOf(file.AsSpan(..^8)));
        if (traits.Contains("damaged"))
            file[^10] ^= 1; // the last byte of the value

        return file;
    }

    private static byte[] TakeSnapshot()
    {
        using SimulatedCluster cluster = new(new ClusterSettings { Nodes = 0 });
        SimulatedNode node = StartNode(cluster, file: null);
        node.Call($"RAFT.CLUSTER INIT {ClusterId}");
        node.Call("SET key v");
        node.Compact();
        return node.ReadSnapshot();
    }

    private static SimulatedNode StartNode(SimulatedCluster cluster, byte[]? file)
    {
        SimulatedNode node = cluster.AddNode();
        node.ReplaceDisk(file);
        node.Start();
        cluster.RunFor(100);
        return node;
    }

    /// <summary>The loader gets its own directory, because an append-only file is read from the real disk.</summary>
    private string Load(byte[]? file, bool mayImport, string? appendOnly = null)
    {
        using TemporaryDirectory directory = new();
        if (appendOnly is not null)
            File.WriteAllText(directory["appendonly.aof"], appendOnly);

        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 0 });
        Node node = StartNode(Cluster, file).Server;
        ServerOptions options = CommandLine.Parse(ModuleList.All, ["", "--dir", directory.Path], TextReader.Null);
        using RdbLoader loader = new(node.Context, node.Host.ApplyLoop, options, NullLogger.Instance);
        string? outcome = null;
        Cluster[1].Post(() => BackgroundThread.Start("restore", () =>
        {
            try
            {
                RaftSnapshot? snapshot = loader.Load(node.Host.Startup.Files!.Snapshots, ClusterId, mayImport);
                outcome = snapshot is null ? "imported" : "restored";
            }
            catch (StorageException exception)
            {
                outcome = exception.Message;
            }
        }));
        Cluster.RunUntil(() => outcome is not null);
        return outcome!;
    }
}
