using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting.Language;
using Redis.Server.Engine.Scripting.Libraries;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting;

/// <summary>
/// Compiles and runs scripts and functions in the node's single Lua state. Used only on the apply thread.
/// </summary>
/// <remarks>
/// <para>
/// Redis scripts are Lua 5.1, and are translated to run on Lua 5.4. The prelude (Prelude.lua) sets up their sandbox. A
/// script must behave identically on all replicas, so three features depend on the group version: "portable" math,
/// which replaces the platform's C library; "details" in which Redis 8.8 differs; and "shortcuts", which are library
/// functions that take fewer instructions.
/// </para>
/// <para>
/// Before <see cref="GroupVersion.ScriptCosts"/>, the engine is "unmetered": it counts all Lua instructions alike, and
/// switches these features on or off before each script. From that version on, a new, "metered" instance takes over. It
/// charges each operation by the data that it processes, and has all three features on from the start.
/// </para>
/// <para>
/// The machine has two Lua threads: Main for compiling scripts, and Script for running code. To run code, push a
/// function and its arguments on Script, call Run(argument count, instruction limit, memory limit), read the results,
/// and call Reset. The outcome Failed is a Lua error. Stopped means that a limit has ended the script, or the monitor's
/// "verdict", as after SCRIPT KILL.
/// </para>
/// </remarks>
internal sealed class ScriptEngine : IDisposable
{
    /// <summary>The managed memory that translating one byte of source takes.</summary>
    public const int MemoryPerSourceByte = 16;

    private const string ScriptChunk = "user_script";
    private const string FunctionChunk = "user_function";

    // The instruction limit for compiling and for loading libraries, which script-max-instructions does not cover.
    private const long SetupInstructions = 100_000_000;

    // In a metered state: the cost of compiling a chunk and each of its bytes.
    private const int ChunkCost = 2000;
    private const int SourceByteCost = 30;

    // Likewise, the fixed costs of registering a function and of finding an error's location.
    private const long RegistrationCost = 100;
    private const int LocationCost = 300;

    // In EVAL and FCALL, the keys follow the command, the script and the number of keys.
    private const int FirstKey = 3;

    // The three situations in which Lua code runs, as indexes into the arrays below.
    private const int InLibraryLoad = 0;
    private const int InFunction = 1;
    private const int InScript = 2;

    private readonly CommandContext _context;
    private readonly ScriptMonitor _monitor;
    private readonly LuaMachine _machine;
    private readonly Func<long> _measureBufferLimit;
    private readonly RedisLibrary _redis;
    private readonly JsonLibrary _json;
    private readonly MathLibrary _math;

    // The int fields below are Lua registry references to values from the prelude. First, the environments:
    // the proxies through which code sees the tables in _globals.
    private readonly int _scriptEnvironment;
    private readonly int _functionEnvironment;

    // Entry points, which run compiled code: an EVAL script; the top-level code of a library; that code and then one of
    // its functions; and the same for a library that is reduced to the part that the function needs.
    private readonly int _startScript;
    private readonly int _startLibrary;
    private readonly int _startFunction;
    private readonly int _startPart;

    // Functions that pass the translator's helpers to a loaded chunk, which then returns the script as a function.
    private readonly int _instantiate;
    private readonly int _instantiatePortable;

    // Functions that switch a feature of the group version on or off.
    private readonly int _switchPortableMath;
    private readonly int _switchRedis88Details;
    private readonly int _toggleShortcuts;
    private bool _hasShortcuts;

    // The environment for code that the running script compiles with loadstring.
    private int _loadstringEnvironment;

    // One Lua table for each situation.
    private readonly int[] _versionTables; // the writable table behind "redis", which holds REDIS_VERSION
    private readonly int[] _globals;
    private readonly int[] _serverAliases; // "redis" as scripts see it, which is also the global "server"

    private readonly int _os; // a reference to the table "os"
    private string _redisVersion = "";
    private readonly List<RegisteredFunction> _registered = []; // filled by Register while a library's code runs
    private long _registeredBytes;

    // Maps compiled code to its variant with the portable '^' operator. Code that uses '^' is compiled both ways,
    // because it may run before and after the group version is raised.
    private readonly Dictionary<int, int> _portableVariants = [];

