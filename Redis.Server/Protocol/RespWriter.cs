using System.Buffers.Text;
using System.Runtime.CompilerServices;
using System.Text;

namespace Redis.Server.Protocol;

/// <summary>Receives the text of an error reply, starting with its code.</summary>
internal delegate void ErrorListener(ReadOnlySpan<byte> text);

/// <summary>
/// Writes RESP2 or RESP3 replies into a growing pooled buffer. With <see cref="UsesBlocks"/>, each full buffer moves to
/// a list of blocks instead of growing further, and the buffer holds only the end of the reply. For a RESP2 client,
/// RESP3 types are downgraded as in Redis: a map to a flat array, a set or push to an array, a double to a bulk string,
/// a boolean to 0 or 1, and null to $-1.
/// </summary>
/// <remarks>
/// A reply that outgrows MayGrowTo, InlineLimit or the memory is dropped: the writer frees it and mutes itself,
/// so that the command can finish without noticing. Afterwards the caller checks IsDropped.
/// </remarks>
internal sealed class RespWriter : IDisposable
{
    private const int InitialSize = 256;

    // Only longer output is checked against MayGrowTo. A longer buffer is not kept for the next reply.
    private const int MaxShortLength = 64 * 1024;

    // The most bytes that a bulk string adds to its value: '$', the length, and two CRLFs.
    private const int MaxBulkOverhead = Numbers.MaxIntegerLength + 5;

    private byte[] _buffer = [];
    private int _bytesInBuffer;
    private ReplyBlocks? _blocks;

    /// <summary>The receiver's protocol version, 2 or 3 (HELLO).</summary>
    public int Version { get; set; } = 2;

    /// <summary>
    /// Whether a long reply is kept in blocks, which <see cref="MoveTo"/> passes on without copying, instead of in one
    /// growing buffer.
    /// </summary>
    public bool UsesBlocks
    {
        get => _blocks is not null;
        init => _blocks = value ? new ReplyBlocks() : null;
    }

    /// <summary>
    /// Whether replies have the format of Redis 7.0, as in release 0.1.0 of this server. A script can store a reply, so
    /// all replicas must use the same format or they would diverge. Scripts therefore use the old format when they
    /// replay entries of that release.
    /// </summary>
    public bool UsesRedis70Format { get; set; }

    /// <summary>
    /// Whether doubles are printed with the fewest possible digits, as scripts in earlier releases saw them. Otherwise
    /// Redis's algorithm, Grisu2, is used.
    /// </summary>
    public bool UsesShortestDigits { get; set; }

    /// <summary>
    /// Whether output is discarded because no client reads it (a follower applying an entry, CLIENT REPLY OFF).
    /// </summary>
    public bool IsMuted { get; set; }

    /// <summary>
    /// Called as a long reply grows, to decide whether it may reach a given size. If null, only the maximum array
    /// length limits it.
    /// </summary>
    public Func<long, bool>? MayGrowTo { get; set; }

    /// <summary>
    /// Whether the reply may be dropped when memory runs out. True for a client's reply, but not for one that a script
    /// consumes.
    /// </summary>
    public bool CanBeDropped { get; set; }

    /// <summary>
    /// Whether the heap has space for a further buffer of a long reply that <see cref="CanBeDropped"/>. Catching
    /// OutOfMemoryException is not enough, because another thread may get that exception first.
    /// </summary>
    public Func<long, bool>? HasMemoryFor { get; set; }

    /// <summary>
    /// The length above which the reply is dropped and <see cref="ExceedsInlineLimit"/> is set. The caller then
    /// generates the reply again on a thread where it does not delay other clients.
    /// </summary>
    public int InlineLimit { get; set; } = int.MaxValue;

    /// <summary>Whether the reply was dropped for exceeding <see cref="InlineLimit"/>.</summary>
    public bool ExceedsInlineLimit { get; private set; }

    /// <summary>Whether the reply was dropped, for any reason. Output is discarded until <see cref="Clear"/>.</summary>
    public bool IsDropped { get; private set; }

    /// <summary>Whether the reply was dropped because memory ran out.</summary>
    public bool IsOutOfMemory { get; private set; }

    /// <summary>Called with the text of every error reply, even while muted.</summary>
    public ErrorListener? ErrorWritten { get; set; }

    /// <summary>
    /// The number of error replies written since the last <see cref="Clear"/>. The caller may adjust it.
    /// </summary>
    public int ErrorCount { get; set; }

    /// <summary>
    /// The output as one contiguous span. A reply that is held in blocks is first copied into one buffer.
    /// </summary>
    public ReadOnlySpan<byte> Written => WrittenMemory.Span;

