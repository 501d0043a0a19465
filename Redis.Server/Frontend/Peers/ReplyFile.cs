namespace Redis.Server.Frontend;

/// <summary>A node has ended the connection in the middle of a file, or has fallen silent.</summary>
internal sealed class BrokenReplyException(IOException reason) : IOException(reason.Message, reason);

/// <summary>
/// A file that a node sends as its reply, read as it comes. Whoever writes archives asks a stream for its length before
/// its bytes, and takes only one that could go back for such; this one cannot.
/// </summary>
internal sealed class ReplyFile(RespClient client, long length) : Stream
{
    private long _position;

    public override bool CanRead => true;

    public override bool CanSeek => true;

    public override bool CanWrite => false;

    public override long Length => length;

    public override long Position
    {
        get => _position;
        set => throw new NotSupportedException();
    }

    public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

    /// <inheritdoc/>
    /// <exception cref="BrokenReplyException">There is no more of it.</exception>
    public override int Read(Span<byte> buffer)
    {
        int wanted = (int)Math.Min(buffer.Length, length - _position);
        if (wanted == 0)
            return 0;

        int count;
        try
        {
            count = client.Read(buffer[..wanted]);
        }
        catch (IOException exception)
        {
            throw new BrokenReplyException(exception);
        }

        _position += count;
        return count;
    }

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void Flush()
    {
    }

    public override void SetLength(long value) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();
}
