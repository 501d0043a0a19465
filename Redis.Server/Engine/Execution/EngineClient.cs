namespace Redis.Server.Engine;

/// <summary>
/// The client whose request runs. Only the client's own node knows it, so nothing here may influence replicated state.
/// </summary>
internal abstract class EngineClient
{
    /// <summary>The selected database. Changed on the apply thread.</summary>
    public int Database { get; set; }

    /// <summary>CLIENT NO-TOUCH: the client's commands do not update the access times of keys.</summary>
    public bool IsNoTouch { get; set; }

    /// <summary>CLIENT TRACKING; null while it is off.</summary>
    public TrackingSession? Tracking { get; set; }

    /// <summary>The keys of WATCH; null if the client cannot watch.</summary>
    public WatchSet? Watches { get; set; }

    /// <summary>Receives invalidation messages; null if another node sends them.</summary>
    public abstract ISubscriber? Subscriber { get; }

    /// <summary>Records denied commands in the ACL log.</summary>
    public abstract IDenialObserver DenialObserver { get; }

    /// <summary>
    /// The original request at a position of the running transaction, if the log holds a placeholder for it because it
    /// may contain a password.
    /// </summary>
    public abstract byte[]? UnloggedRequestAt(int position);

    /// <summary>Runs a node-local command that was queued by MULTI.</summary>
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
        Command command, CommandArgs args, long started, bool failed, EngineClient? client, long replyBytes = 0);

    /// <summary>
    /// Shows a script command to MONITOR clients, and returns the observer that shows them the script's calls; null if
    /// no client is monitoring.
    /// </summary>
    IScriptCallObserver? OnScriptStarting(Command command, CommandArgs args, EngineClient client);
}
