namespace Redis.Server.Modules.Backups;

/// <summary>
/// Lists the log archive, and finds its obsolete files. Only the file names are needed: they hold the first and last
/// index (First, Last) and the timestamps of those entries (From, To).
/// </summary>
internal static class ArchiveCatalog
{
    /// <summary>
    /// Describes each group's archive: one line per base snapshot, per continuous range of entries, and per gap.
    /// </summary>
    public static IEnumerable<string> Lines(ArchiveListing files)
    {
        foreach (string id in files.Groups)
        {
            yield return $"log archive of group {id}";
            ArchiveListing group = files.Of(id);
            ArchiveName? previous = null;
            foreach (ArchiveName part in Ranges(group).Concat(group.Where(file => file.IsBase))
                .OrderBy(part => part.First).ThenBy(part => part.IsBase))
            {
                if (previous is not null && part.First > previous.Last + 1)
                    yield return $"  GAP from {LogPoint.Format(previous.To)} to {LogPoint.Format(part.From)}";

                yield return part.IsBase ? $"  snapshot at entry {part.Last}, {LogPoint.Format(part.To)}"
                    : $"  entries {part.First} to {part.Last}, {LogPoint.Format(part.From)} to {LogPoint.Format(part.To)}";
                if (previous is null || previous.Last <= part.Last)
                    previous = part;
            }
        }
    }

    /// <summary>The timestamps around the latest gap in the sorted files of one group; null if none.</summary>
    public static (long From, long To)? LatestGap(IEnumerable<ArchiveName> files)
    {
        (long, long)? gap = null;
        ArchiveName? previous = null;
        foreach (ArchiveName file in files)
        {
            if (previous is not null && file.First > previous.Last + 1)
                gap = (previous.To, file.From);
            if (previous is null || previous.Last <= file.Last)
                previous = file;
        }

        return gap;
    }

    /// <summary>Merges the adjacent and overlapping segments among the sorted files of one group.</summary>
    public static List<ArchiveName> Ranges(IEnumerable<ArchiveName> files)
    {
        List<ArchiveName> ranges = [];
        foreach (ArchiveName file in files.Where(file => !file.IsBase))
        {
            if (ranges is not [.., var last] || file.First > last.Last + 1)
                ranges.Add(file);
            else if (file.Last > last.Last)
                ranges[^1] = last with { Last = file.Last, To = file.To };
        }

        return ranges;
    }

    /// <summary>The archive files of one cluster that its oldest retained backup makes unnecessary.</summary>
    /// <param name="files">All archive files in the store, which may include those of other clusters.</param>
    /// <param name="oldest">The log position of each group in the oldest retained backup, by short group id.</param>
    /// <param name="removed">Groups that are no longer part of the cluster.</param>
    public static IEnumerable<ArchiveName> Obsolete(
        ArchiveListing files, IReadOnlyDictionary<string, LogPoint> oldest, IReadOnlySet<string> removed)
    {
        long backupTime = oldest.Values.Min(point => point.Time);
        foreach (string group in files.Groups.Where(group => oldest.ContainsKey(group) || removed.Contains(group)))
        {
            // Keep the newest file. A new leader continues the archive from that file, and would otherwise start from
            // scratch.
            long newest = files.Of(group).Max(file => file.Last);
            bool isInBackup = oldest.TryGetValue(group, out LogPoint point);
            bool hasEnded = !isInBackup && files.Of(group).All(file => file.To < backupTime);
            foreach (ArchiveName file in files.OldestFirst(group))
            {
                // A group in the oldest backup no longer needs the files that this backup covers. The files of a
                // removed group become obsolete only when all of them are older than the backup.
                bool isCovered = isInBackup && file.Last <= point.Index && file.To <= point.Time;
                if (hasEnded || (isCovered && file.Last < newest))
                    yield return file;
            }
        }
    }
}
