using System.Buffers.Binary;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// Reads a listpack: total bytes (4), element count (2; 65535 means unknown), elements, 0xFF. An element is its
/// encoding, its data and, for walking backwards, a "back length": the size of the encoding and the data, in 7-bit
/// groups.
/// </summary>
internal sealed class ListPackReader : PackedReader
{
    private const int HeaderLength = 6;
    private const byte End = 0xFF;

    protected override string Name => "listpack";

    /// <inheritdoc/>
    public override bool TryNext(out ReadOnlySpan<byte> element)
    {
        int start = Position;
        byte first = Take(1)[0];
        if (first == End)
        {
            CheckEnd();
            Position = start; // stay on the end byte, so that further calls return false too
            element = default;
            return false;
        }

        element = ReadElement(first);
        Take(BackLengthSize(Position - start));
        return true;
    }

    protected override void ReadHeader()
    {
        if (Blob.Length < HeaderLength + 1 || BinaryPrimitives.ReadUInt32LittleEndian(Blob) != (uint)Blob.Length)
            throw CorruptionError("wrong total length");

        Position = HeaderLength;
    }

    /// <summary>Decodes an element, given its first byte. An integer is returned as decimal digits.</summary>
    private ReadOnlySpan<byte> ReadElement(byte first)
    {
        if (first < 0x80) // 0xxxxxxx: a 7-bit unsigned integer
            return Digits(first);

        if (first < 0xC0) // 10xxxxxx: a string with a 6-bit length
            return Take(first & 0x3F);

        if (first < 0xE0) // 110xxxxx and one more byte: a 13-bit signed integer
        {
            int unsigned = ((first & 0x1F) << 8) | Take(1)[0];
            return Digits(unsigned >= 1 << 12 ? unsigned - (1 << 13) : unsigned);
        }

        if (first < 0xF0) // 1110xxxx and one more byte: a string with a 12-bit length
            return Take(((first & 0x0F) << 8) | Take(1)[0]);

        return first switch
        {
            0xF0 => Take(BinaryPrimitives.ReadUInt32LittleEndian(Take(4))), // a string with a 32-bit length
            0xF1 => IntegerDigits(2), // signed integers of 2, 3, 4 and 8 bytes
            0xF2 => IntegerDigits(3),
            0xF3 => IntegerDigits(4),
            0xF4 => IntegerDigits(8),
            _ => throw CorruptionError("unknown encoding"),
        };
    }

    // From two bytes on, the limits are one lower than 7 bits per byte would allow, as in Redis's format.
    private static int BackLengthSize(int length) => length switch
    {
        <= 127 => 1,
        < 16383 => 2,
        < 2097151 => 3,
        < 268435455 => 4,
        _ => 5,
    };
}
