namespace Redis.Server.Protocol;

/// <summary>
/// What a node and the client-side proxy agree on. Both may be of other releases, so nothing here may change.
/// </summary>
/// <remarks>
/// <para>
/// The proxy begins each link with "RAFT.PROXY 2". The reply is "ID LOGIN VERSION GROUPS ORIGINS HEALTH": an id of the
/// node's process, "locked" if the link needs a login and otherwise "open", the group version, the cluster ids of the
/// node's own group and then of the other groups, those of the clusters that it was recovered from, and the text of
/// RAFT.HEALTH. Ids are separated by commas. A ready node adds "paused" during a CLIENT PAUSE. The other requests
/// need a login, but no permission:
/// </para>
/// <code>
/// RAFT.FENCE token group (argc arg…)…   1 if the token's request has run; 0 if it has not, and now never will
/// RAFT.ASOF token                       later requests without a token see the state before that token's request
/// RAFT.ASOF AT position                 a later WATCH watches from the position in the reply to an earlier one
/// RAFT.ASOF                             ends either mode
/// RAFT.RESUME position                  later subscriptions begin at a position that another node has pushed
/// RAFT.RESUME AGO milliseconds          later subscriptions begin that long before the first RAFT.RESUME
/// RAFT.RESUME                           delivers the messages that these subscriptions have missed
/// RAFT.LASTID key                       the id that XREAD takes $ for; it needs the permission for XREAD
/// </code>
/// <para>
/// Between the first and the last RAFT.RESUME, "RAFT.ASOF token" may deliver the missed messages that precede the
/// token's entry.
/// </para>
/// </remarks>
internal static class ProxyProtocol
{
    public const string Command = "raft.proxy";
    public const string Revision = "2";

    /// <summary>The group version that this revision needs.</summary>
    public const int GroupVersion = 13;

    public const string FenceCommand = "raft.fence";
    public const string AsOfCommand = "raft.asof";
    public const string ResumeCommand = "raft.resume";
    public const string LastIdCommand = "raft.lastid";
    public const string Locked = "locked";
    public const string Open = "open";
    public const string Paused = "paused";

    /// <summary>Stands for an empty list of cluster ids.</summary>
    public const string None = "-";

    /// <summary>The reason for which a follower that does not forward requests is of no use to a proxy.</summary>
    public const string Redirecting = "redirecting";

    /// <summary>The reason for which a node that is shutting down is of no use to a proxy.</summary>
    public const string Stopping = "stopping";

    // The proxy recognizes these errors by their first words, and others as a Refusal.
    public const string Aborted = "EXECABORT ";
    public const string ExecRefused = Aborted + "Transaction discarded because of: ";
    public const string Busy = "BUSY Redis is busy";
    public const string CrossSlot = "CROSSSLOT Keys in request don't hash to the same slot";
    public const string ProtocolError = "ERR Protocol error";
    public const string ReplyNotStored = "ERR it was done";
    public const string Superseded = "UNBLOCKED the same request was sent again";
    public const string TokenReused = "ERR the token belongs to another request";
    public const string Unblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK";
    public const string UnknownCommand = "ERR unknown command";
    public const string WrongArity = "ERR wrong number of arguments";
    public const string NoAuth = "NOAUTH";
    public const string WrongPassword = "WRONGPASS";

    /// <summary>A node cannot tell a client's token from the proxy's, so behind a proxy, the proxy says this.</summary>
    public const string TokenAfterWatch =
        "ERR a transaction with a token cannot depend on WATCH: use EXEC with IFEQ or the like";

    /// <summary>Precedes a close that is meant for the client, as after CLIENT KILL. No reply looks like it.</summary>
    public static ReadOnlySpan<byte> KillNotice => ">1\r\n+killed\r\n"u8;

    /// <summary>Tells a link that has only asked for the status that its node has begun to shut down.</summary>
    public static ReadOnlySpan<byte> StopNotice => ">1\r\n+stopping\r\n"u8;

    /// <summary>
    /// Followed by a position and CRLF, this push says that a subscriber has exactly the messages before that position.
    /// It precedes the confirmation of a subscription, and follows messages before any other reply does.
    /// </summary>
    public static ReadOnlySpan<byte> PositionPrefix => ">2\r\n+at\r\n+"u8;

    public static ReadOnlySpan<byte> Unfenced => "UNFENCED the request was sent to another shard group"u8;

    public static ReadOnlySpan<byte> AsOfLost => "ASOFLOST this node does not know that earlier state"u8;

    public static ReadOnlySpan<byte> AsOfWrite => "ASOFWRITE an earlier state cannot be changed"u8;

    public static ReadOnlySpan<byte> ResumeLost => "RESUMELOST this node lacks messages since that position"u8;
}
