using System.Text;
using Redis.Server.Data;
using Redis.Server.Protocol;
using Redis.Server.Scripting.Language;
using Redis.Server.Scripting.Libraries;
using Redis.Server.Scripting.Lua;

namespace Redis.Server.Scripting;

/// <summary>
/// The node's Lua: one state, used on the application's turn only. It compiles and runs; <see cref="ScriptCache"/> and
/// <see cref="FunctionLibraries"/> keep the scripts and functions.
/// </summary>
internal sealed class ScriptEngine : IDisposable
{
    private const string ScriptChunk = "user_script";
    private const string FunctionChunk = "user_function";

    // Compiling and loading a library does not count for the client's limit.
    private const long SetupInstructions = 100_000_000;

    private readonly CommandContext _context;
    private readonly ScriptWatch _watch;
    private readonly LuaMachine _machine = new();
    private readonly RedisLibrary _redis;
    private readonly JsonLibrary _json;
    private readonly MathLibrary _math;
    private readonly int _scriptEnvironment;
    private readonly int _functionEnvironment;
    private readonly int _startScript;
    private readonly int _startLibrary;
    private readonly int _startFunction;
    private readonly int _startPart;
    private readonly int _make;
    private readonly int _makePortable;
    private readonly int _usePortable;
    private readonly int _useDetails;
    private readonly int[] _versionTables;
    private readonly int[] _globals;
    private readonly int[] _servers;
    private readonly int _os;
    private string _version = "";
    private readonly List<RegisteredFunction> _registered = [];

    // Code with '^' is compiled twice, because it may run before and after the group version rises.
    private readonly Dictionary<int, int> _portableVariants = [];

    public ScriptEngine(CommandContext context, ScriptWatch watch, Action<int, string> log)
    {
        _context = context;
        _watch = watch;
        _machine.Interrupted = watch.GoesOn;
        _machine.Paused = watch.HasLeave;
        _redis = new RedisLibrary(_machine, context, log);
        _json = new JsonLibrary(_machine);
        _math = new MathLibrary(() => context.Random);
        foreach (string library in new[] { "base", "string", "table", "math", "coroutine" })
            _machine.OpenLibrary(library);
        LuaThread lua = _machine.Script;
        if (!LuaMachine.Load(lua, Prelude.Text, LuaMachine.PreludeChunk))
            throw new NodeFaultException(Encoding.Latin1.GetString(lua.Bytes(-1)));
        PushRaw(lua);
        lua.PushPointer(_machine.FailureMark);
        if (_machine.Run(2, SetupInstructions, long.MaxValue) != LuaOutcome.Returned)
            throw new NodeFaultException(Encoding.Latin1.GetString(lua.Bytes(-1)));
        int prepareDetails = lua.Keep();
        int preparePortable = lua.Keep();
        _servers = [lua.Keep(), lua.Keep(), lua.Keep()];
        int libraryGlobals = lua.Keep();
        _versionTables = [lua.Keep(), lua.Keep(), lua.Keep()];
        _globals = [libraryGlobals, lua.Keep(), lua.Keep()];
        _os = lua.Keep();
        _make = lua.Keep();
        _startPart = lua.Keep();
        _startFunction = lua.Keep();
        _startLibrary = lua.Keep();
        _startScript = lua.Keep();
        _functionEnvironment = lua.Keep();
        _scriptEnvironment = lua.Keep();

        // After all other objects, whose addresses must stay those of the release before (see ObjectSpace).
        lua.PushKept(preparePortable);
        lua.NewTable();
        Add(lua, MathLibrary.PortableFunctions);
        if (_machine.Run(1, SetupInstructions, long.MaxValue) != LuaOutcome.Returned)
            throw new NodeFaultException(Encoding.Latin1.GetString(lua.Bytes(-1)));
        _makePortable = lua.Keep();
        _usePortable = lua.Keep();
        lua.PushKept(prepareDetails);
        _machine.PushFunction(lua, _json.DecodeArrayWithMetatable);
        if (_machine.Run(1, SetupInstructions, long.MaxValue) != LuaOutcome.Returned)
            throw new NodeFaultException(Encoding.Latin1.GetString(lua.Bytes(-1)));
        _json.Options.ArrayMetatable = lua.Keep();
        _useDetails = lua.Keep();
        _machine.Reset();
        _machine.Settle();
    }

