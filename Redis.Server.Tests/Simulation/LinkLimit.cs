namespace Redis.Server.Tests.Simulation;

/// <summary>What a <see cref="LinkLimit"/> counts.</summary>
internal enum LinkUnit
{
    /// <summary>The node gets only so many requests, and may answer some of them.</summary>
    Requests,

    /// <summary>The node gets all requests, but the proxy only so many lines of the replies.</summary>
    ReplyLines,
}

/// <summary>How much a proxy's link to a node carries before it fails.</summary>
internal sealed class LinkLimit(LinkUnit unit, int count)
{
    private bool _isAtLineStart = true;
    private int _begun;

    public LinkUnit Unit => unit;

    public bool IsExceeded => _begun > count;

    /// <summary>The length of the part of the next bytes that is within the limit.</summary>
    public int Take(ReadOnlySpan<byte> bytes)
    {
        for (int i = 0; i < bytes.Length; i++)
        {
            if (_isAtLineStart && (unit == LinkUnit.ReplyLines || bytes[i] == '*'))
                _begun++;
            if (IsExceeded)
                return i;

            _isAtLineStart = bytes[i] == '\n';
        }

        return bytes.Length;
    }
}
