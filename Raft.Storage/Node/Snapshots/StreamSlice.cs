namespace Raft.Storage.Node;

/// <summary>A read-only view of a range of a seekable stream, which it does not own.</summary>
internal sealed class StreamSlice(Stream whole, long start, long length) : StreamBase
{
    public override bool CanSeek => true;

    public override long Length => length;

    public override int Read(Span<byte> buffer)
    {
        if (whole.Position != start + Position)
            whole.Position = start + Position;

        int count = whole.Read(buffer[..(int)Math.Clamp(length - Position, 0, buffer.Length)]);
        Position += count;
        return count;
    }
}
