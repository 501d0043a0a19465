using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The circumstances of the running request. Every entry and every read replaces the whole value, so nothing of a read
/// on one node can leak into the next entry.
/// </summary>
internal struct CurrentRequest
{
    /// <summary>The limits for scripts that this entry or read states, if any.</summary>
    public ScriptLimits? StatedLimits { get; init; }

    public RequestFlags Flags { get; set; }

    /// <summary>
    /// The calling user, or null if nothing restricts that user. Set only for commands that check permissions while
    /// they run (<see cref="Command.NeedsCallerRights"/>).
    /// </summary>
    public ICaller? Caller { get; init; }

    /// <summary>Whether the client sent ASKING before the request.</summary>
    public bool IsAsking { get; init; }

    /// <summary>
    /// Whether the command was replicated from an upstream Redis. Such a command may use syntax that Redis accepts only
    /// from its master.
    /// </summary>
    public bool IsFromSource { get; init; }

    /// <summary>Whether the command runs inside MULTI or a script, where nothing blocks.</summary>
    public bool IsInTransaction { get; set; }

    /// <summary>
    /// Whether the reply being written goes to a script. Every node builds such a reply, not only the client's node.
    /// </summary>
    public bool RepliesToScript { get; set; }

    /// <summary>The limits of a reply to a script; null for other callers, and in older entries.</summary>
    public IScriptReply? ScriptReply { get; set; }

    /// <summary>
    /// The work of the command that a script is calling, in Lua instructions. A handler adds the steps that it
    /// takes (<see cref="WorkCost"/>). The sum must be the same on every node.
    /// </summary>
    public long Work { get; set; }

    /// <summary>
    /// Whether the request may pass the hard limit, because refusing one of its commands would leave it half done.
    /// </summary>
    public bool MayOverdraw { get; set; }

    /// <summary>The data that the running transaction deletes after it has built its results.</summary>
    public long BytesDeletedLater { get; set; }

    /// <summary>What the running transaction may use beyond its limits, for the error of its forecast.</summary>
    public long ForecastMargin { get; set; }

    /// <summary>Whether a command or script of the request has failed for lack of memory, as on every node.</summary>
    public bool HasLackedMemory { get; set; }

    /// <summary>During a read, the client's WATCHed keys; null if the client cannot watch keys.</summary>
    public WatchSet? Watches { get; set; }

    /// <summary>
    /// Whether a read must not be proposed as an entry in order to store its result (see <c>NeedsWriteBack</c>). Set
    /// for reads on a follower. They may still wait for another entry to advance cluster time.
    /// </summary>
    public bool SkipsWriteBack { get; set; }

    /// <summary>
    /// Set by a read that computed something worth storing, such as the estimate of PFCOUNT. The command is then
    /// proposed as an entry, if <see cref="EngineStep.MayWriteBack"/> allows it.
    /// </summary>
    public bool NeedsWriteBack { get; init; }

    /// <summary>
    /// The original deadline of a command that blocks again after its wait was interrupted; 0 to use the command's own
    /// timeout.
    /// </summary>
    public long ResumedDeadline { get; init; }

    public readonly ScriptLimits ScriptLimitsIn(int version) => StatedLimits ?? ScriptLimits.DefaultIn(version);
}