    /// <summary>Whether the script that runs has called a command that writes.</summary>
    public bool HasWritten => _redis.Run.HasWritten;

    /// <summary>Whether it holds more memory, on this node, than it may.</summary>
    public bool IsOverMemory => _machine.IsOverMemory;

    /// <summary>Bytes that Lua's objects take.</summary>
    public long UsedMemory => _machine.UsedMemory;

    /// <summary>
    /// Compiles EVAL's script; the reference is for <see cref="RunScript"/>. Null: the error is Lua's.
    /// </summary>
    public int? CompileScript(ReadOnlySpan<byte> code, out string error) =>
        Compile(code, ScriptChunk, _scriptEnvironment, out error);

    /// <summary>
    /// Compiles a library's code; the reference is for <see cref="LoadLibrary"/> and <see cref="RunFunction"/>.
    /// </summary>
    public int? CompileLibrary(ReadOnlySpan<byte> code, out string error) =>
        Compile(code, FunctionChunk, _functionEnvironment, out error);

    public void Release(int reference)
    {
        _machine.Main.Release(reference);
        if (_portableVariants.Remove(reference, out int variant))
            _machine.Main.Release(variant);
    }

    /// <summary>Runs a script and writes its reply.</summary>
    /// <param name="reference">The compiled script.</param>
    /// <param name="name">Its SHA-1, for errors.</param>
    /// <param name="run">What it may do.</param>
    /// <param name="args">EVAL's arguments.</param>
    /// <param name="keys">How many of them, from the fourth on, are keys.</param>
    public void RunScript(int reference, string name, ScriptRun run, CommandArgs args, int keys)
    {
        LuaThread lua = _machine.Script;
        PushEntrance(_startScript, reference);
        Execute(lua, 1, name, isFunction: false, run, args, keys);
    }

    /// <summary>Runs a function of a library and writes its reply.</summary>
    /// <param name="library">The compiled code.</param>
    /// <param name="isPart">Whether that is what this function needs of it.</param>
    /// <param name="name">The function.</param>
    /// <param name="run">What it may do.</param>
    /// <param name="args">FCALL's arguments.</param>
    /// <param name="keys">How many of them, from the fourth on, are keys.</param>
    public void RunFunction(int library, bool isPart, string name, ScriptRun run, CommandArgs args, int keys)
    {
        LuaThread lua = _machine.Script;
        _registered.Clear();
        PushEntrance(isPart ? _startPart : _startFunction, library);
        lua.Push(name);
        Execute(lua, 2, name, isFunction: true, run, args, keys);
    }

    /// <summary>Runs a library's code, which registers its functions. Null after an error.</summary>
    /// <param name="library">The compiled code.</param>
    /// <param name="isRequested">False: it comes from a snapshot and was loaded before, so it has leave to.</param>
    /// <param name="error">Why not.</param>
    public IReadOnlyList<RegisteredFunction>? LoadLibrary(int library, bool isRequested, out string error)
    {
        LuaThread lua = _machine.Script;
        _registered.Clear();
        PushEntrance(_startLibrary, library);
        Begin(new ScriptRun(IsReadOnly: true, RefusesOom: false));
        if (!isRequested)
            TellVersion(RedisVersion.Text); // a file may know more than the group, whose version it brings

        if (isRequested)
            _watch.Begin(this, "", isFunction: true);
        LuaOutcome outcome = _machine.Run(1, SetupInstructions, ScriptLimits.DefaultMemory);
        _watch.End();
        error = outcome switch
        {
            LuaOutcome.Returned => "",
            LuaOutcome.Failed => ErrorText(lua),
            _ when _watch.Ended == ScriptVerdict.OutOfMemory => "ERR not enough memory",
            _ => "ERR FUNCTION LOAD timeout",
        };
        _machine.Reset();
        return outcome == LuaOutcome.Returned ? [.. _registered] : null;
    }

    public void Dispose()
    {
        _machine.Dispose();
        _redis.Dispose();
    }

