using System.Buffers;

namespace Redis.Server.Proxy;

/// <summary>The contiguous, unconsumed part of a stream. It holds no buffer while it is empty.</summary>
internal sealed class ByteQueue
{
    private const int MaxPooled = 1024 * 1024;

    // Space for what follows a long value, so that the value is not copied again.
    private const int Slack = 64 * 1024;

    private byte[] _buffer = [];
    private int _offset;

    /// <summary>The position of the first byte in the stream.</summary>
    public long Start { get; private set; }

    public long End => Start + Length;

    public int Length { get; private set; }

    public ReadOnlySpan<byte> From(long position) =>
        _buffer.AsSpan(_offset + (int)(position - Start), (int)(End - position));

    /// <param name="bytes">The next bytes of the stream.</param>
    /// <param name="announced">The length that a header has announced for the queue, which saves copies.</param>
    public void Append(ReadOnlySpan<byte> bytes, long announced)
    {
        if (bytes.Length > _buffer.Length - _offset - Length)
            Reserve(checked(Length + bytes.Length), announced);

        bytes.CopyTo(_buffer.AsSpan(_offset + Length));
        Length += bytes.Length;
    }

    public void ConsumeUpTo(long position)
    {
        int count = (int)(position - Start);
        Start = position;
        _offset += count;
        Length -= count;
        if (Length == 0)
            MoveTo([]);
    }

    private void Reserve(int needed, long announced)
    {
        if (needed <= _buffer.Length / 2)
        {
            From(Start).CopyTo(_buffer);
            _offset = 0;
            return;
        }

        // A header alone must not allocate what it announces.
        long wanted = announced >= needed ? Math.Min(announced + Slack, 16L * needed) : 2L * needed;
        int size = (int)Math.Min(Math.Max(wanted, needed + needed / 4L), Array.MaxLength);
        MoveTo(size <= MaxPooled ? ArrayPool<byte>.Shared.Rent(size) : GC.AllocateUninitializedArray<byte>(size));
    }

    private void MoveTo(byte[] buffer)
    {
        From(Start).CopyTo(buffer);
        if (_buffer.Length is > 0 and <= MaxPooled)
            ArrayPool<byte>.Shared.Return(_buffer);

        _buffer = buffer;
        _offset = 0;
    }
}
