using System.Runtime.InteropServices;
using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>The managed functions of the Lua "redis" table, such as redis.call.</summary>
/// <remarks>
/// Each function returns the number of results that it has pushed. To raise a Lua error, it pushes two results:
/// <see cref="LuaMachine.ErrorSentinel"/> and the error. Every replica runs the script and must get the same results,
/// so newer behavior depends on <c>context.Version</c>, the feature level that all members support.
/// <c>machine.Charge</c> counts work against the script's instruction limit, and <c>machine.Spend</c> does so only from
/// GroupVersion.ScriptCosts on.
/// </remarks>
internal sealed class RedisLibrary(LuaMachine machine, CommandContext context, Action<int, string> log) : IDisposable
{
    // Each command that a script calls counts as this many Lua instructions, plus one per 16 bytes of its reply.
    private const int CallCost = 100;

    // The instructions that are charged, from GroupVersion.ScriptCosts on, for waiting for the leader's reply (which
    // takes a log entry) and for a line of redis.log.
    private const int LeaderReplyCost = 50_000;
    private const int LogCost = 1000;

    // Slack on the size limit, because RespWriter may reserve slightly more than it writes.
    private const int SpareBytes = 64;

    private readonly RespWriter _request = new();
    private readonly RespWriter _reply = new();

    // Prices a command by the data that it processes. Null before GroupVersion.ScriptCosts.
    private readonly CommandCost? _cost = machine.IsMetered ? new CommandCost(context) : null;

    // The longest request or reply of the current call.
    private long _maxLength;
    private ArgRange[] _ranges = new ArgRange[16]; // where each argument lies in _request

    public IEnumerable<(string Name, LuaFunction Function)> Functions =>
    [
        ("call", lua => Call(lua, raises: true)), ("pcall", lua => Call(lua, raises: false)), ("sha1hex", Sha1Hex),
        ("log", Log),
        ("setresp", SetRespVersion), ("set_repl", SetReplication), ("acl_check_cmd", CheckPermission),
    ];

    /// <summary>The RESP version in which the script receives replies (redis.setresp).</summary>
    public int Version { get; private set; } = 2;

    /// <summary>The restrictions on the running script.</summary>
    public ScriptRun Run { get; private set; }

    /// <summary>Resets the per-script state.</summary>
    public void Begin(ScriptRun run)
    {
        Run = run;
        Version = 2;
        // A script that runs as a read is allowed to fail if this node runs out of memory. A script in a log entry must
        // not fail for that reason, because replicas would diverge.
        bool isRead = !context.Step.IsApplying;
        _reply.CanBeDropped = isRead;
        _request.CanBeDropped = isRead;
        _reply.MayGrowTo ??= length => context.Budget.MayBuffer(length - SpareBytes, _maxLength);
        _request.MayGrowTo = _reply.MayGrowTo;
    }

    public void Dispose()
    {
        _request.Dispose();
        _reply.Dispose();
    }

    /// <summary>Implements redis.call, which raises a command's error, and redis.pcall, which returns it.</summary>
    private int Call(LuaThread lua, bool raises)
    {
        if (!TryReadArguments(lua, out string problem))
            return Fail(lua, problem, raises);
        CommandArgs args = new(_request.Written, _ranges.AsSpan(0, lua.Top));
        _reply.Clear();
        Command? command = FindCommand(args);
        if (RefusalOf(command, args) is { } refusal)
            return Reject(lua, command, refusal, raises);

        NoteIfWrite(command!);
        lua.Top = 0;
        _cost?.Begin(command!, args);
        Execute(command!, args);
        long work = _cost?.End(command!, args) ?? 0;
        _request.Clear(); // a long buffer must not outlive the call
        machine.Spend(work);
        return PushReply(lua, command!, raises);
    }

    private int Reject(LuaThread lua, Command? command, string refusal, bool raises)
    {
        machine.Spend(CallCost);
        context.Observers.OnCallRejected(command, Encoding.Latin1.GetBytes(refusal));
        lua.Top = 0;
        if (raises)
            lua.PushPointer(machine.ErrorSentinel);
        ReplyToLua.PushError(lua, Encoding.Latin1.GetBytes(refusal));
        return raises ? 2 : 1;
    }

    private int PushReply(LuaThread lua, Command command, bool raises)
    {
        bool isTooLong = IsTooLong(_reply);
        machine.Charge(lua, CallCost + (isTooLong ? _maxLength : _reply.Length) / 16);
        if (isTooLong)
        {
            _reply.Clear();
            return Fail(lua, $"the reply to '{command.Name}' is longer than the {_maxLength} bytes that the script may hold", raises);
        }

        machine.Reserve(_reply.Length); // a metered machine stops the script if the reply does not fit
        bool isError = _reply.Written[0] == '-';
        if (raises && isError)
            lua.PushPointer(machine.ErrorSentinel);
        new ReplyToLua(machine, lua, _reply.Written).Push();
        _reply.Clear();
        return raises && isError ? 2 : 1;
    }

