namespace Redis.Server.Engine.Once;

/// <summary>
/// Passes a captured reply on to its client's writer. Each block is freed once it is copied, so a long reply is in
/// memory only once.
/// </summary>
/// <param name="target">The client's writer.</param>
/// <param name="localParts">The parts that the client gets in another form, in their order.</param>
internal sealed class ReplyHandover(RespWriter target, IReadOnlyList<(Range Stored, byte[] Sent)> localParts)
    : IReplyQueue
{
    // Offsets in the captured reply: the end of what has arrived, and of what was copied or replaced.
    private int _received;
    private int _handled;
    private int _nextPart;

    public void Append(ReadOnlySpan<byte> bytes)
    {
        int start = _received;
        _received += bytes.Length;
        while (_nextPart < localParts.Count && localParts[_nextPart].Stored.Start.Value < _received)
        {
            (Range stored, byte[] sent) = localParts[_nextPart++];
            target.Raw(bytes[(_handled - start)..(stored.Start.Value - start)]);
            target.Raw(sent);
            _handled = stored.End.Value;
        }

        if (_handled < _received)
        {
            target.Raw(bytes[(_handled - start)..]);
            _handled = _received;
        }
    }

    public void Append(byte[] buffer, int length)
    {
        Append(buffer.AsSpan(0, length));
        BufferPool.Return(buffer);
    }
}