    public ScriptEngine(CommandContext context, ScriptMonitor monitor, Action<int, string> log, int version)
    {
        Version = version;
        _machine = new LuaMachine(version, exception => context.Observers.OnInternalError(exception));
        _context = context;
        _monitor = monitor;
        _measureBufferLimit = context.Budget.MeasureBufferLimit;
        _machine.OnPoll = monitor.OnPoll;
        _machine.OnPause = monitor.OnPause;
        _machine.OnGrowing = bytes => context.Observers.OnScriptAllocating(bytes);
        _redis = new RedisLibrary(_machine, context, log);
        _json = new JsonLibrary(_machine);
        _math = new MathLibrary(_machine, () => context.Step.Random);
        LuaThread lua = _machine.Script;
        int? completeMetered = IsMetered ? PrepareMetered(lua) : null;
        if (!LuaMachine.Load(lua, Prelude.Text, LuaMachine.PreludeChunk))
            throw new NodeFaultException(Encoding.Latin1.GetString(lua.Bytes(-1)));
        PushHostFunctions(lua);
        lua.PushPointer(_machine.ErrorSentinel);
        RunSetup(lua, arguments: 2);

        // Pop the prelude's return values, last one first.
        int prepareDetails = lua.CreateReference();
        int preparePortable = lua.CreateReference();
        _serverAliases = [lua.CreateReference(), lua.CreateReference(), lua.CreateReference()];
        int libraryGlobals = lua.CreateReference();
        _versionTables = [lua.CreateReference(), lua.CreateReference(), lua.CreateReference()];
        _globals = [libraryGlobals, lua.CreateReference(), lua.CreateReference()];
        _os = lua.CreateReference();
        _instantiate = lua.CreateReference();
        _startPart = lua.CreateReference();
        _startFunction = lua.CreateReference();
        _startLibrary = lua.CreateReference();
        _startScript = lua.CreateReference();
        _functionEnvironment = lua.CreateReference();
        _scriptEnvironment = lua.CreateReference();

        // Create the objects for portable math and the Redis 8.8 details last, so that the objects above keep the
        // addresses that they had in the previous release. Addresses affect the iteration order of Lua tables, which
        // must be the same on old and new members (see ObjectSpace).
        lua.PushReference(preparePortable);
        lua.NewTable();
        AddFunctions(lua, _math.PortableFunctions);
        RunSetup(lua, arguments: 1);
        _instantiatePortable = lua.CreateReference();
        _switchPortableMath = lua.CreateReference();
        lua.PushReference(prepareDetails);
        _machine.PushFunction(lua, _json.DecodeArrayWithMetatable);
        RunSetup(lua, arguments: 1);
        _json.Options.ArrayMetatable = lua.CreateReference();
        _switchRedis88Details = lua.CreateReference();
        _toggleShortcuts = PrepareShortcuts(lua);
        if (completeMetered is { } complete)
            CompleteMetered(lua, complete);
        _machine.Reset();
        _machine.CompleteSetup();
    }

    /// <summary>The group versions that need a new engine, in rising order.</summary>
    public static ReadOnlySpan<int> Versions =>
        [GroupVersion.Oldest, GroupVersion.ScriptCosts, GroupVersion.IsolatedScripts];

    public int Version { get; }

    /// <inheritdoc cref="LuaMachine.IsMetered"/>
    public bool IsMetered => _machine.IsMetered;

    public bool HasWritten => _redis.Run.HasWritten;

    public bool IsLocalHeapOverLimit => _machine.IsLocalHeapOverLimit;

    public long UsedMemory => _machine.UsedMemory;

    // The last version without shortcuts if they are on, and otherwise the first one with them.
    private int VersionWithShortcutsToggled => GroupVersion.ScriptShortcuts - (_hasShortcuts ? 1 : 0);

    private bool IsOutOfMemory => _machine.IsOutOfMemory || _monitor.LastVerdict == ScriptVerdict.OutOfMemory;

    /// <summary>
    /// Compiles an EVAL script. Returns a reference for <see cref="RunScript"/>, or null with Lua's error message.
    /// </summary>
    public int? CompileScript(ReadOnlySpan<byte> code, out string error) =>
        Compile(code, ScriptChunk, _scriptEnvironment, out error);

