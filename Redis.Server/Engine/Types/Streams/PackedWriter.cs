namespace Redis.Server.Engine;

/// <summary>Writes elements in sequence into the space that <see cref="ListPack.Extend"/> returned.</summary>
internal ref struct PackedWriter(Span<byte> destination)
{
    private Span<byte> _destination = destination;

    public void Add(long integer)
    {
        int size = ListPackCodec.SizeOf(integer);
        ListPackCodec.Write(_destination, integer, size);
        _destination = _destination[(size + 1)..];
    }

    /// <summary>Writes text as an element, as an integer if it is the canonical form of one.</summary>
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
