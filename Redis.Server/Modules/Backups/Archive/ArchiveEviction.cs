using System.Security.Cryptography;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Makes space for a backup in a full store, at the expense of the cluster's log archive. Backups come first: only a
/// new backup lets old files be deleted, so without it neither backups nor the archive would ever work again.
/// </summary>
internal static class ArchiveEviction
{
    /// <summary>An upper bound of what the manifest and the tar headers add for each group.</summary>
    private const long OverheadBytes = 8192;

    // To and Last are the timestamp and the index of a file's last entry.
    private static readonly Comparer<ArchiveName> OldestFirst =
        Comparer<ArchiveName>.Create(static (a, b) => (a.To, a.Last).CompareTo((b.To, b.Last)));

    private static readonly Comparer<ArchiveName> NewestFirst =
        Comparer<ArchiveName>.Create(static (a, b) => OldestFirst.Compare(b, a));

    /// <summary>
    /// Deletes archive files of about the backup's size. Returns false, and deletes nothing, if the backup would not
    /// fit even without them. Backups, each group's newest base snapshot and other clusters' files always stay.
    /// </summary>
    /// <exception cref="IOException">The store has failed.</exception>
    public static bool MakeSpace(
        IBackupStore store, BackupContents backup, SnapshotCheck loading, Action<string> output, CancellationToken stop)
    {
        List<IEnumerable<ArchiveName>> superseded = [], recent = [];
        foreach (BackedUpGroup group in backup.Groups)
        {
            ArchiveInventory inventory = new(store, group.ShortId, loading, stop);
            inventory.Refresh();
            ArchiveStart? start = inventory.NewestStart() is { } newest && newest.Verify() ? newest : null;
            superseded.Add(inventory.Files.OldestFirst(group.ShortId).Where(file => start?.Supersedes(file) == true));
            recent.Add(inventory.Files.Descending.Where(file => start?.Supersedes(file) != true && !file.IsBase));
        }

        // First delete the files that the newest backup or base snapshot supersedes, oldest first. Then delete the
        // later segments, newest first, so that the remaining ones can still be replayed.
        long needed = backup.Size + (OverheadBytes * backup.Groups.Count);
        long freed = 0;
        List<ArchiveName> evicted = [];
        IEnumerable<ArchiveName> candidates =
            SortedSequences.Merge(superseded, OldestFirst).Concat(SortedSequences.Merge(recent, NewestFirst));
        foreach (ArchiveName file in candidates)
        {
            if (freed >= needed)
                break;
            try
            {
                freed += store.SizeOf($"{file}");
                evicted.Add(file);
            }
            catch (IOException)
            {
                // The leader may have replaced or deleted the file since the listing.
            }
        }

        if (evicted.Count == 0)
            return false;
        if (freed < needed && !HasSpace(store, backup.Groups[0].ShortId, needed - freed))
            return false;

        output($"the destination is full: deleting {InfoText.HumanBytes(freed)} of the log archive, written between "
            + $"{LogPoint.Format(evicted.Min(file => file.From))} and {LogPoint.Format(evicted.Max(file => file.To))}");
        evicted.ForEach(file => store.Delete($"{file}"));
        return true;
    }

    /// <summary>
    /// Whether the store has this much free space. A store that is reached through an external program does not report
    /// that, so a probe file of this size is uploaded and deleted.
    /// </summary>
    private static bool HasSpace(IBackupStore store, string group, long bytes)
    {
        if (store.FreeBytes is { } free)
            return free >= bytes;

        string name = $"space-probe-{group}";
        byte[] noise = RandomNumberGenerator.GetBytes(1 << 20); // in case the program compresses
        try
        {
            store.Put(name, stream =>
            {
                for (long left = bytes; left > 0; left -= noise.Length)
                    stream.Write(noise, 0, (int)Math.Min(left, noise.Length));
            }, _ => { });
        }
        catch (IOException)
        {
            return false;
        }

        store.Delete(name);
        return true;
    }
}
