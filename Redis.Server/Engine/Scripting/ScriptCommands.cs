using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Scripting;

/// <summary>Implements EVAL, EVALSHA, their read-only variants and the SCRIPT subcommands.</summary>
/// <remarks>
/// The script cache is replicated, so only a log entry (<c>IsApplying</c>) may change it. A read that needs such a
/// change requests a write-back, which means that it runs again as an entry. Only its first run on the leader may do so
/// (<c>MayWriteBack</c>). Any other read leaves the cache unchanged.
/// </remarks>
internal static class ScriptCommands
{
    private const KeyFlags ReadWrite = KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update;
    private const KeyFlags ReadOnly = KeyFlags.ReadOnly | KeyFlags.Access;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new ScriptCommand("eval", CommandFlags.Logged | CommandFlags.MayReplicate, Eval,
            isDeclaredRead: static (scripts, args) =>
                ScriptHeader.HasShebang(args[1]) && HasNoWritesFlag(scripts.Cache.FindBySource(args[1])),
            ReadWrite)
        {
            Traits = CommandTraits.TakesScriptSource,
            IsInferredRead = static (scripts, args) =>
                scripts.Cache.FindBySource(args[1]) is { IsInferredReadOnly: true },
        },
        // Even EVAL_RO is a read only once its script is cached. Its first run is logged, so every replica caches it.
        new ScriptCommand("eval_ro", CommandFlags.ReadOnly, EvalReadOnly,
            isDeclaredRead: static (scripts, args) => scripts.Cache.FindBySource(args[1]) is not null, ReadOnly),
        new ScriptCommand("evalsha", CommandFlags.Logged | CommandFlags.MayReplicate, EvalSha,
            isDeclaredRead: static (scripts, args) => HasNoWritesFlag(scripts.Cache.Find(args[1])), ReadWrite)
        {
            Traits = CommandTraits.TakesScriptDigest,
            IsInferredRead = static (scripts, args) => scripts.Cache.Find(args[1]) is { IsInferredReadOnly: true },
        },
        new ScriptCommand("evalsha_ro", CommandFlags.ReadOnly, EvalShaReadOnly,
            isDeclaredRead: static (_, _) => true, ReadOnly),
        new("script", -2, CommandFlags.None, AclCategories.None,
        [
            new("debug", 3, CommandFlags.NoScript, AclCategories.Scripting, Debug),
            new("exists", -3, CommandFlags.NoScript, AclCategories.Scripting, Exists),
            new("flush", -2, CommandFlags.NoScript | CommandFlags.Logged, AclCategories.Scripting, Flush)
            { Traits = CommandTraits.FlushesScripts | CommandTraits.CoversOneGroup },
            new("help", 2, CommandFlags.Loading | CommandFlags.Stale, AclCategories.Scripting,
                static (context, _) => HelpReply.Write(context, "SCRIPT")),
            new("kill", 2, CommandFlags.NoScript | CommandFlags.AllowBusy, AclCategories.Scripting, Kill),
            new("load", 3, CommandFlags.NoScript | CommandFlags.Stale | CommandFlags.Logged, AclCategories.Scripting,
                Load) { IsForAllGroups = true, Traits = CommandTraits.MayGrow },
        ]),
    ];

    /// <summary>Parses the numkeys argument of EVAL and FCALL. Writes an error and returns false if invalid.</summary>
    public static bool TryParseKeyCount(CommandContext context, CommandArgs args, ReadOnlySpan<byte> notInteger,
        out int keys)
    {
        keys = 0;
        if (!Numbers.TryParseInteger(args[2], out long count))
        {
            context.Reply.Error(notInteger);
        }
        else if (count > args.Count - 3)
        {
            context.Reply.Error("ERR Number of keys can't be greater than number of args"u8);
        }
        else if (count < 0)
        {
            context.Reply.Error("ERR Number of keys can't be negative"u8);
        }
        else
        {
            keys = (int)count;
            return true;
        }

        return false;
    }

    private static bool HasNoWritesFlag(CachedScript? script) =>
        script is not null && (script.Header.Flags & ScriptFlags.NoWrites) != 0;

    /// <summary>
    /// Derives a script's restrictions from its flags. Writes an error and returns null if the script may not run.
    /// </summary>
    public static ScriptRun? Admit(
        CommandContext context, ScriptFlags flags, bool hasDeclaredFlags, bool isRoCommand)
    {
        bool isDeclaredRead = isRoCommand || (flags & ScriptFlags.NoWrites) != 0;
        bool forbidsWrites = isDeclaredRead || !context.Step.IsApplying;
        bool isOverMaxmemory = context.Request.Flags.IsOutOfMemory && (flags & ScriptFlags.AllowOom) == 0;

        // A script without declared flags always starts, and its commands are checked against maxmemory when it calls
        // them. A script with flags is checked once, below.
        if (!hasDeclaredFlags)
            return new ScriptRun(forbidsWrites, IsOverMaxMemory: isOverMaxmemory);
        if (isRoCommand && (flags & ScriptFlags.NoWrites) == 0)
        {
            context.Reply.Error("ERR Can not execute a script with write flag using *_ro command."u8);
            return null;
        }

        if (isOverMaxmemory && !isDeclaredRead)
        {
            context.Request.HasLackedMemory = true;

            // Redis has two errors for this case. Normally it rejects the command up front, with the general OOM error.
            // Inside MULTI/EXEC it gives the error that is specific to scripts.
            context.Reply.Error(context.Request.IsInTransaction
                ? "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'"u8
                : "OOM command not allowed when used memory > 'maxmemory'."u8);
            return null;
        }

        return new ScriptRun(forbidsWrites, IsOverMaxMemory: false);
    }

    private static void Eval(CommandContext context, CommandArgs args) => Eval(context, args, isRoCommand: false);

    private static void EvalReadOnly(CommandContext context, CommandArgs args) =>
        Eval(context, args, isRoCommand: true);

    private static void EvalSha(CommandContext context, CommandArgs args) => EvalSha(context, args, isRoCommand: false);

    private static void EvalShaReadOnly(CommandContext context, CommandArgs args) =>
        EvalSha(context, args, isRoCommand: true);

    private static void Eval(CommandContext context, CommandArgs args, bool isRoCommand)
    {
        if (!TryParseKeyCount(context, args, Errors.NotInteger, out int keys))
            return;
        if (Scripts.Of(context).Cache.FindBySource(args[1]) is { } cached)
            Run(context, cached, args, keys, isRoCommand);
        else if (context.Step.MayWriteBack)
            RequestWriteBack(context); // which adds the script to every replica's cache
        else
            EvalUncached(context, args, keys, isRoCommand);
    }

    /// <summary>
    /// Compiles and runs a script, normally in a log entry. A read gets here if its script was flushed or evicted after
    /// the call was classified as a read, and it may not request a write-back.
    /// </summary>
    private static void EvalUncached(CommandContext context, CommandArgs args, int keys, bool isRoCommand)
    {
        CachedScript? script = CompileNew(context, ScriptCache.ComputeDigest(args[1]), args[1]);
        if (script is null)
            return;

        if (context.Step.IsApplying)
            AddToCache(context, script);
        Run(context, script, args, keys, isRoCommand);

        // A read has not cached the script, so nothing else would free its compiled code.
        if (!context.Step.IsApplying && script.Compiled is { } compiled)
            Scripts.Of(context).Release(compiled);
    }

    private static void AddToCache(CommandContext context, CachedScript script)
    {
        context.Databases.Journal.OnScriptsChanged(Encoding.ASCII.GetBytes(script.Sha));

        // Older releases never evict scripts, so eviction starts only once all members support it.
        if (context.Version >= GroupVersion.RecentScripts)
            Scripts.Of(context).Cache.AddEvictable(script);
        else
            Scripts.Of(context).Cache.Pin(script);
    }

    private static void RequestWriteBack(CommandContext context) =>
        context.Request = context.Request with { NeedsWriteBack = true };

    private static void EvalSha(CommandContext context, CommandArgs args, bool isRoCommand)
    {
        // A digest of the wrong length gets NOSCRIPT even if numkeys is invalid too.
        int keys = 0;
        if (args[1].Length == ScriptCache.DigestLength && !TryParseKeyCount(context, args, Errors.NotInteger, out keys))
            return;
        if (Scripts.Of(context).Cache.Find(args[1]) is { } script && !IsNewerThanRead(context, script))
            Run(context, script, args, keys, isRoCommand);
        else
            context.Reply.Error("NOSCRIPT No matching script. Please use EVAL."u8);
    }

    private static bool IsNewerThanRead(CommandContext context, CachedScript script) =>
        context.Databases.Past?.IsScriptNewer(Encoding.ASCII.GetBytes(script.Sha)) == true;

    private static void Run(CommandContext context, CachedScript script, CommandArgs args, int keys, bool isRoCommand)
    {
        ScriptCache cache = Scripts.Of(context).Cache;
        if (context.Step.MayWriteBack && cache.IsNearEviction(script))
        {
            RequestWriteBack(context); // which refreshes the script's LRU position on every replica
        }
        else if (Scripts.Of(context).Compile(script, out string error) is not { } compiled)
        {
            ReplyNotCompiled(context, error);
        }
        else if (Admit(context, script.Header.Flags, script.Header.HasHeader, isRoCommand) is { } run)
        {
            if (context.Step.IsApplying)
                cache.Touch(script);
            Scripts.Of(context).EnsureEngine().RunScript(compiled, script.Sha, run, args, keys);
        }
    }

    /// <summary>
    /// Compiles a script without adding it to the cache. Writes an error and returns null on failure.
    /// </summary>
    private static CachedScript? CompileNew(CommandContext context, string sha, ReadOnlySpan<byte> body)
    {
        if (!ScriptHeader.TryRead(body, out ScriptHeader header, out string error))
        {
            context.Reply.Error(error);
            return null;
        }

        context.Budget.ChargeTemporary((long)body.Length * ScriptEngine.MemoryPerSourceByte);
        CachedScript script = new(sha, body.ToArray(), header);
        if (Scripts.Of(context).Compile(script, out error) is not null)
            return script;
        ReplyNotCompiled(context, error);
        return null;
    }

    private static void ReplyNotCompiled(CommandContext context, string error) =>
        context.Reply.Error($"ERR Error compiling script (new function): {error}");

    private static void Load(CommandContext context, CommandArgs args)
    {
        string sha = ScriptCache.ComputeDigest(args[2]);
        CachedScript? script = Scripts.Of(context).Cache.Find(sha) ?? CompileNew(context, sha, args[2]);
        if (script is null)
            return;

        if (Scripts.Of(context).Cache.Find(sha) is null)
            context.Databases.Journal.OnScriptsChanged(Encoding.ASCII.GetBytes(sha));

        Scripts.Of(context).Cache.Pin(script);
        context.State.SharedItemObserver?.OnItemChanged(SharedItemKind.Script, sha);
        context.Reply.BulkString(Encoding.ASCII.GetBytes(sha));
    }

    private static void Exists(CommandContext context, CommandArgs args)
    {
        context.Databases.Past?.RequireUnchangedScripts();
        context.Reply.ArrayHeader(args.Count - 2);
        for (int i = 2; i < args.Count; i++)
            context.Reply.Integer(Scripts.Of(context).Cache.Find(args[i]) is not null);
    }

    private static void Flush(CommandContext context, CommandArgs args)
    {
        if (args.Count > 3 || (args.Count == 3 && !args.Is(2, "sync"u8) && !args.Is(2, "async"u8)))
        {
            context.Reply.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"u8);
            return;
        }

        Scripts.Of(context).Cache.Clear();
        context.Databases.Journal.OnScriptsChanged(addedDigest: default);
        context.State.SharedItemObserver?.OnScriptsFlushed();
        context.Reply.Ok();
    }

    private static void Kill(CommandContext context, CommandArgs args) =>
        Scripts.Of(context).Monitor.Kill(context.Reply, isFunction: false);

    private static void Debug(CommandContext context, CommandArgs args)
    {
        if (args.Is(2, "no"u8))
        {
            context.Reply.Ok();
        }
        else if (args.Is(2, "yes"u8) || args.Is(2, "sync"u8))
        {
            context.Reply.Error(
                "ERR SCRIPT DEBUG is not supported: a script that waits for a debugger would stop the whole cluster"u8);
        }
        else
        {
            context.Reply.Error("ERR Use SCRIPT DEBUG YES/SYNC/NO"u8);
        }
    }
}