    /// <summary>
    /// Compiles a library. Returns a reference for <see cref="LoadLibrary"/> and <see cref="RunFunction"/>, or null
    /// with Lua's error message.
    /// </summary>
    public int? CompileLibrary(ReadOnlySpan<byte> code, out string error) =>
        Compile(code, FunctionChunk, _functionEnvironment, out error);

    public void Release(int reference)
    {
        _machine.Main.Release(reference);
        if (_portableVariants.Remove(reference, out int variant))
            _machine.Main.Release(variant);
    }

    /// <summary>Runs a compiled script and writes its reply. Its name, the SHA-1 digest, is for errors.</summary>
    public void RunScript(int reference, string name, ScriptRun run, CommandArgs args, int keys)
    {
        LuaThread lua = _machine.Script;
        PushEntryPoint(_startScript, reference, _context.Version);
        Execute(lua, arguments: 1, name, isFunction: false, run, args, keys);
    }

    /// <summary>
    /// Runs a function of a compiled library and writes its reply. A <see cref="LibraryPart"/> runs without
    /// registration checks.
    /// </summary>
    public void RunFunction(int library, bool isPart, string name, ScriptRun run, CommandArgs args, int keys)
    {
        LuaThread lua = _machine.Script;
        PushEntryPoint(isPart ? _startPart : _startFunction, library, _context.Version);
        lua.Push(name);
        Execute(lua, arguments: 2, name, isFunction: true, run, args, keys);
    }

    /// <summary>
    /// Runs a library's top-level code and returns the functions it registers, or null on error. Unless a client has
    /// requested it, it has loaded before, so neither <see cref="ScriptMonitor"/> nor the free memory may stop it.
    /// </summary>
    public IReadOnlyList<RegisteredFunction>? LoadLibrary(int library, bool isRequested, out string error)
    {
        LuaOutcome outcome = RunLibrary(library, isRequested, _context.Version, out error);

        // A restored library has kept within the limits before, but nothing records whether it ran with the shortcuts,
        // which change instruction counts. So if it is stopped now, try the other setting.
        if (!isRequested && outcome == LuaOutcome.Stopped && !IsMetered)
            outcome = RunLibrary(library, isRequested, VersionWithShortcutsToggled, out error);

        return outcome == LuaOutcome.Returned ? [.. _registered] : null;
    }

    public void Dispose()
    {
        _machine.Dispose();
        _redis.Dispose();
    }

    private LuaOutcome RunLibrary(int library, bool isRequested, int version, out string error)
    {
        LuaThread lua = _machine.Script;
        PushEntryPoint(_startLibrary, library, version);
        Begin(new ScriptRun(IsReadOnly: true, IsOverMaxMemory: false));

        // A library that is being restored must load however little memory is free now.
        if (!isRequested)
            _machine.MeasureBufferLimit = null;
        if (!isRequested && !IsMetered)
            SetRedisVersion(RedisVersion.Text); // a snapshot may carry a newer group version than the current one

        if (isRequested)
            _monitor.Begin(this, "", isFunction: true);
        LuaOutcome outcome = _machine.Run(1, SetupInstructions,
            isRequested ? _context.Budget.LowerScriptMemory(ScriptLimits.DefaultMemory) : ScriptLimits.DefaultMemory);
        _monitor.End();
        error = outcome switch
        {
            LuaOutcome.Returned => "",
            LuaOutcome.Failed => ScriptErrors.TextOf(lua),
            _ when IsOutOfMemory => "ERR not enough memory",
            _ => "ERR FUNCTION LOAD timeout",
        };
        _machine.Reset();
        return outcome;
    }

    /// <summary>
    /// Switches Lua's built-in libraries to the behavior of the given group version. Then pushes an entry function of
    /// Prelude.lua, and the compiled code as its argument.
    /// </summary>
    private void PushEntryPoint(int entryPoint, int code, int version)
    {
        if (!IsMetered)
            SwitchTo(version);
        LuaThread lua = _machine.Script;
        lua.PushReference(entryPoint);
        lua.PushReference(_math.IsPortable && _portableVariants.TryGetValue(code, out int variant) ? variant : code);

        // In an unmetered engine, code that a function compiles with loadstring gets the environment of EVAL scripts,
        // with the KEYS and ARGV of this node's last script. That is a flaw, but old log entries must run unchanged.
        _loadstringEnvironment = IsMetered && entryPoint != _startScript ? _functionEnvironment : _scriptEnvironment;
    }

