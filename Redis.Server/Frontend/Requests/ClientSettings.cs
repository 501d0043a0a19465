using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>The mode set by CLIENT REPLY.</summary>
internal enum ReplyMode : byte
{
    On,

    /// <summary>CLIENT REPLY SKIP is running; the reply to the next request is dropped.</summary>
    SkipNext,

    /// <summary>The reply to the current request is dropped.</summary>
    Skip,

    Off,
}

/// <summary>
/// Who a client is, and the settings that decide how its requests are submitted and answered. Raft's callbacks and the
/// apply loop know a client by its queue of unanswered requests, so that queue (RequestQueue) inherits these settings.
/// </summary>
internal abstract class ClientSettings(IRequester client) : EngineClient, IClientIdentity
{
    private static readonly byte[] Resp2Null = "*-1\r\n"u8.ToArray();
    private static readonly byte[] Resp3Null = "_\r\n"u8.ToArray();

    private byte[] _resp3Header = [];

    /// <summary>
    /// Where the requests come from: a connection to this node, or a client that another node relays.
    /// </summary>
    public IRequester Client => client;

    public string Address => client.Address;

    public string Name => client.Name;

    public override ISubscriber? Subscriber => client.Subscriber;

    public override IDenialObserver DenialObserver => client;

    // The network thread sets the next properties before it queues or submits the requests that they apply to.

    /// <summary>Whether the last MULTI or EXEC was sent in lower case. MONITOR shows them as they were sent.</summary>
    public bool SentLowerCaseMultiExec { get; set; }

    /// <summary>
    /// The prefix for this client's log entries that names its ACL user (<see cref="UserPayload"/>). Null if
    /// permissions need no second check when the entry is applied.
    /// </summary>
    public byte[]? UserHeader { get; set; }

    /// <summary>
    /// The error reply for reads and writes if the leader would not accept the client's credentials; otherwise null
    /// (<see cref="Clients.AccessComparison"/>).
    /// </summary>
    public Refusal? LoginRefusal { get; set; }

    /// <summary>
    /// The commands of the current EXEC with their RESP bytes as they were sent, for UnloggedRequestAt. Null unless one
    /// of them is a local command, which runs only on this node.
    /// </summary>
    public (Command Command, byte[] Frame)[]? OriginalCommands { get; set; }

    /// <summary>
    /// Whether the client is another node, which retries a request after a temporary refusal. After such a refusal all
    /// later requests are refused too, so that they cannot overtake the retry.
    /// </summary>
    public bool StopsAtRefusal { get; init; }

    /// <summary>
    /// With <see cref="StopsAtRefusal"/>, the first refusal, which all later requests also get. Guarded by the
    /// consensus lock.
    /// </summary>
    public Refusal? Refusal { get; set; }

    /// <summary>Per-client state that only the <see cref="IShardRouter"/> uses.</summary>
    public object? RouterState { get; set; }

    // The next properties are changed on the apply thread only.

    /// <summary>The RESP version (HELLO).</summary>
    public int ProtocolVersion { get; set; } = 2;

    public ReplyMode ReplyMode { get; set; }

    /// <summary>READONLY: a follower answers reads even with raft.follower-proxy no.</summary>
    public bool AllowsFollowerReads { get; set; }

    /// <summary>The total running time of the client's commands, in nanoseconds.</summary>
    public long RunningNanoseconds { get; private set; }

    /// <summary>The reply of an aborted EXEC, and of a blocking command that received nothing.</summary>
    public byte[] NullReply => ProtocolVersion == 3 ? Resp3Null : Resp2Null;

    /// <summary>
    /// Returns the log entry prefix for a pop, such as LPOP: the user's header, and a marker if the client uses RESP3.
    /// </summary>
    /// <remarks>
    /// This node may propose a pop, fall behind, and then receive a snapshot in place of the entry. It cannot compute
    /// the reply, because the element is gone. From GroupVersion.PopReplies on, the other nodes therefore put the reply
    /// into their snapshots, and the marker tells them how to encode it.
    /// </remarks>
    public byte[]? HeaderOfPop(byte[]? userHeader, int groupVersion)
    {
        if (ProtocolVersion == 2 || groupVersion < GroupVersion.PopReplies)
            return userHeader;

        // To save an allocation, reuse the last result if its bytes before the marker are the same user's header.
        byte[] last = _resp3Header;
        if (last.AsSpan() is [.. var user, _] && user.SequenceEqual(userHeader))
            return last;
        byte[] header = [.. userHeader ?? [], EntryPayload.Resp3];
        _resp3Header = header;
        return header;
    }

    public void AddCommandTime(long nanoseconds) => RunningNanoseconds += nanoseconds;

    /// <summary>
    /// Returns the original bytes of the command at a position in the running transaction, if it is a local command;
    /// otherwise null. The engine runs them in place of what the log has at that position.
    /// </summary>
    public override byte[]? UnloggedRequestAt(int position)
    {
        if (OriginalCommands?.ElementAtOrDefault(position) is not ({ } command, var frame))
            return null;

        // Only this node runs a local command, such as AUTH, so only its passwords can be redacted in the log. If it
        // has none, returning the original does no harm.
        return command.Has(CommandFlags.Local) ? frame : null;
    }

    public override void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply) =>
        client.ExecuteInTransaction(command, args, reply);
}
