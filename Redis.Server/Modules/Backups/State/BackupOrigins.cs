using System.Text;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The ids of the groups whose backups this group was restored from, the latest first. This group's backups include the
/// ids, so that "restore" can tell the successor of a lost cluster from an unrelated cluster. Part of the replicated
/// state.
/// </summary>
internal sealed class BackupOrigins(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-backup-origins";
    private const string WriterField = "raft-cluster-id";
    private const int MaxOrigins = 32;

    private string[] _origins = [];

    /// <summary>The origins that an RDB file records.</summary>
    public static string[] ReadFrom(RdbExtras extras) => Words(extras, Field);

    public void Save(RdbExtras extras)
    {
        if (_origins.Length > 0)
            extras.Add(Field, Encoding.Latin1.GetBytes(string.Join(' ', _origins)));
    }

    public void Restore(RdbExtras extras) => _origins = ReadFrom(extras);

    public void RestoreBackup(RdbExtras extras)
    {
        if (context.Version >= GroupVersion.BackupOrigins)
            _origins = [.. Words(extras, WriterField).Union(ReadFrom(extras)).Union(_origins).Take(MaxOrigins)];
    }

    private static string[] Words(RdbExtras extras, string field) =>
        Encoding.Latin1.GetString(extras.Find(field) ?? []).Split(' ', StringSplitOptions.RemoveEmptyEntries);
}
