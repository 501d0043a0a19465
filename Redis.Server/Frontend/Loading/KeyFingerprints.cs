using System.Buffers.Binary;

namespace Redis.Server.Frontend.Loading;

/// <summary>
/// Finds a key that a file has twice, by a 64-bit hash of each key. The hashes have a random salt, so that a client
/// cannot make two keys collide. If its table does not fit in memory, the set stops looking.
/// </summary>
internal sealed class KeyFingerprints(CheckMemory memory)
{
    private const int SaltBytes = sizeof(long);

    private readonly long _salt = BinaryPrimitives.ReadInt64LittleEndian(Guid.NewGuid().ToByteArray());
    private byte[] _saltedKey = new byte[256];
    private int _keyLength;
    private ulong[] _slots = []; // open addressing; 0 is free
    private long _expected;
    private long _count;

    public bool HasStopped { get; private set; }

    public ReadOnlySpan<byte> Key => _saltedKey.AsSpan(SaltBytes, _keyLength);

    public void Expect(int keys) => _expected += keys;

    public void SetKey(int database, ReadOnlySpan<byte> name)
    {
        if (_saltedKey.Length < SaltBytes + name.Length)
        {
            memory.OnAllocating(name.Length);
            _saltedKey = new byte[SaltBytes + name.Length];
        }

        BinaryPrimitives.WriteInt64LittleEndian(_saltedKey, _salt ^ database);
        name.CopyTo(_saltedKey.AsSpan(SaltBytes));
        _keyLength = name.Length;
    }

    /// <summary>Adds <see cref="Key"/>, and returns false if it was added before.</summary>
    public bool TryAdd()
    {
        bool isFull = _count >= _slots.Length / 4 * 3;
        if (isFull && !HasStopped)
            Grow();
        if (HasStopped)
            return true;

        _count++;
        return TryInsert(_slots, Math.Max(1, SipHash.Hash(_saltedKey.AsSpan(0, SaltBytes + _keyLength))));
    }

    private static bool TryInsert(ulong[] slots, ulong hash)
    {
        int at = (int)Math.BigMul(hash, (ulong)slots.Length, out _);
        while (slots[at] != 0 && slots[at] != hash)
            at = at + 1 == slots.Length ? 0 : at + 1;

        bool isNew = slots[at] == 0;
        slots[at] = hash;
        return isNew;
    }

    private void Grow()
    {
        long length = 64 + (Math.Max(_expected, 2 * _count) / 2 * 3);
        HasStopped = length > Array.MaxLength || !memory.HasSpaceForTable(length * sizeof(ulong));
        ulong[] old = _slots;
        _slots = HasStopped ? [] : new ulong[length];
        for (int i = 0; i < old.Length && !HasStopped; i++)
        {
            if (old[i] != 0)
                _ = TryInsert(_slots, old[i]);
        }
    }
}
