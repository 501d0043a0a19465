namespace Redis.Server.Protocol;

/// <summary>The connection failed or timed out in the middle of a <see cref="ReplyFile"/>.</summary>
internal sealed class BrokenReplyException(IOException reason) : IOException(reason.Message, reason);

/// <summary>
/// Streams a file that a server sends as its reply. The stream cannot seek, but <see cref="CanSeek"/> is true: the tar
/// writer needs the length of an entry in advance, and reads the length only from a seekable stream.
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
    /// <exception cref="BrokenReplyException">The rest of the file did not arrive.</exception>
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
