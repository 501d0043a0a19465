using System.Globalization;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Records in the backup store which requests an operator has skipped, for example because they crashed the nodes. A
/// point-in-time restore must leave them out too. It cannot rely on the log for that, because the log records a skip
/// only after the request, perhaps long after the moment that is restored.
/// </summary>
/// <remarks>
/// Each skip is an empty file, <c>archive-GROUP-skip-INDEX-ORDINAL-TERM</c>, which is never deleted. INDEX is the log
/// entry, and ORDINAL the request's position in it. TERM is that of the uploading leader, which uses one instance for
/// its term.
/// </remarks>
internal sealed class ArchivedSkips(IBackupStore store, string group, long term)
{
    private readonly HashSet<(long Index, int Ordinal)> _stored = [];

    public static bool IsSkip(string name) => name.Split('-') is ["archive", _, "skip", _, _, _];

    /// <summary>The skips of a group among a store's names.</summary>
    public static IEnumerable<EntryPart> Parse(IEnumerable<string> names, string group)
    {
        foreach (string name in names)
        {
            if (name.Split('-') is ["archive", var owner, "skip", var index, var ordinal, _] && owner == group
                && long.TryParse(index, NumberStyles.None, CultureInfo.InvariantCulture, out long entry)
                && byte.TryParse(ordinal, NumberStyles.None, CultureInfo.InvariantCulture, out byte request))
            {
                yield return new EntryPart(entry, request);
            }
        }
    }

    /// <summary>Takes note of a listing, so that only missing files are stored.</summary>
    public void OnListed(IEnumerable<string> names)
    {
        _stored.Clear();
        _stored.UnionWith(Parse(names, group).Select(part => (part.Index, part.Ordinal)));
    }

    /// <summary>Uploads a file for each of these skips that the store is not known to have.</summary>
    /// <exception cref="IOException">The store has failed.</exception>
    public void Store(IEnumerable<EntryPart> skipped)
    {
        foreach (EntryPart part in skipped.Where(part => !_stored.Contains((part.Index, part.Ordinal))))
        {
            string name = string.Create(
                CultureInfo.InvariantCulture, $"archive-{group}-skip-{part.Index:D12}-{part.Ordinal}-{term}");
            store.Put(name, write: static _ => { }, check: static _ => { });
            _stored.Add((part.Index, part.Ordinal));
        }
    }
}
