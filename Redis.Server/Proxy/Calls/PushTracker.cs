namespace Redis.Server.Proxy;

/// <summary>
/// Tells replies from what a node sends by itself. In RESP2, that depends on the connection's subscriptions, which are
/// counted from their confirmations.
/// </summary>
internal sealed class PushTracker
{
    private long _channels;
    private long _patterns;
    private long _shardChannels;
    private int _confirmations; // of the oldest unanswered call
    private int _names;

    public bool IsMonitor { get; set; }

    /// <summary>Whether the client would miss something if its node were replaced.</summary>
    public bool IsObserver => IsMonitor || IsSubscribed;

    private bool IsSubscribed => _channels + _patterns + _shardChannels > 0;

    public void Reset()
    {
        _channels = _patterns = _shardChannels = _confirmations = 0;
        IsMonitor = false;
    }

    /// <summary>Whether a frame is no reply. Of a call's confirmations, only the last is its reply.</summary>
    /// <param name="frame">What the node has sent.</param>
    /// <param name="protocol">The connection's version of RESP.</param>
    /// <param name="calls">The client's calls.</param>
    /// <param name="subscription">The number of the call that awaits a reply, if it changes subscriptions.</param>
    public bool IsPush(ReadOnlySpan<byte> frame, int protocol, CallQueue calls, long? subscription)
    {
        if (frame[0] == '+')
            return IsMonitor && char.IsAsciiDigit((char)frame[1]);

        bool hasPushesAsArrays = protocol == 2 && (IsSubscribed || subscription is not null);
        if (frame[0] != '>' && !(frame[0] == '*' && hasPushesAsArrays))
            return false;

        ReadOnlySpan<byte> word = FirstString(frame);
        if (!word.EndsWith("subscribe"u8))
            return frame[0] == '>' || word.EndsWith("message"u8);

        long left = Count(word, Frames.Count(frame[frame.LastIndexOf((byte)':')..]));
        if (subscription is not { } number || !System.Text.Ascii.Equals(word, calls[number].Row.Name))
            return true;

        if (_confirmations++ == 0)
            _names = calls.ArgsOf(calls[number]).Count - 1;

        // Without names, the command ends all subscriptions of its kind.
        bool isLast = _names == 0 ? left <= 0 : _confirmations == _names;
        if (isLast)
            _confirmations = 0;

        return !isLast;
    }

    private static ReadOnlySpan<byte> FirstString(ReadOnlySpan<byte> frame)
    {
        ReadOnlySpan<byte> first = frame[Frames.HeaderLength(frame)..];
        return first is [(byte)'$', not (byte)'-', ..]
            ? first.Slice(Frames.HeaderLength(first), (int)Frames.Count(first)) : [];
    }

    /// <summary>Returns the number of subscriptions of one kind. Channels and patterns are reported as a sum.</summary>
    private long Count(ReadOnlySpan<byte> word, long reported) => word switch
    {
        [(byte)'p', ..] => _patterns = reported - _channels,
        [(byte)'s', (byte)'s', ..] or [(byte)'s', (byte)'u', (byte)'n', ..] => _shardChannels = reported,
        _ => _channels = reported - _patterns,
    };
}