    private void SwitchTo(int version)
    {
        bool hasShortcuts = version >= GroupVersion.ScriptShortcuts;

        // The shortcuts replace functions that the other two features set, so switch them off first and on last.
        if (_hasShortcuts && !hasShortcuts)
            _hasShortcuts = Switch(_toggleShortcuts, false);

        bool isPortable = version >= GroupVersion.PortableMath;
        if (_math.IsPortable != isPortable)
            _math.IsPortable = Switch(_switchPortableMath, isPortable);

        bool hasDetails = version >= GroupVersion.Redis88Details;

        // This option of cjson is one of the details, and also records whether they are on.
        if (_json.Options.SupportsArrayMetatable != hasDetails)
            _json.Options.SupportsArrayMetatable = Switch(_switchRedis88Details, hasDetails);

        if (hasShortcuts && !_hasShortcuts)
            _hasShortcuts = Switch(_toggleShortcuts, true);
    }

    /// <summary>Calls a prelude function that switches a feature on or off, and returns the new setting.</summary>
    private bool Switch(int function, bool isOn)
    {
        _machine.Script.PushReference(function);
        _machine.Script.Push(isOn);
        if (_machine.Run(1, SetupInstructions, long.MaxValue) != LuaOutcome.Returned)
            throw new NodeFaultException("The libraries of scripts could not be switched.");
        _machine.Reset();
        return isOn;
    }

    /// <summary>Calls a setup function that is on the stack below its arguments, and leaves its results.</summary>
    private void RunSetup(LuaThread lua, int arguments)
    {
        if (_machine.Run(arguments, SetupInstructions, long.MaxValue) != LuaOutcome.Returned)
            throw new NodeFaultException(Encoding.Latin1.GetString(lua.Bytes(-1)));
    }

    private void Begin(ScriptRun run)
    {
        if (!IsMetered)
            SetRedisVersion(RedisVersion.ForScripts(_context.Version));
        _machine.Begin();
        // Release 0.1.0 has no limit on result size, so a script in a log entry (IsApplying) is limited only from a
        // later group version on. A read runs on one node, and is limited in any version.
        _machine.LimitsResultLength = !_context.Step.IsApplying || _context.Version >= GroupVersion.ScriptResultLimit;
        _machine.MeasureBufferLimit = _measureBufferLimit;

        // The machine stops a script by yielding, or by raising errors where it cannot yield. Errors are safe only with
        // the xpcall of Shortcuts.lua. The prelude's xpcall would run the script's error handler without the count
        // hook, where it cannot be stopped.
        _machine.StopsByErrors = _hasShortcuts;
        _machine.ChargesActualWork = IsMetered && _context.Version >= GroupVersion.ActualWork;
        _registered.Clear();
        _registeredBytes = 0;
        _redis.Begin(run);
        _json.Begin();
        _math.Begin();
    }

    /// <summary>
    /// Sets the Redis version that scripts and libraries see in REDIS_VERSION. The version also decides whether they
    /// see two globals that Redis 7.0 lacks: "os" and "server". The latter is Valkey's alias for "redis".
    /// </summary>
    private void SetRedisVersion(string version)
    {
        if (_redisVersion == version)
            return;
        LuaThread lua = _machine.Main;
        foreach (int table in _versionTables)
        {
            lua.PushReference(table);
            lua.Push(version);
            lua.SetField(-2, "REDIS_VERSION"u8);
            lua.Push((double)RedisVersion.NumberOf(version));
            lua.SetField(-2, "REDIS_VERSION_NUM"u8);
            lua.Pop();
        }

        for (int i = 0; i < _globals.Length; i++)
        {
            if (i != InLibraryLoad)
                SetGlobal(lua, _globals[i], "os"u8, RedisVersion.IsPast70(version) ? _os : null);

            SetGlobal(lua, _globals[i], "server"u8, RedisVersion.IsPast70(version) ? _serverAliases[i] : null);
        }

        _redisVersion = version;
    }

