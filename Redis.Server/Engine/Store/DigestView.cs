using System.Collections;
using System.Runtime.CompilerServices;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// A point-in-time digest of all replicated state. It is computed in steps between log entries. It is used only on the
/// apply thread, and may run at the same time as a <see cref="Rdb.SnapshotView"/>.
/// </summary>
/// <remarks>
/// The digest is a sum over the keys, so their order does not matter. <see cref="Step"/> walks the keys by index. A key
/// that is about to change before the walk reaches it is hashed at once. For a large value, a copy-on-write ("frozen")
/// copy is taken instead, and hashed piece by piece later. Encodings, access times and expired keys are left out: they
/// may differ between replicas that hold the same data.
/// </remarks>
internal sealed class DigestView
{
    // A collection of more bytes than this is frozen and hashed piece by piece.
    private const int LargeValueBytes = 64 * 1024;

    private readonly Databases _databases;
    private readonly long _now;
    private readonly Queue<DigestSection> _sections = new(); // one for each database that is yet to be walked

    // Each MoveNext of these iterators hashes one piece, and yields the piece's size in bytes.
    private readonly Queue<IEnumerator<int>> _pendingWork = new();
    private readonly FrozenStrings _frozenStrings = new();
    private Digest _sum;

    /// <summary>
    /// Captures the state at <paramref name="now"/>, the time of the last applied entry. Only one view may exist at a
    /// time.
    /// </summary>
    public DigestView(Databases databases, IEnumerable<ISnapshotPart> parts, long now)
    {
        _databases = databases;
        _now = now;
        EnqueueSnapshotParts(parts);
        _pendingWork.Enqueue(AddStoredRepliesInSteps(databases.StoredReplies.Blocks()));
        databases.FrozenDigestStrings = _frozenStrings;
        foreach (Keyspace keyspace in databases.Used)
            _sections.Enqueue(keyspace.BeginDigest(this));
    }

    /// <summary>The digest, once <see cref="Step"/> has returned true.</summary>
    public Digest Result => _sum;

    /// <summary>Hashes about <paramref name="budget"/> more bytes. Returns true when the digest is complete.</summary>
    public bool Step(int budget)
    {
        for (long left = budget; left > 0;)
        {
            if (_pendingWork.TryPeek(out IEnumerator<int>? part))
            {
                if (part.MoveNext())
                    left -= Digest.ItemCost + (long)part.Current;
                else
                    _pendingWork.Dequeue().Dispose();
            }
            else if (!_sections.TryPeek(out DigestSection? section))
            {
                return true;
            }
            else if (section.Next < section.Count)
            {
                left -= Digest.ItemCost + section.Add(section.Next++);
            }
            else
            {
                _sections.Dequeue();
            }
        }

        return false;
    }

    /// <summary>Ends copy-on-write.</summary>
    public void End()
    {
        _databases.FrozenDigestStrings = null;
        foreach (Keyspace keyspace in _databases.Used)
            keyspace.EndDigest();
    }

    /// <summary>
    /// Hashes a key now or, if its value is large, freezes the value and queues it. Returns the number of bytes hashed
    /// now. An <paramref name="expiry"/> of -1 means none.
    /// </summary>
    public long AddKey(int database, KeyTable keys, int index, long expiry)
    {
        if (expiry >= 0 && expiry < _now)
            return 0;

        Digest key = default;
        key.Add(database);
        key.Add(keys.KeyAt(index));
        key.Add(expiry);
        // Only a value that is stored apart from its key can be large.
        RedisValue outOfLine = keys.OutOfLineValueAt(index);
        if (outOfLine.FreezeString() is { } text) // null unless it is a large string
        {
            _frozenStrings.Add(text);
            _pendingWork.Enqueue(AddStringInSteps(key, text));
            return 0;
        }

        if (outOfLine.Object is { MemoryBytes: > LargeValueBytes } large)
        {
            _pendingWork.Enqueue(AddCollectionInSteps(key, large.Freeze()));
            return 0;
        }

        RedisValue value = keys.ValueAt(index);
        if (value.Object is { } small)
        {
            using IEnumerator<int> parts = AddCollectionInSteps(key, small);
            while (parts.MoveNext())
            {
                // Each step hashes one piece.
            }
        }
        else
        {
            value.AddTo(ref key);
            _sum.AddUnordered(key);
        }

        return value.MemoryBytes;
    }

