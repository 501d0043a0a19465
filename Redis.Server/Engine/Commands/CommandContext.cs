using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// What every command handler receives: the replicated state, and the environment of the running command. A command
/// runs either as part of a Raft log entry, on every replica, or as a read, on one node. Whatever a command can observe
/// here while an entry is applied is the same on every replica.
/// </summary>
internal sealed class CommandContext
{
    private CurrentRequest _request;

    public CommandContext()
    {
        Keyspace = Databases[0];
        State = new ReplicatedState(this);
        Step = new EngineStep(this);
        Budget = new MemoryBudget(this);
    }

    public Databases Databases { get; } = new();

    /// <summary>The selected database. It is set before each log entry and each read.</summary>
    public Keyspace Keyspace { get; private set; }

    public required CommandTable Table { get; init; }

    /// <summary>Limits and thresholds of the data types.</summary>
    public DataOptions Options { get; set; } = new();

    /// <summary>
    /// The group version. A node begins by setting it to the oldest version, and log entries raise it. Setting it also
    /// changes what the keys count (<see cref="Databases.CountMemoryAsIn"/>).
    /// </summary>
    public int Version
    {
        get;
        set
        {
            field = value;
            Databases.CountMemoryAsIn(value);
        }
    } = GroupVersion.Newest;

    public ReplicatedState State { get; }

    /// <summary>The entry that is being applied, or the read that is running.</summary>
    public EngineStep Step { get; }

    /// <summary>The memory that the data and the running command may use.</summary>
    public MemoryBudget Budget { get; }

    /// <summary>The caller, limits and flags of the running request.</summary>
    public ref CurrentRequest Request => ref _request;

    /// <summary>The only way from a command to this node's subscribers, client tracking and statistics.</summary>
    public NodeObservers Observers { get; set; } = new();

    /// <summary>The writer for the reply of the running command.</summary>
    public RespWriter Reply { get; set; } = new() { UsesBlocks = true };

    /// <summary>
    /// Whether replies follow Redis 8.8 where it differs from 7.0. Scripts can store replies, so all members must
    /// switch at the same entry.
    /// </summary>
    public bool UsesRedis88Replies => Version >= GroupVersion.Redis88 && !Reply.UsesRedis70Format;

    /// <summary>
    /// Cluster time in milliseconds since the Unix epoch: the timestamp that the leader gave the entry being applied
    /// or, during a read, the last applied entry.
    /// </summary>
    public long Now => Databases.Now;

    /// <summary>
    /// Keys that expire before this time count as expired. It equals <c>Now</c>, except that no key expires for a
    /// command from an upstream Redis, which sends its own deletions.
    /// </summary>
    public long ExpiryCutoff => Databases.ExpiryCutoff;

    /// <summary>
    /// Whether the calling script will get an error instead of the reply that has been written, as on every node. A
    /// command that replies with what it removes therefore writes its reply first, and changes nothing if this is true.
    /// </summary>
    public bool IsReplyLost => Request.ScriptReply?.TryAccept() == false;

    public void Select(int database)
    {
        if (Keyspace.Number != database)
            Keyspace = Databases[database];
    }

    /// <summary>
    /// Runs a command's handler, and records its changes if Redis replicas or a slot migration need them. This method
    /// checks no memory limit, so commands of clients and scripts must go through <c>Budget.Run</c> instead.
    /// </summary>
    public void Run(Command command, in CommandArgs args)
    {
        if (State.IsUnwrittenSincePromotion && command.ChangesKeys && Step.IsApplying)
            State.IsUnwrittenSincePromotion = false;

        long changes = Databases.ChangedKeys;
        if (Step.Effects is { } effects && Step.IsApplying)
            effects.Run(command, args);
        else
            command.Handler!(this, args);

        if (command.IsWrite)
            Databases.Writes += Math.Max(1, Databases.ChangedKeys - changes);

        // An element that was popped for a blocked client is put back if that client turns out to be gone. It must not
        // return to a key that this command has overwritten.
        if (Databases.ChangedKeys != changes && command.IsWrite)
            ReservedKeys.Of(this)?.OnChangedBy(command, args);
    }
}