    /// <summary>The reply to a script that this node abandons, because it installs a snapshot or stops.</summary>
    private static ReadOnlySpan<byte> Abandoned => "ERR this node gets a snapshot instead"u8;

    /// <summary>Runs a command, with its reply redirected from the client to _reply.</summary>
    private void Execute(Command command, CommandArgs args)
    {
        RespWriter outer = context.Reply;
        _reply.Version = Version;
        _reply.UsesRedis70Format = context.Version < GroupVersion.NewerScriptReplies;
        _reply.UsesShortestDigits = context.Version < GroupVersion.Redis88;
        context.Reply = _reply;
        context.Request.RepliesToScript = true;
        context.Observers.OnCalling(isInScript: true);
        try
        {
            if (context.Step.IsAbandoned)
                _reply.Error(Abandoned); // a script can catch this, and go on until the machine stops it
            else if (command.Has(CommandTraits.NodeLocalReply) && context.Version >= command.LeaderReplySince)
                RunWithLeaderReply(command, args);
            else if (command.Handler is not null)
                context.Budget.Run(command, args); // the usual case: checks the memory, and runs the handler
            else if (KeylessCommands.Has(command))
                KeylessCommands.Run(command, args, context); // TIME, PING and the like, with deterministic replies
            else
                RunNodeLocal(Scripts.Of(context).NodeLocalHandlers(command)!, args);
        }
        finally
        {
            context.Reply = outer;
            context.Request.RepliesToScript = false;
        }

        try
        {
            context.Observers.OnCalled(command, args, _reply.Written, isInScript: true);
        }
        catch (Exception exception)
        {
            throw NodeFaultException.From(exception); // observers are node-local, so this is not a script error
        }
    }

    /// <summary>Runs a command about the node, such as INFO, whose handler is outside the engine.</summary>
    private void RunNodeLocal(NodeLocalHandler handler, CommandArgs args)
    {
        using RespWriter localReply = new() { Version = Version };
        handler(args, localReply);
        WriteLeaderReply(localReply);
    }

    /// <summary>Runs a command of the engine whose reply differs between nodes, such as OBJECT ENCODING.</summary>
    private void RunWithLeaderReply(Command command, CommandArgs args)
    {
        using RespWriter localReply = new() { Version = Version };
        context.Reply = localReply;
        context.Run(command, args);
        WriteLeaderReply(localReply);
    }

    /// <summary>
    /// In a log entry, waits for the leader's reply and writes it in place of the local one, so that all replicas see
    /// the same value. A script that runs on this node alone gets the local reply.
    /// </summary>
    private void WriteLeaderReply(RespWriter localReply)
    {
        context.Request.Work += LeaderReplyCost; // read by _cost when the call ends
        if (Scripts.Of(context).Monitor.GetAgreedReply(localReply.Written.ToArray()) is { } agreed)
            _reply.Raw(agreed);
        else
            _reply.Error(Abandoned);
    }

    private Command? FindCommand(CommandArgs args)
    {
        Command? command = context.Table.Find(args[0]);
        if (command is { Subcommands.Count: > 0 } && args.Count > 1)
            return context.Table.FindSubcommand(command, args[1]);
        return command;
    }

    /// <summary>The error if the script may not call the command; null if it may.</summary>
    private string? RefusalOf(Command? command, CommandArgs args)
    {
        if (command == null || command.Since > context.Version)
            return "ERR Unknown Redis command called from script";
        if (!command.Accepts(args.Count))
            return "ERR Wrong number of args calling Redis command from script";

        // Scripts may call blocking commands from the version InScriptsSince on, or in any version after DEBUG
        // SET-DISABLE-DENY-SCRIPTS (ScriptsMayBlock).
        bool isForScripts = !command.Has(CommandFlags.NoScript)
            && (context.Version >= command.InScriptsSince || context.Options.ScriptsMayBlock);
        if (!isForScripts || !HasImplementation(command))
            return "ERR This Redis command is not allowed from script";
        if (context.Request.Caller?.CheckScriptCall(command, args) is { } forbidden) // the user's ACL
            return $"ERR {forbidden}";
        if (context.State.Slots?.RefusalInScript(command, args) is { } slotError)
            return slotError;
        if (Run.IsReadOnly && command.MayWrite)
            return "ERR Write commands are not allowed from read-only scripts.";
        if (context.State.Forbids(command)) // the data are read-only, as under REPLICAOF
            return System.Text.Encoding.ASCII.GetString(Errors.ReadOnly);

        // As in Redis, a script that has begun to write may go on, so that it is not left half done.
        if (Run.IsOverMaxMemory && command.DeniesOom(context.Version) && !Run.HasWritten)
            return "OOM command not allowed when used memory > 'maxmemory'.";
        return null;
    }

