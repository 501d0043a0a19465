using System.Buffers.Binary;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Once;

/// <summary>
/// Stores the replies to requests that carry a token (RAFT.ONCE). Each reply is kept until its expiry time.
/// </summary>
/// <remarks>
/// <para>
/// Records are appended to blocks, so a snapshot can reference them without copying. A block is freed when all its
/// records have expired. Most tokens are new, which a Bloom filter detects without a search. Any other token is looked
/// up in the hash index of each block, newest block first. The filter cannot forget expired tokens, so it fills up, and
/// is then rebuilt from the blocks.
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

    private const int FingerprintAt = 8;
    private const int ReplyLengthAt = 16;
    private const int SlotAt = 20;
    private const int VersionAt = 22;
    private const int TokenLengthAt = 23;
    private const int HeaderSize = 24;
    private const int IndexBytesPerReply = 16;
    private const int FirstBlockBytes = 1024;
    private const int MinFilterTokens = 1024;
    private const int MaxFilterTokens = 1 << 30;

    // A full filter is rebuilt incrementally. After every TokensPerStep new tokens, the tokens in SlotsPerStep slots of
    // a block's hash index are added to the new filter.
    private const int SlotsPerStep = 64;
    private const int TokensPerStep = 8;

    // Oldest first.
    private readonly List<StoredReplyBlock> _blocks = [];
    private readonly ExpiringBytes _counted = new();
    private StoredReplyBlock? _oldestBlock;
    private StoredReplyBlock? _newestBlock;
    private TokenFilter? _filter; // null only while there are no blocks

    // The filter being rebuilt. It contains all tokens added since the rebuild began, the first _rebuiltBlocks blocks,
    // and the following block up to _rebuildSlot.
    private TokenFilter? _nextFilter;
    private int _rebuiltBlocks;
    private int _rebuildSlot;
    private long _memoryBytes;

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
        reply = default;
        if (_filter is null || !_filter.MayContain(hash))
            return false;

        for (int i = _blocks.Count - 1; i >= 0; i--)
        {
            if (_blocks[i].TryFind(token, hash, out reply))
                return reply.ExpiresAt > now;
        }

        return false;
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
        _filter!.Add(request.Hash);
        _nextFilter?.Add(request.Hash);
        if (_filter.IsFull && Count % TokensPerStep == 0)
            RebuildFilterStep();
    }

    /// <summary>
    /// Takes the replies that expire within the current second out of <c>CountedBytes</c>. It frees nothing.
    /// </summary>
    public void StopCountingExpired(long now) => _counted.Expire(now);

    /// <summary>Frees the oldest block if all its records have expired.</summary>
    public void ExpireDue(long now)
    {
        if (EarliestExpiry >= now)
            return;

        StoredReplyBlock block = _blocks[0];
        _blocks.RemoveAt(0);
        _oldestBlock = _blocks.Count == 0 ? null : _blocks[0];
        if (_newestBlock == block)
            _newestBlock = null;
        Count -= block.Count;
        AddMemoryBytes(-block.MemoryBytes);

        AdjustRebuildForRemovedBlock();
        if (_oldestBlock is null)
            DropFilters();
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
        foreach (StoredReplyBlock block in _blocks)
            block.ExpireBy(time);
    }

    public void Clear()
    {
        _counted.Expire(long.MaxValue);
        while (_blocks.Count > 0)
            ExpireDue(long.MaxValue);
    }

    /// <summary>Returns a point-in-time view of all records. Later appends do not affect it.</summary>
    public Queue<ReadOnlyMemory<byte>> Blocks() => new(_blocks.Select(static block => block.Records));

    /// <summary>Adds the unexpired replies to the digest.</summary>
    public void AddTo(ref Digest digest, long now)
    {
        // Only the newest record of each token counts.
        Dictionary<ulong, Digest> latest = [];
        foreach (StoredReplyBlock block in _blocks)
        {
            for (ReadOnlySpan<byte> left = block.Records.Span; !left.IsEmpty;)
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

    private void AdjustRebuildForRemovedBlock()
    {
        if (_rebuiltBlocks > 0)
            _rebuiltBlocks--;
        else
            _rebuildSlot = 0; // the rebuild was within the removed block
    }

    private void DropFilters()
    {
        AddMemoryBytes(-(_filter?.MemoryBytes ?? 0) - (_nextFilter?.MemoryBytes ?? 0));
        _filter = null;
        _nextFilter = null;
    }

    private void AddMemoryBytes(long bytes) => Volatile.Write(ref _memoryBytes, _memoryBytes + bytes);
}
