using System.Buffers.Binary;
using System.Buffers.Text;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// Receives the full chunks of an <see cref="RdbOutput"/> and takes ownership of their pooled arrays.
/// </summary>
internal interface IRdbChunkSink
{
    void Add(byte[] chunk, int length);
}

/// <summary>
/// Writes the primitives of an RDB file or a DUMP payload. With an <see cref="IRdbChunkSink"/>, it hands each full
/// chunk to that sink and buffers only the current chunk. Without a sink, everything is kept in <see cref="Written"/>.
/// </summary>
internal sealed class RdbOutput : IDisposable
{
    private const int InitialCapacity = 4096;
    private const int MaxInt32Characters = 11;
    private const int MinLengthToCompress = 21;

    // Longer strings are not compressed, because the result must be buffered whole before its length can be written.
    private const int MaxLengthToCompress = 16 << 20;

    private readonly IRdbChunkSink? _sink;
    private readonly int _chunkSize;
    private readonly ILzfCompressor? _compressor;
    private byte[] _buffer;
    private int _length;
    private long _emittedBytes;

    /// <summary>Keeps everything in memory, and compresses to the same bytes in every release.</summary>
    public RdbOutput(bool compress)
        : this(compress ? new Lzf() : null)
    {
    }

    /// <summary>Keeps everything in memory.</summary>
    public RdbOutput(ILzfCompressor? compressor)
    {
        _compressor = compressor;
        _buffer = BufferPool.Rent(InitialCapacity);
    }

    /// <summary>Hands every <paramref name="chunkSize"/> bytes of a file to <paramref name="sink"/>.</summary>
    public RdbOutput(bool compress, IRdbChunkSink sink, int chunkSize)
    {
        _compressor = compress ? new SkippingLzf() : null;
        _sink = sink;
        _chunkSize = chunkSize;
        _buffer = BufferPool.Rent(chunkSize);
    }

    /// <summary>The buffered bytes that have not been passed to the sink.</summary>
    public ReadOnlySpan<byte> Written => _buffer.AsSpan(0, _length);

    /// <summary>Bytes written since the start.</summary>
    public long Count => _emittedBytes + _length;

    /// <summary>Discards the buffered bytes, to start another payload.</summary>
    public void Clear()
    {
        _emittedBytes += _length;
        _length = 0;
    }

    /// <summary>Appends the CRC-64 of the buffered bytes.</summary>
    public void Checksum() => Int64LittleEndian((long)RdbFormat.ChecksumOf(Written));

    /// <summary>Ends the payload of a DUMP: the version of its format, and the checksum.</summary>
    public void EndPayload()
    {
        Span<byte> version = stackalloc byte[2];
        BinaryPrimitives.WriteUInt16LittleEndian(version, RdbFormat.Version);
        Raw(version);
        Checksum();
    }

    public void Flush()
    {
        if (_sink is not null && _length > 0)
            EmitChunk();
    }

    public void Dispose()
    {
        if (_buffer.Length > 0)
        {
            BufferPool.Return(_buffer);
            _buffer = [];
        }
    }

    public void Byte(byte value)
    {
        EnsureFreeSpace(1)[0] = value;
        _length++;
    }

    public void Raw(ReadOnlySpan<byte> bytes)
    {
        if (_sink is null)
        {
            bytes.CopyTo(EnsureFreeSpace(bytes.Length));
            _length += bytes.Length;
            return;
        }

        while (!bytes.IsEmpty)
        {
            Span<byte> free = EnsureFreeSpace(1);
            int count = Math.Min(free.Length, bytes.Length);
            bytes[..count].CopyTo(free);
            _length += count;
            bytes = bytes[count..];
        }
    }

    public void Int64LittleEndian(long value)
    {
        BinaryPrimitives.WriteInt64LittleEndian(EnsureFreeSpace(8), value);
        _length += 8;
    }

    public void Double(double value) => Int64LittleEndian(BitConverter.DoubleToInt64Bits(value));

    /// <summary>
    /// Writes RDB's length encoding: 6 bits in one byte, 14 bits in two, or a type byte followed by 32 or 64 bits.
    /// </summary>
    public void Length(ulong value)
    {
        Span<byte> free = EnsureFreeSpace(9);
        if (value < 1 << 6)
        {
            free[0] = (byte)value;
            _length++;
        }
        else if (value < 1 << 14)
        {
            BinaryPrimitives.WriteUInt16BigEndian(free, (ushort)(0x4000 | value));
            _length += 2;
        }
        else if (value <= uint.MaxValue)
        {
            free[0] = RdbFormat.Length32;
            BinaryPrimitives.WriteUInt32BigEndian(free[1..], (uint)value);
            _length += 5;
        }
        else
        {
            free[0] = RdbFormat.Length64;
            BinaryPrimitives.WriteUInt64BigEndian(free[1..], value);
            _length += 9;
        }
    }

