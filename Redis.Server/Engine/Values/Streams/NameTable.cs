using System.Collections;

namespace Redis.Server.Engine.Values;

internal interface INamed
{
    ReadOnlySpan<byte> Name { get; }
}

/// <summary>
/// A collection sorted by the bytes of its items' names. It holds a stream's consumer groups, or a group's consumers.
/// It is divided into pages, so that a change copies only one of them.
/// </summary>
internal sealed class NameTable<T> : IReadOnlyList<T>
    where T : class, INamed
{
    private const int MaxPageLength = 256;

    // No page is empty or has spare capacity.
    private T[][] _pages = [];

    public NameTable()
    {
    }

    public NameTable(IEnumerable<T> sorted)
    {
        _pages = [.. sorted.Chunk(MaxPageLength)];
        Count = _pages.Sum(static page => page.Length);
    }

    public int Count { get; private set; }

    /// <summary>This walks the pages, so a loop should use the enumerator.</summary>
    public T this[int index]
    {
        get
        {
            int page = 0;
            for (; index >= _pages[page].Length; page++)
                index -= _pages[page].Length;
            return _pages[page][index];
        }
    }

    public T? Find(ReadOnlySpan<byte> name) => TryFind(name, out int page, out int index) ? _pages[page][index] : null;

    public bool TryAdd(T item)
    {
        if (TryFind(item.Name, out int page, out int index))
            return false;
        if (Count == 0)
            _pages = [[]];

        T[] items = [.. _pages[page].AsSpan(0, index), item, .. _pages[page].AsSpan(index)];
        int half = items.Length / 2;
        if (items.Length <= MaxPageLength)
            _pages[page] = items;
        else
            _pages = [.. _pages.AsSpan(0, page), items[..half], items[half..], .. _pages.AsSpan(page + 1)];
        Count++;
        return true;
    }

    public T? Remove(ReadOnlySpan<byte> name)
    {
        if (!TryFind(name, out int page, out int index))
            return null;

        T[] items = _pages[page];
        if (items.Length > 1)
            _pages[page] = [.. items.AsSpan(0, index), .. items.AsSpan(index + 1)];
        else
            _pages = [.. _pages.AsSpan(0, page), .. _pages.AsSpan(page + 1)];
        Count--;
        return items[index];
    }

    public Enumerator GetEnumerator() => new(_pages);

    IEnumerator<T> IEnumerable<T>.GetEnumerator() => GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    /// <summary>Finds an item's position, or else the one at which to insert it.</summary>
    private bool TryFind(ReadOnlySpan<byte> name, out int page, out int index)
    {
        page = FindPage(name);
        index = 0;
        ReadOnlySpan<T> items = Count == 0 ? default : _pages[page];
        for (int high = items.Length; index < high;)
        {
            int middle = (index + high) >>> 1;
            int order = items[middle].Name.SequenceCompareTo(name);
            if (order == 0)
            {
                index = middle;
                return true;
            }

            if (order < 0)
                index = middle + 1;
            else
                high = middle;
        }

        return false;
    }

    /// <summary>Returns the last page that starts at or before the name, or 0 if there is none.</summary>
    private int FindPage(ReadOnlySpan<byte> name)
    {
        int low = 1;
        for (int high = _pages.Length; low < high;)
        {
            int middle = (low + high) >>> 1;
            if (_pages[middle][0].Name.SequenceCompareTo(name) <= 0)
                low = middle + 1;
            else
                high = middle;
        }

        return low - 1;
    }

    /// <summary>No item may be added or removed during the enumeration.</summary>
    internal struct Enumerator(T[][] pages) : IEnumerator<T>
    {
        private int _page;
        private int _index = -1;

        public readonly T Current => pages[_page][_index];

        readonly object IEnumerator.Current => Current;

        public bool MoveNext()
        {
            _index++;
            if (_page < pages.Length && _index == pages[_page].Length)
                (_page, _index) = (_page + 1, 0);
            return _page < pages.Length;
        }

        public void Reset() => (_page, _index) = (0, -1);

        public readonly void Dispose()
        {
        }
    }
}
