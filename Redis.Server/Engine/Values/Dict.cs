using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Values;

/// <summary>A key and its value in a <see cref="Dict{TValue}"/>.</summary>
internal struct KeyedValue<TValue>
{
    public byte[] Key;
    public TValue Value;
}

/// <summary>A <see cref="HashTable{TItem}"/> from byte strings to <typeparamref name="TValue"/>.</summary>
internal sealed class Dict<TValue> : HashTable<KeyedValue<TValue>>
{
    /// <summary>Returns the key's index, or -1. Indexes change when an entry is removed.</summary>
    public int IndexOf(ReadOnlySpan<byte> key) => IndexOf(key, HashOf(key));

    /// <summary>
    /// Returns a reference to the key's value, or a null reference (<see cref="Unsafe.IsNullRef{T}"/>). It is valid
    /// until the next add or remove.
    /// </summary>
    public ref TValue Find(ReadOnlySpan<byte> key)
    {
        int index = IndexOf(key);
        return ref index < 0 ? ref Unsafe.NullRef<TValue>() : ref ValueAt(index);
    }

    public bool Contains(ReadOnlySpan<byte> key) => IndexOf(key) >= 0;

    /// <summary>
    /// Returns a reference to the key's value. If the key is absent, a copy of it is added with a default value.
    /// </summary>
    public ref TValue GetOrAdd(ReadOnlySpan<byte> key, out bool existed) =>
        ref ValueAt(GetOrAddIndex(key, out existed));

    /// <summary>Like <see cref="GetOrAdd"/>, but returns the entry's index.</summary>
    public int GetOrAddIndex(ReadOnlySpan<byte> key, out bool existed)
    {
        uint hash = HashOf(key);
        int index = IndexOf(key, hash);
        existed = index >= 0;
        return existed ? index : Add(new KeyedValue<TValue> { Key = key.ToArray() }, hash);
    }

    public ReadOnlySpan<byte> KeyAt(int index) => At(index).Item.Key;

    /// <summary>
    /// The key of entry <paramref name="index"/> as an array, which is never changed and may be kept.
    /// </summary>
    public byte[] KeyArrayAt(int index) => At(index).Item.Key;

    public ref TValue ValueAt(int index) => ref At(index).Item.Value;

    /// <summary>Removes the key; false when it is absent.</summary>
    public bool Remove(ReadOnlySpan<byte> key)
    {
        int index = IndexOf(key);
        if (index < 0)
            return false;
        RemoveAt(index);
        return true;
    }

    private int IndexOf(ReadOnlySpan<byte> key, uint hash)
    {
        int link = Bucket(hash);
        while (link != 0)
        {
            ref Entry entry = ref At(link - 1);
            if (entry.Hash == hash && key.SequenceEqual(entry.Item.Key))
                return link - 1;
            link = entry.Next;
        }

        return -1;
    }
}
