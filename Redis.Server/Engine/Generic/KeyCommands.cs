using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Generic;

/// <summary>
/// Keys of any type: DEL, EXISTS, RENAME, FLUSHALL, … https://redis.io/docs/latest/commands/?group=generic
/// </summary>
internal static class KeyCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("del", -2, CommandFlags.Write, AclCategories.Keyspace, Del,
            Keys.Range(1, -1, KeyFlags.Remove | KeyFlags.Delete))
        { Traits = CommandTraits.MayRunInline },
        new("unlink", -2, CommandFlags.Write | CommandFlags.Fast, AclCategories.Keyspace, Unlink,
            Keys.Range(1, -1, KeyFlags.Remove | KeyFlags.Delete)),
        new("exists", -2, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Keyspace, Exists,
            Keys.Range(1, -1, KeyFlags.ReadOnly)),
        new("touch", -2, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Keyspace, Touch,
            Keys.Range(1, -1, KeyFlags.ReadOnly)),
        new("type", 2, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Keyspace, Type,
            Keys.At(1, KeyFlags.ReadOnly)),
        // By its key flags, a rename would count as a pop. It is not one, hence PopsIf = null.
        new("rename", 3, CommandFlags.Write, AclCategories.Keyspace, Rename,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Delete),
            Keys.At(2, KeyFlags.Overwrite | KeyFlags.Update))
        { Traits = CommandTraits.MayGrow | CommandTraits.ReportsTarget, PopsIf = null },
        new("renamenx", 3, CommandFlags.Write | CommandFlags.Fast, AclCategories.Keyspace, RenameNx,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Delete),
            Keys.At(2, KeyFlags.Overwrite | KeyFlags.Insert)) { Traits = CommandTraits.MayGrow, PopsIf = null },
        new("flushall", -1, CommandFlags.Write, AclCategories.Keyspace | AclCategories.Dangerous, FlushAll)
        { Traits = CommandTraits.CoversOneGroup },
        new("flushdb", -1, CommandFlags.Write, AclCategories.Keyspace | AclCategories.Dangerous, FlushDb)
        { Traits = CommandTraits.CoversOneGroup },
        new("dbsize", 1, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Keyspace, DbSize)
        { Traits = CommandTraits.CoversOneGroup },
    ];

    public static void Del(CommandContext context, CommandArgs args) => Remove(context, args, isLazy: false);

    public static void Unlink(CommandContext context, CommandArgs args) => Remove(context, args, isLazy: true);

    private static void Remove(CommandContext context, CommandArgs args, bool isLazy)
    {
        int removed = 0;
        for (int i = 1; i < args.Count; i++)
        {
            // Even an absent key may have elements that are reserved for blocked clients.
            ReservedKeys.Of(context)?.OnDeleted(context.Keyspace.Number, args[i]);
            if (!context.Keyspace.Remove(args[i], isLazy))
                continue;
            context.Keyspace.SignalModified(args[i], EventClass.Generic, "del"u8);
            removed++;
        }

        context.Reply.Integer(removed);
    }

    public static void Exists(CommandContext context, CommandArgs args) => Count(context, args);

    /// <summary>TOUCH updates the access time even under CLIENT NO-TOUCH.</summary>
    public static void Touch(CommandContext context, CommandArgs args)
    {
        bool wasNoTouch = context.Databases.IsNoTouch;
        context.Databases.IsNoTouch = false;
        Count(context, args);
        context.Databases.IsNoTouch = wasNoTouch;
    }

    public static void Type(CommandContext context, CommandArgs args)
    {
        RedisValue value = context.Keyspace.Peek(args[1]);
        context.Keyspace.RecordLookup(args[1], !value.IsNone);
        context.Reply.SimpleString(value.TypeName);
    }

    public static void Rename(CommandContext context, CommandArgs args) => Rename(context, args, onlyIfAbsent: false);

    public static void RenameNx(CommandContext context, CommandArgs args) => Rename(context, args, onlyIfAbsent: true);

    public static void FlushDb(CommandContext context, CommandArgs args)
    {
        if (!CheckFlushArguments(context, args))
            return;
        if (IsAsync(args))
            context.Databases.CountLazilyFreed(context.Keyspace.Count);
        context.Keyspace.Flush();
        context.State.Changes.Reset("flush"u8);
        EndFlush(context, args);
    }

    public static void FlushAll(CommandContext context, CommandArgs args)
    {
        if (!CheckFlushArguments(context, args))
            return;
        if (IsAsync(args))
            context.Databases.CountLazilyFreed(context.Databases.Count);
        context.Databases.Flush();
        context.State.Changes.Reset("flush"u8);
        EndFlush(context, args);
    }

    public static void DbSize(CommandContext context, CommandArgs args)
    {
        context.Databases.Past?.RequireUnchangedKeys();
        context.Reply.Integer(context.Keyspace.Count);
    }

    private static void Count(CommandContext context, CommandArgs args)
    {
        int found = 0;
        for (int i = 1; i < args.Count; i++)
            found += context.Keyspace.Find(args[i]).IsNone ? 0 : 1;
        context.Reply.Integer(found);
    }

    private static void Rename(CommandContext context, CommandArgs args, bool onlyIfAbsent)
    {
        Keyspace keyspace = context.Keyspace;
        ReadOnlySpan<byte> source = args[1], target = args[2];
        RedisValue value = keyspace.FindForWrite(source);
        if (value.IsNone)
        {
            context.Reply.Error(Errors.NoSuchKey);
            return;
        }

        bool isSame = source.SequenceEqual(target);
        if (onlyIfAbsent && (isSame || !keyspace.FindForWrite(target).IsNone))
        {
            context.Reply.Integer(0);
            return;
        }

        if (!isSame)
        {
            long expiry = keyspace.ExpiryOf(source);
            RedisType replaced = keyspace.Peek(target).Type;
            keyspace.Remove(source);
            keyspace.Remove(target); // as in Redis, an overwritten target counts as a new key
            keyspace.Set(target, value);
            if (expiry >= 0)
                keyspace.SetExpiry(target, expiry);
            if (!onlyIfAbsent)
                ReservedKeys.Of(context)?.OnDeleted(keyspace.Number, target);

            ReservedKeys.Of(context)?.OnMoved(source, keyspace.Number, target);
            keyspace.SignalModified(source, EventClass.Generic, "rename_from"u8);
            keyspace.SignalModified(target, EventClass.Generic, "rename_to"u8);
            keyspace.NotifyReplaced(target, replaced, value.Type);
        }

        if (onlyIfAbsent)
            context.Reply.Integer(1);
        else
            context.Reply.Ok();
    }

    /// <summary>
    /// Replies to a flush. As in Redis, a client with CLIENT TRACKING gets its invalidation message before the reply,
    /// unless the flush is asynchronous or in a transaction.
    /// </summary>
    private static void EndFlush(CommandContext context, CommandArgs args)
    {
        if (!context.Request.IsInTransaction && !IsAsync(args))
            context.Observers.OnFlushed();

        context.Reply.Ok();
    }

    private static bool IsAsync(CommandArgs args) => args.Is(args.Count - 1, "async"u8);

    private static bool CheckFlushArguments(CommandContext context, CommandArgs args)
    {
        if (args.Count == 1 || (args.Count == 2 && (args.Is(1, "async"u8) || args.Is(1, "sync"u8))))
            return true;
        context.Reply.Error(Errors.Syntax);
        return false;
    }
}
