using System.Buffers.Binary;
using System.Buffers.Text;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// Reads the elements of a small collection that an RDB file stores as one string, such as a listpack or a ziplist. An
/// instance is reused across values, and every length in the input is bounds-checked.
/// </summary>
internal abstract class PackedReader
{
    private readonly byte[] _digits = new byte[20];

    /// <summary>The encoded collection.</summary>
    protected byte[] Blob { get; private set; } = [];

    /// <summary>Where the next element begins.</summary>
    protected int Position { get; set; }

    /// <summary>The encoding's name, for error messages.</summary>
    protected abstract string Name { get; }

    /// <summary>Starts at the first element of <paramref name="blob"/>.</summary>
    public void Reset(byte[] blob)
    {
        Blob = blob;
        Position = 0;
        ReadHeader();
    }

    /// <summary>
    /// Reads the next element, or returns false at the end. An integer is returned as decimal digits. The span is valid
    /// until the next call.
    /// </summary>
    public abstract bool TryNext(out ReadOnlySpan<byte> element);

    /// <summary>Returns the next element, and throws if there is none.</summary>
    public ReadOnlySpan<byte> Next() =>
        TryNext(out ReadOnlySpan<byte> element) ? element : throw CorruptionError("an element is missing");

    /// <summary>Validates the header and moves to the first element.</summary>
    protected abstract void ReadHeader();

    protected RdbFormatException CorruptionError(string what) => new($"Damaged {Name}: {what}, at its byte {Position}");

    /// <summary>Consumes the next bytes, and throws if there are too few.</summary>
    protected ReadOnlySpan<byte> Take(long count)
    {
        if (count < 0 || count > Blob.Length - Position)
            throw CorruptionError("it ends inside of an element");

        ReadOnlySpan<byte> bytes = Blob.AsSpan(Position, (int)count);
        Position += (int)count;
        return bytes;
    }

    /// <summary>Called after the terminator byte was read. Throws if more bytes follow.</summary>
    protected void CheckEnd()
    {
        if (Position != Blob.Length)
            throw CorruptionError("bytes after its end");
    }

    protected ReadOnlySpan<byte> Digits(long value)
    {
        Utf8Formatter.TryFormat(value, _digits, out int length);
        return _digits.AsSpan(0, length);
    }

    /// <summary>
    /// Reads a little-endian signed integer of 1, 2, 3, 4 or 8 bytes, and returns its decimal digits.
    /// </summary>
    protected ReadOnlySpan<byte> IntegerDigits(int size)
    {
        ReadOnlySpan<byte> bytes = Take(size);
        return Digits(size switch
        {
            1 => (sbyte)bytes[0],
            2 => BinaryPrimitives.ReadInt16LittleEndian(bytes),
            3 => bytes[0] | (bytes[1] << 8) | ((sbyte)bytes[2] << 16),
            4 => BinaryPrimitives.ReadInt32LittleEndian(bytes),
            _ => BinaryPrimitives.ReadInt64LittleEndian(bytes),
        });
    }
}
