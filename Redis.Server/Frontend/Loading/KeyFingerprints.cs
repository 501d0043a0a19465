using System.Buffers.Binary;

namespace Redis.Server.Frontend.Loading;

/// <summary>
/// Finds a key that a file has twice, by a 64-bit hash of each key. The hashes have a random salt, so that a client
/// cannot make two keys collide. If its table does not fit in memory, the set stops looking.
/// </summary>
internal sealed class KeyFingerprints(CheckMemory memory)
{
    private const int SaltBytes = sizeof(long);

    // Keys are inserted in batches, so that their slots can be prefetched.
    private const int BatchKeys = 32;
    private const int BatchBytes = 4096;

    private readonly long _salt = BinaryPrimitives.ReadInt64LittleEndian(Guid.NewGuid().ToByteArray());
    private readonly List<PendingKey> _batch = [];
    private byte[] _saltedKeys = new byte[2 * BatchBytes];
    private PendingKey _current;
    private ulong[] _slots = []; // open addressing; 0 is free
    private long _expected;
    private long _count;

    public bool HasStopped { get; private set; }

    public ReadOnlySpan<byte> Key => NameOf(_current);

    public void Expect(int keys) => _expected += keys;

    public void SetKey(int database, ReadOnlySpan<byte> name)
    {
        int start = _batch.Count == 0 ? 0 : _batch[^1].End;
        int end = start + SaltBytes + name.Length;
        if (_saltedKeys.Length < end)
        {
            memory.OnAllocating(end);
            Array.Resize(ref _saltedKeys, end);
        }

        BinaryPrimitives.WriteInt64LittleEndian(_saltedKeys.AsSpan(start), _salt ^ database);
        name.CopyTo(_saltedKeys.AsSpan(start + SaltBytes));
        _current = new PendingKey(database, start, end, Hash: 0);
    }

    /// <summary>Adds <see cref="Key"/>.</summary>
    /// <exception cref="RdbFormatException">This key or an earlier one is a duplicate.</exception>
    public void Add()
    {
        if (HasStopped)
            return;

        ulong hash = Math.Max(1, SipHash.Hash(_saltedKeys.AsSpan(_current.Start.._current.End)));
        if (_slots.Length > 0)
            Prefetch.Struct(ref _slots[HomeOf(hash)]);

        _batch.Add(_current with { Hash = hash });
        if (_batch.Count == BatchKeys || _current.End >= BatchBytes)
            Flush();
    }

    /// <exception cref="RdbFormatException">A key is a duplicate.</exception>
    public void Flush()
    {
        _count += _batch.Count;
        if (_count > _slots.Length / 4 * 3 && !HasStopped)
            Grow();

        PendingKey? duplicate = null;
        for (int i = 0; i < _batch.Count && !HasStopped; i++)
        {
            if (!TryInsert(_batch[i].Hash))
                duplicate ??= _batch[i];
        }

        _batch.Clear();
        if (duplicate is { } key)
            throw RdbReader.DuplicateKeyError(NameOf(key).ToArray(), key.Database);
    }

    private ReadOnlySpan<byte> NameOf(PendingKey key) => _saltedKeys.AsSpan((key.Start + SaltBytes)..key.End);

    private int HomeOf(ulong hash) => (int)Math.BigMul(hash, (ulong)_slots.Length, out _);

    private bool TryInsert(ulong hash)
    {
        int at = HomeOf(hash);
        while (_slots[at] != 0 && _slots[at] != hash)
            at = (at + 1) % _slots.Length;

        bool isNew = _slots[at] == 0;
        _slots[at] = hash;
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
                _ = TryInsert(old[i]);
        }
    }

    private readonly record struct PendingKey(int Database, int Start, int End, ulong Hash);
}