    /// <summary>Writes a string in its smallest form: as a 32-bit integer, compressed, or raw.</summary>
    public void String(ReadOnlySpan<byte> value)
    {
        if (value.Length <= MaxInt32Characters && TryParseCanonicalInt32(value, out int integer))
        {
            Integer(integer);
            return;
        }

        if (_compressor is not null && value.Length is >= MinLengthToCompress and <= MaxLengthToCompress
            && TryWriteCompressed(value))
        {
            return;
        }

        RawString(value);
    }

    /// <summary>Writes a collection element as a string.</summary>
    public void Element(PackedElement element)
    {
        if (element.IsInteger)
            IntegerString(element.Integer);
        else
            String(element.Text);
    }

    /// <summary>Writes a string without trying integer encoding or compression.</summary>
    public void RawString(ReadOnlySpan<byte> value)
    {
        Length((ulong)value.Length);
        Raw(value);
    }

    /// <summary>Writes an integer as a string value, without formatting it first if it fits in 32 bits.</summary>
    public void IntegerString(long value)
    {
        if (value is >= int.MinValue and <= int.MaxValue)
        {
            Integer((int)value);
            return;
        }

        Span<byte> digits = stackalloc byte[20];
        Utf8Formatter.TryFormat(value, digits, out int length);
        Length((ulong)length);
        Raw(digits[..length]);
    }

    private void Integer(int value)
    {
        Span<byte> free = EnsureFreeSpace(5);
        if (value is >= sbyte.MinValue and <= sbyte.MaxValue)
        {
            free[0] = RdbFormat.EncodedInt8;
            free[1] = (byte)value;
            _length += 2;
        }
        else if (value is >= short.MinValue and <= short.MaxValue)
        {
            free[0] = RdbFormat.EncodedInt16;
            BinaryPrimitives.WriteInt16LittleEndian(free[1..], (short)value);
            _length += 3;
        }
        else
        {
            free[0] = RdbFormat.EncodedInt32;
            BinaryPrimitives.WriteInt32LittleEndian(free[1..], value);
            _length += 5;
        }
    }

    private static bool TryParseCanonicalInt32(ReadOnlySpan<byte> text, out int value)
    {
        value = 0;
        if (text.IsEmpty || !Utf8Parser.TryParse(text, out value, out int consumed) || consumed != text.Length)
            return false;

        Span<byte> digits = stackalloc byte[MaxInt32Characters];
        return Utf8Formatter.TryFormat(value, digits, out int length) && digits[..length].SequenceEqual(text);
    }

    private bool TryWriteCompressed(ReadOnlySpan<byte> value)
    {
        byte[] scratch = BufferPool.Rent(value.Length);
        // Compression must save at least 4 bytes, as in Redis. The result is 0 if the output does not fit.
        int length = _compressor!.Compress(value, scratch.AsSpan(0, value.Length - 4));
        if (length > 0)
        {
            Byte(RdbFormat.EncodedLzf);
            Length((ulong)length);
            Length((ulong)value.Length);
            Raw(scratch.AsSpan(0, length));
        }

        BufferPool.Return(scratch);
        return length > 0;
    }

    /// <summary>
    /// Returns the free end of the buffer, after making it at least <paramref name="count"/> bytes long.
    /// </summary>
    private Span<byte> EnsureFreeSpace(int count)
    {
        if (_buffer.Length - _length < count)
        {
            if (_sink is not null)
                EmitChunk();
            else
                Grow(count);
        }

        return _buffer.AsSpan(_length);
    }

    private void EmitChunk()
    {
        byte[] full = _buffer;
        int length = _length;
        _emittedBytes += length;
        _length = 0;
        _buffer = BufferPool.Rent(_chunkSize);
        _sink!.Add(full, length);
    }

    private void Grow(int count)
    {
        long wanted = Math.Min(Array.MaxLength, Math.Max(2L * _buffer.Length, (long)_length + count));
        byte[] larger = BufferPool.Rent((int)wanted);
        Written.CopyTo(larger);
        BufferPool.Return(_buffer);
        _buffer = larger;
    }
}
