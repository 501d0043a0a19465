using System.Text;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Modules.Backups;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Backups in generated runs: the restore with which a cluster may begin, and the step <c>backups KEEP</c>, from which
/// on the nodes take scheduled backups.
/// </summary>
internal sealed class BackupSteps(SimulatedCluster cluster, RunHistory history)
{
    // Also those that were deleted or lost since.
    private readonly List<(string Name, byte[] Bytes)> _taken = [];

    public bool IsOn { get; private set; }

    public int Count => _taken.Count;

    public bool IsRunning => cluster.Nodes.Any(node => node.HasThread(ScheduledBackups.ThreadName));

    public static (string Name, string Value)[] OptionsOf(string keep, int seconds = 1) =>
        [("backup-to", "store"), ("backup-keep", keep), ("backup-every", $"{seconds}")];

    /// <summary>Runs the restore tool. Afterwards the cluster must have exactly the backup's data.</summary>
    public void Restore(SimulatedTools tools, NodeAccess access)
    {
        byte[] file = Swarm.CreateRedisFile(history.Features);
        BackedUpGroup group = new(new string('b', 32), [RestoreRun.AllSlots], file.Length);
        string name = BackupName.Create(SimulatedTime.Start, group.Id);
        SimulatedStore store = new();
        using MemoryStream input = new(file);
        store.Put(name, output => BackupArchive.Write(output, new(SimulatedTime.Start, [group]), [input]), _ => { });

        RestoreRequest request = new([[SimulatedTools.AddressOf(cluster.Followers[0])]], access, Replaces: true);
        tools.Start(() =>
        {
            using RestoreRun run = new(request, new(request, cluster.Trace), SimulatedTools.Context, default);
            run.Run(store, name);
        });
        if (!tools.Wait())
            throw new SimulationException("restore", tools.Failure!);

        cluster.Converge();
        using OracleEngine saved = new([], file);
        saved.Context.Databases.Now = history.Log[^1].Time;
        Func<Databases, Digest> digestOf = history.Features.HasFlag(Features.ChangeStream)
            ? ChangeStreamChecker.DigestOfOtherKeys : static databases => Digest.Of(databases);
        if (!digestOf(cluster.Leader.Server.Context.Databases).Equals(digestOf(saved.Context.Databases)))
            throw new SimulationException("restore", "the cluster has other data than the backup");
    }

    public void Start(string keep)
    {
        IsOn = true;
        cluster.Store.Stored = (name, bytes) =>
        {
            if (BackupName.IsBackup(name))
                _taken.Add((name, bytes));
        };
        if (!ArchiveSteps.IsOn(cluster))
            ArchiveSteps.Configure(cluster, ("backup-archive-every", "0"));

        // Each backup pauses the migration of keys for a while, so leave it time in between.
        ArchiveSteps.Configure(cluster, OptionsOf(keep, history.Features.HasFlag(Features.Groups) ? 3 : 1));
    }

    public void Stop() => ArchiveSteps.Configure(cluster, ("backup-every", "0"));

    /// <summary>Each backup equals the history at its entry, as node 0, and has the keys that move.</summary>
    public void Check(IReadOnlyList<string> movingKeys)
    {
        string ownId = DataFeatures.GroupIdOf(cluster.Leader);
        foreach ((string name, byte[] bytes) in _taken)
        {
            Dictionary<string, byte[]> files = [];
            using MemoryStream backup = new(bytes);
            BackupArchive.Read(backup, onChunk: (group, chunk) =>
                files[group.Id] = [.. files.GetValueOrDefault(group.Id, []), .. chunk.Span]);
            List<string> missing = [.. movingKeys];
            foreach ((string id, byte[] file) in files)
            {
                using OracleEngine saved = new(history.Log, file);
                using MemoryStream snapshot = new(file);
                missing.RemoveAll(key => !saved.Context.Databases[0].Peek(Encoding.ASCII.GetBytes(key)).IsNone);
                long index = SnapshotFile.ReadPosition(snapshot).Last.Index;
                if (id == ownId)
                    history.Digests.Add((index, 0, StateDigest.Of(saved.Context)));
            }

            if (missing.Count > 0 || !files.ContainsKey(ownId))
                throw new SimulationException("backup", $"{name} lacks {missing.FirstOrDefault("the group")}");
        }
    }
}
