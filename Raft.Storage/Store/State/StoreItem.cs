namespace Raft.Storage.Store;

/// <summary>One change of a key. The latest change of each existing key is an item of the store.</summary>
/// <param name="Table">The table's name.</param>
/// <param name="Key">The key.</param>
/// <param name="Value">The serialized value; null for a removal.</param>
/// <param name="Version">The store's version after the change; 0 for a row that no watch sees.</param>
/// <param name="Stamp">Identifies the transaction that made the change, even before that is committed. Never 0.</param>
/// <param name="ExpiresAt">The cluster time from which the key no longer exists; 0 for never.</param>
internal sealed record StoreItem(
    string Table, string Key, byte[]? Value, long Version = 0, long Stamp = 0, long ExpiresAt = 0)
{
    /// <summary>The table of a <see cref="RaftDictionary{TValue}"/>.</summary>
    public const string DictionaryTable = "";

    /// <summary>The table of the requests that have run once. No program can name it.</summary>
    public const string RequestTable = "\0";

    /// <summary>About what an item needs beside its key and value. It decides entries, so it is frozen.</summary>
    public const int Overhead = 160;

    /// <summary>
    /// What a row of the state has stored for its table's indexes; null in a change, and without any.
    /// </summary>
    public IndexKey[]? Keys { get; init; }

    /// <summary>The time from which the key no longer exists.</summary>
    public long LivesUntil => ExpiresAt == 0 ? long.MaxValue : ExpiresAt;

    /// <summary>The bytes that count for this item or change.</summary>
    public long Cost => CostOf(Key, Value?.Length ?? 0);

    /// <summary>What this item adds to the hash of a range. Entries hold such sums, so this is frozen.</summary>
    public long Fingerprint
    {
        get
        {
            long hash = Stamp;
            foreach (char letter in Key)
                hash = (hash ^ letter) * 0x100000001B3; // the 64-bit prime of FNV

            return SplitMix.Mix(hash);
        }
    }

    public static long CostOf(string key, int valueLength) =>
        Overhead + (sizeof(char) * (long)key.Length) + valueLength;
}

/// <summary>The position of an item in one order of the items.</summary>
internal interface IItemOrder<TSelf>
    where TSelf : struct, IItemOrder<TSelf>
{
    /// <summary>Whether scans in this order skip expired items. If not, a removal spares the upkeep for that.</summary>
    static virtual bool SkipsExpired => true;

    static abstract TSelf Of(StoreItem item);

    int CompareTo(StoreItem item);

    /// <summary>How long a beginning this position shares with an item's; -1 if their heads say nothing.</summary>
    int SharedLength(StoreItem item);

    /// <summary>Abbreviates what follows a shared beginning. If two heads differ, they give the order.</summary>
    uint Head(int offset);
}

/// <summary>Orders items by table and key, ordinally.</summary>
internal readonly record struct ByKey(string Table, string Key) : IItemOrder<ByKey>
{
    public static ByKey Of(StoreItem item) => new(item.Table, item.Key);

    public int CompareTo(StoreItem item) =>
        string.CompareOrdinal(Table, item.Table) is not 0 and int order ? order : string.CompareOrdinal(Key, item.Key);

    public int SharedLength(StoreItem item) => Table == item.Table ? Key.AsSpan().CommonPrefixLength(item.Key) : -1;

    /// <summary>Four characters, in a byte each. The head ends with the first one that does not fit.</summary>
    public uint Head(int offset)
    {
        uint head = 0;
        for (int shift = 24; shift >= 0 && offset < Key.Length; shift -= 8)
        {
            char letter = Key[offset++];
            head |= Math.Min(letter, (uint)byte.MaxValue) << shift;
            if (letter >= byte.MaxValue)
                break;
        }

        return head;
    }
}

/// <summary>Orders changes as they happened.</summary>
internal readonly record struct ByVersion(long Version) : IItemOrder<ByVersion>
{
    public static bool SkipsExpired => false;

    public static ByVersion Of(StoreItem item) => new(item.Version);

    public int CompareTo(StoreItem item) => Version.CompareTo(item.Version);

    public int SharedLength(StoreItem item) => Version >> 32 == item.Version >> 32 ? 0 : -1;

    public uint Head(int offset) => (uint)Version;
}

/// <summary>Orders items as they expire.</summary>
internal readonly record struct ByExpiry(long ExpiresAt, ByKey Key) : IItemOrder<ByExpiry>
{
    public static bool SkipsExpired => false;

    public static ByExpiry Of(StoreItem item) => new(item.ExpiresAt, ByKey.Of(item));

    public int CompareTo(StoreItem item) =>
        ExpiresAt != item.ExpiresAt ? ExpiresAt.CompareTo(item.ExpiresAt) : Key.CompareTo(item);

    public int SharedLength(StoreItem item) => ExpiresAt >> 32 == item.ExpiresAt >> 32 ? 0 : -1;

    public uint Head(int offset) => (uint)ExpiresAt;
}
