using System.Diagnostics;
using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>The cluster that a backup is restored into.</summary>
/// <param name="Groups">The node addresses of each group.</param>
/// <param name="Access">The credentials for all nodes.</param>
/// <param name="Replaces">Whether the cluster's existing data may be deleted.</param>
internal sealed record RestoreRequest(IReadOnlyList<IReadOnlyList<string>> Groups, NodeAccess Access, bool Replaces);

/// <summary>The subcommand <c>restore</c>.</summary>
internal sealed class RestoreTool(SubcommandSyntax syntax)
{
    private readonly Lazy<IReadOnlyList<IReadOnlyList<string>>> _groups = syntax.Positional("host:port,...",
        "The nodes of each group: commas between nodes, spaces between groups.", StoreOptions.Addresses, min: 0);

    private readonly Lazy<string?> _from =
        syntax.Text("--from", "directory|program|file", "Where backups are stored, or one backup.", isRequired: true);

    private readonly Lazy<string?> _name = syntax.Text("--name", "name", "The backup to restore. Default: the newest.");
    private readonly Lazy<string?> _cluster = syntax.Text("--cluster", "id", "Use only this cluster's backups.");
    private readonly Lazy<bool> _replace = syntax.Flag("--replace", "Delete the data that the cluster has.");
    private readonly Lazy<bool> _dryRun = syntax.Flag("--dry-run", "Only verify the backup and show its contents.");
    private readonly Lazy<TimeSpan> _timeout = syntax.ProgramTimeout();
    private readonly Lazy<NodeAccess> _access = syntax.Connection();

    public static Subcommand Subcommand => new("restore", "Loads a backup into a cluster, which it forms if necessary.",
        syntax => syntax.HandleStoreCommand("restore", new RestoreTool(syntax).Run));

    private void Run(ToolContext context, CancellationToken stop)
    {
        if (_groups.Value.Count == 0 && !_dryRun.Value)
            throw syntax.Invalid("name the nodes to restore into, or add --dry-run");

        long start = Stopwatch.GetTimestamp();
        RestoreRequest request = new(_groups.Value, _access.Value, _replace.Value);
        (IBackupStore store, string? file) = BackupStores.Find(_from.Value!, _timeout.Value, stop);
        RestorePreflight preflight = new(request, context.Report);
        string cluster = _cluster.Value ?? "";
        string name = file ?? (_name.Value is { Length: > 0 } given ? given : null)
            ?? new BackupCatalog(store).Choose(cluster, () => _dryRun.Value ? [] : preflight.GroupIds, context.Report)
            ?? throw new IOException(
                $"there is no backup {(cluster.Length > 0 ? $"of cluster {cluster} " : "")}in {_from.Value}");
        using RestoreRun restore = new(request, preflight, context, stop);
        try
        {
            if (_dryRun.Value)
                restore.Verify(store, name);
            else
                restore.Run(store, name);
        }
        catch (InvalidDataException exception) when (new BackupCatalog(store).Before(name) is { } before)
        {
            throw new IOException($"{exception.Message}. The backup before it is {before}: see --name", exception);
        }

        context.Report(_dryRun.Value ? $"{name} is whole; nothing was restored"
            : $"restored in {Stopwatch.GetElapsedTime(start).TotalSeconds:0.0} s");
    }
}
