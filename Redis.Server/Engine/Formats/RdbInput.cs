using System.Buffers.Binary;
using System.Globalization;
using System.IO.Hashing;
using System.Numerics;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// Reads the primitives of an RDB file or a DUMP payload. Allocation is bounded by the bytes actually read, so a
/// corrupt length cannot exhaust memory. The checksum covers all bytes consumed.
/// </summary>
internal sealed class RdbInput
{
    private const int BufferSize = 128 * 1024;
    private const int ElementBytes = 64;

    // The most memory that is allocated for a declared length before its bytes have been read.
    private const int MaxUpfrontAllocation = 1 << 20;

    private readonly Stream? _source;
    private readonly byte[] _buffer;
    private byte[] _scratch = [];
    private byte[]? _expanded;
    private int _position;
    private int _end;

    // The position in the buffer up to which _checksum is computed.
    private int _checksummed;
    private long _bufferOffset;
    private Crc64? _checksum;

    public RdbInput(Stream source)
    {
        _source = source;
        _buffer = new byte[BufferSize];
    }

    /// <summary>Reads bytes in memory; they are not copied.</summary>
    public RdbInput(byte[] bytes, int length)
    {
        _buffer = bytes;
        _end = length;
    }

    /// <summary>
    /// Called with a size in bytes before more input is read or a string is expanded. It may throw to end a load that
    /// does not fit in memory.
    /// </summary>
    public Action<long>? Allocating { get; set; }

    /// <summary>
    /// Charges a command's memory budget with what an element or an expanded string takes beyond its bytes in the
    /// input. Unlike those of <see cref="Allocating"/>, the sizes are the same on all nodes. It may throw.
    /// </summary>
    public Action<long>? Charge { get; init; }

    /// <summary>Whether <see cref="ReadListPack"/> converts <see cref="ShortBackLengths"/>.</summary>
    public bool AcceptsShortBackLengths { get; set; }

    /// <summary>Bytes consumed so far.</summary>
    public long Offset => _bufferOffset + _position;

    /// <summary>Whether an in-memory input has been fully consumed.</summary>
    public bool IsAtEnd => _position == _end && _source is null;

    /// <summary>CRC-64 of the bytes consumed so far.</summary>
    public ulong UpdateChecksum()
    {
        _checksum ??= new Crc64(RdbFormat.Crc); // an input in memory, such as a DUMP payload, needs none
        _checksum.Append(_buffer.AsSpan(_checksummed, _position - _checksummed));
        _checksummed = _position;
        return _checksum.GetCurrentHashAsUInt64();
    }

    /// <summary>Reads a string that holds a listpack, which is not validated yet.</summary>
    public byte[] ReadListPack() => AcceptsShortBackLengths ? ShortBackLengths.Widen(ReadString()) : ReadString();

    /// <summary>Validates and loads a listpack from a string that was read.</summary>
    public ListPack LoadPack(byte[] bytes) =>
        ListPack.TryLoad(bytes, out ListPack pack) ? pack : throw CorruptionError("Damaged listpack");

    /// <summary>Charges the memory that one element would need as an entry of a hash table.</summary>
    public void ChargeElement() => Charge?.Invoke(ElementBytes);

    /// <summary>Creates a format error that includes the current offset.</summary>
    public RdbFormatException CorruptionError(string what) =>
        new(string.Create(CultureInfo.InvariantCulture, $"{what}, near byte {Offset}"));

    public byte ReadByte()
    {
        if (_position == _end)
            Refill();

        return _buffer[_position++];
    }

    public void ReadExactly(Span<byte> destination)
    {
        while (true)
        {
            int count = Math.Min(_end - _position, destination.Length);
            _buffer.AsSpan(_position, count).CopyTo(destination);
            _position += count;
            destination = destination[count..];
            if (destination.IsEmpty)
                return;

            Refill();
        }
    }

    public uint ReadUInt32LittleEndian()
    {
        Span<byte> bytes = stackalloc byte[4];
        ReadExactly(bytes);
        return BinaryPrimitives.ReadUInt32LittleEndian(bytes);
    }

