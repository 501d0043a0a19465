using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Values;

/// <summary>An entry of an <see cref="ElementTable{TValue}"/>. It holds no reference.</summary>
[StructLayout(LayoutKind.Sequential, Pack = 2)]
internal struct Element<TValue>
    where TValue : unmanaged
{
    /// <summary>Where the key and the text are in the table's <see cref="ElementBlocks"/>.</summary>
    public ElementAddress Address;
    public TValue Value;
}

/// <summary>
/// The hash table of a large hash, set or sorted set. Each key (a field or member) may have a "text" (a hash field's
/// value) or a fixed-size value (a score). Keys and texts lie in shared byte arrays, the Blocks, so that unlike
/// <see cref="Dict{TValue}"/>, the table has no heap object per entry.
/// </summary>
/// <remarks>
/// An instance is either a live table, or a read-only view from Freeze, which lets a snapshot read the table while
/// commands change it. Freeze copies no entries. Instead, before the live table changes an entry, it saves the old one
/// in each view that has yet to read it. A view returns its saved entry if it has one, and otherwise the live one.
/// </remarks>
internal sealed class ElementTable<TValue> : HashTable<Element<TValue>>
    where TValue : unmanaged
{
    private const int AlwaysToleratedBytes = 64;
    private const int MaxSparseCount = 2048;

    // Only in a view.
    private readonly FrozenEntries? _frozen;

    // Only in a live table. The references are weak, because an aborted snapshot just drops its views.
    private List<WeakReference<FrozenEntries>>? _views;

    public ElementTable() => Blocks = new ElementBlocks();

    private ElementTable(ElementTable<TValue> source, FrozenEntries frozen)
    {
        Blocks = source.Blocks.Freeze();
        Count = source.Count;
        _frozen = frozen;
    }

    public ElementBlocks Blocks { get; }

    /// <summary>
    /// Whether the table has shrunk and left its list of blocks mostly vacant, so that a clone would be smaller.
    /// </summary>
    public bool IsSparse => Count <= MaxSparseCount && Blocks.IsSparse;

    /// <summary>The nominal size of the entries and buckets, without keys and texts.</summary>
    public long NominalBytes => TableBytesFor(TableShape.NominalEntryBytes);

    // The bytes of removed elements that Compact may leave in the blocks. The last term allows more in a table with
    // scores, because maxmemory already counts its entries generously, and they cost more to move.
    private long MaxFreedBytes =>
        AlwaysToleratedBytes + (Blocks.LiveBytes / 6) + ((long)Count * Unsafe.SizeOf<TValue>());

    /// <summary>Returns the key's index, or -1. Indexes change when an entry is removed.</summary>
    public int IndexOf(ReadOnlySpan<byte> key) => _frozen?.IndexOf(key) ?? IndexOf(key, HashOf(key));

    /// <summary>Returns the index of the entry that points to an element, or -1 if the element was freed.</summary>
    public int IndexAt(long address)
    {
        uint hash = Blocks.KeptHashAt(address);
        int link = Bucket(hash == LongKeyHashes.Unknown ? HashOf(Blocks.KeyAt(address)) : hash);
        while (link != 0 && At(link - 1).Item.Address != address)
            link = At(link - 1).Next;
        return link - 1;
    }

    public bool Contains(ReadOnlySpan<byte> key) => IndexOf(key) >= 0;

    /// <summary>Returns the key's index. An absent key is added with <paramref name="text"/>.</summary>
    public int GetOrAddIndex(ReadOnlySpan<byte> key, out bool existed, ReadOnlySpan<byte> text = default)
    {
        uint hash = HashOf(key);
        int index = IndexOf(key, hash);
        existed = index >= 0;
        return existed ? index : Add(new Element<TValue> { Address = Blocks.Add(key, text, hash) }, hash);
    }

    /// <summary>Adds a key that is known to be absent, without hashing it again.</summary>
    public void AddNew(ReadOnlySpan<byte> key, uint hash, TValue value) =>
        Add(new Element<TValue> { Address = Blocks.Add(key, hash: hash), Value = value }, hash);

    public long AddressAt(int index) => ElementAt(index).Address;

    public ReadOnlySpan<byte> KeyAt(int index) => Blocks.KeyAt(AddressAt(index));

    public ReadOnlySpan<byte> TextAt(int index) => Blocks.TextAt(AddressAt(index));

    public TValue ValueAt(int index) => ElementAt(index).Value;

    public void SetValue(int index, TValue value) => ElementForWrite(index).Value = value;

    /// <summary>Replaces an entry's text, which may change its address.</summary>
    public void SetText(int index, ReadOnlySpan<byte> text)
    {
        ref Element<TValue> element = ref ElementForWrite(index);
        Span<byte> stored = Blocks.TextAt(element.Address);

        // Frozen views share the blocks, so a text is overwritten in place only if there are none.
        if (stored.Length == text.Length && _views == null)
            text.CopyTo(stored);
        else
            Reappend(ref element, text, At(index).Hash);
    }

    public override void RemoveAt(int index)
    {
        Blocks.Free(ElementForWrite(index).Address);
        SaveForViews(Count - 1); // the last entry is about to move into the gap
        base.RemoveAt(index);
    }

    public override void TrimExcess()
    {
        base.TrimExcess();
        Blocks.TrimExcess();
    }

    /// <summary>
    /// Reclaims the memory of removed and replaced elements. Call it after each such change: its work is then
    /// proportional to that change, plus one block.
    /// </summary>
    /// <param name="onMoved">Receives the value and the new address of each element that has moved.</param>
    /// <param name="recyclesArrays">
    /// Whether emptied arrays may be overwritten, which spares the garbage collector but invalidates all spans.
    /// </param>
    public void Compact(Action<TValue, long>? onMoved = null, bool recyclesArrays = false)
    {
        Blocks.ReleaseEmptied();
        while (Blocks.FreedBytes > MaxFreedBytes)
        {
            (long start, long end) = Blocks.BeginEvacuation();
            EvacuateBlock(start, end, onMoved);
            if (recyclesArrays && _views == null) // frozen views share the arrays
                Blocks.Recycled = Blocks.ArrayAt(start);
            Blocks.ReleaseEmptied();
        }

        Blocks.Recycled = null;
    }

    /// <summary>Adds the keys and values to a new table, in their order.</summary>
    public ElementTable<TValue> CloneWithoutTexts()
    {
        ElementTable<TValue> clone = new();
        for (int index = 0; index < Count; index++)
            clone.AddNew(KeyAt(index), _frozen == null ? At(index).Hash : HashOf(KeyAt(index)), ValueAt(index));
        return clone;
    }

    /// <summary>Returns a view of the present entries. It must be used on this table's thread.</summary>
    /// <param name="isSearchable">Whether the view can find keys. Otherwise it is readable by index only.</param>
    public ElementTable<TValue> Freeze(bool isSearchable = false)
    {
        FrozenEntries frozen = new(this, isSearchable);
        _views ??= [];
        _views.RemoveAll(static view => !view.TryGetTarget(out FrozenEntries? other) || other.IsFinished);
        _views.Add(new WeakReference<FrozenEntries>(frozen));
        return new ElementTable<TValue>(this, frozen);
    }

    /// <summary>
    /// Tells a frozen view that its first <paramref name="count"/> entries will not be read again, and need no
    /// more saving. A live table ignores this.
    /// </summary>
    public void MarkRead(int count) => _frozen?.MarkRead(count);

    /// <summary>Moves the live elements out of a block with many freed bytes, so that it can be released.</summary>
    private void EvacuateBlock(long start, long end, Action<TValue, long>? onMoved)
    {
        for (long at = start; at < end; at += Blocks.SizeAt(at))
        {
            int index = IndexAt(at);
            if (index < 0)
                continue;
            ref Element<TValue> element = ref ElementForWrite(index);
            Reappend(ref element, Blocks.TextAt(at), At(index).Hash);
            onMoved?.Invoke(element.Value, element.Address);
        }
    }

    private Element<TValue> ElementAt(int index) => _frozen == null ? At(index).Item : _frozen[index];

    private ref Element<TValue> ElementForWrite(int index)
    {
        SaveForViews(index);
        return ref At(index).Item;
    }

    private void SaveForViews(int index)
    {
        if (_views == null)
            return;
        for (int i = _views.Count - 1; i >= 0; i--)
        {
            if (_views[i].TryGetTarget(out FrozenEntries? view) && !view.IsFinished)
                view.Save(index);
            else
                _views.RemoveAt(i);
        }

        if (_views.Count == 0)
            _views = null;
    }

    private void Reappend(ref Element<TValue> element, ReadOnlySpan<byte> text, uint hash)
    {
        long former = element.Address;
        element.Address = Blocks.Add(Blocks.KeyAt(former), text, hash);
        Blocks.Free(former);
    }

    /// <summary>Finds a key whose hash is known. A view cannot do that.</summary>
    public int IndexOf(ReadOnlySpan<byte> key, uint hash)
    {
        int link = Bucket(hash);
        while (link != 0)
        {
            ref Entry entry = ref At(link - 1);
            if (entry.Hash == hash && key.SequenceEqual(Blocks.KeyAt(entry.Item.Address)))
                return link - 1;
            link = entry.Next;
        }

        return -1;
    }

    /// <summary>The entries that a table had at one time: the saved ones, and otherwise the table's own.</summary>
    private sealed class FrozenEntries(ElementTable<TValue> table, bool isSearchable)
    {
        // Saved entries are grouped by index, so that no large array grows, and groups are dropped as they are read.
        private const int GroupBits = 10;

        private readonly int _count = table.Count;
        private readonly Dictionary<int, Element<TValue>>?[] _saved =
            new Dictionary<int, Element<TValue>>?[(table.Count >> GroupBits) + 1];

        // Only in a searchable view: the original indexes of keys that the live table may have moved or removed.
        private readonly Dict<int>? _indexOfSavedKey = isSearchable ? new Dict<int>() : null;
        private int _readCount;

        public bool IsFinished => _readCount == _count;

        public Element<TValue> this[int index]
        {
            get
            {
                ArgumentOutOfRangeException.ThrowIfLessThan(index, _readCount);
                if (_saved[index >> GroupBits] is { } group && group.TryGetValue(index, out Element<TValue> saved))
                    return saved;
                return table.At(index).Item;
            }
        }

        public int IndexOf(ReadOnlySpan<byte> key)
        {
            int saved = _indexOfSavedKey!.IndexOf(key);
            if (saved >= 0)
                return _indexOfSavedKey.ValueAt(saved);
            int index = table.IndexOf(key);
            if (index < 0 || index >= _count)
                return -1;

            // If the entry at that index was saved, it had another key when the table was frozen.
            bool wasReplaced = _saved[index >> GroupBits]?.ContainsKey(index) == true;
            return wasReplaced ? -1 : index;
        }

        public void Save(int index)
        {
            if (index < _readCount || index >= _count)
                return;
            Dictionary<int, Element<TValue>> group = _saved[index >> GroupBits] ??= [];
            bool isFirstChange = group.TryAdd(index, table.At(index).Item);
            if (isFirstChange && _indexOfSavedKey != null)
                _indexOfSavedKey.GetOrAdd(table.KeyAt(index), out _) = index;
        }

        public void MarkRead(int count)
        {
            for (int group = _readCount >> GroupBits; group < count >> GroupBits; group++)
                _saved[group] = null;
            _readCount = count;
        }
    }
}
