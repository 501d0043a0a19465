using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>The cluster that a backup is restored into.</summary>
/// <param name="Groups">The node addresses of each group.</param>
/// <param name="Access">The credentials for all nodes.</param>
/// <param name="Replaces">Whether the cluster's existing data may be deleted.</param>
internal sealed record RestoreRequest(IReadOnlyList<IReadOnlyList<string>> Groups, NodeAccess Access, bool Replaces)
{
    /// <summary>Whether even the backup's own cluster gets the backup's users.</summary>
    public bool RestoresUsers { get; init; }
}

/// <summary>
/// The command-line tool <c>restore</c>. It loads a stored backup into a cluster. With --until or --before, it first
/// builds a backup of that moment by replaying the archived log.
/// </summary>
internal sealed class RestoreTool(SubcommandSyntax syntax)
{
    private readonly Lazy<IReadOnlyList<IReadOnlyList<string>>> _groups = syntax.Positional("host:port,...",
        "The nodes of each group: commas between nodes, spaces between groups.", StoreOptions.Addresses, min: 0);

    private readonly Lazy<IReadOnlyList<string>> _from = syntax.Values("--from", "directory|program|file",
        "Where backups are stored, or one backup. With --until or --before also a node's directory, and repeatable.",
        text => text, isRequired: true);

    private readonly Lazy<IReadOnlyList<long>> _until = syntax.Values("--until", "time|latest",
        "Restore the state at this time, such as 2026-07-31T14:02:59Z, or up to the last archived write.",
        RecoveryTarget.ParseLimit);

    private readonly Lazy<long?> _before =
        syntax.Number("--before", "index", "Restore the state before this log entry.", 2, long.MaxValue - 1);

    private readonly Lazy<string?> _name = syntax.Text("--name", "name", "The backup to restore. Default: the newest.");
    private readonly Lazy<string?> _cluster = syntax.Text("--cluster", "id", "Use only this cluster's backups.");
    private readonly Lazy<bool> _replace = syntax.Flag("--replace", "Delete the data that the cluster has.");

    private readonly Lazy<bool> _restoreUsers = syntax.Flag("--restore-users",
        "Bring back the backup's users and passwords in its own or recovered cluster too.");

    private readonly Lazy<bool> _dryRun = syntax.Flag("--dry-run", "Only verify the backup and show its contents.");
    private readonly Lazy<string?> _badKeys = BadKeyRemover.Declare(syntax);
    private readonly Lazy<DownloadOptions> _downloads = syntax.Downloads();
    private readonly Lazy<NodeAccess> _access = syntax.Connection();

    public static Subcommand Subcommand =>
        new("restore", "Loads a backup or a past moment into a new or existing cluster.",
        syntax => syntax.HandleStoreCommand("restore", new RestoreTool(syntax).Run));

    private void Run(ToolContext context, CancellationToken stop)
    {
        if (_groups.Value.Count == 0 && !_dryRun.Value)
            throw syntax.Invalid("name the nodes to restore into, or add --dry-run");

        long startTimestamp = Platform.Timestamp;
        long startedAt = Platform.UnixMilliseconds;
        RestoreRequest request = new(_groups.Value, _access.Value, _replace.Value)
        {
            RestoresUsers = _restoreUsers.Value,
        };
        RestorePreflight preflight = new(request, context.Report);
        RecoveryTarget? target = ReadTarget();
        BadKeyRemover? badKeys = _badKeys.Value is { } directory ? new(directory, context) : null;
        using PointInTimeBackup? replay = target is null ? null : new(context, stop) { BadKeys = badKeys };
        (IBackupStore store, string name) =
            replay is null ? FindBackup(preflight, context, stop) : Replay(replay, target!, preflight);
        using RestoreRun restore = new(request, preflight, context, stop);
        bool isCleaned = false;
        try
        {
            Load(restore, store, name);
        }
        catch (UnloadableBackupException exception) when (exception.HasBadKey && badKeys is not null)
        {
            using CleanedBackup cleaned = new(badKeys, stop);
            Load(restore, cleaned.CopyFrom(store, name), Path.GetFileName(name));
            isCleaned = true;
        }
        catch (Exception exception) when (exception is InvalidDataException or UnloadableBackupException)
        {
            throw new IOException(exception.Message + Alternatives(exception, store, name), exception);
        }

        if (!_dryRun.Value)
            context.Report($"restored in {Platform.ElapsedSince(startTimestamp).TotalSeconds:0.0} s");
        else if (restore.Verdict.IsUndecided)
            context.Report($"only the checksum of {name} is verified ({restore.Verdict.Reason}); nothing was restored");
        else if (replay is not null)
            context.Report("this moment can be restored; nothing was restored");
        else
            context.Report($"{name} {(isCleaned ? "loads without those keys" : "is whole")}; nothing was restored");

        if (replay is null)
            ReportNewerLog(store, name, startedAt, _dryRun.Value ? [] : preflight.GroupIds, context.Report);
    }

    private void Load(RestoreRun restore, IBackupStore store, string name)
    {
        if (_dryRun.Value)
            restore.Verify(store, name);
        else
            restore.Run(store, name);
    }

