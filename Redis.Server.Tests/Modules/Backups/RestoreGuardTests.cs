using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>The data is replaced only on request, once, and by a file that is whole.</summary>
internal sealed class RestoreGuardTests : FreshSimulation
{
    [SetUp]
    public void Write() => Cluster[1].Call("SET k old");

    [Test]
    public void RepeatedAndForeignSteps_ChangeNothing()
    {
        byte[] file = FileWith();
        Assert.That(Restore("BEGIN"), Is.EqualTo("-ERR the cluster has 1 keys"));
        (string earlier, string id) = (Restore("BEGIN REPLACE"), Restore("BEGIN REPLACE"));
        Assert.That(Piece(id, 5, file[5..]), Is.EqualTo("-ERR the next piece begins at 0"));
        Assert.That(new[] { Piece(id, 0, file[..5]), Piece(id, 0, file[..5]), Piece(id, 5, file[5..]) },
            Is.All.EqualTo("0"));
        Assert.That(new[] { Piece(earlier, 0, file), Restore($"CHECK {earlier}"), Restore($"END {earlier}") },
            Is.All.Contain("not under way"));
        Assert.That(Cluster[1].Call("RAFT.DEBUG COMPACT"), Does.StartWith("-"), "only the log has the pieces");

        Assert.That((Restore($"END {id}"), Cluster[3].Call("GETSET k later")), Is.EqualTo(("1", "v")));
        Assert.That((Restore($"END {id}"), Cluster[3].Call("GET k")), Is.EqualTo(("1", "later")));
        Assert.That(Restore($"END {earlier}"), Does.Contain("not under way"));
        Restore("BEGIN REPLACE");
        Assert.That(Restore($"END {id}"), Does.Contain("not under way"));
    }

    [Test]
    public void AnEmptyPiece_IsRefusedBeforeTheLog_AndDoesNotEndTheFile([Values(1, 2)] int node)
    {
        byte[] file = FileWith();
        string id = Restore("BEGIN REPLACE");
        Piece(id, 0, file[..20]);
        long index = SettledIndex();
        Assert.That(Cluster[node].Call($"RAFT.RESTORE PIECE {id} 20 \"\""), Does.Contain("must not be empty"));
        Assert.That(SettledIndex(), Is.EqualTo(index));

        Piece(id, 20, file[20..]);
        Assert.That(Restore($"END {id}"), Is.EqualTo("1"));
    }

    [Test]
    public void AReplicaOfARedis_BeginsNoRestore()
    {
        Cluster[1].Call($"REPLICAOF {Cluster.AddOutsider().Host} {SimulatedNode.Port}");
        Assert.That(Restore("BEGIN REPLACE"), Does.StartWith("-ERR the cluster follows a Redis"));
    }

    [Test]
    public void AnAbort_LeavesTheFullSyncOfARedisAlone()
    {
        CommandContext state = Cluster[1].Server.Context;
        IncomingCopy? copy = null;
        Cluster[1].Post(() =>
            Cluster[1].Server.Host.ApplyLoop.Post(() => copy = DataReplacement.Of(state).BeginCopy()));
        Cluster.RunUntil(() => copy is not null);

        Assert.That(Restore("ABORT"), Is.EqualTo("OK"));
        Assert.That(DataReplacement.Of(state).Copy, Is.SameAs(copy));
    }

    [Test]
    public void APieceAfterAMalformedOne_IsRefused()
    {
        string id = Restore("BEGIN REPLACE");
        Piece(id, 0, "not an RDB file"u8.ToArray());
        Cluster.RunFor(100);
        Assert.That(Piece(id, 15, [0]), Does.StartWith("-ERR"));
    }