    private static void SetGlobal(LuaThread lua, int globals, ReadOnlySpan<byte> name, int? value)
    {
        lua.PushReference(globals);
        if (value is { } kept)
            lua.PushReference(kept);
        else
            lua.PushNil();

        lua.SetField(-2, name);
        lua.Pop();
    }

    /// <summary>
    /// Runs the entry point that PushEntryPoint has pushed, and writes the reply. The given number of arguments is
    /// already on the stack, and the tables KEYS and ARGV are added to them.
    /// </summary>
    private void Execute(LuaThread lua, int arguments, string name, bool isFunction, ScriptRun run, CommandArgs args,
        int keys)
    {
        Begin(run);
        PushTable(lua, args, FirstKey, keys);
        PushTable(lua, args, FirstKey + keys, args.Count - FirstKey - keys);
        bool wasInTransaction = _context.Request.IsInTransaction;
        _context.Request.IsInTransaction = true; // as in MULTI, no command may block
        int database = _context.Keyspace.Number;

        // The limits come with the request. That on memory is lowered to what the group's heap can spare.
        ScriptLimits limits = _context.Request.ScriptLimitsIn(_context.Version);
        limits = limits with { Memory = _context.Budget.LowerScriptMemory(limits.Memory) };
        _monitor.Begin(this, name, isFunction);
        LuaOutcome outcome = _machine.Run(arguments + 2, limits.Instructions, limits.Memory); // with KEYS and ARGV
        _monitor.End();
        _context.Select(database); // SELECT in a script does not affect the caller
        _context.Request.IsInTransaction = wasInTransaction;
        _context.Request.HasLackedMemory |= (outcome == LuaOutcome.Stopped && IsOutOfMemory)
            || (outcome == LuaOutcome.Failed && _machine.HasRefusedResult);
        switch (outcome)
        {
            case LuaOutcome.Returned:
                WriteResult(lua);
                break;
            case LuaOutcome.Failed:
                WriteError(ScriptErrors.TextOf(lua), name, ScriptErrors.IsCounted(lua));
                break;
            case LuaOutcome.Stopped when IsOutOfMemory:
                long bytes = _machine.MemoryLimit;
                WriteError(
                    $"ERR Script stopped: not enough memory, it may use {bytes} bytes (script-max-memory).", name);
                break;
            case LuaOutcome.Stopped when _monitor.LastVerdict != ScriptVerdict.Continue:
                WriteError("ERR Script killed by user with SCRIPT KILL...", name);
                break;
            default:
                WriteError(
                    $"ERR Script stopped after {limits.Instructions} instructions (script-max-instructions).", name);
                break;
        }

        _machine.Reset();
    }

    private void WriteResult(LuaThread lua)
    {
        if (_context.Reply.IsMuted)
            return;
        lua.Top = Math.Min(lua.Top, 1); // keep the first result
        if (lua.Top == 0)
            lua.PushNil();
        new LuaToReply(lua, _context.Reply, _redis.Version, IsMetered).Write();
    }

    private void WriteError(string error, string name, bool isInErrorStatistics = false)
    {
        string location = LuaMachine.FindLocation(_machine.Script) is { } found
            ? $" script: {name}, on {found.Source}:{found.Line}." : $" script: {name}";

        // The error of a command that the script called is counted already. RepeatError does not count it again.
        if (isInErrorStatistics)
            _context.Reply.RepeatError(Encoding.Latin1.GetBytes(error + location));
        else
            _context.Reply.Error(error + location);
    }

    private static void PushTable(LuaThread lua, CommandArgs args, int first, int count)
    {
        lua.NewTable(count);
        for (int i = 0; i < count; i++)
        {
            lua.Push(args[first + i]);
            lua.SetRaw(-2, i + 1);
        }
    }

    private int? Compile(ReadOnlySpan<byte> code, string chunk, int environment, out string error)
    {
        int? compiled = CompileVariant(code, chunk, environment, isPortable: false, out error);
        if (compiled is { } original && code.Contains((byte)'^')
            && CompileVariant(code, chunk, environment, isPortable: true, out _) is { } portable)
        {
            _portableVariants.Add(original, portable);
        }

        return compiled;
    }