    /// <summary>Like <see cref="Written"/>, as memory that is valid until the next write or clear.</summary>
    public ReadOnlyMemory<byte> WrittenMemory
    {
        get
        {
            if (_blocks is { Length: > 0 } blocks)
                JoinBlocks(blocks);

            return _buffer.AsMemory(0, _bytesInBuffer);
        }
    }

    /// <summary>The start of the output without copying: the first block, or all of a short reply.</summary>
    public ReadOnlySpan<byte> Head =>
        _blocks is { Length: > 0 } blocks ? blocks.Head : _buffer.AsSpan(0, _bytesInBuffer);

    public int Length => _bytesInBuffer + BytesInBlocks;

    private int BytesInBlocks => _blocks?.Length ?? 0;

    /// <summary>Moves the output to a send queue, leaving the writer empty.</summary>
    public void MoveTo<TQueue>(TQueue queue)
        where TQueue : IReplyQueue
    {
        _blocks?.MoveTo(queue);
        if (_bytesInBuffer > MaxShortLength)
        {
            queue.Append(_buffer, _bytesInBuffer); // the queue takes over the buffer
            _buffer = [];
        }
        else if (_bytesInBuffer > 0)
        {
            queue.Append(_buffer.AsSpan(0, _bytesInBuffer));
        }

        _bytesInBuffer = 0;
    }

    /// <summary>
    /// Copies the output into blocks, and uses blocks from now on. <see cref="MayGrowTo"/> may call it during a write.
    /// </summary>
    public void ContinueInBlocks()
    {
        ReplyBlocks blocks = new();
        for (int start = 0; start < _bytesInBuffer; start += ReplyBlocks.BlockSize)
        {
            int length = Math.Min(ReplyBlocks.BlockSize, _bytesInBuffer - start);
            byte[] block = BufferPool.Rent(length);
            _buffer.AsSpan(start, length).CopyTo(block);
            blocks.Add(block, length);
        }

        ReleaseBuffers();
        _blocks = blocks;
    }

    /// <summary>Discards the output. A buffer that has grown large is returned to the pool.</summary>
    public void Clear()
    {
        _bytesInBuffer = 0;
        _blocks?.Clear();
        ErrorCount = 0;
        if (IsDropped)
            IsMuted = false;
        IsDropped = false;
        ExceedsInlineLimit = false;
        IsOutOfMemory = false;
        if (_buffer.Length > MaxShortLength)
            ReleaseBuffers();
    }

    /// <summary>Discards the output after <paramref name="length"/> bytes, so that a reply can be replaced.</summary>
    public void Truncate(int length)
    {
        while (_blocks is { } blocks && blocks.Length > length)
        {
            BufferPool.Return(_buffer);
            (_buffer, _bytesInBuffer) = blocks.TakeLast();
        }

        _bytesInBuffer = Math.Min(length - BytesInBlocks, _bytesInBuffer);
    }

    /// <summary>Drops a reply that <see cref="CanBeDropped"/>, because memory has run out.</summary>
    public void DropForMemory()
    {
        Drop();
        IsOutOfMemory = true;
    }

    /// <summary>Discards the output, and returns its buffers to the pool. The writer may be used again.</summary>
    public void Dispose() => ReleaseBuffers();

    public void Ok() => Raw("+OK\r\n"u8);

    /// <summary>Writes a simple string, which must not contain CR or LF.</summary>
    public void SimpleString(ReadOnlySpan<byte> text) => Line((byte)'+', text);

    /// <summary>
    /// Writes an error that starts with its code, such as "ERR syntax error". Line breaks become spaces.
    /// </summary>
    public void Error(ReadOnlySpan<byte> text)
    {
        ErrorCount++;
        ErrorWritten?.Invoke(text);
        while (text.Length > 0 && text[^1] is (byte)'\r' or (byte)'\n')
            text = text[..^1];
        if (IsMuted)
            return;
        Line((byte)'-', text);
        Span<byte> written = _buffer.AsSpan(_bytesInBuffer - text.Length - 2, text.Length);
        written.Replace((byte)'\r', (byte)' ');
        written.Replace((byte)'\n', (byte)' ');
    }

    /// <summary>
    /// Like <see cref="Error(ReadOnlySpan{byte})"/>, for an error that was already reported to
    /// <see cref="ErrorWritten"/>.
    /// </summary>
    public void RepeatError(ReadOnlySpan<byte> text)
    {
        ErrorListener? listener = ErrorWritten;
        ErrorWritten = null;
        Error(text);
        ErrorWritten = listener;
    }

