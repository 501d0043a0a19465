using System.Buffers.Binary;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Once;

/// <summary>
/// Stores the replies to requests that carry a token (RAFT.ONCE). Each reply is kept until it expires or its
/// client releases it.
/// </summary>
/// <remarks>
/// <para>
/// Records are appended to blocks, so a snapshot can reference them without copying. A block is freed when all its
/// records have expired. Most tokens are new, which a Bloom filter detects without a search. Any other token is looked
/// up in the hash index of each block, newest block first. The filter cannot forget expired tokens, so it fills up, and
/// is then rebuilt from the blocks.
/// </para>
/// <para>
/// A released record is only marked. Its block is freed once all its records are released, and the few records that
/// keep a block alive are copied out of it (<see cref="Compact"/>). Nodes differ in their blocks, but not in the order
/// of the records, so compaction must keep that order.
/// </para>
/// <para>
/// Record layout, in memory and in snapshots (little-endian): expiry time (8 bytes), request fingerprint (8), reply
/// length (4), hash slot of the first key (2; -1 if none), RESP version (1), token length (1), token, reply, zero
/// padding to a multiple of 8 bytes.
/// </para>
/// </remarks>
internal sealed class StoredReplies
{
    public const int MaxTokenBytes = byte.MaxValue;
    public const int HeaderSize = 24;

    /// <summary>What a fenced token has in place of a fingerprint, so that no request matches it.</summary>
    public const ulong Fenced = 0, Rationed = 1;

    private const int FingerprintAt = 8;
    private const int ReplyLengthAt = 16;
    private const int SlotAt = 20;
    private const int VersionAt = 22;
    private const int TokenLengthAt = 23;
    private const int IndexBytesPerReply = 16;
    private const int FirstBlockBytes = 1024;
    private const int MinFilterTokens = 1024;
    private const int MaxFilterTokens = 1 << 30;

    // A full filter is rebuilt incrementally. After every TokensPerStep new tokens, the tokens in SlotsPerStep slots of
    // a block's hash index are added to the new filter.
    private const int SlotsPerStep = 64;
    private const int TokensPerStep = 8;

    // Released records may keep a quarter of the memory of the others, or this much if that is more. It exceeds the
    // size of the newest block, which is never compacted.
    private const int ReleasedDivisor = 4;
    private const int ToleratedReleasedBytes = 2 * StoredReplyBlock.MaxBytes;

    // Compaction joins neighboring blocks up to this size, so that a search need not visit many tiny ones.
    private const int MaxMergedBytes = 64 * 1024;

    // Oldest first.
    private readonly List<StoredReplyBlock> _blocks = [];
    private readonly ExpiringBytes _counted = new();
    private readonly ExpiringBytes _rationed = new();
    private StoredReplyBlock? _oldestBlock;
    private StoredReplyBlock? _newestBlock; // the last block, while it takes new records
    private TokenFilter? _filter; // null only while there are no blocks

    // The filter being rebuilt. It contains all tokens added since the rebuild began, the first _rebuiltBlocks blocks,
    // and the following block up to _rebuildSlot.
    private TokenFilter? _nextFilter;
    private int _rebuiltBlocks;
    private int _rebuildSlot;
    private int _tokensSinceStep;
    private long _memoryBytes;
    private long _releasedBytes; // in all blocks

    /// <summary>The number of stored replies, including expired ones that have not been freed yet.</summary>
    public int Count { get; private set; }

    /// <summary>The memory used by blocks and filters. Readable from any thread.</summary>
    public long MemoryBytes => Volatile.Read(ref _memoryBytes);

    /// <summary>
    /// What the replies count towards the memory limits. Unlike the blocks, this is the same on all nodes. Readable
    /// from any thread.
    /// </summary>
    public long CountedBytes => _counted.Total;

    /// <summary>When the oldest block expires; long.MaxValue if there are no blocks.</summary>
    public long EarliestExpiry => _oldestBlock?.ExpiresAt ?? long.MaxValue;

    /// <summary>What one reply adds to <see cref="CountedBytes"/>.</summary>
    public static int CountedSizeOf(int tokenLength, int replyLength) =>
        LengthOf(tokenLength, replyLength) + IndexBytesPerReply;

    /// <summary>The part of <see cref="CountedBytes"/> that rationed fences take.</summary>
    public long CountRationedBytes(long now)
    {
        _rationed.Expire(now);
        return _rationed.Total;
    }

