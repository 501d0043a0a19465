using System.Runtime.CompilerServices;

namespace Raft.Storage.Serialization;

/// <summary>
/// A set of objects by reference. A snapshot adds every object of the state, so this is a bare table with linear
/// probing, which takes about half the memory of a <see cref="HashSet{T}"/>.
/// </summary>
internal sealed class IdentitySet
{
    private const int InitialSize = 16;

    private Entry[] _entries = new Entry[InitialSize];
    private int _count;

    /// <summary>Returns false if the set already has the object.</summary>
    public bool Add(object value)
    {
        ref Entry entry = ref Find(_entries, value);
        if (entry.Value is not null)
            return false;

        entry.Value = value;
        if (++_count > _entries.Length / 4 * 3)
            Grow();

        return true;
    }

    /// <summary>Empties the set, and releases its memory if it has grown.</summary>
    public void Clear()
    {
        if (_entries.Length > InitialSize)
            _entries = new Entry[InitialSize];
        else
            _entries.AsSpan().Clear();

        _count = 0;
    }

    private static ref Entry Find(Entry[] entries, object value)
    {
        // The runtime's hash codes have only 26 bits. Multiplying spreads them over a larger table too. The factor
        // is about 2^32 divided by the golden ratio, and the product's top bits are the index (Fibonacci hashing).
        uint hash = unchecked((uint)RuntimeHelpers.GetHashCode(value) * 0x9E37_79B1);
        int index = (int)(((ulong)hash * (uint)entries.Length) >> 32);
        while (entries[index].Value is { } other && other != value)
            index = (index + 1) & (entries.Length - 1);

        return ref entries[index];
    }

    private void Grow()
    {
        Entry[] larger = new Entry[checked(2 * _entries.Length)];
        foreach (Entry entry in _entries)
        {
            if (entry.Value is { } value)
                Find(larger, value) = entry;
        }

        _entries = larger;
    }

    // A struct, because storing into an array of objects checks the type.
    private record struct Entry(object? Value);
}