    /// <summary>The backlog bypasses the log, which would take long for so many bytes.</summary>
    [Test]
    public void APiece_SignalsBackpressure_OnceTheLoaderLags()
    {
        byte[] file = FileWith();
        Cluster[1].HeldThreads.Add(IncomingCopy.ThreadName);
        string id = Restore("BEGIN REPLACE");
        Cluster.RunUntil(() => Cluster[1].HasThread(IncomingCopy.ThreadName));
        Assert.That(Piece(id, 0, file[..5]), Is.EqualTo("0"));

        IncomingCopy copy = DataReplacement.Of(Cluster[1].Server.Context).Copy!;
        byte[] backlog = new byte[256 * 1024];
        while (!copy.IsFull)
            copy.Add(backlog);

        Assert.That(Piece(id, 5, file[5..]), Is.EqualTo("1"));
    }

    /// <summary>The piece at a high offset stands for a large file that is admitted, but not applied yet.</summary>
    [Test]
    public void AnEnd_WaitsWhileTheFileMayNotFit([Values] bool isLoaded)
    {
        string id = Restore("BEGIN REPLACE");
        Piece(id, 0, isLoaded ? FileWith() : FileWith()[..^9]);
        if (isLoaded)
            Restore($"CHECK {id}");

        Restore($"PIECE {id} {NodeHeap.Simulated.Bytes / 64} x");
        Assert.That(Restore($"END {id}"), isLoaded ? Is.EqualTo("1") : Does.StartWith("-TRYAGAIN"));
        Assert.That(Cluster[1].Call("GET k"), Is.EqualTo(isLoaded ? "v" : "old"));
    }

    [Test]
    public void AStalledRestore_IsLoggedOnce()
    {
        Restore("BEGIN REPLACE");
        Cluster.RunFor(9000);
        Assert.That(Cluster[2].Warnings, Has.None.Contains("a restore is unfinished"));
        Cluster.RunFor(12_000);
        Assert.That(Cluster[2].Warnings, Has.One.Contains("a restore is unfinished"));
    }

    [Test]
    public void AReplay_ThatMakesProgress_IsNotStalled()
    {
        List<string> lines = [];
        long muchLater = Cluster[1].Server.Context.Now + 3_600_000;
        using RestoreLog log = new(Cluster[1].Server.Context, () => muchLater, new ListLogger(lines));
        string id = Restore("BEGIN REPLACE");
        for (int offset = 0; offset < 3; offset++)
        {
            Piece(id, offset, [FileWith()[offset]]);
            log.WarnIfStalled();
        }

        Assert.That(lines, Is.Empty);
        log.WarnIfStalled();
        Assert.That(lines, Has.One.Contains("No progress"));
    }

    [Test]
    public void AReplayedRestore_IsNotLoggedAsNew()
    {
        List<string> lines = [];
        Cluster.Dispose();
        Cluster = SimulatedCluster.Start(new ClusterSettings { Trace = lines.Add });
        string id = Restore("BEGIN");
        Piece(id, 0, FileWith());
        Restore($"END {id}");
        Cluster.RunFor(1000);
        Assert.That(lines, Has.One.Contains("n2 A restore from a backup has begun"));
        Assert.That(lines, Has.One.Contains("n2 The restore has ended"));

        lines.Clear();
        Cluster[2].Restart();
        AssertAlike();
        Assert.That(lines, Has.One.Contains("n2 Replaying the log: a restore from a backup began at "));
        Assert.That(lines, Has.One.Contains("n2 Replaying the log: the restore replaced the data at "));
        Assert.That(lines, Has.None.Match("backup has begun|restore has ended"));
    }

