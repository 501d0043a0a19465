using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.PubSub;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Tracking;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// What the command engine knows about the client whose request is running. This object exists only on the node that
/// the client is connected to, so nothing here may influence replicated state.
/// </summary>
internal abstract class EngineClient
{
    /// <summary>The selected database. Changed on the apply thread.</summary>
    public int Database { get; set; }

    /// <summary>CLIENT NO-TOUCH: the client's commands do not update the access times of keys.</summary>
    public bool IsNoTouch { get; set; }

    /// <summary>
    /// Whether the client is a proxy, whose script gets the reply that is stored for its token even if it runs as a
    /// read. The first call of a script is logged.
    /// </summary>
    public virtual bool IsBehindProxy => false;

    /// <summary>CLIENT TRACKING; null while it is off.</summary>
    public ClientTracker? Tracking { get; set; }

    /// <summary>The keys of WATCH; null if the client cannot watch.</summary>
    public WatchSet? Watches { get; set; }

    /// <summary>The set to which the running WATCH adds. In a pipeline, Watches may already be a later one.</summary>
    public virtual WatchSet? WatchesToExtend => Watches;

    /// <summary>Receives invalidation messages; null if another node sends them.</summary>
    public abstract ISubscriber? Subscriber { get; }

    /// <summary>Records denied commands in the ACL log.</summary>
    public abstract IDenialObserver DenialObserver { get; }

    /// <summary>
    /// Returns the original bytes of the request at a position in the running transaction, if it is a node-local
    /// command; otherwise null. If such a command may contain a password, the Raft log holds only a placeholder for it.
    /// </summary>
    public abstract byte[]? UnloggedRequestAt(int position);

    /// <summary>Runs a node-local command that the client has queued in a transaction.</summary>
    public abstract void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply);
}

/// <summary>
/// Times commands for the node's statistics, and shows them to MONITOR. The engine has no clock itself.
/// </summary>
internal interface ICommandMeter
{
    /// <summary>Returns a timestamp for <see cref="OnExecuted"/>.</summary>
    long Start();

    /// <summary>Records a finished command. The client is null if it is connected to another node.</summary>
    void OnExecuted(
        Command command, in CommandArgs args, long started, bool failed, EngineClient? client, long replyBytes = 0);

    /// <summary>
    /// Shows MONITOR clients the command that starts a script. Returns an observer that also shows them the commands
    /// that the script calls, or null if no client is monitoring.
    /// </summary>
    IScriptCallObserver? OnScriptStarting(Command command, CommandArgs args, EngineClient client);
}