    /// <summary>Writes an error that quotes a client's bytes up to the first NUL, as C's %s does.</summary>
    public void Error(ReadOnlySpan<byte> before, ReadOnlySpan<byte> quoted, ReadOnlySpan<byte> after)
    {
        int end = quoted.IndexOf((byte)0);
        if (end >= 0)
            quoted = quoted[..end];
        byte[] text = new byte[before.Length + quoted.Length + after.Length];
        before.CopyTo(text);
        quoted.CopyTo(text.AsSpan(before.Length));
        after.CopyTo(text.AsSpan(before.Length + quoted.Length));
        Error(text);
    }

    /// <summary>Writes an error in Latin-1, one byte per char, so that quoted bytes are preserved.</summary>
    public void Error(string text) => Error(Encoding.Latin1.GetBytes(text));

    public void Integer(long value) => NumberLine((byte)':', value);

    /// <summary>Writes the integer 1 or 0 in both protocol versions, as most commands do for a boolean.</summary>
    public void Integer(bool value) => Integer(value ? 1 : 0);

    public void BulkString(ReadOnlySpan<byte> value)
    {
        if (IsMuted)
            return;
        if (value.Length > MaxShortLength)
        {
            // A single buffer grows once for the whole string. With blocks, Raw writes the value in parts.
            if (_blocks is null && !TryReserve(value.Length + MaxBulkOverhead))
                return;
            NumberLine((byte)'$', value.Length);
            Raw(value);
            Raw("\r\n"u8);
            return;
        }

        Span<byte> target = Reserve(value.Length + MaxBulkOverhead);
        target[0] = (byte)'$';
        int header;
        if (value.Length < 10)
        {
            target[1] = (byte)('0' + value.Length);
            header = 2;
        }
        else if (value.Length < 100)
        {
            (int tens, int ones) = Math.DivRem(value.Length, 10);
            target[1] = (byte)('0' + tens);
            target[2] = (byte)('0' + ones);
            header = 3;
        }
        else
        {
            header = 1 + Numbers.FormatInteger(value.Length, target[1..]);
        }

        target[header] = (byte)'\r';
        target[header + 1] = (byte)'\n';
        value.CopyTo(target[(header + 2)..]);
        int end = header + 2 + value.Length;
        target[end] = (byte)'\r';
        target[end + 1] = (byte)'\n';
        _bytesInBuffer += end + 2;
    }

    /// <summary>Writes text as a bulk string, encoded by <see cref="ByteText"/>.</summary>
    public void BulkString(string value) => BulkString(ByteText.Encode(value));

    /// <summary>Writes an integer's decimal digits as a bulk string.</summary>
    [SkipLocalsInit]
    public void BulkInteger(long value)
    {
        Span<byte> digits = stackalloc byte[Numbers.MaxIntegerLength];
        BulkString(digits[..Numbers.FormatInteger(value, digits)]);
    }

    /// <summary>Writes a double as a bulk string in both protocol versions.</summary>
    [SkipLocalsInit]
    public void BulkDouble(double value)
    {
        Span<byte> digits = stackalloc byte[Numbers.MaxDoubleLength];
        BulkString(digits[..Format(value, digits)]);
    }

    /// <summary>Null: _ in RESP3, $-1 in RESP2.</summary>
    public void Null() => Raw(Version == 3 ? "_\r\n"u8 : "$-1\r\n"u8);

    /// <summary>Writes a null in place of an array: _ in RESP3, *-1 in RESP2.</summary>
    public void NullArray() => Raw(Version == 3 ? "_\r\n"u8 : "*-1\r\n"u8);

    public void ArrayHeader(int count) => NumberLine((byte)'*', count);

    public void EmptyArray() => Raw("*0\r\n"u8);

    /// <summary>
    /// The start of a map of <paramref name="pairs"/> pairs; RESP2: an array of twice as many elements.
    /// </summary>
    public void MapHeader(int pairs) =>
        NumberLine(Version == 3 ? (byte)'%' : (byte)'*', Version == 3 ? pairs : pairs * 2L);

    /// <summary>The start of a set; RESP2: an array.</summary>
    public void SetHeader(int count) => NumberLine(Version == 3 ? (byte)'~' : (byte)'*', count);

    /// <summary>The start of a push message; RESP2: an array.</summary>
    public void PushHeader(int count) => NumberLine(Version == 3 ? (byte)'>' : (byte)'*', count);

    /// <summary>
    /// The start of an attribute of <paramref name="pairs"/> pairs. RESP2 has no attributes, so for a RESP2 client
    /// write neither this header nor the pairs.
    /// </summary>
    public void AttributeHeader(int pairs) => NumberLine((byte)'|', pairs);

