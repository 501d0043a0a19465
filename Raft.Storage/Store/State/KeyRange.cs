namespace Raft.Storage.Store;

/// <summary>Consecutive keys of one table. The bounds may be any text, even invalid Unicode.</summary>
/// <param name="Table">The table's name.</param>
/// <param name="From">The lowest key.</param>
/// <param name="To">The lowest key above the range; null for the end of the table.</param>
internal readonly record struct KeyRange(string Table, string From = "", string? To = null)
{
    /// <summary>Whether the range holds only the key <see cref="From"/>.</summary>
    public bool IsOneKey => To?.Length == From.Length + 1 && To[^1] == '\0' && To.StartsWith(From, Ordinal);

    private static StringComparison Ordinal => StringComparison.Ordinal;

    public static KeyRange OfKey(string table, string key) => new(table, key, After(key));

    /// <summary>The keys that have a prefix, and lie within the bounds that are given.</summary>
    public static KeyRange OfPrefix(string table, string prefix, string? from = null, string? to = null)
    {
        ReadOnlySpan<char> stem = prefix.AsSpan().TrimEnd(char.MaxValue);
        string? end = stem.IsEmpty ? null : $"{stem[..^1]}{(char)(stem[^1] + 1)}";
        bool endsEarlier = to is not null && (end is null || string.CompareOrdinal(to, end) < 0);
        bool beginsLater = string.CompareOrdinal(from, prefix) > 0;
        return new KeyRange(table, beginsLater ? from! : prefix, endsEarlier ? to : end);
    }

    /// <summary>The next possible key.</summary>
    public static string After(string key) => key + '\0';

    public bool Contains(string table, string key) =>
        table == Table && string.CompareOrdinal(key, From) >= 0 && (To is null || string.CompareOrdinal(key, To) < 0);

    public bool Contains(StoreItem item) => Contains(item.Table, item.Key);

    /// <summary>The items of a tree that lie in this range, and have not expired by a time.</summary>
    public IEnumerable<StoreItem> Scan(ItemTree<ByKey> items, bool descending, long time = 0)
    {
        ByKey end = To is null ? new(After(Table), "") : new(Table, To);
        foreach (StoreItem item in descending ? items.Before(end, time) : items.From(new ByKey(Table, From), time))
        {
            if (!Contains(item))
                yield break;

            yield return item;
        }
    }
}
