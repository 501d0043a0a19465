namespace Redis.Server.Protocol;

/// <summary>
/// What a node and the client-side proxy agree on. Both may be of other releases, so nothing here may change.
/// </summary>
/// <remarks>
/// The proxy begins each connection with RAFT.PROXY. The reply is "ID LOGIN HEALTH": an id of the node's process,
/// "locked" if the connection needs a login and otherwise "open", and the text of RAFT.HEALTH.
/// Before it resends writes, it may ask "RAFT.ERRORS token …". The reply has an element for each token: the text of the
/// error with which its request has ended without a stored reply, or null if the node knows of none.
/// </remarks>
internal static class ProxyProtocol
{
    public const string Command = "raft.proxy";
    public const string ErrorsCommand = "raft.errors";
    public const string Locked = "locked";
    public const string Open = "open";

    /// <summary>The reason for which a follower that does not forward requests is of no use to a proxy.</summary>
    public const string Redirecting = "redirecting";

    /// <summary>The reason for which a node that is shutting down is of no use to a proxy.</summary>
    public const string Stopping = "stopping";

    /// <summary>Precedes a close that is meant for the client, as after CLIENT KILL. No reply looks like it.</summary>
    public static ReadOnlySpan<byte> KillNotice => ">1\r\n+killed\r\n"u8;
}