    /// <summary>Selects the libraries of the group version, and pushes a prelude function and compiled code.</summary>
    private void PushEntrance(int entrance, int code)
    {
        LuaThread lua = _machine.Script;
        bool isPortable = _context.Version >= GroupVersion.PortableMath;
        if (_math.IsPortable != isPortable)
            _math.IsPortable = Switch(_usePortable, isPortable);

        bool hasDetails = _context.Version >= GroupVersion.Redis88Details;
        if (_json.Options.KnowsMarkedArrays != hasDetails)
            _json.Options.KnowsMarkedArrays = Switch(_useDetails, hasDetails);

        lua.PushKept(entrance);
        lua.PushKept(isPortable ? _portableVariants.GetValueOrDefault(code, code) : code);
    }

    private bool Switch(int function, bool isOn)
    {
        _machine.Script.PushKept(function);
        _machine.Script.Push(isOn);
        if (_machine.Run(1, SetupInstructions, long.MaxValue) != LuaOutcome.Returned)
            throw new NodeFaultException("The libraries of scripts could not be switched.");
        _machine.Reset();
        return isOn;
    }

    private void Begin(ScriptRun run)
    {
        TellVersion(RedisVersion.InScripts(_context.Version));
        _machine.Begin();
        // members of release 0.1.0 have no such limit
        _machine.BoundsResults = !_context.IsApplying || _context.Version >= GroupVersion.Streams;
        _redis.Begin(run);
        _json.Begin();
        _math.Begin();
    }

    /// <summary>
    /// REDIS_VERSION, wherever scripts and libraries find it, and what Redis 7.0 has not: os, and the name server that
    /// Valkey gives to redis.
    /// </summary>
    private void TellVersion(string version)
    {
        if (_version == version)
            return;
        LuaThread lua = _machine.Main;
        foreach (int table in _versionTables)
        {
            lua.PushKept(table);
            lua.Push(version);
            lua.SetField(-2, "REDIS_VERSION"u8);
            lua.Push((double)RedisVersion.NumberOf(version));
            lua.SetField(-2, "REDIS_VERSION_NUM"u8);
            lua.Pop();
        }

        for (int i = 0; i < _globals.Length; i++)
        {
            if (i > 0) // libraries have no os while they load
                SetGlobal(lua, _globals[i], "os"u8, RedisVersion.IsPast70(version) ? _os : null);

            SetGlobal(lua, _globals[i], "server"u8, RedisVersion.IsPast70(version) ? _servers[i] : null);
        }

        _version = version;
    }

    private static void SetGlobal(LuaThread lua, int globals, ReadOnlySpan<byte> name, int? value)
    {
        lua.PushKept(globals);
        if (value is { } kept)
            lua.PushKept(kept);
        else
            lua.PushNil();

        lua.SetField(-2, name);
        lua.Pop();
    }

    private void Execute(LuaThread lua, int arguments, string name, bool isFunction, ScriptRun run, CommandArgs args,
        int keys)
    {
        Begin(run);
        PushTable(lua, args, 3, keys);
        PushTable(lua, args, 3 + keys, args.Count - 3 - keys);
        bool wasInTransaction = _context.IsInTransaction;
        _context.IsInTransaction = true;
        int database = _context.Keyspace.Number;
        ScriptLimits limits = _context.ScriptLimits;
        _watch.Begin(this, name, isFunction);
        LuaOutcome outcome = _machine.Run(arguments + 2, limits.Instructions, limits.Memory);
        _watch.End();
        _context.Select(database); // SELECT in a script counts for the script only
        _context.IsInTransaction = wasInTransaction;
        switch (outcome)
        {
            case LuaOutcome.Returned:
                Answer(lua);
                break;
            case LuaOutcome.Failed:
                Fail(ErrorText(lua), name, IsCounted(lua));
                break;
            case LuaOutcome.Stopped when _watch.Ended == ScriptVerdict.OutOfMemory:
                Fail($"ERR Script stopped: not enough memory, it may use {limits.Memory} bytes (script-max-memory).", name);
                break;
            case LuaOutcome.Stopped when _watch.Ended != ScriptVerdict.GoOn:
                Fail("ERR Script killed by user with SCRIPT KILL...", name);
                break;
            default:
                Fail($"ERR Script stopped after {limits.Instructions} instructions (script-max-instructions).", name);
                break;
        }

        _machine.Reset();
    }

