using System.Diagnostics.CodeAnalysis;
using System.Text;
using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Scripting;

internal enum ScriptVerdict
{
    Continue,

    /// <summary>The script was stopped by SCRIPT KILL or FUNCTION KILL.</summary>
    Killed,

    /// <summary>The script exceeded script-max-memory on the node that gave the verdict.</summary>
    OutOfMemory,

    /// <summary>A snapshot is replacing the state, so the script's result no longer matters.</summary>
    Abandoned,
}

/// <summary>
/// Monitors the running script, and decides whether a long script continues or is stopped.
/// <para>
/// A script in a log entry runs on every replica, but SCRIPT KILL reaches only one node, and memory use differs between
/// nodes. If each node stopped the script on its own, replicas would execute different subsets of its writes and
/// diverge.
/// </para>
/// <para>
/// The script therefore pauses after each fixed amount of work, at the same instruction on every replica. The leader
/// appends a <see cref="ScriptVerdict"/> to the log, identified by the script's entry index and a sequence number.
/// Every replica waits for that verdict and follows it, also when it replays the log. A script may also call a
/// node-local command, whose reply differs between nodes. The leader then appends its own reply to the log in the same
/// way, and every replica uses that reply.
/// </para>
/// <para>
/// A script that runs as a read, without a log entry, executes on one node only. That node can stop the script
/// immediately. Whether or not a script has a log entry, other clients receive BUSY once the script has run for
/// busy-reply-threshold.
/// </para>
/// </summary>
/// <remarks>Used only on the apply thread, except for <see cref="BusyError"/> and <c>Unkillable</c>.</remarks>
internal sealed class ScriptMonitor(CommandContext context)
{
    // The minimum time between two rounds of serving other clients, in milliseconds.
    private const int ServeIntervalMilliseconds = 10;

    private static readonly byte[] BusyInScript = Encoding.ASCII.GetBytes(
        $"-{ProxyProtocol.Busy} running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.\r\n");
    private static readonly byte[] BusyInFunction = Encoding.ASCII.GetBytes(
        $"-{ProxyProtocol.Busy} running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.\r\n");

    private volatile byte[]? _busyError;
    private volatile UnkillableScript? _unkillable;
    private ScriptEngine? _engine;

    // The SHA-1 digest or function name of the running script; null while no script runs.
    private string? _name;
    private bool _isFunction;
    private bool _runsOnAllNodes;
    private bool _isKillRequested;
    private long _startedAt;
    private long _servedAt;

    // The running script's log entry, and how many verdicts and leader replies that entry has waited for.
    private long _entryIndex;
    private int _decisionCount;
    private long _entriesBegunAtLastScript;

    /// <summary>The BUSY error for other clients during a long script; otherwise null. Thread-safe.</summary>
    public byte[]? BusyError => _busyError;

    /// <summary>The script that causes <see cref="BusyError"/>, if it has written; otherwise null.</summary>
    public UnkillableScript? Unkillable => _unkillable;

    public bool IsFunction => _isFunction;

    /// <summary>The node that runs the scripts, or null if the engine runs without one.</summary>
    public IScriptHost? Host { get; set; }

    private long Milliseconds => Host?.Milliseconds ?? 0;

    [MemberNotNullWhen(true, nameof(_name))]
    private bool IsScriptRunning => _name is not null;

    private bool IsUnkillable => IsScriptRunning && _engine!.HasWritten;

    /// <summary>Whether BUSY replies and the periodic check for SCRIPT KILL are disabled.</summary>
    public bool IsDisabled { get; set; }

    /// <summary>Why the last script was stopped, or <see cref="ScriptVerdict.Continue"/> if it was not.</summary>
    public ScriptVerdict LastVerdict { get; private set; }

    /// <summary>The verdict that this node would give the running script, based on its local state.</summary>
    public ScriptVerdict LocalVerdict
    {
        get
        {
            if (_isKillRequested && !_engine!.HasWritten) // it may have written since the request
                return ScriptVerdict.Killed;

            return _engine!.IsLocalHeapOverLimit ? ScriptVerdict.OutOfMemory : ScriptVerdict.Continue;
        }
    }

    /// <summary>Starts monitoring a script. <paramref name="name"/> is its SHA-1 digest or function name.</summary>
    public void Begin(ScriptEngine engine, string name, bool isFunction)
    {
        _engine = engine;
        _name = name;
        _isFunction = isFunction;
        _runsOnAllNodes = context.Step.IsApplying && Host is not null;
        _isKillRequested = false;
        LastVerdict = ScriptVerdict.Continue;
        _startedAt = Milliseconds;
        _servedAt = _startedAt;
        _entryIndex = context.Step.Entry.Index;

        // An entry may run several scripts, whose decisions are numbered in one sequence. Only a new entry resets it.
        if (_entriesBegunAtLastScript != context.Step.EntriesBegun)
        {
            _entriesBegunAtLastScript = context.Step.EntriesBegun;
            _decisionCount = 0;
        }
    }

