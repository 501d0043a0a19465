using System.Runtime.InteropServices;
using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>The managed functions of the Lua "redis" table, such as redis.call.</summary>
/// <remarks>
/// Each function returns the number of results that it has pushed. To raise a Lua error, it pushes two results:
/// <see cref="LuaMachine.ErrorSentinel"/> and the error.
/// </remarks>
internal sealed class RedisLibrary(LuaMachine machine, CommandContext context, Action<int, string> log) : IDisposable
{
    // Costs, in Lua instructions.
    private const int CallCost = 100;
    private const int LogCost = 1000;
    private const long LogCostPerByte = 8;
    private const int ReplyBytesPerInstruction = 16;
    private const int HashedBytesPerInstruction = 4;

    private readonly ScriptCallBuffers _buffers = new(machine, context);
    private readonly ScriptCallDispatcher _dispatcher = new(context);

    // Prices a command by the data that it processes. Null before GroupVersion.ScriptCosts.
    private readonly CommandCost? _cost = machine.IsMetered ? new CommandCost(context) : null;

    private enum ErrorMode
    {
        Raise,
        ReturnAsValue,
    }

    public IEnumerable<(string Name, LuaFunction Function)> Functions =>
    [
        ("call", lua => Call(lua, ErrorMode.Raise)), ("pcall", lua => Call(lua, ErrorMode.ReturnAsValue)),
        ("sha1hex", Sha1Hex), ("log", Log),
        ("setresp", SetRespVersion), ("set_repl", SetReplication), ("acl_check_cmd", CheckPermission),
    ];

    /// <summary>The RESP version in which the script receives replies (redis.setresp).</summary>
    public int Version { get; private set; } = 2;

    public ScriptRun Run { get; private set; }

    public void Begin(ScriptRun run)
    {
        Run = run;
        Version = 2;
        _buffers.BeginScript();
    }

    public void Dispose() => _buffers.Dispose();

    /// <summary>Implements redis.call, which raises a command's error, and redis.pcall, which returns it.</summary>
    private int Call(LuaThread lua, ErrorMode mode)
    {
        if (!_buffers.TryBeginCall(lua, out CommandArgs args, out string problem))
            return Fail(lua, problem, mode);
        _buffers.Reply.Clear();
        Command? command = _dispatcher.FindCommand(ref args);
        if (_dispatcher.RefusalOf(command, args, Run) is { } refusal)
            return Reject(lua, command, refusal, mode);

        lua.Top = 0;
        ExecuteAndCharge(command!, args);
        return PushReply(lua, command!, mode);
    }

    private void ExecuteAndCharge(Command command, in CommandArgs args)
    {
        RecordIfWrite(command);
        _cost?.Begin(command, args);
        _buffers.Reply.Version = Version;
        _buffers.BeginReply(command);
        _dispatcher.Execute(command, args, _buffers.Reply, _buffers);
        long work = _cost?.End(command, args) ?? 0;
        _buffers.ClearRequest();
        if (command.IsWrite && context.Version >= GroupVersion.WholeTransactions)
            RaiseLimits();
        machine.Spend(work);
    }

    /// <summary>Stopping a script that has written leaves it half done, so its limits give way.</summary>
    private void RaiseLimits()
    {
        if (context.Request.ScriptLimitsIn(context.Version).SparesWriters(context.Version))
            machine.LiftInstructionLimit();

        context.Budget.AllowOverdraft();
        machine.RaiseMemoryLimit(Math.Max(context.Budget.MeasureWritingScriptMemory(), _buffers.MemoryForReply));
    }

    /// <summary>Reports a command that the script may not call.</summary>
    private int Reject(LuaThread lua, Command? command, string refusal, ErrorMode mode)
    {
        machine.Spend(CallCost);
        context.Observers.OnCallRejected(command, Encoding.Latin1.GetBytes(refusal));
        lua.Top = 0;
        int pushed = PushSentinelIfRaising(lua, mode);
        ReplyToLua.PushError(lua, Encoding.Latin1.GetBytes(refusal));
        return pushed + 1;
    }

    private int PushReply(LuaThread lua, Command command, ErrorMode mode)
    {
        RespWriter reply = _buffers.Reply;
        if (_buffers.IsReplyTooLong || _buffers.IsReplyTooLarge)
        {
            machine.Charge(lua, CallCost + _buffers.MaxLength / ReplyBytesPerInstruction);
            reply.Clear();
            context.Request.HasLackedMemory = true;
            string problem = _buffers.IsReplyTooLarge ? "needs more memory than the script may use"
                : $"is longer than the {_buffers.MaxLength} bytes that the script may hold";
            return Fail(lua, $"the reply to '{command.Name}' {problem}", mode);
        }

        machine.Charge(lua, CallCost + reply.Length / ReplyBytesPerInstruction);
        machine.Reserve(reply.Length); // may stop the script at its memory limit
        bool isError = reply.Written[0] == '-';
        int pushed = isError ? PushSentinelIfRaising(lua, mode) : 0;
        new ReplyToLua(machine, lua, reply.Written).Push();
        reply.Clear();
        return pushed + 1;
    }

