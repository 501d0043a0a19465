using Redis.Server.Engine.Changes;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The replicated state besides the keys and options, and the rules that modules add to it. Only log entries and
/// snapshots change it.
/// </summary>
internal sealed class ReplicatedState(CommandContext context)
{
    public BlockingCommands Waiting { get; } = new(context);

    public ReplicatedWatches ReplicatedWatches { get; } = new(context);

    /// <summary>Runs requests that have an idempotency token, and stores their replies.</summary>
    public OnceExecutor Once { get; } = new(context);

    public ScriptClock ScriptClock { get; } = new();

    public WritePause Pause { get; } = new();

    public ChangeStream Changes { get; } = new(context);

    /// <summary>
    /// The quorum size as of the last applied entry. At least this many nodes have every applied entry on disk.
    /// </summary>
    public int Majority { get; set; } = 1;

    /// <summary>
    /// Whether the data are replicated from an upstream Redis, which then also decides when keys expire.
    /// </summary>
    public bool IsReplica { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Set when replication from an upstream Redis ends, and cleared by the next write command.</summary>
    public bool IsUnwrittenSincePromotion { get; set; }

    /// <summary>Whether all nodes record the effects of entries for Redis replicas.</summary>
    public bool FeedsReplicas { get; set; }

    /// <summary>The components that other subsystems and modules attach to this context, one per type.</summary>
    public AttachedParts<CommandContext> Parts { get; } = new(context);

    /// <summary>
    /// What snapshots contain besides the keys. All parts must be registered before the first entry is applied.
    /// </summary>
    public IList<ISnapshotPart> SnapshotParts { get; set; } = [];

    /// <summary>The kinds of log entries that modules define, keyed by the first byte of their payload.</summary>
    public Dictionary<byte, EntryKind> EntryKinds { get; } = [];

    /// <summary>Called while the first entry of a new term is applied.</summary>
    public Action? TermBegan { get; set; }

    /// <summary>Called with the previous group version while an entry that raises the version is applied.</summary>
    public Action<int>? VersionRaised { get; set; }

    /// <summary>Forwards each PUBLISH to the other shard groups.</summary>
    public Action<ReadOnlySpan<byte>, ReadOnlySpan<byte>>? Published { get; set; }

    /// <summary>Decides which keys this group serves; null without sharding.</summary>
    public ISlotRules? Slots { get; set; }

    /// <summary>Observes changes of users and scripts, which all shard groups share; null without sharding.</summary>
    public ISharedItemObserver? SharedItemObserver { get; set; }

    /// <summary>Set by a module that can make the data read-only; null without one.</summary>
    public IWriteGuard? WriteGuard { get; set; }

    /// <summary>Whether a command is forbidden to clients and scripts because the data are read-only.</summary>
    public bool Forbids(Command command) => WriteGuard is { } guard && guard.Forbids(command);
}

/// <summary>A kind of log entry that a module adds, identified by the first byte of its payload.</summary>
/// <param name="Apply">Applies a payload. Must be deterministic.</param>
/// <param name="IsQuick">
/// Whether a payload is cheap enough to be applied on a network thread instead of the apply thread. Null means that
/// every payload is.
/// </param>
internal sealed record EntryKind(Action<ReadOnlySpan<byte>> Apply, Func<ReadOnlySpan<byte>, bool>? IsQuick = null);
