using System.Text;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The ancestry of this Raft group's data. When a backup is restored into the group, the id of the group that wrote the
/// backup becomes an "origin", and so do that group's own origins. So does a group that this one was recovered from.
/// The restore tool uses the list to tell the successor of a lost cluster from an unrelated cluster. Part of the
/// replicated state.
/// </summary>
internal sealed class BackupOrigins(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-backup-origins";
    private const string WriterField = "raft-cluster-id";
    private const int MaxOrigins = 32;

    // The most recent first.
    private volatile string[] _origins = [];

    // The group that wrote the snapshot which this node has loaded, if there is one.
    private string[] _loadedFrom = [];

    /// <summary>Thread-safe.</summary>
    public IReadOnlyList<string> Ids => _origins;

    public static BackupOrigins Of(CommandContext context) =>
        context.State.Parts.Get(static owner => new BackupOrigins(owner));

    /// <summary>The origins that an RDB file records.</summary>
    public static string[] ReadFrom(RdbExtras extras) => Words(extras, Field);

    public void Save(RdbExtras extras)
    {
        if (_origins.Length > 0)
            extras.Add(Field, Encoding.Latin1.GetBytes(string.Join(' ', _origins)));
    }

    /// <summary>Loads the list from one of this group's own snapshots.</summary>
    public void Restore(RdbExtras extras)
    {
        _origins = ReadFrom(extras);
        _loadedFrom = Words(extras, WriterField);
    }

    /// <summary>Adds the lost group. This needs no entry, because all members begin with the first snapshot.</summary>
    public void OnRecovered() => _origins = [.. _loadedFrom.Union(_origins).Take(MaxOrigins)];

    /// <summary>Adds the writer of a restored backup and its origins, once all members support this feature.</summary>
    public void RestoreBackup(RdbExtras extras)
    {
        if (context.Version >= GroupVersion.BackupOrigins)
            _origins = [.. Words(extras, WriterField).Union(ReadFrom(extras)).Union(_origins).Take(MaxOrigins)];
    }

    private static string[] Words(RdbExtras extras, string field) =>
        Encoding.Latin1.GetString(extras.Find(field) ?? []).Split(' ', StringSplitOptions.RemoveEmptyEntries);
}
