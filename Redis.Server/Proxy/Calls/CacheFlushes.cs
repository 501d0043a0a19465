namespace Redis.Server.Proxy;

/// <summary>
/// Decides after which replies a client that caches must flush once more. It flushes at each move, but may then still
/// get values that its new node does not track.
/// </summary>
internal sealed class CacheFlushes
{
    // The link that has answered a CLIENT CACHING, until the call that this applies to is answered too.
    private LinkState? _cachingLink;

    /// <summary>Takes each reply to such a client, and returns whether a flush must follow it.</summary>
    public bool OnDelivered(in Call call, long number, LinkState link)
    {
        // The new node does not know how old the values in the replies up to here are.
        bool mustFlush = number == link.LastRun;
        if (call.IsQueued)
            return mustFlush;

        if (call.Row.Name == "client|caching")
        {
            _cachingLink = link;
        }
        else if (call.Kind is CallKind.Read or CallKind.Write || call.Verb == Verb.Exec)
        {
            // With OPTIN, a node that has not got the CLIENT CACHING does not track what the call has read.
            mustFlush |= _cachingLink is not null && _cachingLink != link;
            _cachingLink = null;
        }

        return mustFlush;
    }
}
