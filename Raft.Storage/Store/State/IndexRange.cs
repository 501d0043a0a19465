using System.Buffers.Text;
using System.Text;

namespace Raft.Storage.Store;

/// <summary>Orders the entries of an index by their keys in it, and then by the keys of their rows.</summary>
internal readonly record struct ByIndexKey(string IndexKey, string Key) : IItemOrder<ByIndexKey>
{
    // No UTF-8 has this byte.
    private const byte Separator = 0xFF;

    /// <summary>The next possible position.</summary>
    public ByIndexKey Next => new(IndexKey, KeyRange.After(Key));

    public static ByIndexKey Of(StoreItem item) => new(item.Table, item.Key);

    /// <exception cref="ArgumentException">The text is no cursor.</exception>
    public static ByIndexKey FromCursor(string after)
    {
        byte[] bytes = Base64Url.IsValid(after) ? Base64Url.DecodeFromChars(after) : [];
        int split = Array.IndexOf(bytes, Separator);
        return split < 0
            ? throw new ArgumentException("This is not a cursor from RaftIndex.CursorAfter.", nameof(after))
            : new(Encoding.UTF8.GetString(bytes.AsSpan(0, split)), Encoding.UTF8.GetString(bytes.AsSpan(split + 1)));
    }

    public string ToCursor() =>
        Base64Url.EncodeToString([.. Encoding.UTF8.GetBytes(IndexKey), Separator, .. Encoding.UTF8.GetBytes(Key)]);

    public int CompareTo(StoreItem item) => CompareTo(Of(item));

    public int CompareTo(ByIndexKey other) => string.CompareOrdinal(IndexKey, other.IndexKey) is not 0 and int order
        ? order : string.CompareOrdinal(Key, other.Key);

    public int SharedLength(StoreItem item) => IndexKey.AsSpan().CommonPrefixLength(item.Table);

    public uint Head(int offset) => new ByKey("", IndexKey).Head(offset);
}

/// <summary>Consecutive entries of one index.</summary>
/// <param name="From">The lowest position.</param>
/// <param name="To">The lowest position above the range; null for the end of the index.</param>
internal readonly record struct IndexRange(ByIndexKey From, ByIndexKey? To)
{
    public static IndexRange All => new(new ByIndexKey("", ""), null);

    /// <summary>The entries whose keys in the index lie within the bounds of a range.</summary>
    public static IndexRange Of(KeyRange keys) => new(new(keys.From, ""), keys.To is null ? null : new(keys.To, ""));

    public static IndexRange OfKey(string key) => Of(KeyRange.OfKey("", key));

    /// <summary>What a scan has left to read after a position.</summary>
    public IndexRange After(ByIndexKey position, bool descending)
    {
        if (descending)
            return To?.CompareTo(position) <= 0 ? this : this with { To = position };

        return From.CompareTo(position) > 0 ? this : this with { From = position.Next };
    }

    /// <summary>What a scan has read once it has got to a position in this range.</summary>
    public IndexRange UpTo(ByIndexKey position, bool descending) =>
        descending ? this with { From = position } : this with { To = position.Next };

    public bool Contains(StoreItem entry) =>
        From.CompareTo(entry) <= 0 && (To is not { } to || to.CompareTo(entry) > 0);

    public bool HasAny(ItemTree<ByIndexKey> entries, long time = 0) =>
        entries.FirstFrom(From, time) is { } first && Contains(first);

    /// <summary>The entries of a tree that lie in this range, and have not expired by a time.</summary>
    public IEnumerable<StoreItem> Scan(ItemTree<ByIndexKey> entries, bool descending, long time = 0) =>
        entries.First is null ? [] : Enumerate(entries, descending, time);

    private IEnumerable<StoreItem> Enumerate(ItemTree<ByIndexKey> entries, bool descending, long time)
    {
        IEnumerable<StoreItem> candidates =
            descending ? entries.Before(To ?? ByIndexKey.Of(entries.Last!).Next, time) : entries.From(From, time);
        foreach (StoreItem entry in candidates)
        {
            bool isBeyond = descending ? From.CompareTo(entry) > 0 : To?.CompareTo(entry) <= 0;
            if (isBeyond)
                yield break;

            yield return entry;
        }
    }
}
