namespace Redis.Server.Modules.Backups;

/// <summary>
/// Finds out whether a leader's log lacks the newest entry in the store. That happens only if the group has started
/// from a shortened log or from older files, and so has begun a new branch (<see cref="BranchOrder"/>).
/// </summary>
internal static class BranchCheck
{
    /// <summary>The time of that entry, if the log lacks it; otherwise null.</summary>
    public static long? FindAbandonedEnd(ModuleContext node, ArchiveInventory inventory)
    {
        if (inventory.Files.MaxBy(file => (file.To, file.Last)) is { } newest && Lacks(node, newest.Last, newest.To))
            return newest.To;

        // A backup may be ahead of the archive. If the group remembers its completion, it has its entries too.
        ArchiveStart? backup = inventory.NewestBackupAfter(BackupTimes.Of(node.Engine).LastAt);
        return backup is not null && Lacks(node, backup.Index, backup.Time) ? backup.Time : null;
    }

    /// <summary>False if the log cannot show it, because the entry is compacted, or is large and not loaded.</summary>
    private static bool Lacks(ModuleContext node, long index, long time)
    {
        if (index > node.Group.Status?.LastEntry.Index)
            return true;

        bool differs = false;
        node.Control.ReadLog(index, maxCount: 1, long.MaxValue, entry => differs = entry.Time != time);
        return differs;
    }
}