    private void Answer(LuaThread lua)
    {
        if (_context.Reply.IsMuted)
            return;
        lua.Top = Math.Min(lua.Top, 1);
        if (lua.Top == 0)
            lua.PushNil();
        new LuaToReply(lua, _context.Reply, _redis.Version).Write();
    }

    private void Fail(string error, string name, bool isCounted = false)
    {
        string place = LuaMachine.FindPlace(_machine.Script) is { } found
            ? $" script: {name}, on {found.Source}:{found.Line}." : $" script: {name}";
        if (isCounted)
            _context.Reply.RepeatError(Encoding.Latin1.GetBytes(error + place));
        else
            _context.Reply.Error(error + place);
    }

    /// <summary>
    /// Whether the error on top comes from a command that the script called, and so has been counted.
    /// </summary>
    private static bool IsCounted(LuaThread lua)
    {
        if (lua.TypeOf(-1) != LuaType.Table)
            return false;
        bool isCounted = lua.GetField(-1, "ignore_error_stats_update"u8) == LuaType.Boolean && lua.IsTrue(-1);
        lua.Pop();
        return isCounted;
    }

    /// <summary>The error on top: the err field of a table, or ERR and the text.</summary>
    private static string ErrorText(LuaThread lua)
    {
        if (lua.TypeOf(-1) == LuaType.Table)
        {
            bool hasText = lua.GetField(-1, "err"u8) == LuaType.String;
            string text = hasText ? Encoding.Latin1.GetString(LuaToReply.BeforeZero(lua.Bytes(-1)))
                : "ERR unknown error";
            lua.Pop();
            return text;
        }

        return "ERR " + lua.TypeOf(-1) switch
        {
            LuaType.String => ScriptErrors.InLua51(Encoding.Latin1.GetString(lua.Bytes(-1)), LuaMachine.FindPlace(lua)),
            LuaType.Number => LuaNumbers.Format(lua.Number(-1), 14),
            LuaType.Boolean => lua.IsTrue(-1) ? "true" : "false",
            _ => lua.TypeName(-1),
        };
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
        int? compiled = Compile(code, chunk, environment, isPortable: false, out error);
        if (compiled is { } plain && code.Contains((byte)'^')
            && Compile(code, chunk, environment, isPortable: true, out _) is { } portable)
        {
            _portableVariants.Add(plain, portable);
        }

        return compiled;
    }

    private int? Compile(ReadOnlySpan<byte> code, string chunk, int environment, bool isPortable, out string error)
    {
        LuaThread lua = _machine.Main;
        int top = lua.Top;
        if (!TryLoad(lua, Encoding.Latin1.GetString(code), chunk, "@" + chunk, environment, isPortable, out error))
        {
            lua.Top = top;
            return null;
        }

        int loaded = lua.Keep();
        LuaThread script = _machine.Script;
        script.PushKept(isPortable ? _makePortable : _make);
        script.PushKept(loaded);
        LuaOutcome outcome = _machine.Run(1, SetupInstructions, long.MaxValue);
        int? made = outcome == LuaOutcome.Returned ? script.Keep() : null;
        error = made is null ? "out of memory" : "";
        _machine.Reset();
        lua.Release(loaded);
        return made;
    }

    /// <summary>Translates and loads: pushes the chunk, or nothing.</summary>
    private static bool TryLoad(LuaThread lua, string code, string chunk, string name, int environment,
        bool isPortable, out string error)
    {
        error = "";
        string translated;
        try
        {
            translated = Translator.Translate(code, chunk, isPortable);
        }
        catch (LuaSyntaxException exception)
        {
            error = exception.Message;
            return false;
        }

        // A chunk's globals are the table that stands in the registry when it is loaded.
        lua.PushKept(environment);
        lua.SetRaw(LuaApi.RegistryIndex, 2);
        if (LuaMachine.Load(lua, Encoding.Latin1.GetBytes(translated), name))
            return true;
        error = Encoding.Latin1.GetString(lua.Bytes(-1));
        lua.Pop();
        return false;
    }