    private int? CompileVariant(
        ReadOnlySpan<byte> code, string chunk, int environment, bool isPortable, out string error)
    {
        LuaThread lua = _machine.Main;
        int top = lua.Top;
        if (!TryLoad(lua, Encoding.Latin1.GetString(code), chunk, "@" + chunk, environment, isPortable, out error))
        {
            lua.Top = top;
            if (IsMetered)
                _machine.Reset(); // nothing else collects the parser's garbage
            return null;
        }

        // Running the loaded chunk does not run the script yet, but returns it as a function (see _instantiate).
        int loaded = lua.CreateReference();
        LuaThread script = _machine.Script;
        script.PushReference(isPortable ? _instantiatePortable : _instantiate);
        script.PushReference(loaded);
        LuaOutcome outcome = _machine.Run(1, SetupInstructions, long.MaxValue);
        int? instantiated = outcome == LuaOutcome.Returned ? script.CreateReference() : null;
        error = instantiated is null ? "out of memory" : "";
        _machine.Reset();
        lua.Release(loaded);
        return instantiated;
    }

    /// <summary>
    /// Translates Lua 5.1 source and compiles it. Pushes the chunk on success, nothing on failure. The source is named
    /// by <c>chunk</c> in the translator's errors, and by <c>name</c> in Lua, where a leading '@' marks a file name.
    /// </summary>
    private bool TryLoad(LuaThread lua, string code, string chunk, string name, int environment,
        bool isPortable, out string error)
    {
        error = "";
        string translated;
        try
        {
            translated = Translator.Translate(code, chunk, isPortable, Version);
        }
        catch (LuaSyntaxException exception)
        {
            error = exception.Message;
            return false;
        }

        // A chunk takes its globals from the registry at load time.
        lua.PushReference(environment);
        lua.SetRaw(LuaApi.RegistryIndex, LuaApi.Globals);
        if (LuaMachine.Load(lua, Encoding.Latin1.GetBytes(translated), name))
            return true;
        error = Encoding.Latin1.GetString(lua.Bytes(-1));
        lua.Pop();
        return false;
    }

    private int LoadText(LuaThread lua)
    {
        if (IsMetered)
        {
            _machine.CheckResult((long)lua.Bytes(1).Length * MemoryPerSourceByte); // throws if that is too much
            _machine.Spend(ChunkCost + (long)lua.Bytes(1).Length * SourceByteCost + lua.Bytes(2).Length);
        }

        string code = Encoding.Latin1.GetString(LuaArguments.Text(lua, 1, "loadstring"));
        string name = Encoding.Latin1.GetString(LuaArguments.Text(lua, 2, "loadstring"));
        _machine.Charge(lua, code.Length); // unlike Spend, this also counts in a machine that is not metered
        _machine.IsCompiling = true; // the compiler's allocations are not metered
        string error;
        try
        {
            if (TryLoad(lua, code, ChunkNames.Format(name), name, _loadstringEnvironment, _math.IsPortable, out error))
                return 1;
        }
        finally
        {
            _machine.IsCompiling = false;
        }

        _machine.Spend(ChunkCost * 2); // a failure costs extra, for the exception that the translator throws
        lua.PushNil();
        lua.Push(error);
        return 2;
    }

    /// <summary>Called from Lua for redis.register_function, with the name, flags and description.</summary>
    private int Register(LuaThread lua)
    {
        _machine.Spend(RegistrationCost + lua.Bytes(1).Length + lua.Bytes(2).Length + lua.Bytes(3).Length);
        long textLength = (long)lua.Bytes(1).Length + lua.Bytes(3).Length;
        _registeredBytes += FunctionLibraries.EntryBytes + (sizeof(char) * textLength);
        if (_context.Version >= GroupVersion.ChargedResults)
            _machine.Reserve(_registeredBytes);
        string? description = lua.TypeOf(3) == LuaType.String ? Encoding.Latin1.GetString(lua.Bytes(3)) : null;
        ScriptHeader.ParseFlags(
            Encoding.Latin1.GetString(lua.Bytes(2)).Split(' ', StringSplitOptions.RemoveEmptyEntries),
            out ScriptFlags flags);
        _registered.Add(new RegisteredFunction(Encoding.Latin1.GetString(lua.Bytes(1)), flags, description));
        return 0;
    }

