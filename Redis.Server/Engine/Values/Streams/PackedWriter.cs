using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Writes listpack elements in sequence into the space that <see cref="ListPack.Extend"/> has reserved.
/// </summary>
internal ref struct PackedWriter(Span<byte> destination)
{
    private Span<byte> _destination = destination;

    public void Add(long integer)
    {
        int size = ListPackCodec.SizeOf(integer);
        ListPackCodec.Write(_destination, integer, size);
        _destination = _destination[(size + 1)..]; // an integer's trailing back length is always one byte
    }

    /// <summary>Writes a string. If it is the canonical form of an integer, it is stored as that integer.</summary>
    public void Add(ReadOnlySpan<byte> text)
    {
        if (Numbers.TryParseInteger(text, out long integer))
        {
            Add(integer);
            return;
        }

        int size = ListPackCodec.SizeOfBytes(text.Length);
        ListPackCodec.Write(_destination, text, size);
        _destination = _destination[(size + ListPackCodec.BackLengthSize(size))..];
    }
}
