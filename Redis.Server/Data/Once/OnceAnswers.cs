using System.Buffers.Binary;

namespace Redis.Server.Data;

/// <summary>
/// What requests with a token were answered, for as long as they may come again. Records stand one behind the other in
/// append-only blocks, so a snapshot needs no copy of them, and a block goes when all of it is due. Nearly all
/// tokens are new, which a filter tells; one that may have come is looked for in the blocks, the latest first.
/// </summary>
/// <remarks>
/// A record, in snapshots too: until when it is kept (8 bytes), the request's sum (8), length of the answer (4, little
/// endian as all), slot of its first key (2; -1: none), version of RESP (1), length of the token (1), token, answer,
/// zeros up to a multiple of 8 bytes.
/// </remarks>
internal sealed class OnceAnswers
{
    /// <summary>The longest token.</summary>
    public const int MostTokenBytes = byte.MaxValue;

    private const int HeaderSize = 24;
    private const int FirstBlock = 1024;
    private const int FewestTokens = 1024;
    private const int MostTokens = 1 << 30;

    // How much of the next filter is made at a time, and for how many new tokens.
    private const int SlotsAStep = 64;
    private const int TokensAStep = 8;

    // From the first on.
    private readonly List<AnswerBlock> _blocks = [];
    private AnswerBlock? _first;
    private AnswerBlock? _latest;
    private TokenFilter? _filter;

    // What is to take the filter's place. It knows new tokens, those of so many blocks, and of the next up to a slot.
    private TokenFilter? _next;
    private int _nextBlocks;
    private int _nextSlot;
    private long _memoryBytes;

    /// <summary>Number of answers, some of which may be due.</summary>
    public int Count { get; private set; }

    /// <summary>Any thread.</summary>
    public long MemoryBytes => Volatile.Read(ref _memoryBytes);

    /// <summary>When the next block falls due; long.MaxValue: there is none.</summary>
    public long EarliestExpiry => _first?.Until ?? long.MaxValue;

    /// <summary>Brings the places where a token is looked for into the processor's cache.</summary>
    public void Prefetch(ulong hash)
    {
        _filter?.Prefetch(hash);
        _next?.Prefetch(hash);
        _latest?.Prefetch(hash);
    }

    /// <summary>The answer that a token has got, unless it is due.</summary>
    /// <param name="token">The token.</param>
    /// <param name="hash">Its hash.</param>
    /// <param name="now">Cluster time.</param>
    /// <param name="answer">Its latest answer, due or not.</param>
    public bool TryFind(ReadOnlySpan<byte> token, ulong hash, long now, out OnceAnswer answer)
    {
        answer = default;
        if (_filter?.MayHave(hash) != true)
            return false;

        for (int i = _blocks.Count - 1; i >= 0; i--)
        {
            if (_blocks[i].TryFind(token, hash, out answer))
                return answer.Until > now;
        }

        return false;
    }

    /// <summary>Keeps an answer until a time, in place of the one that the token had.</summary>
    public void Add(in OnceRequest request, ReadOnlySpan<byte> answer, long until)
    {
        int length = LengthOf(request.Token.Length, answer.Length);
        Span<byte> record = _latest is null ? default : _latest.Room(length);
        if (record.IsEmpty)
            record = Begin(length).Room(length);

        BinaryPrimitives.WriteInt64LittleEndian(record, until);
        BinaryPrimitives.WriteUInt64LittleEndian(record[8..], request.Sum.Value);
        BinaryPrimitives.WriteInt32LittleEndian(record[16..], answer.Length);
        BinaryPrimitives.WriteInt16LittleEndian(record[20..], (short)request.Slot);
        record[22] = (byte)request.Version;
        record[23] = (byte)request.Token.Length;
        request.Token.CopyTo(record[HeaderSize..]);
        record = record[(HeaderSize + request.Token.Length)..];
        answer.CopyTo(record);
        record[answer.Length..].Clear();
        _latest!.Add(length, request.Hash, until);
        Count++;
        _filter!.Add(request.Hash);
        _next?.Add(request.Hash);
        if (_filter.IsFull && Count % TokensAStep == 0)
            RenewFilter();
    }

    /// <summary>Forgets the first answers, a block of them, if all of it is due.</summary>
    public void ExpireDue(long now)
    {
        if (EarliestExpiry >= now)
            return;

        AnswerBlock block = _blocks[0];
        _blocks.RemoveAt(0);
        _first = _blocks.Count == 0 ? null : _blocks[0];
        _latest = _latest == block ? null : _latest;
        Count -= block.Count;
        Account(-block.MemoryBytes);
        if (--_nextBlocks < 0)
            (_nextBlocks, _nextSlot) = (0, 0);

        if (_first is null)
        {
            Account(-(_filter?.MemoryBytes ?? 0) - (_next?.MemoryBytes ?? 0));
            (_filter, _next) = (null, null);
        }
    }

