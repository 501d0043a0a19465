using System.Runtime.CompilerServices;
using System.Text;
using Redis.Server.Engine.Scripting.Language;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Decides from a script's source whether it may remove data, so that its reply could be the only copy. In doubt it
/// may. A script that only counts or adds need not hold its client at a node that is cut off. Thread-safe.
/// </summary>
internal static class ScriptPops
{
    // The analysis runs on a network thread.
    private const int MaxAnalyzedBytes = 64 * 1024;

    // By the source of a cached script or library, with which an entry ends.
    private static readonly ConditionalWeakTable<byte[], StrongBox<bool>> Verdicts = [];

    /// <summary>For a call of EVAL, EVALSHA or FCALL. A function is judged by its whole library.</summary>
    public static bool MayPop(CommandContext engine, Command command, in CommandArgs args)
    {
        Scripts scripts = Scripts.Of(engine);
        bool hasSource = command.Has(CommandTraits.TakesScriptSource);
        byte[]? stored = hasSource ? scripts.Cache.FindBySource(args[1])?.Body
            : command.Has(CommandTraits.TakesScriptDigest) ? scripts.Cache.Find(args[1])?.Body
            : scripts.Libraries.FindFunction(args[1])?.Library.Code;
        if (stored is null)
            return !hasSource || MayPop(engine.Table, args[1]);

        if (!Verdicts.TryGetValue(stored, out StrongBox<bool>? verdict))
        {
            verdict = new StrongBox<bool>(MayPop(engine.Table, stored));
            Verdicts.AddOrUpdate(stored, verdict);
        }

        return verdict.Value;
    }

    public static bool MayPop(CommandTable table, ReadOnlySpan<byte> source)
    {
        if (source.Length > MaxAnalyzedBytes)
            return true;

        int codeStart = source.StartsWith("#!"u8) ? Math.Max(source.IndexOf((byte)'\n'), 0) : 0;
        string code = Encoding.Latin1.GetString(source[codeStart..]);
        try
        {
            bool mayGet = code.Contains("get", StringComparison.OrdinalIgnoreCase);
            return CalledCommands.Analyze(code) is not { } called
                || called.Any(name => MayRemove(table.Find(Encoding.Latin1.GetBytes(name)), mayGet));
        }
        catch (LuaSyntaxException)
        {
            return false; // it will not run
        }
    }

    private static bool MayRemove(Command? command, bool mayGet) => command switch
    {
        null or { Subcommands.Count: > 0 } => true,
        { Name: "set" } => mayGet, // it replaces a value, which matters only if the script has fetched that
        _ => command.PopsIf is not null || command.Keys.Any(static key => (key.Flags & KeyFlags.Delete) != 0),
    };
}
