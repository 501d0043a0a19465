using System.Globalization;
using System.Text;
using Redis.Server.Engine.Commands;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Tells whose request an entry carries if a proxy has given it a token, or has rewritten it. The proxies have recorded
/// that. Their records are not trusted to say what the client has sent, so the entry must match that too.
/// </summary>
internal sealed class ProxyRecords
{
    private readonly RunHistory _history;
    private readonly Dictionary<string, Operation?> _byToken;
    private readonly ILookup<string, (Operation? Request, TimeSpan At)> _byRewrite;

    public ProxyRecords(RunHistory history)
    {
        _history = history;
        SimulatedProxy[] proxies = [.. history.Clients.Select(one => one.Proxy).OfType<SimulatedProxy>().Distinct()];
        var requests = history.Operations.Where(one => one.Client.Proxy is not null)
            .ToDictionary(one => new ProxiedCall(one.Client.Connection.Socket!, one.EndOffset));
        _byToken = proxies.SelectMany(proxy => proxy.CallsOfTokens)
            .ToDictionary(token => token.Key, token => requests.GetValueOrDefault(token.Value));
        HashSet<Operation?> withToken = [.. _byToken.Values];
        _byRewrite = proxies.SelectMany(proxy => proxy.Rewrites)
            .Where(rewrite => !withToken.Contains(requests.GetValueOrDefault(rewrite.Value.Call)))
            .OrderBy(rewrite => rewrite.Value.At)
            .ToLookup(
                rewrite => EntryKeys.OfFrame(rewrite.Key),
                rewrite => (requests.GetValueOrDefault(rewrite.Value.Call), rewrite.Value.At));
    }

    /// <summary>The request that has got a token; null if the entry has another content.</summary>
    /// <param name="token">The proxy's token.</param>
    /// <param name="key">The entry's key in <see cref="EntryKeys"/>.</param>
    /// <param name="request">The entry's request, without the token.</param>
    public Operation? FindByToken(byte[] token, string key, ReadOnlySpan<byte> request)
    {
        if (_byToken.GetValueOrDefault(Encoding.Latin1.GetString(token)) is not { } call)
            return null;

        bool isUnchanged = _history.ByEntryKey.GetValueOrDefault(key)?.Contains(call) == true;
        return isUnchanged || IsRewriteOf(call, request) ? call : null;
    }

    /// <summary>
    /// For an entry without a proxy's token: the last request without one that was rewritten to these bytes before the
    /// entry was committed.
    /// </summary>
    public Operation? FindRewritten(ReadOnlySpan<byte> request, long index)
    {
        Operation? call = _byRewrite[EntryKeys.OfFrame(request)]
            .LastOrDefault(rewrite => rewrite.At <= _history.CommitTimes[(int)index - 1]).Request;
        return call is not null && IsRewriteOf(call, request) ? call : null;
    }

    private static bool IsRewriteOf(Operation call, ReadOnlySpan<byte> request)
    {
        List<byte[]> words = ProxyTokens.WordsOf(request);
        return call.Inner.Args.Length == words.Count
            && call.Inner.Args.Zip(words).All(pair => MayBecome(call, pair.First, pair.Second));
    }

    /// <summary>A proxy blanks released tokens. After a move it shortens a timeout, and puts an id for $.</summary>
    private static bool MayBecome(Operation call, byte[] sent, byte[] logged)
    {
        if (sent.SequenceEqual(logged))
            return true;
        if (call.Name == "raft.release")
            return logged is [];

        bool isShorter = Number(logged) > 0 && Number(logged) < Number(sent);
        return call is { WasMoved: true, Command: { } command } && command.Has(CommandFlags.Blocking)
            && (isShorter || sent is [(byte)'$']);
    }

    private static double Number(byte[] word) =>
        double.TryParse(word, CultureInfo.InvariantCulture, out double number) ? number : double.NaN;
}