    [Test]
    public void AFailedRestore_KeepsKeysAndUsers([Values("truncated", "damaged", "library", "aborted")] string fault)
    {
        Cluster[1].Call("ACL SETUSER ann on");
        byte[] file = FileWith(library: fault == "library" ? "not Lua" : null);
        file[^1] ^= (byte)(fault == "damaged" ? 1 : 0);
        string id = Restore("BEGIN REPLACE");
        Piece(id, 0, fault == "truncated" ? file[..^9] : file);
        if (fault == "aborted")
            Restore("ABORT");

        Assert.That(Restore($"CHECK {id}"), Does.StartWith(fault == "library" ? "0" : "-ERR"));
        Assert.That(new[] { Restore($"END {id}"), Restore($"END {id}") }, Is.All.StartWith("-ERR"));
        Assert.That(Cluster[3].Connect().Pipeline("GETSET k later", "ACL USERS"),
            Is.EqualTo(new[] { "old", "[ann, default]" }));
        AssertAlike();
    }

    [Test]
    public void AFileThatCannotFit_DoesNotEnterTheLog() =>
        Assert.That(Piece(Restore("BEGIN REPLACE"), 0, FileWith(memory: 1L << 40)), Does.StartWith("-OOM"));

    [Test]
    public void TheTool_LeavesTheClusterAsItWas(
        [Values("With --replace", "would need", "named twice", "2 are named", "was replaced", "while it was restored")]
        string failure)
    {
        SimulatedStore store = new();
        Put(day: 0);
        string node = SimulatedTools.AddressOf(Cluster[2]);
        string[][] groups = failure == "named twice" ? [[node, node]]
            : failure == "2 are named" ? [[node], [node]] : [[node]];
        RestoreRequest request = new(groups, NodeAccess.Plain, Replaces: failure != "With --replace");
        using SimulatedTools tools = new(Cluster);
        tools.Start(() =>
        {
            using RestoreRun run = new(request, new(request, Cluster.Trace), SimulatedTools.Context, default);
            run.Run(store, "backup");
        });
        Cluster.RunUntil(() => !tools.IsRunning || RestoreState.Of(Cluster[1].Server.Context).IsInProgress);
        Put(day: 1);
        Cluster.RunUntil(() => !tools.IsRunning);

        Assert.That(tools.Failure, Does.Contain(failure));
        Assert.That(Cluster[1].Call("GETSET k later"), Is.EqualTo("old"));

        void Put(int day)
        {
            using MemoryStream file = new(FileWith(memory: failure == "would need" ? 1L << 40 : 0)), tar = new();
            char id = failure == "while it was restored" && day > 0 ? 'c' : 'b';
            BackedUpGroup group = new(new string(id, 32), [RestoreRun.AllSlots], file.Length);
            BackupArchive.Write(tar, new(SimulatedTime.Start.AddDays(day), [group]), [file]);
            store.Files["backup"] = tar.ToArray();
        }
    }

    [Test]
    public void ADamagedFile_IsNotImported_AndStays([Values] bool isShort)
    {
        byte[] file = isShort ? FileWith()[..7] : FileWith();
        file[^1] ^= 1;
        using SimulatedCluster unformed = new(new ClusterSettings { Nodes = 0 });
        SimulatedNode node = unformed.AddNode();
        node.ReplaceDisk(file);
        node.Start();
        unformed.RunFor(100);

        Assert.That(node.Call("RAFT.CLUSTER INIT"), Does.Contain("is damaged"));
        Assert.That(node.ReadSnapshot(), Is.EqualTo(file));
    }

    /// <summary>An RDB file in which k is v.</summary>
    private static byte[] FileWith(string? library = null, long memory = 0)
    {
        using RdbOutput output = new(compress: false);
        RdbExtras extras = [];
        if (library is not null)
            extras.Functions.Add(Encoding.ASCII.GetBytes(library));

        RdbFile.WriteHeader(output, extras, time: 0, memory);
        RdbFile.WriteDatabase(output, 0);
        output.Raw("\0\u0001k\u0001v"u8);
        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        return output.Written.ToArray();
    }

    private string Restore(string words) => Cluster[1].Call($"RAFT.RESTORE {words}");

    private string Piece(string id, int offset, byte[] bytes) => Restore($"PIECE {id} {offset} {Request.Quote(bytes)}");
}
