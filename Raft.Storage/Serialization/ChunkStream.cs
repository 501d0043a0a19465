namespace Raft.Storage.Serialization;

/// <summary>An in-memory stream that grows without copying, and beyond 2 GiB.</summary>
/// <param name="limit">A write beyond this length throws <see cref="IOException"/>.</param>
internal sealed class ChunkStream(long limit = long.MaxValue) : StreamBase
{
    private const int ChunkSize = 16 * 1024;

    private readonly List<byte[]> _chunks = [];
    private long _length;

    public bool HasOverflowed { get; private set; }

    public override bool CanSeek => true;

    public override bool CanWrite => true;

    public override long Length => _length;

    public override int Read(Span<byte> buffer)
    {
        int count = (int)Math.Clamp(_length - Position, 0, buffer.Length);
        buffer = buffer[..count];
        while (!buffer.IsEmpty)
        {
            Span<byte> part = Advance(buffer.Length);
            part.CopyTo(buffer);
            buffer = buffer[part.Length..];
        }

        return count;
    }

    public override void Write(ReadOnlySpan<byte> buffer)
    {
        HasOverflowed |= buffer.Length > limit - Position;
        if (HasOverflowed)
            throw new IOException($"The stream holds at most {limit} bytes.");

        _length = Math.Max(_length, Position + buffer.Length);
        while ((long)_chunks.Count * ChunkSize < _length)
            _chunks.Add(new byte[ChunkSize]);

        while (!buffer.IsEmpty)
        {
            Span<byte> part = Advance(buffer.Length);
            buffer[..part.Length].CopyTo(part);
            buffer = buffer[part.Length..];
        }
    }

    /// <summary>Returns the next bytes, at most to the end of their chunk, and moves the position past them.</summary>
    private Span<byte> Advance(int count)
    {
        Span<byte> rest = _chunks[(int)(Position / ChunkSize)].AsSpan((int)(Position % ChunkSize));
        count = Math.Min(count, rest.Length);
        Position += count;
        return rest[..count];
    }
}
