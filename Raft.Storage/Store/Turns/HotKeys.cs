namespace Raft.Storage.Store;

/// <summary>The keys whose writers must wait for a turn. Not thread-safe.</summary>
/// <param name="maxBytes">Bounds the set by the size of its encoding.</param>
internal sealed class HotKeys(long maxBytes)
{
    // At least what a name, and an operation without its texts, take in an entry.
    private const int BytesPerRange = 32;
    private const int BytesPerChar = 4;

    private readonly HashSet<ByKey> _keys = [];
    private readonly HashSet<KeyRange> _ranges = [];
    private long _bytes;

    /// <summary>Whether all keys of all tables count as hot.</summary>
    public bool IsEverything { get; set; }

    /// <summary>Reads what <see cref="Write"/> has written.</summary>
    public static HotKeys Read(OperationReader reads)
    {
        HotKeys hot = new(long.MaxValue);
        while (reads.MoveNext())
            hot.Add(reads.Range, isRequired: true);

        return hot;
    }

    public bool Contains(string table, string key)
    {
        if (IsEverything || _keys.Contains(new ByKey(table, key)))
            return true;

        foreach (KeyRange range in _ranges)
        {
            if (range.Contains(table, key))
                return true;
        }

        return false;
    }

    /// <summary>Returns whether the set has grown.</summary>
    /// <param name="range">The keys. The id of a request is used once, so it never becomes hot.</param>
    /// <param name="isRequired">Whether everything becomes hot if they do not fit. Otherwise they are left out.</param>
    public bool Add(KeyRange range, bool isRequired)
    {
        // Only the bounds of a range may be invalid Unicode.
        bool isKey = range.IsOneKey && !range.From.AsSpan().ContainsAnyInRange('\uD800', '\uDFFF');
        bool isKnown = isKey ? _keys.Contains(new ByKey(range.Table, range.From)) : _ranges.Contains(range);
        if (isKnown || IsEverything || range.Table == StoreItem.RequestTable)
            return false;

        if (_ranges.Count > 0 && _ranges.Contains(new KeyRange(range.Table)))
            return false;

        long chars = (long)range.Table.Length + range.From.Length + (range.To?.Length ?? 0);
        long bytes = _bytes + BytesPerRange + (BytesPerChar * chars);
        if (bytes > maxBytes)
        {
            IsEverything = isRequired;
            return isRequired;
        }

        _bytes = bytes;
        return isKey ? _keys.Add(new ByKey(range.Table, range.From)) : _ranges.Add(range);
    }

    /// <summary>Writes the keys in the form of reads.</summary>
    public void Write(ref OperationWriter writer)
    {
        foreach ((string table, string key) in _keys)
            writer.Read(table, key, stamp: 0);

        foreach (KeyRange range in _ranges)
            writer.Scan(range, count: 0, fingerprints: 0);
    }
}