    /// <summary>Call before pushing an error. Returns the number of values that it has pushed.</summary>
    private int PushSentinelIfRaising(LuaThread lua, ErrorMode mode)
    {
        if (mode == ErrorMode.ReturnAsValue)
            return 0;
        lua.PushPointer(machine.ErrorSentinel);
        return 1;
    }

    private void RecordIfWrite(Command command)
    {
        // MayWrite also covers commands such as PUBLISH. RAFT.ONCE must learn of any such effect, so that it does not
        // let a retry run the script again after a transient error.
        if (command.MayWrite)
            context.State.Once.OnScriptWrite();
        if (command.IsWrite)
            Run = Run with { HasWritten = true };
    }

    /// <summary>Reports incorrect use of the library, like Redis's luaPushError.</summary>
    private int Fail(LuaThread lua, string problem, ErrorMode mode = ErrorMode.Raise)
    {
        lua.Top = 0;
        int pushed = PushSentinelIfRaising(lua, mode);
        lua.NewTable(0, 1);
        lua.Push("ERR " + problem);
        lua.SetField(-2, "err"u8);
        return pushed + 1;
    }

    private int Sha1Hex(LuaThread lua)
    {
        if (lua.Top != 1)
            return Fail(lua, "wrong number of arguments");
        ReadOnlySpan<byte> text = lua.TypeOf(1) is LuaType.String or LuaType.Number
            ? LuaArguments.Text(lua, 1, "sha1hex") : default;
        machine.Charge(lua, text.Length / HashedBytesPerInstruction);
        machine.Spend(CallCost);
        lua.Push(ScriptCache.ComputeDigest(text));
        return 1;
    }

    private int Log(LuaThread lua)
    {
        if (lua.Top < 2)
            return Fail(lua, "redis.log() requires two arguments or more.");
        if (!lua.TryNumber(1, out double level))
            return Fail(lua, "First argument must be a number (log level).");
        if (LuaNumbers.Truncate(level) is < 0 or > 3)
        {
            return Fail(lua,
                context.Version < GroupVersion.NewerScriptReplies ? "Invalid debug level." : "Invalid log level.");
        }

        machine.Spend(LogCost);
        List<byte> text = [];
        for (int i = 2; i <= lua.Top; i++)
        {
            if (lua.TypeOf(i) is not (LuaType.String or LuaType.Number))
                continue;
            machine.Spend(lua.Bytes(i).Length * LogCostPerByte);
            if (i > 2)
                text.Add((byte)' ');
            text.AddRange(LuaArguments.Text(lua, i, "log"));
        }

        log((int)level, Encoding.UTF8.GetString(LuaToReply.TruncateAtNul(CollectionsMarshal.AsSpan(text))));
        return 0;
    }

    private int SetRespVersion(LuaThread lua)
    {
        if (lua.Top != 1)
            return Fail(lua, "redis.setresp() requires one argument.");
        int version = (int)LuaNumbers.Truncate(lua.Number(1));
        if (version is not (2 or 3))
            return Fail(lua, "RESP version must be 2 or 3.");
        Version = version;
        return 0;
    }

    /// <summary>
    /// Implements redis.set_repl, which only validates its argument: the script itself is replicated, not its effects.
    /// </summary>
    private int SetReplication(LuaThread lua)
    {
        if (lua.Top != 1)
        {
            return Fail(lua, context.Version < GroupVersion.NewerScriptReplies
                ? "redis.set_repl() requires two arguments." : "redis.set_repl() requires one argument.");
        }

        return lua.Number(1) is >= 0 and <= 3
            ? 0 : Fail(lua, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
    }

    private int CheckPermission(LuaThread lua)
    {
        if (!_buffers.TryBeginCall(lua, out CommandArgs args, out string problem))
            return Fail(lua, problem);
        Command? command = _dispatcher.FindCommand(ref args);
        if (command == null || command.Since > context.Version)
            return Fail(lua, "Invalid command passed to redis.acl_check_cmd()");
        if (context.Version >= GroupVersion.PermissionQueryArity && !command.Accepts(args.Count))
            return Fail(lua, "Wrong number of args for redis.acl_check_cmd()");
        machine.Spend(CallCost);

        // This is only a query, so a denial is not recorded in ACL LOG.
        lua.Push(context.Request.Caller?.CanRun(command, args) ?? true);
        return 1;
    }
}