    /// <summary>Called from Lua to reword an error message of Lua 5.4 as Lua 5.1 would.</summary>
    private int FixMessage(LuaThread lua)
    {
        LuaLocation? location = LuaMachine.FindLocation(lua);
        ChargeLocation(location, lua.Bytes(1).Length);
        lua.Push(ScriptErrors.ToLua51Message(Encoding.Latin1.GetString(lua.Bytes(1)), location));
        return 1;
    }

    /// <summary>Charges for locating an error. The chunk name counts, since it may be a whole source text.</summary>
    private void ChargeLocation(LuaLocation? location, int messageLength) =>
        _machine.Spend(LocationCost + ((location?.Source.Length ?? 0) + (long)messageLength) / 2);

    /// <summary>
    /// Returns three values for error messages: the "chunk:line: " prefix of the calling script, whether the call used
    /// method syntax, and the name of the called function: "" if it has none, and "?" if no script has called it.
    /// </summary>
    private int Where(LuaThread lua)
    {
        LuaLocation? location = LuaMachine.FindCaller(lua);
        ChargeLocation(location, 0);
        lua.Push(location is { } found ? $"{found.ShortSource}:{found.Line}: " : "");
        lua.Push(location is { IsMethodCall: true });
        lua.Push(location is null ? "?" : location.Value.CalledName ?? "");
        return 3;
    }

    /// <summary>
    /// Wraps a C function in a closure. The address of a bare C function differs between processes, and would change
    /// the iteration order of a table that uses it as a key.
    /// </summary>
    private static int WrapInClosure(LuaThread lua)
    {
        lua.PushNil();
        LuaApi.lua_pushcclosure(lua.Handle, LuaApi.lua_tocfunction(lua.Handle, 1), 1);
        return 1;
    }

    /// <summary>
    /// Implements os.clock deterministically: the log entry's timestamp plus a time derived from the instruction count.
    /// </summary>
    private int Clock(LuaThread lua)
    {
        const double InstructionsPerSecond = 1e8;
        lua.Push(_context.Step.LeaderClockNow / 1000.0 + _machine.InstructionsUsed / InstructionsPerSecond);
        return 1;
    }

    private int ChargeInstructions(LuaThread lua)
    {
        _machine.Charge(lua, IsMetered ? Math.Max((long)lua.Number(1), 0) : (long)lua.Number(1));
        return 0;
    }

    /// <summary>Pushes the table of C# functions that the prelude receives as its argument "raw".</summary>
    private void PushHostFunctions(LuaThread lua)
    {
        lua.NewTable();
        AddFunctions(lua, [.. new StringLibrary(_machine).Functions, .. _math.Functions, .. _redis.Functions,
            ("load", LoadText), ("registered", Register), ("fix", FixMessage), ("where", Where),
            ("spend", ChargeInstructions), ("clock", Clock), ("box", WrapInClosure)]);
        AddTable(lua, "struct"u8, new StructLibrary(_machine, _math).Functions);
        lua.Pop();
        AddTable(lua, "cmsgpack"u8, new MessagePackLibrary(_machine, _math).Functions);
        SetText(lua, "_NAME"u8, "cmsgpack"u8);
        SetText(lua, "_VERSION"u8, "lua-cmsgpack 0.4.0"u8);
        SetText(lua, "_COPYRIGHT"u8, "Copyright (C) 2012, Salvatore Sanfilippo"u8);
        SetText(lua, "_DESCRIPTION"u8, "MessagePack C implementation for Lua"u8);
        lua.Pop();
        AddTable(lua, "cjson"u8, _json.Functions);
        SetText(lua, "_NAME"u8, "cjson"u8);
        SetText(lua, "_VERSION"u8, "2.1.0"u8);
        lua.PushPointer(0);
        lua.SetField(-2, "null"u8);
        lua.Pop();
    }