    /// <summary>Prefetches the filter words and the index slot of a token into the CPU cache.</summary>
    public void Prefetch(ulong hash)
    {
        _filter?.Prefetch(hash);
        _nextFilter?.Prefetch(hash);
        _newestBlock?.Prefetch(hash);
    }

    /// <summary>
    /// Finds the newest reply stored for a token. Returns false if there is none, or if it has expired at
    /// <paramref name="now"/>, which is a time by the leader's clock.
    /// </summary>
    public bool TryFind(ReadOnlySpan<byte> token, ulong hash, long now, out StoredReply reply)
    {
        (int index, int offset) = Locate(token, hash);
        reply = index < 0 ? default : _blocks[index].RecordAt(offset);
        return index >= 0 && reply.ExpiresAt > now;
    }

    /// <summary>Forgets the reply that <see cref="TryFind"/> would return, if any.</summary>
    public void Release(ReadOnlySpan<byte> token, long now)
    {
        (int index, int offset) = Locate(token, SipHash.Hash(token));
        if (index < 0)
            return;

        // Only some nodes still hold an expired record, so releasing it must change nothing.
        StoredReplyBlock block = _blocks[index];
        StoredReply reply = block.RecordAt(offset);
        if (reply.ExpiresAt <= now)
            return;

        block.Release(offset);
        Count--;
        _releasedBytes += reply.Length;
        _counted.Subtract(reply.Length + IndexBytesPerReply, reply.ExpiresAt);
        if (reply.Fingerprint == Rationed)
            _rationed.Subtract(reply.Length + IndexBytesPerReply, reply.ExpiresAt);
        if (block.LiveCount == 0)
            RemoveBlock(index);
    }

    /// <summary>Frees the memory of released records if they hold too much. No request can see a difference.</summary>
    public void Compact()
    {
        while (_releasedBytes > Math.Max(ToleratedReleasedBytes, CountedBytes / ReleasedDivisor))
        {
            int closedBlocks = _newestBlock is null ? _blocks.Count : _blocks.Count - 1;
            int first = IndexOfMostReleased(closedBlocks);
            int end = first + 1;
            int bytes = _blocks[first].LiveBytes;
            while (first > 0 && _blocks[first - 1].LiveBytes <= MaxMergedBytes - bytes)
                bytes += _blocks[--first].LiveBytes;
            while (end < closedBlocks && _blocks[end].LiveBytes <= MaxMergedBytes - bytes)
                bytes += _blocks[end++].LiveBytes;

            MergeBlocks(first, end - first);
        }
    }

    /// <summary>Stores a reply until the given time. It supersedes any earlier reply for the token.</summary>
    public void Add(in OnceRequest request, ReadOnlySpan<byte> reply, long expiresAt)
    {
        int length = LengthOf(request.Token.Length, reply.Length);
        Span<byte> record = _newestBlock is null ? default : _newestBlock.GetFreeSpan(length);
        if (record.IsEmpty)
            record = AddBlock(length).GetFreeSpan(length);

        WriteRecord(record, request, reply, expiresAt);
        _newestBlock!.Add(length, request.Hash, expiresAt);
        Count++;
        _counted.Add(length + IndexBytesPerReply, expiresAt);
        if (request.Fingerprint.Value == Rationed)
            _rationed.Add(length + IndexBytesPerReply, expiresAt);

        _filter!.Add(request.Hash);
        _nextFilter?.Add(request.Hash);
        if (_filter.IsFull && ++_tokensSinceStep == TokensPerStep)
            RebuildFilterStep();
    }

    /// <summary>
    /// Takes the replies that expire within the current second out of <c>CountedBytes</c>. It frees nothing.
    /// </summary>
    public void StopCountingExpired(long now) => _counted.Expire(now);

    /// <summary>Frees the oldest block if all its records have expired.</summary>
    public void ExpireDue(long now)
    {
        if (EarliestExpiry < now)
            RemoveBlock(0);
    }

    /// <summary>Caps the expiry time of all records at <paramref name="time"/>, which must be in the future.</summary>
    /// <remarks>
    /// The records are changed in place, so a snapshot that is still being written may contain the new times although
    /// it was taken at an earlier entry. That is harmless. A node that loads the snapshot replays the entries in
    /// between, whose timestamps all precede <paramref name="time"/>, so no reply expires early. Replaying the current
    /// entry then sets the same times again.
    /// </remarks>
    public void ExpireBy(long time)
    {
        _counted.ExpireBy(time);
        _rationed.ExpireBy(time);
        foreach (StoredReplyBlock block in _blocks)
            block.ExpireBy(time);
    }