    /// <summary>A double: ,digits in RESP3, the same text as a bulk string in RESP2.</summary>
    [SkipLocalsInit]
    public void Double(double value)
    {
        Span<byte> digits = stackalloc byte[Numbers.MaxDoubleLength];
        ReadOnlySpan<byte> text = digits[..Format(value, digits)];
        if (Version == 3)
            Line((byte)',', text);
        else
            BulkString(text);
    }

    /// <summary>
    /// Writes a double that the command has formatted itself: a double in RESP3, a bulk string in RESP2.
    /// </summary>
    public void DoubleText(ReadOnlySpan<byte> text)
    {
        if (Version == 3)
            Line((byte)',', text);
        else
            BulkString(text);
    }

    /// <summary>#t or #f; RESP2: :1 or :0.</summary>
    public void Boolean(bool value)
    {
        if (Version == 3)
            Raw(value ? "#t\r\n"u8 : "#f\r\n"u8);
        else
            Integer(value);
    }

    /// <summary>A big number; RESP2: a bulk string.</summary>
    public void BigNumber(ReadOnlySpan<byte> digits)
    {
        if (Version == 3)
            Line((byte)'(', digits);
        else
            BulkString(digits);
    }

    /// <summary>Text with a three-letter format such as txt; RESP2: a bulk string.</summary>
    public void VerbatimString(ReadOnlySpan<byte> format, ReadOnlySpan<byte> text)
    {
        if (Version != 3)
        {
            BulkString(text);
            return;
        }

        NumberLine((byte)'=', text.Length + 4); // the length includes the format and its colon
        Raw(format);
        Raw(":"u8);
        Raw(text);
        Raw("\r\n"u8);
    }

    /// <summary>Writes bytes that are already encoded as RESP.</summary>
    public void Raw(ReadOnlySpan<byte> reply)
    {
        if (IsMuted)
            return;
        if (reply.Length > MaxShortLength && _blocks is null && !TryReserve(reply.Length))
            return;
        while (reply.Length > MaxShortLength && _blocks is not null)
        {
            // Fill the current block, or the next one if it is full.
            int space =
                _bytesInBuffer < ReplyBlocks.BlockSize ? ReplyBlocks.BlockSize - _bytesInBuffer : ReplyBlocks.BlockSize;
            int part = Math.Min(reply.Length, space);
            reply[..part].CopyTo(Reserve(part));
            _bytesInBuffer += part;
            reply = reply[part..];
            if (IsDropped)
                return;
        }

        reply.CopyTo(Reserve(reply.Length));
        _bytesInBuffer += reply.Length;
    }

    /// <summary>
    /// Starts an aggregate whose length is not yet known, and returns its offset for <see cref="EndDeferred"/>.
    /// </summary>
    public int BeginDeferred() => Length;

    /// <summary>
    /// Inserts the header of the aggregate that began at <paramref name="offset"/> in front of its elements.
    /// </summary>
    /// <param name="offset">What <see cref="BeginDeferred"/> returned.</param>
    /// <param name="kind">'*' for an array, '~' for a set, '%' for a map. Sets and maps become arrays in RESP2.</param>
    /// <param name="count">The number of elements, or of pairs for a map.</param>
    [SkipLocalsInit]
    public void EndDeferred(int offset, char kind, int count)
    {
        if (IsMuted)
            return;
        Span<byte> header = stackalloc byte[Numbers.MaxIntegerLength + 3];
        header[0] = Version == 3 ? (byte)kind : (byte)'*';
        int size = 1 + Numbers.FormatInteger(Version != 3 && kind == '%' ? count * 2L : count, header[1..]);
        header[size++] = (byte)'\r';
        header[size++] = (byte)'\n';
        if (_blocks is { } blocks && offset < blocks.Length)
        {
            blocks.Insert(offset, header[..size]);
            return;
        }

        int bufferStart = BytesInBlocks;
        Reserve(size);
        if (IsDropped)
            return;
        bool hasAddedBlock = BytesInBlocks > bufferStart;
        if (hasAddedBlock)
        {
            // Reserve moved the full buffer into the blocks, so the header goes there.
            _blocks!.Insert(offset, header[..size]);
            return;
        }

        offset -= bufferStart;
        _buffer.AsSpan(offset, _bytesInBuffer - offset).CopyTo(_buffer.AsSpan(offset + size));
        header[..size].CopyTo(_buffer.AsSpan(offset));
        _bytesInBuffer += size;
    }

