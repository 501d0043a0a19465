using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>The replicated state of backups changes only by valid commands that all members know.</summary>
internal sealed class BackupStateTests : FreshSimulation
{
    private const string OutOfRange = "-ERR value is not an integer or out of range", Syntax = "-ERR syntax error";
    private const string Future = "9000000000000";

    private ArchiveCheckpoint Checkpoint => ArchiveState.Of(Cluster[1].Server.Context).Current;

    [Test]
    public void AnImpossibleCheckpoint_OrARepeatedGap_IsNotRecorded()
    {
        Assert.That(Backup("MISSING 1 2", "ARCHIVED 1 1 1", "MISSING 3 5", "MISSING 4 5"), Is.All.EqualTo("OK"));
        Assert.That(Backup($"ARCHIVED 1 {SettledIndex() + 1} 1", "ARCHIVED 99 2 1", $"GAP 1 2 {Future}", "BEGIN n 0",
            "MISSING -1 9", "MISSING 9 8", $"MISSING 9 {Future}"), Is.All.EqualTo(OutOfRange));
        Assert.That(Backup("MISSING 8", "MISSING 7 8 9", "OTHER 8 9"), Is.All.EqualTo(Syntax));
        Assert.That(Checkpoint, Is.EqualTo(new ArchiveCheckpoint(new(new(1, 1), 1), 1, 3, 5)));
    }

    [TestCase(GroupVersion.LogArchive - 1, Syntax)]
    [TestCase(GroupVersion.ArchiveInspection - 1, "OK")]
    public void ASubcommandThatAMemberMayLack_IsRefused(int version, string archived)
    {
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 1 });
        Cluster.Form();
        Cluster[1].Server.Context.Version = version; // as in the replay of an old log
        Assert.That(Backup("ARCHIVED 1 1 1", "MISSING 3 5"), Is.EqualTo(new[] { archived, Syntax }));
    }

    [Test]
    public void AMalformedStep_LeavesTheRestoreUnfinished_WhichIsReported()
    {
        string id = Cluster[1].Call("RAFT.RESTORE BEGIN");
        Assert.That(new[] { "END x", $"PIECE {id} x bytes", "END", $"END {id} 1", $"OTHER {id}" }
            .Select(words => Cluster[1].Call($"RAFT.RESTORE {words}")).ToArray(),
            Is.EqualTo(new[] { OutOfRange, OutOfRange, Syntax, Syntax, Syntax }));
        Assert.That(Cluster[1].Call("INFO raft"), Does.Contain("writes are refused. 0 bytes have arrived"));
    }

    [TestCase(GroupVersion.BackupOrigins - 1, ExpectedResult = "")]
    [TestCase(GroupVersion.BackupOrigins, ExpectedResult = "writer earlier")]
    public string TheOriginsOfARestoredBackup_EnterSnapshots_OnceAllMembersKnowThem(int version)
    {
        BackupOrigins origins = new(NewContext(version));
        RdbExtras backup = Field("raft-backup-origins", "earlier"), snapshot = [];
        backup.Add("raft-cluster-id", "writer"u8.ToArray());
        origins.RestoreBackup(backup);
        origins.Save(snapshot);
        return string.Join(' ', BackupOrigins.ReadFrom(snapshot));
    }

    [Test]
    public void ASnapshotFieldOfAnotherLength_IsRefused()
    {
        Assert.Throws<FormatException>(() => new ArchiveState(NewContext()).Restore(Field("raft-archive", "1 2 3")));
        Assert.Throws<FormatException>(() => new BackupTimes(NewContext()).Restore(Field("raft-backup", "1 2 0")));
    }

    private static CommandContext NewContext(int version = GroupVersion.Newest) =>
        new() { Table = new CommandTable(Array.Empty<Command>()), Version = version };

    private static RdbExtras Field(string name, string value) => new() { { name, Encoding.ASCII.GetBytes(value) } };

    private string[] Backup(params string[] lines) =>
        Array.ConvertAll(lines, words => Cluster[1].Call($"RAFT.BACKUP {words}"));
}
