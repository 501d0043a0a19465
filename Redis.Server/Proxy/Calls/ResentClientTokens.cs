using System.Text;

namespace Redis.Server.Proxy;

/// <summary>
/// The clients' own tokens that the proxy has resent. A client takes such a token for one that was sent once, and may
/// release it on any connection. The copy at a frozen node would then run again, so those releases are left out.
/// </summary>
internal sealed class ResentClientTokens(ProxyCore core)
{
    private const int MaxTokens = 100_000;

    private readonly HashSet<string> _tokens = new(StringComparer.Ordinal);
    private long _addedAt;

    public void Add(CommandArgs request)
    {
        _addedAt = core.Now;
        if (_tokens.Count < MaxTokens && request.Count > 1 && request.Is(0, "raft.once"u8))
            _tokens.Add(Encoding.Latin1.GetString(request[1]));
    }

    /// <summary>Returns a RAFT.RELEASE without these tokens; null if it can be sent as it is.</summary>
    public byte[]? Filter(CommandArgs release)
    {
        if (core.Now - _addedAt > 2 * ResendRules.TokenLifetime)
            _tokens.Clear();

        if (_tokens.Count == 0)
            return null;

        return Frames.Request(
            [.. release.ToList().Select(word => _tokens.Contains(Encoding.Latin1.GetString(word)) ? [] : word)]);
    }
}
