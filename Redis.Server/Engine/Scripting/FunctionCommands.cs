using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting.Language;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Scripting;

/// <summary>Implements FCALL, FCALL_RO and the FUNCTION subcommands.</summary>
internal static class FunctionCommands
{
    private const CommandFlags WriteFlags = CommandFlags.NoScript | CommandFlags.Write;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new ScriptCommand("fcall", CommandFlags.Logged | CommandFlags.MayReplicate,
            static (context, args) => Call(context, args, isReadOnly: false), isDeclaredRead: CallsNoWritesFunction,
            KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update) { IsReadStateDependent = true },
        new ScriptCommand("fcall_ro", CommandFlags.ReadOnly,
            static (context, args) => Call(context, args, isReadOnly: true), isDeclaredRead: static (_, _) => true,
            KeyFlags.ReadOnly | KeyFlags.Access),
        new("function", -2, CommandFlags.None, AclCategories.None,
        [
            new("delete", 3, WriteFlags, AclCategories.Scripting, Delete)
            { Effect = EffectForm.AlwaysVerbatim, IsForAllGroups = true },
            new("dump", 2, CommandFlags.NoScript, AclCategories.Scripting, Dump),
            new("flush", -2, WriteFlags, AclCategories.Scripting, Flush)
            { Effect = EffectForm.AlwaysVerbatim, IsForAllGroups = true },
            new("help", 2, CommandFlags.Loading | CommandFlags.Stale, AclCategories.Scripting,
                static (context, _) => HelpReply.Write(context, "FUNCTION")),
            new("kill", 2, CommandFlags.NoScript | CommandFlags.AllowBusy, AclCategories.Scripting, Kill),
            new("list", -2, CommandFlags.NoScript, AclCategories.Scripting, List),
            new("load", -3, WriteFlags | CommandFlags.DenyOom, AclCategories.Scripting, Load)
            { Effect = EffectForm.AlwaysVerbatim, IsForAllGroups = true },
            new("restore", -3, WriteFlags | CommandFlags.DenyOom, AclCategories.Scripting, Restore)
                { Effect = EffectForm.RestoredFunctions, IsForAllGroups = true },
            new("stats", 2, CommandFlags.NoScript | CommandFlags.AllowBusy, AclCategories.Scripting, Stats),
        ]),
    ];

    private static bool CallsNoWritesFunction(Scripts scripts, CommandArgs args) =>
        scripts.Libraries.FindFunction(args[1]) is { } found && (found.Function.Flags & ScriptFlags.NoWrites) != 0;

    private static void Call(CommandContext context, CommandArgs args, bool isReadOnly)
    {
        context.Databases.Past?.RequireUnchangedFunctions();
        if (Scripts.Of(context).Libraries.FindFunction(args[1]) is not { } found)
        {
            context.Reply.Error("ERR Function not found"u8);
            return;
        }

        if (!ScriptCommands.TryParseKeyCount(context, args, "ERR Bad number of keys provided"u8, out int keys))
            return;
        if (ScriptCommands.Admit(context, found.Function.Flags, hasDeclaredFlags: true, isReadOnly) is not { } run)
            return;
        string name = found.Function.Name;

        // Run only the part of the library's code that this function needs, provided that all members support this. All
        // members must switch together, because they must count the same number of Lua instructions.
        bool isPart = context.Version >= GroupVersion.LibraryParts;
        FunctionLibraries libraries = Scripts.Of(context).Libraries;
        int code = isPart ? libraries.GetOrCompilePart(found.Library, name) : libraries.GetOrCompile(found.Library);
        Scripts.Of(context).EnsureEngine().RunFunction(code, isPart, name, run, args, keys);
    }

    private static void Load(CommandContext context, CommandArgs args)
    {
        bool replaces = false;
        for (int i = 2; i < args.Count - 1; i++)
        {
            if (!args.Is(i, "replace"u8))
            {
                context.Reply.Error("ERR Unknown option given: "u8, args[i], default);
                return;
            }

            replaces = true;
        }

        ChargeCompilation(context, args[args.Count - 1].Length);
        byte[] code = args[args.Count - 1].ToArray();
        if (!replaces && ConsumeRepeatedLoad(context, code) is { } existing)
        {
            context.Reply.BulkString(Encoding.Latin1.GetBytes(existing.Name));
        }
        else if (FindCounter(context, code) is { } counter)
        {
            context.Reply.Error($"ERR A function counts in the library's variable '{counter}', which does not keep "
                + "its value between calls. Count in a key, for example with INCR");
        }
        else if (Scripts.Of(context).Libraries.Load(code, replaces, out string error) is { } library)
        {
            context.Reply.BulkString(Encoding.Latin1.GetBytes(library.Name));
            NotifyChanged(context, library.Name);
        }
        else
        {
            context.Reply.Error(error);
        }
    }

    /// <summary>
    /// Returns a variable in which a new library counts, or null. A library that is stored already, here or in the
    /// Redis whose data this group copies, must go on loading.
    /// </summary>
    private static string? FindCounter(CommandContext context, byte[] code)
    {
        if (context.Version < GroupVersion.LibraryVariables || context.Request.IsFromSource)
            return null;
        if (Scripts.Of(context).Libraries.FindByCode(code) is not null)
            return null;

        return LibraryHeader.TryRead(code, out _, out int codeStart, out _)
            ? LibraryCounters.Find(Encoding.Latin1.GetString(code.AsSpan(codeStart)), context.Version)
            : null;
    }

    /// <summary>
    /// Detects a repeated load in a sharded cluster. A library that is loaded into one shard is propagated to all
    /// others. Cluster clients also load it into every shard themselves, and those loads must not fail with "already
    /// exists". Returns the library if this load is such a repeat, otherwise null.
    /// </summary>
    private static FunctionLibrary? ConsumeRepeatedLoad(CommandContext context, byte[] code)
    {
        if (Scripts.Of(context).Libraries.FindByCode(code) is not { } existing)
            return null;

        bool? isRepeat =
            context.State.SharedItemObserver?.TryConsumeExpectedRepeat(SharedItemKind.Library, existing.Name);
        return isRepeat == true ? existing : null;
    }

    /// <summary>Reports changed libraries, so that they are propagated to the other shards.</summary>
    private static void NotifyChanged(CommandContext context, params IEnumerable<string> libraries)
    {
        foreach (string name in libraries)
            context.State.SharedItemObserver?.OnItemChanged(SharedItemKind.Library, name);
    }

    private static void Delete(CommandContext context, CommandArgs args)
    {
        string name = Encoding.Latin1.GetString(args[2]);
        if (Scripts.Of(context).Libraries.Delete(name))
        {
            context.Reply.Ok();
            NotifyChanged(context, name);
        }
        else if (context.State.SharedItemObserver?.TryConsumeExpectedRepeat(SharedItemKind.Library, name) == true)
        {
            // The deletion was already propagated from another shard, and the client is only repeating it.
            context.Reply.Ok();
        }
        else
        {
            context.Reply.Error("ERR Library not found"u8);
        }
    }

    private static void Flush(CommandContext context, CommandArgs args)
    {
        if (args.Count > 3)
        {
            WrongArguments(context, args);
            return;
        }

        if (args.Count == 3 && !args.Is(2, "sync"u8) && !args.Is(2, "async"u8))
        {
            context.Reply.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option"u8);
            return;
        }

        string[] flushedNames = LibraryNames(context);
        Scripts.Of(context).Libraries.Clear();
        context.Reply.Ok();
        NotifyChanged(context, flushedNames);
    }

    private static void Dump(CommandContext context, CommandArgs args)
    {
        context.Databases.Past?.RequireUnchangedFunctions();
        using FunctionPayload payload = new();
        context.Reply.BulkString(payload.Write(Scripts.Of(context).Libraries.All.Select(library => library.Code)));
    }

    private static void Restore(CommandContext context, CommandArgs args)
    {
        bool flushes = args.Count > 3 && args.Is(3, "flush"u8);
        bool replaces = args.Count > 3 && args.Is(3, "replace"u8);
        if (args.Count > 4)
        {
            WrongArguments(context, args);
            return;
        }

        if (args.Count == 4 && !flushes && !replaces && !args.Is(3, "append"u8))
        {
            context.Reply.Error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE."u8);
            return;
        }

        string[] flushedNames = flushes ? LibraryNames(context) : [];
        if (!FunctionPayload.TryRead(args[2], context, out List<byte[]> codes, out string error))
        {
            context.Reply.Error(error);
            return;
        }

        ChargeCompilation(context, codes.Sum(code => (long)code.Length));
        if (!flushes && !replaces)
            codes.RemoveAll(code => ConsumeRepeatedLoad(context, code) is not null);

        if (!Scripts.Of(context).Libraries.TryRestore(codes, flushes, replaces, out error))
        {
            context.Reply.Error(error);
            return;
        }

        context.Reply.Ok();
        NotifyChanged(context, flushedNames.Union(
            codes.Select(code => Scripts.Of(context).Libraries.FindByCode(code)?.Name).OfType<string>()));
    }

    // Twice the charge of a script, because finding a function's part of a library also keeps all Lua tokens.
    private static void ChargeCompilation(CommandContext context, long length) =>
        context.Budget.ChargeTemporary(2 * length * ScriptEngine.MemoryPerSourceByte);

    private static string[] LibraryNames(CommandContext context) =>
        [.. Scripts.Of(context).Libraries.All.Select(library => library.Name)];

    private static void WrongArguments(CommandContext context, CommandArgs args) =>
        context.Reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1],
            "'. Try FUNCTION HELP."u8);

    private static void Kill(CommandContext context, CommandArgs args) =>
        Scripts.Of(context).Monitor.Kill(context.Reply, isFunction: true);

    private static void Stats(CommandContext context, CommandArgs args)
    {
        RespWriter reply = context.Reply;
        if (Scripts.Of(context).Monitor is { IsFunction: false, BusyError: { } busy })
        {
            reply.Raw(busy);
            return;
        }

        reply.MapHeader(2);
        reply.BulkString("running_script"u8);
        Scripts.Of(context).Monitor.WriteRunningScript(reply);
        reply.BulkString("engines"u8);
        reply.MapHeader(1);
        reply.BulkString("LUA"u8);
        reply.MapHeader(2);
        reply.BulkString("libraries_count"u8);
        reply.Integer(Scripts.Of(context).Libraries.Count);
        reply.BulkString("functions_count"u8);
        reply.Integer(Scripts.Of(context).Libraries.FunctionCount);
    }

    private static void List(CommandContext context, CommandArgs args)
    {
        bool withCode = false;
        byte[]? pattern = null;
        for (int i = 2; i < args.Count; i++)
        {
            if (!withCode && args.Is(i, "withcode"u8))
            {
                withCode = true;
            }
            else if (pattern is null && args.Is(i, "libraryname"u8))
            {
                if (i + 1 >= args.Count)
                {
                    context.Reply.Error("ERR library name argument was not given"u8);
                    return;
                }

                pattern = args[++i].ToArray();
            }
            else
            {
                context.Reply.Error("ERR Unknown argument "u8, args[i], default);
                return;
            }
        }

        context.Databases.Past?.RequireUnchangedFunctions();
        FunctionLibrary[] shown =
            [.. Scripts.Of(context).Libraries.All.Where(library => pattern is null
                || Glob.Matches(pattern, Encoding.Latin1.GetBytes(library.Name), ignoreCase: true))];
        context.Reply.ArrayHeader(shown.Length);
        foreach (FunctionLibrary library in shown)
            Write(library, withCode, context.Reply);
    }

    private static void Write(FunctionLibrary library, bool withCode, RespWriter reply)
    {
        reply.MapHeader(withCode ? 4 : 3);
        reply.BulkString("library_name"u8);
        reply.BulkString(library.Name);
        reply.BulkString("engine"u8);
        reply.BulkString("LUA"u8);
        reply.BulkString("functions"u8);
        reply.ArrayHeader(library.Functions.Count);
        foreach (RegisteredFunction function in library.Functions)
        {
            reply.MapHeader(3);
            reply.BulkString("name"u8);
            reply.BulkString(Encoding.Latin1.GetBytes(function.Name));
            reply.BulkString("description"u8);
            if (function.Description is null)
                reply.Null();
            else
                reply.BulkString(Encoding.Latin1.GetBytes(function.Description));
            reply.BulkString("flags"u8);
            string[] flags = [.. ScriptHeader.NamesOf(function.Flags)];
            reply.SetHeader(flags.Length);
            foreach (string flag in flags)
                reply.SimpleString(Encoding.ASCII.GetBytes(flag));
        }

        if (!withCode)
            return;
        reply.BulkString("library_code"u8);
        reply.BulkString(library.Code);
    }
}