    private void NoteIfWrite(Command command)
    {
        // MayWrite also covers commands such as PUBLISH. RAFT.ONCE must learn of any such effect, so that it does not
        // let a retry run the script again after a transient error.
        if (command.MayWrite)
            context.State.Once.OnScriptWrite();
        if (command.IsWrite)
            Run = Run with { HasWritten = true };
    }

    private bool HasImplementation(Command command) =>
        command.Handler != null || KeylessCommands.Has(command) || IsNodeLocal(command);

    private bool IsNodeLocal(Command command) =>
        context.Version >= GroupVersion.ScriptNodeQueries && Scripts.Of(context).NodeLocalHandlers(command) is not null;

    /// <summary>
    /// Encodes the Lua arguments as a RESP request, as if a client had sent it. This begins a call, so it also sets the
    /// call's length limit.
    /// </summary>
    private bool TryReadArguments(LuaThread lua, out string problem)
    {
        _maxLength = Math.Min(machine.MaxResultLength, context.Budget.MeasureBufferLimit());
        int count = lua.Top;
        problem = count == 0 ? "Please specify at least one argument for this redis lib call" : "";
        _request.Clear();
        _request.ArrayHeader(count);
        if (_ranges.Length < count)
            _ranges = new ArgRange[count * 2];
        for (int i = 0; i < count && problem.Length == 0; i++)
        {
            switch (lua.TypeOf(i + 1))
            {
                case LuaType.String:
                    Append(i, lua.Bytes(i + 1));
                    break;
                case LuaType.Number:
                    AppendNumber(i, lua.Number(i + 1));
                    break;
                default:
                    problem = "Lua redis lib command arguments must be strings or integers";
                    break;
            }
        }

        if (problem.Length == 0 && IsTooLong(_request))
        {
            problem = $"the arguments are longer than the {_maxLength} bytes that the script may hold";
            _request.Clear();
        }

        return problem.Length == 0;
    }

    /// <summary>
    /// Whether the written data exceeds the script's size limit. A writer discards its data (IsDropped) only when it
    /// has to enlarge its buffer past the limit. Buffer capacities differ between nodes, so on some nodes the oversized
    /// data may fit and not be discarded. Checking the length too gives the same result on every node.
    /// </summary>
    private bool IsTooLong(RespWriter written) => written.IsDropped || written.Length > _maxLength;

    private void Append(int index, ReadOnlySpan<byte> text)
    {
        machine.Spend(LuaArguments.ValueCost * 2 + text.Length / 8);
        _request.BulkString(text);
        _ranges[index] = new ArgRange(_request.Length - text.Length - 2, text.Length); // before the CRLF
    }

    private void AppendNumber(int index, double value)
    {
        Span<byte> text = stackalloc byte[Numbers.MaxDoubleLength];
        Append(index, text[..LuaNumbers.FormatArgument(value, context.Version >= GroupVersion.ScriptNumbers, text)]);
    }

    /// <summary>
    /// Reports incorrect use of the library, like Redis's luaPushError. The error is raised, except that redis.pcall
    /// returns it as a value.
    /// </summary>
    private int Fail(LuaThread lua, string problem, bool raises = true)
    {
        lua.Top = 0;
        if (raises)
            lua.PushPointer(machine.ErrorSentinel);
        lua.NewTable(0, 1);
        lua.Push("ERR " + problem);
        lua.SetField(-2, "err"u8);
        return raises ? 2 : 1;
    }

    private int Sha1Hex(LuaThread lua)
    {
        if (lua.Top != 1)
            return Fail(lua, "wrong number of arguments");
        ReadOnlySpan<byte> text = lua.TypeOf(1) is LuaType.String or LuaType.Number
            ? LuaArguments.Text(lua, 1, "sha1hex") : default;
        machine.Charge(lua, text.Length / 4);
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
            machine.Spend(lua.Bytes(i).Length * 8L);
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
        if (!TryReadArguments(lua, out string problem))
            return Fail(lua, problem);
        CommandArgs args = new(_request.Written, _ranges.AsSpan(0, lua.Top));
        Command? command = FindCommand(args);
        if (command == null || command.Since > context.Version)
            return Fail(lua, "Invalid command passed to redis.acl_check_cmd()");
        if (context.Version >= GroupVersion.PermissionQueryArity && !command.Accepts(args.Count))
            return Fail(lua, "Wrong number of args for redis.acl_check_cmd()");
        machine.Spend(CallCost);

        // This is only a query, so a denial is not recorded in ACL LOG.
        lua.Push(context.Request.Caller?.CanRun(command, args) != false);
        return 1;
    }
}
