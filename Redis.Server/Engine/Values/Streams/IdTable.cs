using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Values;

/// <summary>
/// The position of an entry in an <see cref="IdTable{T}"/>. It is valid until an entry is added or removed.
/// </summary>
internal readonly record struct IdPosition(int Page, int Index);

/// <summary>
/// A map sorted by stream id, in pages of up to 128 entries, so that lookups, inserts and removals are fast anywhere in
/// it. Copying a table duplicates only the list of pages. Both tables then share the pages, and each clones a page
/// before it modifies it.
/// </summary>
internal sealed class IdTable<T>
    where T : struct
{
    private const int PageSize = 128;
    private const int MinPageCapacity = 4;

    private readonly MemoryCounter _memory;
    private Page[] _pages = [];

    // The pages in use are _pages[_first.._end]. Removing the first page advances _first instead of shifting the array.
    private int _first;
    private int _end;

    private long _bytes;

    public IdTable(MemoryCounter memory) => _memory = memory;

    public int Count { get; private set; }

    /// <summary>Whether a position is past either end of the table.</summary>
    public bool IsNone(IdPosition place) => place.Page < _first || place.Page >= _end;

    public IdPosition First => new(_first, 0);

    public IdPosition Last =>
        _end == _first ? new IdPosition(_end, 0) : new IdPosition(_end - 1, _pages[_end - 1].Count - 1);

    /// <summary>
    /// The copy-on-write generation. <see cref="Share"/> increments it, so a page that was created in an earlier
    /// generation may be shared with a copy.
    /// </summary>
    public int Generation { get; private set; }

    public IdTable<T> Share(MemoryCounter memory)
    {
        Generation++;
        IdTable<T> copy = new(memory)
        {
            _pages = _pages[_first.._end],
            _end = _end - _first,
            Count = Count,
            Generation = Generation
        };
        copy.AddMemory(_bytes);
        return copy;
    }

    /// <summary>Subtracts the table's memory from the stream's memory counter when it is discarded.</summary>
    public void Release() => AddMemory(-_bytes);

    public StreamId IdAt(IdPosition place) => _pages[place.Page].IdAt(place.Index);

    public ref readonly T ValueAt(IdPosition place) => ref _pages[place.Page].ValueAt(place.Index);

    /// <summary>Returns a value for modification, copying its page first if that is shared.</summary>
    public ref T ValueForWrite(IdPosition place) => ref GetWritablePage(place.Page).ValueAt(place.Index);

    public bool IsAt(IdPosition place, StreamId id) =>
        !IsNone(place) && place.Index < _pages[place.Page].Count && _pages[place.Page].IdAt(place.Index) == id;

    /// <summary>
    /// Finds the first entry at or after <paramref name="id"/>. If there is none, <see cref="IsNone"/> is true for the
    /// result.
    /// </summary>
    public IdPosition Seek(StreamId id)
    {
        int page = FindPage(id);
        if (page < _first)
            return First;

        int index = _pages[page].Find(id);
        if (index < _pages[page].Count)
            return new IdPosition(page, index);
        return new IdPosition(page + 1, 0);
    }

    /// <summary>
    /// Finds the last entry at or before <paramref name="id"/>. If there is none, <see cref="IsNone"/> is true for the
    /// result.
    /// </summary>
    public IdPosition SeekBack(StreamId id)
    {
        IdPosition place = Seek(id);
        return !IsNone(place) && IdAt(place) == id ? place : Previous(place);
    }

    public IdPosition Next(IdPosition place) =>
        place.Index + 1 < _pages[place.Page].Count
            ? place with { Index = place.Index + 1 } : new IdPosition(place.Page + 1, 0);

    public IdPosition Previous(IdPosition place)
    {
        if (place.Index > 0)
            return place with { Index = place.Index - 1 };
        if (place.Page > _first)
            return new IdPosition(place.Page - 1, _pages[place.Page - 1].Count - 1);
        return new IdPosition(_first - 1, 0);
    }

    public bool TryFind(StreamId id, out IdPosition place)
    {
        place = Seek(id);
        return !IsNone(place) && IdAt(place) == id;
    }

    public bool TryAdd(StreamId id, in T value)
    {
        int page = FindPage(id);
        if (page < _first)
        {
            // The id is lower than all others, so it goes into the first page.
            if (_end == _first)
                InsertPage(_first, new Page(MinPageCapacity) { CreatedInGeneration = Generation });
            page = _first;
        }

        int index = _pages[page].Find(id);
        if (index < _pages[page].Count && _pages[page].IdAt(index) == id)
            return false;
        if (_pages[page].NeedsSplit)
            (page, index) = SplitForInsert(page, index);
        Page target = GetWritablePage(page);
        long before = target.MemoryBytes;
        target.Insert(index, id, value);
        AddMemory(target.MemoryBytes - before);
        Count++;
        return true;
    }

    public void RemoveAt(IdPosition place)
    {
        Page page = GetWritablePage(place.Page);
        page.Remove(place.Index);
        Count--;
        if (page.Count == 0)
            RemovePage(place.Page);
        else if (place.Page > _first && _pages[place.Page - 1].Count + page.Count <= PageSize / 2)
            MergeWithNext(place.Page - 1);
        else if (place.Page + 1 < _end && _pages[place.Page + 1].Count + page.Count <= PageSize / 2)
            MergeWithNext(place.Page);
    }

    /// <summary>Gives back the spare capacity of all pages. Positions become invalid.</summary>
    public void TrimExcess()
    {
        if (_pages.Length > 2 * (_end - _first))
        {
            _pages = _pages[_first.._end];
            _end -= _first;
            _first = 0;
        }

        foreach (ref Page page in _pages.AsSpan(_first.._end))
        {
            int capacity = page.Count + (page.Count / 4);
            if (capacity >= page.Capacity)
                continue;

            AddMemory(-page.MemoryBytes);
            page = page.Copy(Generation, capacity);
            AddMemory(page.MemoryBytes);
        }
    }

    /// <summary>
    /// Returns the index of the last page that starts at or before the id, or <c>_first - 1</c> if there is none.
    /// </summary>
    private int FindPage(StreamId id)
    {
        if (_end > _first && _pages[_end - 1].IdAt(0) <= id)
            return _end - 1; // fast path: most ids are in the last page

        // Find the first page that starts after the id. The last one does, if there is any.
        int low = _first;
        int high = _end - 1;
        while (low < high)
        {
            int middle = (low + high) >>> 1;
            if (_pages[middle].IdAt(0) <= id)
                low = middle + 1;
            else
                high = middle;
        }

        return low - 1;
    }

    /// <summary>
    /// Makes space in a full page and returns the position to insert at. Appending starts a new page; any other insert
    /// splits the page in half.
    /// </summary>
    private (int Page, int Index) SplitForInsert(int page, int index)
    {
        int count = _pages[page].Count;
        if (page == _end - 1 && index == count)
        {
            InsertPage(_end, new Page(PageSize) { CreatedInGeneration = Generation });
            return (_end - 1, 0);
        }

        Page left = GetWritablePage(page);
        Page right = new(PageSize) { CreatedInGeneration = Generation };
        left.MoveTo(right, count / 2);
        int rightPage = InsertPage(page + 1, right);
        // InsertPage may have renumbered the pages, so the left half is found from the right one.
        return index > count / 2 ? (rightPage, index - count / 2) : (rightPage - 1, index);
    }

    private void MergeWithNext(int page)
    {
        Page target = GetWritablePage(page);
        long before = target.MemoryBytes;
        target.Append(_pages[page + 1]);
        AddMemory(target.MemoryBytes - before);
        RemovePage(page + 1);
    }

    private void AddMemory(long bytes)
    {
        _bytes += bytes;
        _memory.Bytes += bytes;
    }

    private Page GetWritablePage(int page)
    {
        ref Page found = ref _pages[page];
        if (found.CreatedInGeneration != Generation)
            found = found.Copy(Generation, found.Capacity);
        return found;
    }

    /// <summary>Returns the new page's index. If the list has to grow, the indexes of all pages change.</summary>
    private int InsertPage(int at, Page page)
    {
        AddMemory(page.MemoryBytes);
        if (_end == _pages.Length)
        {
            int count = _end - _first;

            // Grow by about three eighths.
            Page[] larger = new Page[Math.Max(1, count + count / 4 + count / 8 + 1)];
            Array.Copy(_pages, _first, larger, 0, count);
            at -= _first;
            _pages = larger;
            _first = 0;
            _end = count;
        }

        Array.Copy(_pages, at, _pages, at + 1, _end - at);
        _pages[at] = page;
        _end++;
        return at;
    }

    private void RemovePage(int at)
    {
        AddMemory(-_pages[at].MemoryBytes);
        if (at == _first)
        {
            _pages[_first++] = null!;
            return;
        }

        Array.Copy(_pages, at + 1, _pages, at, _end - at - 1);
        _pages[--_end] = null!;
    }

    private sealed class Page(int capacity)
    {
        // This object, the reference to it, and the header of the second array.
        private const int OverheadBytes = 48 + 8 + 24;
        private const int IdBytes = 16;

        private StreamId[] _ids = new StreamId[capacity];
        private T[] _values = new T[capacity];

        // The index of the first live entry. Most removals are from the front and just advance it.
        private int _firstEntry;

        public int Count { get; private set; }

        public int Capacity => _ids.Length;

        /// <summary>
        /// The table's generation when this page was created. A page of an older generation may be shared.
        /// </summary>
        public int CreatedInGeneration { get; init; }

        /// <summary>Whether there is no space at the end, and moving to the front would free less than half.</summary>
        public bool NeedsSplit => _firstEntry + Count == PageSize && Count > PageSize / 2;

        public long MemoryBytes => OverheadBytes + HeapSize.Array(_ids.Length * (IdBytes + Unsafe.SizeOf<T>()));

        private Span<StreamId> Ids => _ids.AsSpan(_firstEntry, Count);

        private Span<T> Values => _values.AsSpan(_firstEntry, Count);

        public StreamId IdAt(int index) => _ids[_firstEntry + index];

        public ref T ValueAt(int index) => ref _values[_firstEntry + index];

        /// <summary>Index of the first entry from <paramref name="id"/> on.</summary>
        public int Find(StreamId id)
        {
            int low = 0;
            int high = Count;
            if (high == 0 || IdAt(high - 1) < id)
                return high;
            if (IdAt(0) >= id)
                return 0;
            while (low < high)
            {
                int middle = (low + high) >>> 1;
                if (IdAt(middle) < id)
                    low = middle + 1;
                else
                    high = middle;
            }

            return low;
        }

        public void Insert(int index, StreamId id, in T value)
        {
            if (_firstEntry + Count == _ids.Length)
            {
                bool isMostlyUsed = Count > Capacity / 2;
                CompactAndGrow(isMostlyUsed ? Math.Min(Capacity * 2, PageSize) : Capacity);
            }

            Count++;
            if (index < Count - 1)
            {
                Ids[index..^1].CopyTo(Ids[(index + 1)..]);
                Values[index..^1].CopyTo(Values[(index + 1)..]);
            }

            Ids[index] = id;
            Values[index] = value;
        }

        public void Remove(int index)
        {
            if (index == 0)
            {
                Values[0] = default; // release references for the garbage collector
                _firstEntry++;
            }
            else
            {
                Ids[(index + 1)..].CopyTo(Ids[index..]);
                Values[(index + 1)..].CopyTo(Values[index..]);
                Values[^1] = default;
            }

            Count--;
        }

        public void Append(Page other)
        {
            if (_firstEntry + Count + other.Count > _ids.Length)
                CompactAndGrow(PageSize);
            int count = Count;
            Count += other.Count;
            other.Ids.CopyTo(Ids[count..]);
            other.Values.CopyTo(Values[count..]);
        }

        /// <summary>Moves the entries from <paramref name="index"/> on to an empty page.</summary>
        public void MoveTo(Page other, int index)
        {
            other.Count = Count - index;
            Ids[index..].CopyTo(other.Ids);
            Values[index..].CopyTo(other.Values);
            Values[index..].Clear();
            Count = index;
        }

        public Page Copy(int generation, int length)
        {
            Page copy = new(length) { CreatedInGeneration = generation };
            copy.Append(this);
            return copy;
        }

        /// <summary>
        /// Moves the entries to the start of the arrays, and grows the arrays to <paramref name="capacity"/> if they
        /// are smaller.
        /// </summary>
        private void CompactAndGrow(int capacity)
        {
            bool grows = capacity > _ids.Length;
            StreamId[] ids = grows ? new StreamId[capacity] : _ids;
            T[] values = grows ? new T[capacity] : _values;
            Ids.CopyTo(ids);
            Values.CopyTo(values);
            if (!grows)
                values.AsSpan(Count, _firstEntry).Clear();
            _ids = ids;
            _values = values;
            _firstEntry = 0;
        }
    }
}
