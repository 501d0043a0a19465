using Raft.Core;

namespace Redis.Server.Frontend;

/// <summary>What a request needs before it is answered.</summary>
internal enum RequestKind : byte
{
    /// <summary>Commitment of its log entry.</summary>
    Write,

    /// <summary>A confirmed read index.</summary>
    Read,

    /// <summary>Only its turn: it concerns this node or this connection, not the data.</summary>
    Local,

    /// <summary>Only its turn: the reply is known already (an error, +QUEUED).</summary>
    Reply,

    /// <summary>As <see cref="Reply"/>: an error that the command itself made, not a refusal to run it.</summary>
    Failure,

    /// <summary>A local command that is answered later, when something it started has ended.</summary>
    Deferred,

    /// <summary>The reply of another shard group, to which the request was relayed.</summary>
    Proxied,

    /// <summary>
    /// Only its turn: the leader's reply to EXEC is here, and this node fills the gaps (<see cref="LocalParts"/>).
    /// </summary>
    ProxiedExec,

    /// <summary>
    /// Only its turn: then it is asked again, for another group has its key. Its bytes are a
    /// <see cref="RefusedRequest"/>.
    /// </summary>
    Redirected,
}

/// <summary>A request as the connection staged it; its bytes are valid during <see cref="Consensus.Submit"/>.</summary>
/// <param name="Kind">What it needs.</param>
/// <param name="Command">Its row, or null for a transaction or a ready reply.</param>
/// <param name="Bytes">The frame, the transaction's payload, or the ready reply.</param>
/// <param name="Watches">EXEC, DISCARD, UNWATCH: the watched keys, which decide a transaction and are watched no
/// longer.</param>
internal readonly record struct StagedRequest(RequestKind Kind, Command? Command, ReadOnlyMemory<byte> Bytes,
    WatchSet? Watches = null)
{
    /// <summary>
    /// Which database it is about; 0 where that makes no difference. It goes before the bytes
    /// (<see cref="DatabasePayload"/>).
    /// </summary>
    public int Database { get; init; }

    /// <summary>
    /// What precedes the database in the payload (<see cref="WatchedPayload"/>, <see cref="UserPayload"/>); null:
    /// nothing.
    /// </summary>
    public byte[]? Header { get; init; }

    /// <summary>The payload carries <see cref="Watches"/>, so the log decides the transaction.</summary>
    public bool CarriesWatches { get; init; }

    /// <summary>The bytes are a copy that nobody else uses: they stay valid.</summary>
    public bool IsCopied { get; init; }

    /// <summary>Its reply may take for ever. Nothing stands behind it until then.</summary>
    public bool MayWait { get; init; }
}

/// <summary>A request that waits for its turn and for what it needs.</summary>
internal struct InFlightRequest
{
    public RequestKind Kind;
    public Command? Command;

    /// <summary>Write: the entry that carries it.</summary>
    public EntryId Entry;

    /// <summary>Read: the number it was registered under; 0 when nobody needs to confirm it.</summary>
    public long ReadId;

    /// <summary>Read: cluster time alone decides which keys are due, as in a follower's stale read.</summary>
    public bool IsByClusterTime;

    /// <summary>As <see cref="StagedRequest.MayWait"/>.</summary>
    public bool MayWait;

    /// <summary>
    /// Read, Local, Reply: the payload, frame or reply; released once it is dealt with. Proxied, Deferred: the payload
    /// where another group may have to be asked.
    /// </summary>
    public ReadOnlyMemory<byte> Bytes;

    /// <summary>Watched keys that are watched no longer once this is answered.</summary>
    public WatchSet? Watches;

    /// <summary>A staged request as one of a kind.</summary>
    public static InFlightRequest Of(in StagedRequest staged, RequestKind kind) =>
        new() { Kind = kind, Command = staged.Command, MayWait = staged.MayWait, Watches = staged.Watches };
}