    /// <summary>Runs Metered.lua, which returns a function for CompleteMetered to call after the prelude.</summary>
    private int PrepareMetered(LuaThread lua)
    {
        if (!LuaMachine.Load(lua, Prelude.Metered, LuaMachine.PreludeChunk))
            throw new NodeFaultException(Encoding.Latin1.GetString(lua.Bytes(-1)));
        lua.NewTable();
        AddFunctions(lua, [.. new StringLibrary(_machine).Functions,
            ("spend", ChargeInstructions), ("adopt", _machine.MeterCoroutine)]);
        RunSetup(lua, arguments: 1);
        return lua.CreateReference();
    }

    private void CompleteMetered(LuaThread lua, int complete)
    {
        lua.PushReference(complete);
        lua.PushReference(_globals[InScript]);
        lua.PushReference(_globals[InFunction]);
        lua.PushReference(_instantiatePortable);
        lua.NewTable();
        AddFunctions(lua, new StringLibrary(_machine).Functions.Where(row => row.Name is "match_at"), isDirect: true);
        RunSetup(lua, arguments: 4);
        _machine.TakeOperators(lua); // pops the functions for '%' and '^', whose instructions are charged less

        // This comes last, because objects that are created after a switch have no fixed addresses.
        SwitchTo(GroupVersion.ScriptCosts);
        SetRedisVersion(RedisVersion.ForScripts(GroupVersion.ScriptCosts));
    }

    /// <summary>Runs Shortcuts.lua, and returns the reference of the function that switches them on or off.</summary>
    private int PrepareShortcuts(LuaThread lua)
    {
        if (!LuaMachine.Load(lua, Prelude.Shortcuts, LuaMachine.PreludeChunk))
            throw new NodeFaultException(Encoding.Latin1.GetString(lua.Bytes(-1)));
        lua.NewTable(); // argument 1: the functions of the libraries
        AddDirect("redis.", _redis.Functions);
        AddDirect("cjson.", _json.Functions);
        AddDirect("cmsgpack.", new MessagePackLibrary(_machine, _math).Functions);
        AddDirect("struct.", new StructLibrary(_machine, _math).Functions);
        AddDirect("string.", new StringLibrary(_machine).Functions.Where(row => row.Name is "find" or "match"));
        lua.NewTable(); // argument 2: the shortcuts
        Shortcuts shortcuts = new(_machine);
        AddDirect("", IsMetered ? [.. shortcuts.Functions, .. shortcuts.MeteredFunctions] : shortcuts.Functions);
        lua.NewTable(); // argument 3: helpers
        AddFunctions(lua,
            [("fix", FixMessage), ("caught", shortcuts.Caught), ("charge_coroutine", shortcuts.ChargeCoroutine)]);
        lua.PushReference(_globals[InScript]);
        lua.PushReference(_globals[InFunction]);
        RunSetup(lua, arguments: 5);
        _machine.ErrorMetatable = lua.CreateReference();
        return lua.CreateReference();

        void AddDirect(string prefix, IEnumerable<(string Name, LuaFunction Function)> functions) =>
            AddFunctions(lua, functions.Select(row => (prefix + row.Name, row.Function)), isDirect: true);
    }

    /// <summary>Adds a table of functions to the table on top of the stack, and pushes the new table.</summary>
    private void AddTable(LuaThread lua, ReadOnlySpan<byte> name,
        IEnumerable<(string Name, LuaFunction Function)> functions)
    {
        lua.NewTable();
        AddFunctions(lua, functions);
        lua.PushCopy(-1);
        lua.SetField(-3, name);
    }

    // Adds functions to the table on top of the stack. A "direct" function raises its Lua errors itself; any other
    // needs a wrapper in Lua.
    private void AddFunctions(
        LuaThread lua, IEnumerable<(string Name, LuaFunction Function)> functions, bool isDirect = false)
    {
        foreach ((string name, LuaFunction function) in functions)
        {
            _machine.PushFunction(lua, function, isDirect);
            lua.SetField(-2, Encoding.ASCII.GetBytes(name));
        }
    }

    private static void SetText(LuaThread lua, ReadOnlySpan<byte> name, ReadOnlySpan<byte> text)
    {
        lua.Push(text);
        lua.SetField(-2, name);
    }
}
