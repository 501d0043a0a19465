using System.Buffers.Binary;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// Reads a zipmap (Redis 2.4 and earlier): a count byte, the pairs, 0xFF. Each pair is: key length, key, value length,
/// number of unused bytes (in 1 byte), value, the unused bytes. A length is one byte, or 0xFE and 4 bytes.
/// </summary>
internal sealed class ZipMapReader : PackedReader
{
    private const byte End = 0xFF;
    private const byte LongLength = 0xFE;

    private bool _isValue;

    protected override string Name => "zipmap";

    /// <inheritdoc/>
    public override bool TryNext(out ReadOnlySpan<byte> element)
    {
        byte first = Take(1)[0];
        if (first == End && !_isValue)
        {
            CheckEnd();
            Position--; // stay on the terminator, so that another call returns false too
            element = default;
            return false;
        }

        if (first == End)
            throw CorruptionError("a key without value");

        uint length = first == LongLength ? BinaryPrimitives.ReadUInt32LittleEndian(Take(4)) : first;
        int unused = _isValue ? Take(1)[0] : 0;
        element = Take(length);
        Take(unused);
        _isValue = !_isValue;
        return true;
    }

    protected override void ReadHeader()
    {
        _isValue = false;
        Take(1); // skip the count
    }
}
