namespace Raft.Storage.Store;

/// <summary>The keys whose writers must wait for a turn. Not thread-safe.</summary>
/// <param name="maxBytes">Bounds the encoding of the keys and ranges. Whole tables do not count.</param>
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

    public IEnumerable<KeyRange> Ranges => _keys.Select(key => KeyRange.OfKey(key.Table, key.Key)).Concat(_ranges);

    /// <summary>At least the bytes that a range takes in a claim.</summary>
    public static long SizeOf(KeyRange range) =>
        BytesPerRange + (BytesPerChar * ((long)range.Table.Length + range.From.Length + (range.To?.Length ?? 0)));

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
    /// <param name="range">The keys.</param>
    /// <param name="isRequired">Whether their table becomes hot if they do not fit. If not, they are left out.</param>
    public bool Add(KeyRange range, bool isRequired)
    {
        // Only the bounds of a range may be invalid Unicode.
        bool isKey = range.IsOneKey && !range.From.AsSpan().ContainsAnyInRange('\uD800', '\uDFFF');
        bool isKnown = isKey ? _keys.Contains(new ByKey(range.Table, range.From)) : _ranges.Contains(range);
        KeyRange table = new(range.Table);
        if (isKnown || IsEverything || (_ranges.Count > 0 && _ranges.Contains(table)))
            return false;

        long bytes = _bytes + SizeOf(range);
        if (range == table || bytes > maxBytes)
            return (isRequired || range == table) && _ranges.Add(table);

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
