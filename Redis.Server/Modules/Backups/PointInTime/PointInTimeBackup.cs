using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Builds an ordinary backup of a past moment in a temporary directory, by replaying the log of each Raft group. The
/// cluster is not touched until that backup is restored like any other.
/// </summary>
internal sealed class PointInTimeBackup(ToolContext context, CancellationToken stop) : IDisposable
{
    private readonly DirectoryInfo _scratch = Directory.CreateTempSubdirectory("redis-raft-restore-");
    private readonly List<IHistorySource> _sources = [];

    public BadKeyRemover? BadKeys { get; init; }

    /// <summary>Adds a backup store, or a node's data directory.</summary>
    public void AddSource(string path, DownloadOptions downloads)
    {
        if (DirectoryHistory.IsDataDirectory(path))
        {
            DirectoryHistory directory = new(path, NewDirectory($"source{_sources.Count}"), stop);
            _sources.Add(directory);
            if (directory.KnownLoss is { } loss)
                context.Report($"WARNING: {loss} This directory may lack acknowledged writes.");

            return;
        }

        if (BackupStores.Find(path, downloads.Timeout, stop).Name is not null)
            throw new FormatException("with --until or --before, --from names the directory, not one backup in it");
        _sources.Add(new StoreHistory(downloads.Open(path, context.Error, stop), stop) { Output = context.Report });
    }

    /// <summary>Chooses a cluster among the sources, replays its groups, and writes them as one backup.</summary>
    /// <param name="target">The moment to restore.</param>
    /// <param name="cluster">
    /// A prefix of a group's id, or empty. If the target is a log index, it refers to this group's log.
    /// </param>
    /// <param name="replacedGroups">
    /// Returns the ids of the groups whose data will be replaced. It is called only if there is a choice to make.
    /// </param>
    /// <exception cref="IOException">The moment cannot be restored; the message says why.</exception>
    public (IBackupStore Store, string Name) Build(
        RecoveryTarget target, string cluster, Func<IEnumerable<string>> replacedGroups)
    {
        History history =
            new(_sources) { MaxDownloads = DownloadOptions.ConcurrentFor(NodeHeap.OfProcess.DefaultBytes) };
        Dictionary<(string, RecoveryTarget), Lazy<ReplayedGroup>> replays = [];
        return Write(new ClusterReplay(history, target, Replay, context.Report).Run(cluster, replacedGroups));

        // A group may be needed twice: to choose the cluster, and for the backup itself. A replay is slow, so Lazy
        // keeps its result or its failure.
        ReplayedGroup Replay(string group, RecoveryTarget moment)
        {
            replays.TryAdd((group, moment), new(() =>
                new GroupReplay(history, group, moment, context, stop) { BadKeys = BadKeys }
                    .Run(NewDirectory($"replay{replays.Count}"))));
            return replays[(group, moment)].Value;
        }
    }

    public void Dispose()
    {
        _sources.ForEach(source => source.Dispose());
        _scratch.Delete(recursive: true);
    }

    private (IBackupStore Store, string Name) Write(List<ReplayedGroup> groups)
    {
        // With a node's directory as the source, the target may lie in the future.
        DateTimeOffset time = DateTimeOffset.FromUnixTimeMilliseconds(
            Math.Min(groups.Max(group => group.Time), Platform.UnixMilliseconds));
        SlotPlan plan = ClusterReplay.PlanOf(groups);
        BackupContents contents = new(time, [.. groups.Select((group, number) => new BackedUpGroup(
            group.GroupId, SlotText.Format(plan.SlotsOf(number)), new FileInfo(group.Path).Length)
        {
            Arriving = SlotText.Format(plan.ArrivingAt(number)),
        })]);
        string name = BackupName.Create(time, groups[0].GroupId);
        using FileStream output = File.Create(Path.Combine(_scratch.FullName, name));
        BackupArchive.WriteAndDelete(output, contents, groups.Select(group => group.Path));
        return (new BackupDirectory(_scratch.FullName), name);
    }

    private string NewDirectory(string name) => _scratch.CreateSubdirectory(name).FullName;
}
