using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// The commands that read or write a string as a whole, such as GET and SET.
/// https://redis.io/docs/latest/commands/?group=string
/// </summary>
internal static class StringCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("get", 2, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.String, Get,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("set", -3, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.String, Set,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update | KeyFlags.VariableFlags))
        {
            Effect = EffectForm.String, Traits = CommandTraits.MayRunInline, KeyFlagsOf = KeyFlagsOfSet,

            // With GET, the reply is the only copy of the old value, like the reply to a pop.
            PopsIf = static args => args.Count > 3 && (KeyFlagsOfSet(args) & KeyFlags.Access) != 0,
        },
        new("setnx", 3, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.String, SetNx,
            Keys.At(1, KeyFlags.Overwrite | KeyFlags.Insert)),
        new("setex", 4, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.String, SetEx,
            Keys.At(1, KeyFlags.Overwrite | KeyFlags.Update))
        { Effect = EffectForm.String, Traits = CommandTraits.MayRunInline },
        new("psetex", 4, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.String, PSetEx,
            Keys.At(1, KeyFlags.Overwrite | KeyFlags.Update))
        { Effect = EffectForm.String, Traits = CommandTraits.MayRunInline },
        new("getex", -2, CommandFlags.Write | CommandFlags.Fast, AclCategories.String, GetEx,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update)) { Effect = EffectForm.Expiry },
        new("getdel", 2, CommandFlags.Write | CommandFlags.Fast, AclCategories.String, GetDel,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Delete)),
        new("getset", 3, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.String, GetSet,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update)) { PopsIf = Command.Always },
        new("mget", -2, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.String, MGet,
            Keys.Range(1, -1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("mset", -3, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.String, MSet,
            Keys.Range(1, -1, KeyFlags.Overwrite | KeyFlags.Update, step: 2))
        { Traits = CommandTraits.MayRunInline },
        new("msetnx", -3, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.String, MSetNx,
            Keys.Range(1, -1, KeyFlags.Overwrite | KeyFlags.Insert, step: 2))
        { Traits = CommandTraits.MayRunInline },
        new("strlen", 2, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.String, StrLen,
            Keys.At(1, KeyFlags.ReadOnly)),
    ];

    public static void Get(CommandContext context, CommandArgs args)
    {
        if (context.TryReadString(args[1], out RedisValue value))
            Reply(context, value);
    }

    public static void Set(CommandContext context, CommandArgs args)
    {
        ReadOnlySpan<byte> key = args[1];
        if (args.Count == 3)
        {
            SetAndNotify(context, key, args[2]);
            context.Reply.Ok();
            return;
        }

        if (!SetOptions.TryParseSet(args, context.Version, out SetOptions options))
        {
            context.Reply.Error(Errors.Syntax);
            return;
        }

        bool hasOnlyExpiry = args.Count == 5 && options.Expiry.IsSpecified;
        if (hasOnlyExpiry)
            SetWithExpiry(context, key, args[2], "set", options.Expiry);
        else
            SetWithOptions(context, key, args[2], options);
    }

    private static void SetWithOptions(
        CommandContext context, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, in SetOptions options)
    {
        long expiresAt = 0;
        if (options.Expiry.IsSpecified && !options.Expiry.TryGetTime(context, "set", out expiresAt))
            return;
        RedisValue old = context.Keyspace.FindForWrite(key);
        if (options.ReturnOld)
            context.Keyspace.RecordLookup(key, !old.IsNone);

        // NX or XX comes first, and then a comparison such as IFEQ, which may instead reply with an error.
        bool isMet = options.Allows(!old.IsNone);
        if (isMet && !options.Condition.TryCompare(context, old, out isMet))
            return;
        if (options.ReturnOld && (!TryReplyOld(context, old) || context.IsReplyLost))
            return;

        if (isMet)
        {
            SetAndNotify(context, key, value, options.KeepExpiry);
            if (options.Expiry.IsSpecified)
                SetExpiryAndNotify(context, key, expiresAt);
        }

        if (options.ReturnOld)
            return; // the old value is the whole reply
        if (isMet)
            context.Reply.Ok();
        else
            context.Reply.Null();
    }

    public static void SetNx(CommandContext context, CommandArgs args)
    {
        bool absent = context.Keyspace.FindForWrite(args[1]).IsNone;
        if (absent)
            SetAndNotify(context, args[1], args[2]);
        context.Reply.Integer(absent);
    }

    public static void SetEx(CommandContext context, CommandArgs args) =>
        SetWithExpiry(context, args[1], args[3], "setex", new ExpiryArgument { Text = args[2], IsSeconds = true });

    public static void PSetEx(CommandContext context, CommandArgs args) =>
        SetWithExpiry(context, args[1], args[3], "psetex", new ExpiryArgument { Text = args[2] });

    public static void GetEx(CommandContext context, CommandArgs args)
    {
        ReadOnlySpan<byte> key = args[1];
        if (!SetOptions.TryParseGetEx(args, out SetOptions options))
        {
            context.Reply.Error(Errors.Syntax);
            return;
        }

        if (!TryFindForGetAndSet(context, key, out RedisValue value))
            return;
        if (value.IsNone)
        {
            context.Reply.Null();
            return;
        }

        long expiresAt = 0;
        if (options.Expiry.IsSpecified && !options.Expiry.TryGetTime(context, "getex", out expiresAt))
            return;
        Reply(context, value);
        if (context.IsReplyLost)
            return;
        if (options.Expiry.IsSpecified && options.Expiry.IsAbsolute && expiresAt <= context.ExpiryCutoff)
        {
            context.Keyspace.Remove(key);
            context.Keyspace.SignalModified(key, EventClass.Generic, "del"u8);
        }
        else if (options.Expiry.IsSpecified)
        {
            SetExpiryAndNotify(context, key, expiresAt);
            context.Keyspace.SignalExpiryModified(key);
        }
        else if (options.Persist && context.Keyspace.ClearExpiry(key))
        {
            context.Keyspace.SignalExpiryModified(key);
            context.Keyspace.Notify(EventClass.Generic, "persist"u8, key);
        }
    }

    public static void GetDel(CommandContext context, CommandArgs args)
    {
        if (!TryFindForGetAndSet(context, args[1], out RedisValue value))
            return;
        Reply(context, value);
        if (value.IsNone || context.IsReplyLost)
            return;
        context.Keyspace.Remove(args[1]);
        context.Keyspace.SignalModified(args[1], EventClass.Generic, "del"u8);
    }

    public static void GetSet(CommandContext context, CommandArgs args)
    {
        if (!TryFindForGetAndSet(context, args[1], out RedisValue value))
            return;
        Reply(context, value);
        if (!context.IsReplyLost)
            SetAndNotify(context, args[1], args[2]);
    }

    public static void MGet(CommandContext context, CommandArgs args)
    {
        context.Reply.ArrayHeader(args.Count - 1);
        for (int i = 1; i < args.Count; i++)
        {
            RedisValue value = context.Keyspace.Find(args[i]);
            Reply(context, value.IsString ? value : default);
        }
    }

    public static void MSet(CommandContext context, CommandArgs args)
    {
        if (!TryCheckPairs(context, args, "mset"))
            return;
        SetPairs(context, args);
        context.Reply.Ok();
    }

    public static void MSetNx(CommandContext context, CommandArgs args)
    {
        if (!TryCheckPairs(context, args, "msetnx"))
            return;
        for (int i = 1; i < args.Count; i += 2)
        {
            if (context.Keyspace.FindForWrite(args[i]).IsNone)
                continue;
            context.Reply.Integer(0);
            return;
        }

        SetPairs(context, args);
        context.Reply.Integer(1);
    }

    public static void StrLen(CommandContext context, CommandArgs args)
    {
        if (context.TryReadString(args[1], out RedisValue value))
            context.Reply.Integer(value.Length);
    }

    /// <summary>Finds a string that is both modified and returned, counting a keyspace hit or miss.</summary>
    private static bool TryFindForGetAndSet(CommandContext context, ReadOnlySpan<byte> key, out RedisValue value)
    {
        if (!context.TryWriteString(key, out value, out _))
            return false;
        context.Keyspace.RecordLookup(key, !value.IsNone);
        return true;
    }

    private static void Reply(CommandContext context, in RedisValue value)
    {
        if (value.IsNone)
            context.Reply.Null();
        else
            value.WriteTo(context.Reply);
    }

    private static bool TryReplyOld(CommandContext context, in RedisValue old)
    {
        if (!old.IsNone && !old.IsString)
        {
            context.Reply.Error(Errors.WrongType);
            return false;
        }

        Reply(context, old);
        return true;
    }

    private static void SetAndNotify(CommandContext context, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value,
        bool keepExpiry = false)
    {
        context.Keyspace.SetString(key, value, keepExpiry);
        context.Keyspace.SignalModified(key, EventClass.String, "set"u8);
    }

    private static void SetWithExpiry(CommandContext context, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value,
        string command, ExpiryArgument expiry)
    {
        if (!expiry.TryGetTime(context, command, out long expiresAt))
            return;
        context.Keyspace.SetExpiringString(key, value, expiresAt);
        context.Keyspace.SignalModified(key, EventClass.String, "set"u8);
        context.Keyspace.Notify(EventClass.Generic, "expire"u8, key);
        context.Reply.Ok();
    }

    private static void SetExpiryAndNotify(CommandContext context, ReadOnlySpan<byte> key, long at)
    {
        context.Keyspace.SetExpiry(key, at);
        context.Keyspace.Notify(EventClass.Generic, "expire"u8, key);
    }

    private static bool TryCheckPairs(CommandContext context, CommandArgs args, string command)
    {
        if (args.Count % 2 == 1)
            return true;
        context.Reply.Error($"ERR wrong number of arguments for '{command}' command");
        return false;
    }

    private static void SetPairs(CommandContext context, CommandArgs args)
    {
        for (int i = 1; i < args.Count; i += 2)
            SetAndNotify(context, args[i], args[i + 1]);
    }

    /// <summary>SET reads the old value only with the GET option, or with a comparison such as IFEQ.</summary>
    private static KeyFlags KeyFlagsOfSet(CommandArgs args)
    {
        bool reads = false, compares = false;
        for (int i = 3; i < args.Count; i++)
        {
            reads |= args.Is(i, "get"u8);
            compares |= i + 1 < args.Count && ValueCondition.TryParse(args[i], args[i + 1], out _);
        }

        if (reads)
            return KeyFlags.Update | KeyFlags.ReadWrite | KeyFlags.Access;
        return KeyFlags.Update | (compares ? KeyFlags.ReadWrite : KeyFlags.Overwrite);
    }
}