    public long ReadInt64LittleEndian()
    {
        Span<byte> bytes = stackalloc byte[8];
        ReadExactly(bytes);
        return BinaryPrimitives.ReadInt64LittleEndian(bytes);
    }

    /// <summary>Reads a binary 8-byte score (sorted set format 2).</summary>
    public double ReadDouble() => BitConverter.Int64BitsToDouble(ReadInt64LittleEndian());

    /// <summary>
    /// Reads a text score (sorted set format 1). Special length values denote NaN and the infinities.
    /// </summary>
    public double ReadTextDouble()
    {
        int length = ReadByte();
        switch (length)
        {
            case 253: return double.NaN;
            case 254: return double.PositiveInfinity;
            case 255: return double.NegativeInfinity;
        }

        Span<byte> text = stackalloc byte[length];
        ReadExactly(text);
        return double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out double value)
            ? value
            : throw CorruptionError("Score is not a number");
    }

    /// <summary>Reads a length, and throws if it finds a special string encoding instead.</summary>
    public ulong ReadLength()
    {
        byte first = ReadByte();
        return first >= RdbFormat.EncodedInt8
            ? throw CorruptionError("Length expected, found a string's encoding") : ReadLength(first);
    }

    /// <summary>Reads an element count, which must fit in an int.</summary>
    public int ReadCount()
    {
        ulong length = ReadLength();
        return length <= int.MaxValue ? (int)length : throw CorruptionError($"Impossible number of elements {length}");
    }

    /// <summary>Reads a string into a new array.</summary>
    public byte[] ReadString()
    {
        ChargeElement();
        byte first = ReadByte();
        if (BeginsLength(first))
            return ReadBytes(CheckStringLength(ReadLength(first)));

        if (first == RdbFormat.EncodedLzf)
            return ReadCompressed(reusable: null, out _);

        Span<byte> digits = stackalloc byte[16];
        ReadEncodedInteger(first).TryFormat(digits, out int length, default, CultureInfo.InvariantCulture);
        return digits[..length].ToArray();
    }

    /// <summary>Reads a string that stays valid only until the next read, which usually saves an allocation.</summary>
    public ReadOnlySpan<byte> ReadTemporaryString() => ReadTemporaryString(ReadByte());

    /// <summary>Fails where <see cref="ReadString"/> would. A plain string needs no memory at any length.</summary>
    public void CheckString()
    {
        byte first = ReadByte();
        if (BeginsLength(first))
            Skip((ulong)CheckStringLength(ReadLength(first)));
        else
            _ = ReadTemporaryString(first);
    }

    /// <summary>Skips a string without building it.</summary>
    public void SkipString()
    {
        byte first = ReadByte();
        if (first == RdbFormat.EncodedLzf)
        {
            ulong length = ReadLength();
            _ = ReadLength(); // the uncompressed length
            Skip(length);
        }
        else if (BeginsLength(first))
        {
            Skip(ReadLength(first));
        }
        else
        {
            _ = ReadEncodedInteger(first);
        }
    }

    // The higher values begin a string that is stored as an integer, or compressed.
    private static bool BeginsLength(byte first) => first < RdbFormat.EncodedInt8;

    public void Skip(ulong count)
    {
        while (count > 0)
        {
            if (_position == _end)
                Refill();

            int step = (int)Math.Min(count, (ulong)(_end - _position));
            _position += step;
            count -= (ulong)step;
        }
    }

    private ReadOnlySpan<byte> ReadTemporaryString(byte first)
    {
        if (BeginsLength(first))
            return ReadTemporary(CheckStringLength(ReadLength(first)));

        _expanded ??= new byte[BufferSize];
        if (first == RdbFormat.EncodedLzf)
            return ReadCompressed(_expanded, out int expandedLength).AsSpan(0, expandedLength);

        ReadEncodedInteger(first).TryFormat(_expanded, out int length, default, CultureInfo.InvariantCulture);
        return _expanded.AsSpan(0, length);
    }

    private int ReadEncodedInteger(byte encoding)
    {
        switch (encoding)
        {
            case RdbFormat.EncodedInt8:
                return (sbyte)ReadByte();
            case RdbFormat.EncodedInt16:
                int low = ReadByte();
                return (short)(low | (ReadByte() << 8));
            case RdbFormat.EncodedInt32:
                return (int)ReadUInt32LittleEndian();
            default:
                throw CorruptionError($"Unknown string encoding 0x{encoding:x2}");
        }
    }

    private ulong ReadLength(byte first)
    {
        // The top two bits give the form: 00 is a 6-bit length, 01 a 14-bit length, and 10 a 32- or 64-bit length in
        // the bytes that follow.
        switch (first >> 6)
        {
            case 0:
                return first;
            case 1:
                return ((ulong)(first & 0x3f) << 8) | ReadByte();
        }

        Span<byte> bytes = stackalloc byte[8];
        switch (first)
        {
            case RdbFormat.Length32:
                ReadExactly(bytes[..4]);
                return BinaryPrimitives.ReadUInt32BigEndian(bytes);
            case RdbFormat.Length64:
                ReadExactly(bytes);
                return BinaryPrimitives.ReadUInt64BigEndian(bytes);
            default:
                throw CorruptionError($"Unknown length encoding 0x{first:x2}");
        }
    }

    private int CheckStringLength(ulong length)
        => length <= (ulong)Array.MaxLength ? (int)length : throw CorruptionError($"Impossible string length {length}");

    private byte[] ReadCompressed(byte[]? reusable, out int length)
    {
        int compressedLength = CheckStringLength(ReadLength());
        length = CheckStringLength(ReadLength());

        // At best, every 3 compressed bytes expand to Lzf.MaxMatch bytes. Reject a larger length before allocating.
        if ((long)length > ((long)compressedLength + 2) / 3 * Lzf.MaxMatch)
            throw CorruptionError($"LZF string of {compressedLength} bytes cannot expand to {length}");

        ReadOnlySpan<byte> compressed = ReadTemporary(compressedLength);
        Charge?.Invoke(2L * length); // the expanded string, and the copy that the loaded value may make
        Allocating?.Invoke(length);
        byte[] result = reusable?.Length >= length ? reusable : GC.AllocateUninitializedArray<byte>(length);
        return Lzf.TryDecompress(compressed, result.AsSpan(0, length))
            ? result : throw CorruptionError("Damaged LZF string");
    }

    /// <summary>Reads bytes that stay valid only until the next read, which usually saves an allocation.</summary>
    private Span<byte> ReadTemporary(int length)
    {
        if (length <= _end - _position)
        {
            Span<byte> buffered = _buffer.AsSpan(_position, length);
            _position += length;
            return buffered;
        }

        if (length > BufferSize)
            return ReadBytes(length);

        if (_scratch.Length < length)
            _scratch = new byte[(int)BitOperations.RoundUpToPowerOf2((uint)length)];
        ReadExactly(_scratch.AsSpan(0, length));
        return _scratch.AsSpan(0, length);
    }

    private byte[] ReadBytes(int length)
    {
        byte[] bytes = GC.AllocateUninitializedArray<byte>(Math.Min(length, MaxUpfrontAllocation));
        ReadExactly(bytes);
        int filled = bytes.Length;
        while (filled < length)
        {
            int size = (int)Math.Min(length, 2L * filled);
            Allocating?.Invoke(size);
            Array.Resize(ref bytes, size);
            ReadExactly(bytes.AsSpan(filled));
            filled = bytes.Length;
        }

        return bytes;
    }

    private void Refill()
    {
        Allocating?.Invoke(_buffer.Length);
        _ = UpdateChecksum();
        int count = _source?.Read(_buffer, 0, _buffer.Length) ?? 0;
        if (count <= 0)
            throw CorruptionError("Unexpected end");

        _bufferOffset += _position;
        _position = 0;
        _checksummed = 0;
        _end = count;
    }
}
