using System.Buffers.Binary;

// Raft.Storage compiles this file too, and so does the server's engine, which must not reference Raft.
#if REDIS_SERVER
namespace Redis.Server.Engine.Formats;
#elif RAFT_CORE
namespace Raft.Core.Codec;
#else
namespace Raft.Storage;
#endif

/// <summary>Writes fields in sequence into a span that is large enough. Numbers are little-endian.</summary>
/// <remarks>
/// A writer never advances. Each call returns a new one for the remaining bytes, so chain the calls:
/// <c>new ByteWriter(bytes).Put(term).Put(index).End()</c>.
/// </remarks>
internal readonly ref struct ByteWriter(Span<byte> rest)
{
    private readonly Span<byte> _rest = rest;

    public ByteWriter Put(byte value)
    {
        _rest[0] = value;
        return new ByteWriter(_rest[1..]);
    }

    public ByteWriter Put(int value)
    {
        BinaryPrimitives.WriteInt32LittleEndian(_rest, value);
        return new ByteWriter(_rest[4..]);
    }

    public ByteWriter Put(long value)
    {
        BinaryPrimitives.WriteInt64LittleEndian(_rest, value);
        return new ByteWriter(_rest[8..]);
    }

    public ByteWriter Put(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(_rest);
        return new ByteWriter(_rest[bytes.Length..]);
    }

    /// <summary>Leaves bytes for the caller to fill.</summary>
    public ByteWriter Skip(int length, out Span<byte> skipped)
    {
        skipped = _rest[..length];
        return new ByteWriter(_rest[length..]);
    }

    /// <summary>Asserts that the span is full, which shows that its length was computed correctly.</summary>
    public void End()
    {
        if (!_rest.IsEmpty)
            throw new InvalidOperationException($"The computed length is {_rest.Length} bytes too long.");
    }
}
