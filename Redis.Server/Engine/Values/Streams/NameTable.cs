using System.Collections;

namespace Redis.Server.Engine.Values;

internal interface INamed
{
    ReadOnlySpan<byte> Name { get; }
}

/// <summary>
/// A small collection sorted by the bytes of its items' names. It holds a stream's consumer groups, or a group's
/// consumers.
/// </summary>
internal sealed class NameTable<T>(params IEnumerable<T> sorted) : IReadOnlyList<T>
    where T : class, INamed
{
    private readonly List<T> _items = [.. sorted];

    public int Count => _items.Count;

    public T this[int index] => _items[index];

    public T? Find(ReadOnlySpan<byte> name)
    {
        int index = IndexOf(name);
        return index >= 0 ? _items[index] : null;
    }

    public bool TryAdd(T item)
    {
        int index = IndexOf(item.Name);
        if (index < 0)
            _items.Insert(~index, item);
        return index < 0;
    }

    public T? Remove(ReadOnlySpan<byte> name)
    {
        int index = IndexOf(name);
        if (index < 0)
            return null;
        T removed = _items[index];
        _items.RemoveAt(index);
        return removed;
    }

    public IEnumerator<T> GetEnumerator() => _items.GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    /// <summary>Returns the item's index, or the bitwise complement of its insertion point.</summary>
    private int IndexOf(ReadOnlySpan<byte> name)
    {
        int low = 0;
        int high = _items.Count;
        while (low < high)
        {
            int middle = (low + high) >>> 1;
            int order = _items[middle].Name.SequenceCompareTo(name);
            if (order == 0)
                return middle;
            if (order < 0)
                low = middle + 1;
            else
                high = middle;
        }

        return ~low;
    }
}
