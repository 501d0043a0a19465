using System.Buffers;

namespace Redis.Server.Proxy;

/// <summary>
/// A reply that is gathered in pieces, so that it takes no more than its own size. The client gets nothing of it before
/// it is complete, because another node could not continue it.
/// </summary>
internal sealed class LongReply
{
    /// <summary>A link's output has segments of this size, and so reuses each piece that it has taken.</summary>
    public const int PieceSize = 64 * 1024;

    private readonly Queue<byte[]> _pieces = [];
    private byte[] _last = [];
    private long _length;

    /// <summary>The beginning. It is valid until <see cref="MoveTo"/>.</summary>
    public ReadOnlySpan<byte> Head => _pieces.Peek().AsSpan(0, (int)Math.Min(_length, PieceSize));

    public void Append(ReadOnlySpan<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            int offset = (int)(_length % PieceSize);
            if (offset == 0)
                _pieces.Enqueue(_last = ArrayPool<byte>.Shared.Rent(PieceSize));

            int count = Math.Min(PieceSize - offset, bytes.Length);
            bytes[..count].CopyTo(_last.AsSpan(offset));
            _length += count;
            bytes = bytes[count..];
        }
    }

    /// <summary>Sends the reply without some bytes at its beginning and its end.</summary>
    public void MoveTo(ILink link, int skipped, int trimmed)
    {
        for (long left = _length - trimmed; _pieces.TryDequeue(out byte[]? piece); left -= PieceSize, skipped = 0)
        {
            link.Send(piece.AsSpan(skipped..(int)Math.Clamp(left, skipped, PieceSize)));
            ArrayPool<byte>.Shared.Return(piece);
        }
    }
}
