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
/// The base class of a client's RequestQueue: who the client is, and the settings that decide how its requests are
/// submitted and answered.
/// </summary>
internal abstract class ClientSettings(IRequester client) : EngineClient, IClientIdentity
{
    private static readonly byte[] Resp2Null = "*-1\r\n"u8.ToArray();
    private static readonly byte[] Resp3Null = "_\r\n"u8.ToArray();

    private byte[] _resp3Header = [];

    public IRequester Client => client;

    public string Address => client.Address;

    public string Name => client.Name;

    public override ISubscriber? Subscriber => client.Subscriber;

    public override IDenialObserver DenialObserver => client;

    // The network thread sets the next properties before it stages or submits the requests that they apply to.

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
    /// The commands of the current EXEC as they were sent, including passwords that are kept out of the log (see
    /// UnloggedRequestAt). Null unless one of them runs only on this node.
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
    /// The log entry prefix for a pop (such as LPOP), which also gives the client's RESP version. Other nodes build the
    /// reply and keep it in their snapshots, because this node cannot compute it if a snapshot replaces the entry.
    /// </summary>
    public byte[]? HeaderOfPop(byte[]? userHeader, int groupVersion)
    {
        if (ProtocolVersion == 2 || groupVersion < GroupVersion.PopReplies)
            return userHeader;

        // The header is the user's header and one more byte. Reuse the last one while the user's part is the same.
        byte[] last = _resp3Header;
        if (last.AsSpan() is [.. var user, _] && user.SequenceEqual(userHeader))
            return last;
        byte[] header = [.. userHeader ?? [], EntryPayload.Resp3];
        _resp3Header = header;
        return header;
    }

    public void AddCommandTime(long nanoseconds) => RunningNanoseconds += nanoseconds;

    /// <summary>
    /// The original command at a position in the running transaction, if the log has only a placeholder for that
    /// command. A placeholder is logged for a command that may contain a password.
    /// </summary>
    public override byte[]? UnloggedRequestAt(int position)
    {
        if (OriginalCommands?.ElementAtOrDefault(position) is not ({ } command, var frame))
            return null;

        // Only this node runs a local command, so only such a command can have a placeholder. If it has none, returning
        // the original does no harm.
        return command.Has(CommandFlags.Local) ? frame : null;
    }

    public override void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply) =>
        client.ExecuteInTransaction(command, args, reply);
}