    /// <summary>Lets all answers expire at <paramref name="time"/> at the latest, which is in the future.</summary>
    /// <remarks>
    /// A snapshot in progress may see the new times early. That changes nothing for a node that loads it: the entries
    /// up to this one are older than <paramref name="time"/>, and this one sets the same times again.
    /// </remarks>
    public void ExpireBy(long time)
    {
        foreach (AnswerBlock block in _blocks)
            block.ExpireBy(time);
    }

    public void Clear()
    {
        while (_blocks.Count > 0)
            ExpireDue(long.MaxValue);
    }

    /// <summary>All records as they are now: what is added later goes behind them.</summary>
    public Queue<ReadOnlyMemory<byte>> Blocks() => new(_blocks.Select(static block => block.Records));

    /// <summary>Adds the answers that are not due to the digest of a member's state.</summary>
    public void AddTo(ref Digest digest, long now)
    {
        Dictionary<ulong, Digest> latest = [];
        foreach (AnswerBlock block in _blocks)
        {
            for (ReadOnlySpan<byte> left = block.Records.Span; !left.IsEmpty;)
            {
                OnceAnswer answer = First(left);
                left = left[answer.Length..];
                latest.Remove(SipHash.Hash(answer.Token));
                if (answer.Until <= now)
                    continue;

                Digest one = default;
                one.Add(answer.Until);
                one.Add((long)answer.Sum);
                one.Add(answer.Token);
                one.Add(answer.Answer);
                latest.Add(SipHash.Hash(answer.Token), one);
            }
        }

        foreach (Digest one in latest.Values)
            digest.AddUnordered(one);
    }

    /// <summary>Adds records of a snapshot or of another group; false, and none, if they are damaged.</summary>
    public bool TryLoad(ReadOnlySpan<byte> records)
    {
        for (ReadOnlySpan<byte> left = records; !left.IsEmpty;)
        {
            int length = left.Length < HeaderSize ? 0 : First(left).Length;
            if (length == 0 || length > left.Length)
                return false;

            left = left[length..];
        }

        while (!records.IsEmpty)
        {
            OnceAnswer record = First(records);
            Add(new OnceRequest(record.Token, record.Sum, record.Slot, record.Version), record.Answer, record.Until);
            records = records[record.Length..];
        }

        return true;
    }

    /// <summary>Rewrites the expiry times in a copy of some records.</summary>
    public static void ChangeExpiry(Span<byte> records, Func<long, long> change)
    {
        for (; !records.IsEmpty; records = records[First(records).Length..])
            BinaryPrimitives.WriteInt64LittleEndian(records, change(First(records).Until));
    }

    /// <summary>The first of some records; one of length 0 where there is none.</summary>
    public static OnceAnswer First(ReadOnlySpan<byte> records)
    {
        int answer = BinaryPrimitives.ReadInt32LittleEndian(records[16..]);
        int token = records[23];
        return answer < 0 || answer > records.Length - HeaderSize - token ? default
            : new OnceAnswer(records[..(HeaderSize + token + answer)], LengthOf(token, answer));
    }

    private static int LengthOf(int token, int answer) =>
        checked(HeaderSize + token + answer + AnswerBlock.Unit - 1) & -AnswerBlock.Unit;

    /// <summary>A new block with room for a record.</summary>
    private AnswerBlock Begin(int length)
    {
        int size = Math.Clamp(2 * (_latest?.Bytes.Length ?? 0), FirstBlock, AnswerBlock.MostBytes);
        _latest = new AnswerBlock(Math.Max(length, size));
        _blocks.Add(_latest);
        _first ??= _latest;
        Account(_latest.MemoryBytes);
        if (_filter is null)
            Account((_filter = new TokenFilter(FewestTokens)).MemoryBytes);

        return _latest;
    }

    /// <summary>Makes another filter bit by bit, so that no entry has to wait while millions of tokens are added.</summary>
    private void RenewFilter()
    {
        if (_next is null)
        {
            _next = new TokenFilter((int)Math.Clamp(3L * Count, FewestTokens, MostTokens));
            (_nextBlocks, _nextSlot) = (0, 0);
            Account(_next.MemoryBytes);
        }

        if (!_blocks[_nextBlocks].TellOf(ref _nextSlot, SlotsAStep, _next))
            (_nextBlocks, _nextSlot) = (_nextBlocks + 1, 0);

        if (_nextBlocks == _blocks.Count)
        {
            Account(-_filter!.MemoryBytes);
            (_filter, _next) = (_next, null);
        }
    }

    private void Account(long bytes) => Volatile.Write(ref _memoryBytes, _memoryBytes + bytes);
}