    public void Clear()
    {
        _counted.Expire(long.MaxValue);
        _rationed.Expire(long.MaxValue);
        while (_blocks.Count > 0)
            ExpireDue(long.MaxValue);
    }

    /// <summary>Returns a point-in-time view of all records. Later appends and releases do not affect it.</summary>
    public Queue<FrozenReplies> Blocks() => new(_blocks.Select(static block => block.Freeze()));

    /// <summary>Adds the unexpired replies to the digest.</summary>
    public void AddTo(ref Digest digest, long now)
    {
        // Only the newest record of each token counts.
        Dictionary<ulong, Digest> latest = [];
        foreach (StoredReplyBlock block in _blocks)
        {
            for (ReadOnlySpan<byte> left = block.Freeze().Read().Span; !left.IsEmpty;)
            {
                StoredReply stored = ReadFirst(left);
                left = left[stored.Length..];
                latest.Remove(SipHash.Hash(stored.Token));
                if (stored.ExpiresAt <= now)
                    continue;

                Digest replyDigest = default;
                replyDigest.Add(stored.ExpiresAt);
                replyDigest.Add((long)stored.Fingerprint);
                replyDigest.Add(stored.Token);
                replyDigest.Add(stored.Reply);
                latest.Add(SipHash.Hash(stored.Token), replyDigest);
            }
        }

        foreach (Digest replyDigest in latest.Values)
            digest.AddUnordered(replyDigest);
    }

    /// <summary>
    /// Adds records from a snapshot or from another shard group. If any is malformed, adds none and returns false.
    /// </summary>
    public bool TryLoad(ReadOnlySpan<byte> records)
    {
        if (!AreWellFormed(records))
            return false;

        while (!records.IsEmpty)
        {
            StoredReply record = ReadFirst(records);
            Add(new OnceRequest(record.Token, record.Fingerprint, record.Slot, record.Version), record.Reply,
                record.ExpiresAt);
            records = records[record.Length..];
        }

        return true;
    }

    /// <summary>Rewrites the expiry times in a copy of some records.</summary>
    public static void ChangeExpiry(Span<byte> records, Func<long, long> change)
    {
        for (; !records.IsEmpty; records = records[ReadFirst(records).Length..])
            BinaryPrimitives.WriteInt64LittleEndian(records, change(ReadFirst(records).ExpiresAt));
    }

    /// <summary>Reads the first record. Its length is 0 if it is truncated or malformed.</summary>
    public static StoredReply ReadFirst(ReadOnlySpan<byte> records)
    {
        int replyBytes = BinaryPrimitives.ReadInt32LittleEndian(records[ReplyLengthAt..]);
        int tokenBytes = records[TokenLengthAt];
        return replyBytes < 0 || replyBytes > records.Length - HeaderSize - tokenBytes ? default
            : new StoredReply(records[..(HeaderSize + tokenBytes + replyBytes)], LengthOf(tokenBytes, replyBytes));
    }

    public static bool AreWellFormed(ReadOnlySpan<byte> records)
    {
        for (ReadOnlySpan<byte> left = records; !left.IsEmpty;)
        {
            int length = left.Length < HeaderSize ? 0 : ReadFirst(left).Length;
            if (length == 0 || length > left.Length)
                return false;

            left = left[length..];
        }

        return true;
    }

    private static void WriteRecord(Span<byte> record, in OnceRequest request, ReadOnlySpan<byte> reply, long expiresAt)
    {
        BinaryPrimitives.WriteInt64LittleEndian(record, expiresAt);
        BinaryPrimitives.WriteUInt64LittleEndian(record[FingerprintAt..], request.Fingerprint.Value);
        BinaryPrimitives.WriteInt32LittleEndian(record[ReplyLengthAt..], reply.Length);
        BinaryPrimitives.WriteInt16LittleEndian(record[SlotAt..], (short)request.Slot);
        record[VersionAt] = (byte)request.Version;
        record[TokenLengthAt] = (byte)request.Token.Length;
        request.Token.CopyTo(record[HeaderSize..]);
        Span<byte> replyAndPadding = record[(HeaderSize + request.Token.Length)..];
        reply.CopyTo(replyAndPadding);
        replyAndPadding[reply.Length..].Clear();
    }

