using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>The server makes no file that <see cref="StoredFile"/> lacks, not even for a moment.</summary>
internal sealed class StoredFileTests() : FreshSimulation("--raft.quorum-reads lease")
{
    [Test]
    public void EveryFileOfANodeOrItsBackups_HasARow()
    {
        HashSet<string> ofNodes = [], ofBackups = [];
        Cluster.Stepped += node => ofNodes.UnionWith(node.Disk.Paths.Select(path => Path.GetFileName(path)));
        Cluster.Store.Writing = (name, _) => ofBackups.Add(name);
        Cluster[1].Call("SET k v");
        Cluster[3].Crash();
        Cluster[1].Call("SET k w");
        Cluster[1].Compact();
        Cluster[3].Start();
        Cluster.Converge();
        Cluster[1].Configure("backup-to", "store");
        Cluster[1].Configure("backup-archive-every", "1");
        using SimulatedTools tools = new(Cluster);
        tools.Start(
            () => new BackupRun(NodeAccess.Plain, [Cluster[1].Address], Cluster.Store,
                SimulatedTools.Context.SnapshotCheck, _ => { }, default).Run(0));
        Cluster.RunFor(3000);

        string[] rows = [.. ofNodes.Select(name => StoredFile.RowOf(StoredFile.OfNode, name)),
            .. ofBackups.Select(name => StoredFile.RowOf(StoredFile.OfBackups, name))];
        Assert.That(rows, Has.None.StartsWith("unlisted"));
        Assert.That(rows,
            Is.SupersetOf((string[])["raft.lease", "snapshot", "log segment", "backup", "archived segment"]));
    }
}
