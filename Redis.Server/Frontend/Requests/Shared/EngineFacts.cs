using Redis.Server.Frontend.Loading;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// All that a network thread may ask about the engine while the apply thread changes it. Every member is thread-safe,
/// and its answer may be outdated when the request runs.
/// </summary>
internal sealed class EngineFacts(CommandContext engine, ServerApplyLoop applyLoop)
{
    /// <summary>The commands that log entries can have, including the internal ones.</summary>
    public CommandTable Table => engine.Table;

    public long ClusterTime => applyLoop.ClusterTime;

    public bool IsReadOnly => DataReplacement.Of(engine).IsReadOnly;

    /// <summary>The BUSY reply while a long script runs; otherwise null.</summary>
    public byte[]? BusyError => Scripts.Of(engine).Monitor.BusyError;

    public byte[] BuildOutOfMemoryError() => OutOfMemoryReply.Build(engine.Databases);

    public bool IsRead(ScriptCommand script, CommandArgs args) => script.IsRead(Scripts.Of(engine), args);

    public bool RunsDuringWritePause(ScriptCommand script, CommandArgs args) =>
        script.RunsDuringWritePause(Scripts.Of(engine), args);

    /// <summary>Like <see cref="OutageRules.PolicyOf"/>, but a script that may pop counts as a pop.</summary>
    public OutagePolicy PolicyOf(Command command, in CommandArgs args)
    {
        OutagePolicy policy = OutageRules.PolicyOf(command, args);
        return policy == OutagePolicy.Script && ScriptPops.MayPop(engine, command, args) ? OutagePolicy.Pop : policy;
    }
}