    private void Line(byte kind, ReadOnlySpan<byte> text)
    {
        if (IsMuted)
            return;
        Span<byte> target = Reserve(text.Length + 3);
        target[0] = kind;
        text.CopyTo(target[1..]);
        target[text.Length + 1] = (byte)'\r';
        target[text.Length + 2] = (byte)'\n';
        _bytesInBuffer += text.Length + 3;
    }

    private void NumberLine(byte kind, long value)
    {
        if (IsMuted)
            return;
        if ((ulong)value < 10)
        {
            Span<byte> four = Reserve(4);
            four[0] = kind;
            four[1] = (byte)('0' + value);
            four[2] = (byte)'\r';
            four[3] = (byte)'\n';
            _bytesInBuffer += 4;
            return;
        }

        Span<byte> target = Reserve(Numbers.MaxIntegerLength + 3);
        target[0] = kind;
        Utf8Formatter.TryFormat(value, target[1..], out int digits);
        target[digits + 1] = (byte)'\r';
        target[digits + 2] = (byte)'\n';
        _bytesInBuffer += digits + 3;
    }

    private int Format(double value, Span<byte> digits) =>
        UsesRedis70Format
            ? Numbers.FormatDouble17Digits(value, digits)
            : Numbers.FormatDouble(value, digits, UsesShortestDigits);

    private void JoinBlocks(ReplyBlocks blocks)
    {
        byte[] whole = BufferPool.Rent(Length);
        blocks.CopyTo(whole);
        _buffer.AsSpan(0, _bytesInBuffer).CopyTo(whole.AsSpan(blocks.Length));
        int length = Length;
        ReleaseBuffers();
        _buffer = whole;
        _bytesInBuffer = length;
    }

    private void ReleaseBuffers()
    {
        if (_buffer.Length > 0)
            BufferPool.Return(_buffer);
        _buffer = [];
        _bytesInBuffer = 0;
        _blocks?.Clear();
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Span<byte> Reserve(int size)
    {
        if (_buffer.Length - _bytesInBuffer < size)
            Grow(size);
        return _buffer.AsSpan(_bytesInBuffer);
    }

    /// <summary>Makes space for a long write, or drops the reply without allocating if it would be too long.</summary>
    private bool TryReserve(int size)
    {
        if (MayGrowTo?.Invoke((long)Length + size) == false)
            Drop();
        else if (_blocks is null)
            Reserve(size);
        return !IsDropped;
    }

    private void DropIfGrowthExceedsLimits(int size)
    {
        if ((long)Length + size > InlineLimit && !IsDropped)
        {
            Drop();
            ExceedsInlineLimit = true;
        }

        if (MayGrowTo is { } mayGrowTo && Length > MaxShortLength && !mayGrowTo((long)Length + size))
            Drop();
        if (CanBeDropped && Length > ReplyBlocks.BlockSize && HasMemoryFor?.Invoke(size) == false)
            DropForMemory();
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void Grow(int size)
    {
        DropIfGrowthExceedsLimits(size); // the write in progress needs its space even then

        // If the buffer would exceed the block size, it becomes a block and a new buffer is started. Otherwise it is
        // replaced by a buffer of at least twice the size, up to the maximum.
        bool startsBlock =
            _blocks is not null && _bytesInBuffer > 0 && _bytesInBuffer + (long)size > ReplyBlocks.BlockSize;
        long maxSize = _blocks is null ? Array.MaxLength : ReplyBlocks.BlockSize;
        long preferred = startsBlock ? maxSize : Math.Min(maxSize, Math.Max(_buffer.Length * 2L, InitialSize));
        long needed = startsBlock ? size : Math.Min((long)_bytesInBuffer + size, Array.MaxLength);
        byte[] larger;
        try
        {
            larger = BufferPool.Rent((int)Math.Max(needed, preferred));
        }
        catch (OutOfMemoryException) when (CanBeDropped && Length > 0)
        {
            DropForMemory();
            startsBlock = false;
            larger = BufferPool.Rent(size);
        }

        if (startsBlock)
        {
            _blocks!.Add(_buffer, _bytesInBuffer);
            _bytesInBuffer = 0;
        }
        else
        {
            _buffer.AsSpan(0, _bytesInBuffer).CopyTo(larger);
            if (_buffer.Length > 0)
                BufferPool.Return(_buffer);
        }

        _buffer = larger;
    }

    /// <summary>
    /// Drops the reply and mutes the writer. The write in progress still gets a buffer, because its caller cannot
    /// handle a failure.
    /// </summary>
    private void Drop()
    {
        ReleaseBuffers();
        IsDropped = true;
        IsMuted = true;
    }
}