    /// <summary>A record's length, rounded up to the alignment.</summary>
    private static int LengthOf(int tokenLength, int replyLength) =>
        checked(HeaderSize + tokenLength + replyLength + StoredReplyBlock.Alignment - 1) & -StoredReplyBlock.Alignment;

    /// <summary>Starts a new block that can hold a record of the given length.</summary>
    private StoredReplyBlock AddBlock(int length)
    {
        int size = Math.Clamp(2 * (_newestBlock?.Bytes.Length ?? 0), FirstBlockBytes, StoredReplyBlock.MaxBytes);
        _newestBlock = new StoredReplyBlock(Math.Max(length, size));
        _blocks.Add(_newestBlock);
        _oldestBlock ??= _newestBlock;
        AddMemoryBytes(_newestBlock.MemoryBytes);
        if (_filter is null)
        {
            _filter = new TokenFilter(MinFilterTokens);
            AddMemoryBytes(_filter.MemoryBytes);
        }

        return _newestBlock;
    }

    /// <summary>
    /// Advances the filter rebuild by one step, so that no single request has to wait while millions of tokens are
    /// added.
    /// </summary>
    private void RebuildFilterStep()
    {
        _tokensSinceStep = 0;
        if (_nextFilter is null)
        {
            _nextFilter = new TokenFilter((int)Math.Clamp(3L * Count, MinFilterTokens, MaxFilterTokens));
            _rebuiltBlocks = 0;
            _rebuildSlot = 0;
            AddMemoryBytes(_nextFilter.MemoryBytes);
        }

        bool hasMoreSlots = _blocks[_rebuiltBlocks].AddToFilter(ref _rebuildSlot, SlotsPerStep, _nextFilter);
        if (!hasMoreSlots)
        {
            _rebuiltBlocks++;
            _rebuildSlot = 0;
        }

        if (_rebuiltBlocks == _blocks.Count)
        {
            AddMemoryBytes(-_filter!.MemoryBytes);
            _filter = _nextFilter;
            _nextFilter = null;
        }
    }

    /// <summary>The index of the block and the offset of a token's newest record; both are -1 without one.</summary>
    private (int Index, int Offset) Locate(ReadOnlySpan<byte> token, ulong hash)
    {
        if (_filter is null || !_filter.MayContain(hash))
            return (-1, -1);

        for (int index = _blocks.Count - 1; index >= 0; index--)
        {
            if (_blocks[index].Find(token, hash) is >= 0 and int offset)
                return (index, offset);
        }

        return (-1, -1);
    }

    private int IndexOfMostReleased(int blocks)
    {
        int most = 0;
        for (int index = 1; index < blocks; index++)
        {
            if (_blocks[index].ReleasedBytes > _blocks[most].ReleasedBytes)
                most = index;
        }

        return most;
    }

    /// <summary>Replaces consecutive blocks by one that has their live records.</summary>
    private void MergeBlocks(int first, int count)
    {
        StoredReplyBlock merged = StoredReplyBlock.Merge(_blocks.GetRange(first, count));
        _blocks.Insert(first + count, merged);
        Count += merged.Count;
        AddMemoryBytes(merged.MemoryBytes);
        if (_rebuiltBlocks >= first + count)
            _rebuiltBlocks++; // the next filter has all its tokens already

        for (int removed = 0; removed < count; removed++)
            RemoveBlock(first);
    }

    private void RemoveBlock(int index)
    {
        StoredReplyBlock block = _blocks[index];
        _blocks.RemoveAt(index);
        _oldestBlock = _blocks.Count == 0 ? null : _blocks[0];
        if (_newestBlock == block)
            _newestBlock = null;
        Count -= block.LiveCount;
        _releasedBytes -= block.ReleasedBytes;
        AddMemoryBytes(-block.MemoryBytes);

        if (index < _rebuiltBlocks)
            _rebuiltBlocks--;
        else if (index == _rebuiltBlocks)
            _rebuildSlot = 0; // the rebuild was within the removed block

        if (_oldestBlock is null)
            DropFilters();
    }

    private void DropFilters()
    {
        AddMemoryBytes(-(_filter?.MemoryBytes ?? 0) - (_nextFilter?.MemoryBytes ?? 0));
        _filter = null;
        _nextFilter = null;
    }

    private void AddMemoryBytes(long bytes) => Volatile.Write(ref _memoryBytes, _memoryBytes + bytes);
}
