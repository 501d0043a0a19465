using Raft.Storage;
using Redis.Server.Data;
using Redis.Server.Protocol;

namespace Redis.Server.Scripting;

/// <summary>What becomes of a script that asked whether it may go on.</summary>
internal enum ScriptVerdict
{
    GoOn,

    /// <summary>SCRIPT KILL or FUNCTION KILL.</summary>
    Killed,

    /// <summary>It held more than script-max-memory on the node that decides.</summary>
    OutOfMemory,

    /// <summary>The state that it works on is being replaced by a snapshot, so its result does not matter.</summary>
    Abandoned,
}

/// <summary>
/// Watches the running script. After busy-reply-threshold other clients get BUSY, and SCRIPT KILL may end it. A script
/// that is applied runs on every node and must end alike on all of them, so it pauses after a fixed amount of work, at
/// the same instruction everywhere, and asks whether it may go on; the leader's answer is a log entry. The same goes
/// for memory: how much is in use differs between nodes, so the leader's figure decides. A script that is a read runs
/// on this node alone, and can be ended at once.
/// </summary>
/// <remarks>Application's turn, but for <see cref="BusyError"/>.</remarks>
internal sealed class ScriptWatch(CommandContext context)
{
    private const int ServeInterval = 10;

    private static readonly byte[] BusyInScript =
        "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.\r\n"u8.ToArray();
    private static readonly byte[] BusyInFunction =
        "-BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.\r\n"u8.ToArray();

    private volatile byte[]? _busyError;
    private ScriptEngine? _engine;
    private string? _name;
    private bool _isFunction;
    private bool _isReplicated;
    private bool _isKilled;
    private long _startedAt;
    private long _servedAt;
    private long _entry;
    private int _leaves;

    /// <summary>The error for other clients while a script runs for long; null otherwise. Any thread.</summary>
    public byte[]? BusyError => _busyError;

    /// <summary>Whether the script that runs is a function of a library.</summary>
    public bool IsFunction => _isFunction;

    /// <summary>The node; null where there is none to ask.</summary>
    public IScriptHost? Host { get; set; }

    /// <summary>Whether scripts run unobserved.</summary>
    public bool IsOff { get; set; }

    /// <summary>What ended the last script, or "go on".</summary>
    public ScriptVerdict Ended { get; private set; }

    /// <summary>What this node would have become of the script that runs.</summary>
    public ScriptVerdict Wish => _isKilled && !_engine!.HasWritten ? ScriptVerdict.Killed
        : _engine!.IsOverMemory ? ScriptVerdict.OutOfMemory
        : ScriptVerdict.GoOn;

    /// <param name="engine">What runs it.</param>
    /// <param name="name">SHA-1 or function.</param>
    /// <param name="isFunction">FCALL.</param>
    public void Begin(ScriptEngine engine, string name, bool isFunction)
    {
        _engine = engine;
        _name = name;
        _isFunction = isFunction;
        _isReplicated = context.IsApplying && Host is not null;
        _isKilled = false;
        Ended = ScriptVerdict.GoOn;
        _startedAt = _servedAt = Platform.TickCount;
        if (_entry != context.Entry.Index)
        {
            _entry = context.Entry.Index;
            _leaves = 0;
        }
    }

    public void End()
    {
        _name = null;
        _busyError = null;
    }

    /// <summary>Called now and then while it runs: whether it goes on.</summary>
    public bool GoesOn()
    {
        if (_name is null || IsOff)
            return true;
        Serve();
        if (!_isReplicated && _isKilled)
            Ended = ScriptVerdict.Killed;
        return Ended == ScriptVerdict.GoOn;
    }

    /// <summary>Called after each stretch of work: whether it may go on.</summary>
    public bool HasLeave()
    {
        if (_name is null)
            return true;
        Ended = _isReplicated ? Host!.AskVerdict(_entry, ++_leaves) : Wish;
        return Ended == ScriptVerdict.GoOn;
    }

    /// <summary>
    /// What the script is told of the node: as each would say something else, all take the leader's answer where it is
    /// applied. Null: the script does not count any more.
    /// </summary>
    public byte[]? Agree(byte[] own)
    {
        if (!_isReplicated)
            return own;
        byte[]? agreed = Host!.AskReply(_entry, ++_leaves, own);
        if (agreed is null)
            Ended = ScriptVerdict.Abandoned;
        return agreed;
    }

    /// <summary>Answers other clients when it is time, while something waits for the script.</summary>
    public void Serve()
    {
        long now = Platform.TickCount;
        if (Host is null || now - _servedAt < ServeInterval || now - _startedAt < Host.BusyThreshold)
            return;
        _servedAt = now;
        bool isFirst = _busyError is null;
        _busyError = _isFunction ? BusyInFunction : BusyInScript;
        Host.ServeOthers(isFirst);
    }

    /// <summary>SCRIPT KILL and FUNCTION KILL.</summary>
    public void Kill(RespWriter reply, bool isFunction)
    {
        if (_name is null)
        {
            reply.Error("NOTBUSY No scripts in execution right now."u8);
        }
        else if (_isReplicated && !Host!.Leads)
        {
            reply.Error("UNKILLABLE The busy script was sent by a master instance in the context of replication and cannot be killed."u8);
        }
        else if (_engine!.HasWritten)
        {
            reply.Error("UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."u8);
        }
        else if (isFunction != _isFunction)
        {
            reply.Raw(_isFunction ? BusyInFunction : BusyInScript);
        }
        else
        {
            _isKilled = true;
            reply.Ok();
        }
    }

    /// <summary>running_script of FUNCTION STATS.</summary>
    public void WriteRunning(RespWriter reply)
    {
        if (_name is null)
        {
            reply.Null();
            return;
        }

        reply.MapHeader(3);
        reply.BulkString("name"u8);
        reply.BulkString(System.Text.Encoding.Latin1.GetBytes(_name));
        reply.BulkString("command"u8);
        IReadOnlyList<byte[]> words = Host?.CommandWords() ?? [];
        reply.ArrayHeader(words.Count);
        foreach (byte[] word in words)
            reply.BulkString(word);
        reply.BulkString("duration_ms"u8);
        reply.Integer(Platform.TickCount - _startedAt);
    }
}