    private static string Alternatives(Exception failure, IBackupStore store, string name)
    {
        string advice = failure is UnloadableBackupException { HasBadKey: true } ? $". {BadKeyRemover.Advice}" : "";
        try
        {
            string? before = new BackupCatalog(store).FindPrevious(name);
            return before is null ? advice : $"{advice}. The backup before it is {before}: see --name";
        }
        catch (IOException)
        {
            return advice; // a store need not permit listing
        }
    }

    /// <summary>
    /// Warns if the log archive has writes that the restored backup lacks, and prints the options that restore them
    /// too. Files that begin after this tool's start are ignored. The destinations are the ids of the groups restored
    /// into.
    /// </summary>
    private static void ReportNewerLog(
        IBackupStore store, string name, long startedAt, IEnumerable<string> destinations, Action<string> output)
    {
        IEnumerable<ArchiveName> files;
        try
        {
            files = StoreListing.Read(store).Archive.Where(file => file.From < startedAt);
        }
        catch (IOException exception)
        {
            // A store need not permit listing.
            output($"cannot tell whether the log archive has later writes: {exception.Message}");
            return;
        }

        // Positions has each group's last log entry in the backup, and is null if the backup cannot be read.
        if (!files.Any() || new StoredBackup(store, name, isMarked: false).Positions is not { } positions)
            return;

        HashSet<string> destinationIds = [.. destinations.Select(BackupName.ShortId)];
        IEnumerable<ArchiveName> newer = files.Where(
            file => positions.TryGetValue(file.Group, out LogPoint saved) && file.Last > saved.Index);

        // The latest time that the backup and its groups' archives reach.
        long latestTime = newer.Select(file => file.To).Concat(positions.Values.Select(saved => saved.Time)).Max();
        if (newer.MaxBy(file => file.To) is { } last)
        {
            // A cluster that was restored from its own backup archives that restore too, so "latest" would only give
            // this backup again. Suggest the time just before the restore instead.
            string until = destinationIds.Overlaps(positions.Keys) ? LogPoint.Format(startedAt) : "latest";
            output($"WARNING: this backup lacks later writes. The log archive reaches {LogPoint.Format(latestTime)}.");
            output($"To restore them too, use --until {until} --cluster {last.Group} --replace");
        }

        ReportLaterGroups(files, latestTime, destinationIds, output);
    }

    /// <summary>
    /// Warns of other groups whose archives begin after the backed-up cluster's last write. They may belong to its
    /// replacement, which has newer data but was lost before its own first backup.
    /// </summary>
    private static void ReportLaterGroups(
        IEnumerable<ArchiveName> files, long latestTime, HashSet<string> destinationIds, Action<string> output)
    {
        foreach (string group in files.Select(file => file.Group).Distinct().Where(BeganLater))
        {
            long reach = files.Where(file => file.Group == group).Max(file => file.To);
            output($"WARNING: group {group} began later, and its log archive reaches {LogPoint.Format(reach)}. "
                + $"To restore that instead, use --until latest --cluster {group} --replace");
        }

        bool BeganLater(string id) =>
            !destinationIds.Contains(id) && files.Where(file => file.Group == id).All(file => file.From > latestTime);
    }

    /// <summary>The moment to replay to, or null to restore a stored backup. The last --until counts.</summary>
    private RecoveryTarget? ReadTarget() => (_until.Value, _before.Value, _name.Value) switch
    {
        ([], null, _) => null,
        ([.., var time], null, null) => RecoveryTarget.Until(time),
        ([], { } index, null) => RecoveryTarget.Before(index),
        _ => throw syntax.Invalid("give only one of --until, --before and --name"),
    };

    private (IBackupStore Store, string Name) FindBackup(
        RestorePreflight preflight, ToolContext context, CancellationToken stop)
    {
        string from = _from.Value[^1]; // only a replay uses several
        string cluster = _cluster.Value ?? "";
        (IBackupStore store, string? file) = BackupStores.Find(from, _downloads.Value.Timeout, stop);
        store = _downloads.Value.Wrap(store, context.Error, stop);

        // In order of precedence: the file that --from names, the backup that --name names, or the newest backup.
        if (file is not null)
            return (store, file);
        if (_name.Value is { Length: > 0 } given)
            return (store, given);

        BackupCatalog catalog = new(store);
        if (catalog.Choose(cluster, () => _dryRun.Value ? [] : preflight.GroupIds, context.Report) is { } newest)
            return (store, newest);
        throw new IOException($"there is no backup {(cluster.Length > 0 ? $"of cluster {cluster} " : "")}in {from}");
    }

    private (IBackupStore Store, string Name) Replay(
        PointInTimeBackup replay, RecoveryTarget target, RestorePreflight preflight)
    {
        foreach (string path in _from.Value)
            replay.AddSource(path, _downloads.Value);

        // The archive may hold the logs of several clusters. With --replace, the destination cluster's group ids help
        // to choose among them. Without --replace, the destination is a new cluster, whose ids match no archived log.
        return replay.Build(target, _cluster.Value ?? "", () => _replace.Value ? preflight.GroupIds : []);
    }
}