    public void End()
    {
        _name = null;
        _busyError = null;
        _unkillable = null;
    }

    /// <summary>
    /// Called periodically while the script runs. Serves other clients, and returns false to stop the script.
    /// </summary>
    public bool OnPoll()
    {
        if (!IsScriptRunning || IsDisabled)
            return true;
        ServeOtherClients();
        if (!_runsOnAllNodes && _isKillRequested) // otherwise the request waits for the next pause
            LastVerdict = ScriptVerdict.Killed;
        return LastVerdict == ScriptVerdict.Continue;
    }

    /// <summary>
    /// Called at each deterministic pause. Obtains the verdict, and returns false to stop the script.
    /// </summary>
    public bool OnPause()
    {
        if (!IsScriptRunning)
            return true;
        if (_runsOnAllNodes)
            LastVerdict = Host!.WaitForVerdict(_entryIndex, ++_decisionCount);
        else
            LastVerdict = LocalVerdict;

        context.Step.IsAbandoned |= LastVerdict == ScriptVerdict.Abandoned;
        return LastVerdict == ScriptVerdict.Continue;
    }

    /// <summary>
    /// Returns the reply that the script sees for a node-local command. A replicated script gets the leader's reply on
    /// every replica, because local replies differ. Returns null if the script has been abandoned.
    /// </summary>
    public byte[]? GetAgreedReply(byte[] localReply)
    {
        if (!_runsOnAllNodes)
            return localReply;
        byte[]? agreed = Host!.WaitForLeaderReply(_entryIndex, ++_decisionCount, localReply);
        if (agreed is null)
        {
            LastVerdict = ScriptVerdict.Abandoned;
            context.Step.IsAbandoned = true;
        }

        return agreed;
    }

    /// <summary>
    /// Once the script has run for busy-reply-threshold, lets the node answer other clients at intervals. They get
    /// BUSY, but can send SCRIPT KILL.
    /// </summary>
    /// <param name="isOverdue">Whether to begin now, because the leader's answer has not come in time.</param>
    public void ServeOtherClients(bool isOverdue = false)
    {
        long now = Milliseconds;
        bool isDue = now - _servedAt >= ServeIntervalMilliseconds && IsBusyAt(now);
        bool shouldServe = isDue || isOverdue;
        if (Host is null || !shouldServe)
            return;
        _servedAt = now;
        bool isFirst = _busyError is null;
        if (IsUnkillable)
            _unkillable ??= DescribeUnkillable();

        _busyError = _unkillable?.BusyError ?? (_isFunction ? BusyInFunction : BusyInScript);
        Host.ServeOtherClients(isFirst);
    }

    /// <summary>Implements SCRIPT KILL and FUNCTION KILL.</summary>
    public void Kill(RespWriter reply, bool isFunction)
    {
        if (!IsScriptRunning)
        {
            reply.Error("NOTBUSY No scripts in execution right now."u8);
        }
        else if (IsUnkillable)
        {
            reply.Error("UNKILLABLE Sorry the script already executed write commands against the dataset. "
                + $"If {DescribeUnkillable().Remedy}.");
        }
        else if (_runsOnAllNodes && !Host!.IsLeader)
        {
            reply.Error("UNKILLABLE The busy script was sent by a master instance in the context of replication and cannot be killed."u8);
        }
        else if (isFunction != _isFunction)
        {
            reply.Raw(_isFunction ? BusyInFunction : BusyInScript);
        }
        else
        {
            _isKillRequested = true;
            reply.Ok();
        }
    }

    /// <summary>Writes the running_script field of FUNCTION STATS.</summary>
    public void WriteRunningScript(RespWriter reply)
    {
        if (!IsScriptRunning)
        {
            reply.Null();
            return;
        }

        reply.MapHeader(3);
        reply.BulkString("name"u8);
        reply.BulkString(System.Text.Encoding.Latin1.GetBytes(_name));
        reply.BulkString("command"u8);
        IReadOnlyList<byte[]> words = Host?.GetCommandArguments() ?? [];
        reply.ArrayHeader(words.Count);
        foreach (byte[] word in words)
            reply.BulkString(word);
        reply.BulkString("duration_ms"u8);
        reply.Integer(Milliseconds - _startedAt);
    }

    private UnkillableScript DescribeUnkillable() =>
        new(UnkillableScript.NameOf(_name!, _isFunction), _entryIndex, _startedAt);

    private bool IsBusyAt(long now) => _busyError is not null || now - _startedAt >= Host?.BusyThreshold;
}
