using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>HGETDEL, HGETEX and HSETEX of Redis 8, which read or set fields and also delete or expire them.</summary>
internal static class HashFieldCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("hgetdel", -5, CommandFlags.Write | CommandFlags.Fast, AclCategories.Hash, HGetDel,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Delete))
        { Effect = EffectForm.FieldExpiries, Since = GroupVersion.HashFieldCommands },
        new("hgetex", -5, CommandFlags.Write | CommandFlags.Fast, AclCategories.Hash,
            FieldBlock.WithOptionsFirst(HGetEx, wordsPerField: 1),
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update))
        { Effect = EffectForm.FieldExpiries, Since = GroupVersion.HashFieldCommands, Traits = CommandTraits.MayGrow },
        new("hsetex", -6, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.Hash,
            FieldBlock.WithOptionsFirst(HSetEx, wordsPerField: 2),
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update))
        { Effect = EffectForm.FieldValues, Since = GroupVersion.HashFieldCommands },
    ];

    private static ReadOnlySpan<byte> WrongArity => "ERR wrong number of arguments for 'hsetex' command"u8;

    private static ReadOnlySpan<byte> SecondExpiryOption =>
        "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified"u8;

    private enum Condition
    {
        None,
        NoneExists,
        AllExist,
    }

    private static void HGetDel(CommandContext context, CommandArgs args)
    {
        if (!HashAccess.TryWrite(context, args, out HashValue? hash)
            || !TryBeginReply(context, args, keywordAt: 2, out int firstField))
        {
            return;
        }

        if (WouldLoseReply(context, args, hash, firstField))
            return;

        bool isDeleted = false;
        for (int index = firstField; index < args.Count; index++)
        {
            HashCommands.ReplyField(context, hash, args[index]);
            if (hash is { Count: > 0 } && hash.Remove(args[index]))
            {
                context.Keyspace.AddChangedField(args[index]);
                isDeleted = true;
            }
        }

        if (isDeleted)
            HashAccess.OnFieldsRemoved(context, args[1], hash!, "hdel"u8);
    }

    private static void HGetEx(CommandContext context, CommandArgs args)
    {
        if (!HashAccess.TryWrite(context, args, out HashValue? hash))
            return;
        // HGETEX key [EX seconds | PERSIST] FIELDS numfields field …
        if (args.Is(2, "persist"u8))
            GetAndPersist(context, args, hash, keywordAt: 3);
        else if (!TryReadExpiryUnit(context, args, 2, out long from, out long unit))
            GetOnly(context, args, hash, keywordAt: 2);
        else if (HashExpiryCommands.TryParseTime(context, args, 3, from, unit, out long time))
            GetAndExpire(context, args, hash, keywordAt: 4, time);
    }

    private static void GetOnly(CommandContext context, CommandArgs args, HashValue? hash, int keywordAt)
    {
        if (!TryBeginReply(context, args, keywordAt, out int firstField))
            return;
        for (int index = firstField; index < args.Count; index++)
            HashCommands.ReplyField(context, hash, args[index]);
    }

    private static void GetAndPersist(CommandContext context, CommandArgs args, HashValue? hash, int keywordAt)
    {
        if (!TryBeginReply(context, args, keywordAt, out int firstField))
            return;

        bool isChanged = false;
        for (int index = firstField; index < args.Count; index++)
        {
            ReadOnlySpan<byte> field = args[index];
            HashCommands.ReplyField(context, hash, field);
            if (hash is { Count: > 0 } && hash.Contains(field, context.ExpiryCutoff) && hash.ClearExpiry(field))
            {
                context.Keyspace.AddChangedField(field);
                isChanged = true;
            }
        }

        if (isChanged)
            HashAccess.OnFieldsChanged(context, args[1], hash!, "hpersist"u8);
    }

    private static void GetAndExpire(
        CommandContext context, CommandArgs args, HashValue? hash, int keywordAt, long time)
    {
        if (!TryBeginReply(context, args, keywordAt, out int firstField))
            return;
        if (time <= context.ExpiryCutoff && WouldLoseReply(context, args, hash, firstField))
            return;

        bool isChanged = false;
        for (int index = firstField; index < args.Count; index++)
        {
            ReadOnlySpan<byte> field = args[index];
            HashCommands.ReplyField(context, hash, field);
            if (hash is { Count: > 0 } && hash.Contains(field, context.ExpiryCutoff))
            {
                Expire(context, hash, field, time);
                isChanged = true;
            }
        }

        if (isChanged)
            NotifyExpiry(context, args[1], hash!, time);
    }

    /// <summary>
    /// Validates "FIELDS numfields field …", and begins an array with one element for each field. Returns false after
    /// replying with an error.
    /// </summary>
    private static bool TryBeginReply(CommandContext context, CommandArgs args, int keywordAt, out int firstField)
    {
        firstField = keywordAt + 2;
        if (!HashExpiryCommands.TryCheckFields(context, args, keywordAt))
            return false;
        context.Reply.ArrayHeader(args.Count - firstField);
        return true;
    }

    /// <summary>
    /// Tries out the reply of a command that deletes its fields, if that may be too long for the calling script.
    /// </summary>
    private static bool WouldLoseReply(CommandContext context, CommandArgs args, HashValue? hash, int firstField)
    {
        const long MaxReplyOverhead = 32; // of a value, beyond its size in the hash
        if (hash is null || context.Request.ScriptReply?.MaxLength is not { } limit)
            return false;
        if (hash.CountedBytes + (args.Count * MaxReplyOverhead) <= limit)
            return false;

        int start = context.Reply.Length;
        HashSet<ulong> deleted = []; // a field that is repeated has no value any more
        for (int index = firstField; index < args.Count; index++)
            HashCommands.ReplyField(context, deleted.Add(SipHash.Hash(args[index])) ? hash : null, args[index]);
        if (context.IsReplyLost)
            return true;

        context.Reply.Truncate(start);
        return false;
    }

    private static void HSetEx(CommandContext context, CommandArgs args)
    {
        if (!TryParseOptions(context, args, out SetOptions options)
            || !HashAccess.TryWrite(context, args, out HashValue? found))
        {
            return;
        }

        if (!IsConditionMet(context, found, args, options))
        {
            context.Reply.Integer(0);
            return;
        }

        // A second lookup removes further expired fields, as it has in earlier log entries.
        if (found != null)
            HashAccess.TryWrite(context, args, out found);
        HashValue hash = found ?? HashAccess.Create(context, args[1]);
        HashCommands.SetPairs(context, hash, args, options.FirstField, options.KeepsExpiry);
        HashAccess.OnFieldsChanged(context, args[1], hash, "hset"u8);
        if (options.Time is { } time)
        {
            for (int index = options.FirstField; index < args.Count; index += 2)
                Expire(context, hash, args[index], time);
            NotifyExpiry(context, args[1], hash, time);
        }

        context.Reply.Integer(1);
    }

    /// <summary>Sets a field's expiry, or deletes the field if that time has passed.</summary>
    private static void Expire(CommandContext context, HashValue hash, ReadOnlySpan<byte> field, long time)
    {
        if (time > context.ExpiryCutoff)
            hash.SetExpiry(field, time);
        else if (hash.Count > 0)
            hash.Remove(field);
        context.Keyspace.AddChangedField(field);
    }

    private static void NotifyExpiry(CommandContext context, ReadOnlySpan<byte> key, HashValue hash, long time)
    {
        if (time > context.ExpiryCutoff)
            HashAccess.OnFieldsChanged(context, key, hash, "hexpire"u8);
        else
            HashAccess.OnFieldsRemoved(context, key, hash, "hdel"u8);
    }

    /// <summary>Whether HSETEX's condition holds: FNX (none of the fields exists) or FXX (all exist).</summary>
    private static bool IsConditionMet(CommandContext context, HashValue? hash, CommandArgs args, SetOptions options)
    {
        if (options.Condition == Condition.None)
            return true;

        bool mustExist = options.Condition == Condition.AllExist;
        for (int index = options.FirstField; index < args.Count; index += 2)
        {
            bool exists = hash != null && hash.Contains(args[index], context.ExpiryCutoff);
            if (exists != mustExist)
                return false;
        }

        return true;
    }

    /// <summary>
    /// Whether argument <paramref name="at"/> is EX, PX, EXAT or PXAT, which sets an expiry. The expiry in Unix
    /// milliseconds is then <paramref name="from"/> plus the option's value times <paramref name="unit"/>.
    /// </summary>
    private static bool TryReadExpiryUnit(
        CommandContext context, CommandArgs args, int at, out long from, out long unit)
    {
        bool isAbsolute = args.Is(at, "exat"u8) || args.Is(at, "pxat"u8);
        from = isAbsolute ? 0 : context.Now;
        bool isInSeconds = args.Is(at, "ex"u8) || args.Is(at, "exat"u8);
        unit = isInSeconds ? 1000 : 1;
        return isAbsolute || isInSeconds || args.Is(at, "px"u8);
    }

    /// <summary>
    /// Parses HSETEX's options and finds its first field. Returns false after replying with an error.
    /// </summary>
    private static bool TryParseOptions(CommandContext context, CommandArgs args, out SetOptions options)
    {
        options = default;
        for (int index = 2; index < args.Count; index++)
        {
            if (args.Is(index, "fields"u8))
            {
                options = options with { FirstField = index + 2 };
                return TryCheckPairCount(context, args, index + 1);
            }

            bool hasExpiryOption = options.Time != null || options.KeepsExpiry;
            if (args.Is(index, "fnx"u8) || args.Is(index, "fxx"u8))
            {
                if (options.Condition != Condition.None)
                    return Fail(context, "ERR Only one of FXX or FNX arguments can be specified"u8);
                Condition condition = args.Is(index, "fnx"u8) ? Condition.NoneExists : Condition.AllExist;
                options = options with { Condition = condition };
            }
            else if (args.Is(index, "keepttl"u8))
            {
                if (hasExpiryOption)
                    return Fail(context, SecondExpiryOption);
                options = options with { KeepsExpiry = true };
            }
            else if (TryReadExpiryUnit(context, args, index, out long from, out long unit))
            {
                if (hasExpiryOption)
                    return Fail(context, SecondExpiryOption);
                index++;
                if (index == args.Count)
                    return Fail(context, "ERR missing expire time"u8);
                if (!HashExpiryCommands.TryParseTime(context, args, index, from, unit, out long time))
                    return false;
                options = options with { Time = time };
            }
            else
            {
                context.Reply.Error("ERR unknown argument: "u8, args[index], default);
                return false;
            }
        }

        return Fail(context, Errors.Syntax);
    }

    /// <summary>
    /// Checks that the numfields argument matches the number of field-value pairs after it. Returns false after
    /// replying with an error.
    /// </summary>
    private static bool TryCheckPairCount(CommandContext context, CommandArgs args, int numFieldsIndex)
    {
        if (numFieldsIndex + 2 >= args.Count)
            return Fail(context, WrongArity);
        if (!context.TryInteger(args[numFieldsIndex], 1, int.MaxValue, out long pairs,
            "ERR invalid number of fields"u8))
        {
            return false;
        }

        if (pairs * 2 != args.Count - numFieldsIndex - 1)
            return Fail(context, WrongArity);
        return true;
    }

    private static bool Fail(CommandContext context, ReadOnlySpan<byte> error)
    {
        context.Reply.Error(error);
        return false;
    }

    /// <summary>HSETEX's options. Time is in Unix milliseconds, and FirstField is an argument's index.</summary>
    private readonly record struct SetOptions(Condition Condition, bool KeepsExpiry, long? Time, int FirstField);
}
