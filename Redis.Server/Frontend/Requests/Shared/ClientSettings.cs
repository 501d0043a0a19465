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
/// Who a client is, and the settings that decide how its requests are submitted and answered. It is the base class of
/// <see cref="RequestQueue"/>, which represents the client in Raft's callbacks and on the apply loop.
/// </summary>
internal abstract class ClientSettings(IRequester client) : EngineClient, IClientIdentity
{
    private static readonly byte[] Resp2Null = "*-1\r\n"u8.ToArray();
    private static readonly byte[] Resp3Null = "_\r\n"u8.ToArray();

    /// <summary>
    /// Where the requests come from: a connection to this node, or a client that another node relays.
    /// </summary>
    public IRequester Client => client;

    public string Address => client.Address;

    public string Name => client.Name;

    public override ISubscriber? Subscriber => client.Subscriber;

    public override IDenialObserver DenialObserver => client;

    /// <summary>
    /// Whether the client is another node, which retries a request after a temporary refusal. After such a refusal all
    /// later requests are refused too, so that they cannot overtake the retry.
    /// </summary>
    public bool StopsAtRefusal { get; init; }

    /// <summary>The number of shard groups when the client last asked for CLUSTER NODES, SLOTS or SHARDS.</summary>
    public int KnownGroups { get; set; }

    /// <summary>
    /// With <see cref="StopsAtRefusal"/>, the first refusal, which all later requests also get. Guarded by the
    /// consensus lock.
    /// </summary>
    public Refusal? FirstRefusal { get; set; }

    /// <summary>Per-client state that only the <see cref="IShardRouter"/> uses.</summary>
    public object? RouterState { get; set; }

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

    /// <summary>Whether the password may be revoked, and no header can have that checked (LoginGuard).</summary>
    public bool IsLoginUnchecked { get; set; }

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
    /// Whether a write needs the header for RESP3. Other nodes keep the reply to a pop, in case this node gets a
    /// snapshot instead of the entry (<see cref="PopReplies"/>), and must know how to encode it.
    /// </summary>
    public bool IsResp3Pop(ClientRequest write) => write.ReplyHoldsRemovedData && ProtocolVersion == 3;

    public void AddCommandTime(long nanoseconds) => RunningNanoseconds += nanoseconds;

    public override void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply) =>
        client.ExecuteInTransaction(command, args, reply);
}
