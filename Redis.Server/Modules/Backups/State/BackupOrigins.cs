using System.Text;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The ancestry of this Raft group's data. When a backup is restored into the group, the id of the group that wrote the
/// backup becomes an "origin", and so do that group's own origins. Later backups include the list, so that the restore
/// tool can tell the successor of a lost cluster from an unrelated cluster. Part of the replicated state.
/// </summary>
internal sealed class BackupOrigins(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-backup-origins";
    private const string WriterField = "raft-cluster-id";
    private const int MaxOrigins = 32;

    // The most recent first.
    private string[] _origins = [];

    /// <summary>The origins that an RDB file records.</summary>
    public static string[] ReadFrom(RdbExtras extras) => Words(extras, Field);

    public void Save(RdbExtras extras)
    {
        if (_origins.Length > 0)
            extras.Add(Field, Encoding.Latin1.GetBytes(string.Join(' ', _origins)));
    }

    /// <summary>Loads the list from one of this group's own snapshots.</summary>
    public void Restore(RdbExtras extras) => _origins = ReadFrom(extras);

    /// <summary>Adds the writer of a restored backup and its origins, once all members support this feature.</summary>
    public void RestoreBackup(RdbExtras extras)
    {
        if (context.Version >= GroupVersion.BackupOrigins)
            _origins = [.. Words(extras, WriterField).Union(ReadFrom(extras)).Union(_origins).Take(MaxOrigins)];
    }

    private static string[] Words(RdbExtras extras, string field) =>
        Encoding.Latin1.GetString(extras.Find(field) ?? []).Split(' ', StringSplitOptions.RemoveEmptyEntries);
}