    /// <summary>loadstring and load</summary>
    private int LoadText(LuaThread lua)
    {
        string code = Encoding.Latin1.GetString(LuaArguments.Text(lua, 1, "loadstring"));
        string name = Encoding.Latin1.GetString(LuaArguments.Text(lua, 2, "loadstring"));
        _machine.Spend(lua, code.Length);
        if (TryLoad(lua, code, ChunkNames.Shown(name), name, _scriptEnvironment, _math.IsPortable, out string error))
            return 1;
        lua.PushNil();
        lua.Push(error);
        return 2;
    }

    private int Register(LuaThread lua)
    {
        string? description = lua.TypeOf(3) == LuaType.String ? Encoding.Latin1.GetString(lua.Bytes(3)) : null;
        ScriptHeader.TryFlags(Encoding.Latin1.GetString(lua.Bytes(2)).Split(' ', StringSplitOptions.RemoveEmptyEntries),
            out ScriptFlags flags);
        _registered.Add(new RegisteredFunction(Encoding.Latin1.GetString(lua.Bytes(1)), flags, description));
        return 0;
    }

    private static int FixMessage(LuaThread lua)
    {
        lua.Push(ScriptErrors.InLua51(Encoding.Latin1.GetString(lua.Bytes(1)), LuaMachine.FindPlace(lua)));
        return 1;
    }

    /// <summary>
    /// The place in the script for the beginning of a message, whether the call was one of a method, and by which name
    /// ("" if that is not known).
    /// </summary>
    private static int Where(LuaThread lua)
    {
        LuaPlace? place = LuaMachine.FindCaller(lua);
        lua.Push(place is { } found ? $"{found.Shown}:{found.Line}: " : "");
        lua.Push(place is { IsMethodCall: true });
        lua.Push(place is null ? "?" : place.Value.CalledName ?? "");
        return 3;
    }

    /// <summary>
    /// Wraps a native function in an object: its address differs from process to process, and would decide the order of
    /// a table in which it is a key.
    /// </summary>
    private static int Box(LuaThread lua)
    {
        lua.PushNil();
        LuaApi.lua_pushcclosure(lua.Handle, LuaApi.lua_tocfunction(lua.Handle, 1), 1);
        return 1;
    }

    /// <summary>
    /// os.clock: the entry's time, and seconds that grow with the script's work, so that every node reads the same.
    /// </summary>
    private int Clock(LuaThread lua)
    {
        const double InstructionsPerSecond = 1e8;
        lua.Push(_context.TimeOfDay / 1000.0 + _machine.Spent / InstructionsPerSecond);
        return 1;
    }

    private int Spend(LuaThread lua)
    {
        _machine.Spend(lua, (long)lua.Number(1));
        return 0;
    }

    /// <summary>The table "raw" of the prelude.</summary>
    private void PushRaw(LuaThread lua)
    {
        lua.NewTable();
        Add(lua, [.. new StringLibrary(_machine).Functions, .. _math.Functions, .. _redis.Functions, ("load", LoadText),
            ("registered", Register), ("fix", FixMessage), ("where", Where), ("spend", Spend), ("clock", Clock),
            ("box", Box)]);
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

    /// <summary>Adds a table to the one on top and pushes it.</summary>
    private void AddTable(LuaThread lua, ReadOnlySpan<byte> name,
        IEnumerable<(string Name, LuaFunction Function)> functions)
    {
        lua.NewTable();
        Add(lua, functions);
        lua.PushCopy(-1);
        lua.SetField(-3, name);
    }

    private void Add(LuaThread lua, IEnumerable<(string Name, LuaFunction Function)> functions)
    {
        foreach ((string name, LuaFunction function) in functions)
        {
            _machine.PushFunction(lua, function);
            lua.SetField(-2, Encoding.ASCII.GetBytes(name));
        }
    }

    private static void SetText(LuaThread lua, ReadOnlySpan<byte> name, ReadOnlySpan<byte> text)
    {
        lua.Push(text);
        lua.SetField(-2, name);
    }
}
