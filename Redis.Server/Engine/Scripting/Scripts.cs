using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Scripting.Language;

namespace Redis.Server.Engine.Scripting;

/// <summary>Writes the reply to a node-local command, which reports on the node and not on the data.</summary>
internal delegate void NodeLocalHandler(CommandArgs args, RespWriter reply);

/// <summary>The scripting state of a node: script cache, function libraries, Lua engine and script monitor.</summary>
internal sealed class Scripts : IDisposable
{
    private ScriptEngine? _engine;
    private CompiledScripts _compiled = new();

    public Scripts(CommandContext context)
    {
        Context = context;
        Monitor = new ScriptMonitor(context);
        Cache = new ScriptCache(Release);
        Libraries = new FunctionLibraries(this);
    }

    /// <summary>Receives the level (0 to 3) and message of each redis.log call.</summary>
    public Action<int, string> Log { get; set; } = (_, _) => { };

    /// <summary>Returns the handler of a node-local command, or null if scripts may not call the command.</summary>
    public Func<Command, NodeLocalHandler?> NodeLocalHandlers { get; set; } = static _ => null;

    public ScriptCache Cache { get; }

    public ScriptMonitor Monitor { get; }

    public FunctionLibraries Libraries { get; }

    /// <summary>The memory use of script and library sources, which counts toward used_memory. Thread-safe.</summary>
    public long Bytes => Cache.Bytes + Libraries.Bytes;

    /// <summary>The size of the Lua heap, including compiled scripts; 0 before the first script. Thread-safe.</summary>
    public long EngineBytes => Volatile.Read(ref _engine)?.UsedMemory ?? 0;

    public CommandContext Context { get; }

    public static Scripts Of(CommandContext context) => context.State.Parts.Get(static owner => new Scripts(owner));

    /// <summary>
    /// Returns the Lua engine, after creating or replacing it to suit the group version. A new engine invalidates
    /// all references to compiled code, so call this before reading one.
    /// </summary>
    public ScriptEngine EnsureEngine()
    {
        int version = ScriptEngine.Versions[ScriptEngine.Versions.LastIndexOfAnyInRange(0, Context.Version)];
        if (_engine?.Version == version)
            return _engine;

        ScriptEngine? old = _engine;
        Volatile.Write(ref _engine, CreateEngine(version));
        _compiled = new CompiledScripts();
        Cache.ForgetCompiled();
        Libraries.ForgetCompiled();
        old?.Dispose();
        return _engine;
    }

    /// <summary>
    /// Compiles the script if necessary, and sets its IsInferredReadOnly. Returns its Lua registry reference, or null
    /// on error. This may free the compiled code of other scripts, which are compiled again on their next call.
    /// </summary>
    public int? Compile(CachedScript script, out string error)
    {
        error = "";
        ScriptEngine engine = EnsureEngine();
        if (script.Compiled is not null)
            return script.Compiled;

        ReadOnlySpan<byte> code = script.Body.AsSpan(script.Header.CodeStart);
        script.Compiled = engine.CompileScript(code, out error);
        script.IsInferredReadOnly = script.Compiled is not null && CallsOnlyReads(code);

        // An unmetered engine keeps all code, because there Lua's addresses can affect a script's result.
        if (script.Compiled is not null && engine.IsMetered)
        {
            _compiled.Add(script);
            ReleaseExcessCode();
        }

        return script.Compiled;
    }

    /// <summary>Creates a separate engine, which the caller must dispose. The current one stays in use.</summary>
    public ScriptEngine CreateEngine(int version) => new(Context, Monitor, (level, text) => Log(level, text), version);

    /// <summary>Frees compiled code, which belongs to the current engine even if the version has changed.</summary>
    public void Release(int compiled)
    {
        _compiled.Remove(compiled);
        _engine!.Release(compiled);
    }

    public void Dispose() => _engine?.Dispose();

    /// <summary>Keeps the scripts' code within a share of a member's memory, by freeing the oldest.</summary>
    private void ReleaseExcessCode()
    {
        while (_compiled.FindExcess(Context.Budget.Members.Effective) is { } excess)
            Release(excess);
    }

    private bool CallsOnlyReads(ReadOnlySpan<byte> code) =>
        CalledCommands.Analyze(Encoding.Latin1.GetString(code)) is { } called && called.All(IsRead);

    // Whether a script that calls this command can still run as a read, without a log entry. The command must not
    // write, and scripts must be allowed to call it. It must either be a data command (one with a Handler), or a
    // non-blocking command that needs no data, such as TIME.
    private bool IsRead(string name)
    {
        Command? command = Context.Table.Find(Encoding.Latin1.GetBytes(name));
        if (command is not { Subcommands.Count: 0, MayWrite: false, EntersLog: false })
            return false;
        if (command.Has(CommandFlags.NoScript))
            return false;
        return command.Handler is not null || (KeylessCommands.Has(command) && !command.Has(CommandFlags.Blocking));
    }
}