    /// <summary>
    /// Queues the state other than keys, as the name-value fields that a snapshot would store. The order of the fields
    /// is ignored, because nodes list their cached scripts in different orders.
    /// </summary>
    private void EnqueueSnapshotParts(IEnumerable<ISnapshotPart> parts)
    {
        RdbExtras extras = [];
        foreach (ISnapshotPart part in parts)
            part.SaveForDigest(extras);

        foreach (byte[] library in extras.Functions)
            extras.Add("function", library);

        _pendingWork.Enqueue(AddFieldsInSteps(extras));
    }

    private IEnumerator<int> AddFieldsInSteps(RdbExtras extras)
    {
        foreach ((byte[] name, byte[] value) in extras)
        {
            Digest field = default;
            field.Add(name);
            field.Add(value);
            _sum.AddUnordered(field);
            yield return value.Length;
        }
    }

    private IEnumerator<int> AddStoredRepliesInSteps(Queue<FrozenReplies> blocks)
    {
        while (blocks.TryDequeue(out FrozenReplies block))
        {
            ReadOnlyMemory<byte> records = block.Read();
            while (!records.IsEmpty)
            {
                int length = AddStoredReply(records.Span);
                yield return length;
                records = records[length..];
            }
        }
    }

    /// <summary>
    /// Hashes the first stored reply in the buffer and returns its length. Its expiry time is left out, because
    /// <see cref="StoredReplies.ExpireBy"/> changes it in place.
    /// </summary>
    private int AddStoredReply(ReadOnlySpan<byte> records)
    {
        StoredReply stored = StoredReplies.ReadFirst(records);
        if (stored.ExpiresAt > _now)
        {
            Digest one = default;
            one.Add((long)stored.Fingerprint);
            one.Add(stored.Token);
            one.Add(stored.Reply);
            _sum.AddUnordered(one);
        }

        return stored.Length;
    }

    private IEnumerator<int> AddStringInSteps(Digest key, FrozenString text)
    {
        while (!text.IsFinished)
        {
            ReadOnlySpan<byte> piece = text.Take();
            key.Add(piece);
            yield return piece.Length;
        }

        _frozenStrings.Remove(text);
        _sum.AddUnordered(key);
    }

    private IEnumerator<int> AddCollectionInSteps(Digest key, RedisObject value)
    {
        key.Add((long)value.Type);
        StrongBox<Digest> digest = new(key);
        foreach (int bytes in value.AddToDigestInSteps(digest))
            yield return bytes;

        _sum.AddUnordered(digest.Value);
    }
}

/// <summary>Tracks which keys of one database a <see cref="DigestView"/> has already hashed.</summary>
/// <remarks>
/// One bit per table index records whether the key that was at that index when the digest began has been hashed.
/// Removing a key moves the table's last key into the gap. Both keys are hashed before that move, so the bits of both
/// indexes are set. A key that is added later is therefore always skipped: either the bit of its index is already set,
/// or its index is at least <see cref="Count"/>.
/// </remarks>
internal sealed class DigestSection(DigestView view, int database, KeyTable keys, ExpiryHeap expiries)
{
    private readonly BitArray _isHashed = new(keys.Count);

    public int Count => _isHashed.Length;

    /// <summary>The index of the next key to visit.</summary>
    public int Next { get; set; }

    /// <summary>
    /// Hashes the key that was at this index when the digest began, unless it is already hashed. Returns the number of
    /// bytes hashed.
    /// </summary>
    public long Add(int index)
    {
        if (index >= Count || _isHashed[index])
            return 0;

        _isHashed[index] = true;
        int slot = keys.EntryAt(index).ExpirySlot;
        long expiry = slot > 0 ? expiries.TimeOf(slot) : -1;
        return view.AddKey(database, keys, index, expiry);
    }
}
