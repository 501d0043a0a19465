using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>HEXPIRE, HTTL and the other commands of Redis 7.4 for the expiry of individual hash fields.</summary>
/// <remarks>Fields expire by cluster time, so that all nodes agree.</remarks>
internal static class HashExpiryCommands
{
    /// <summary>The latest time a field may expire, in milliseconds (Redis's HFE_MAX_ABS_TIME_MSEC).</summary>
    public const long MaxExpiryTime = 0xFFFF_FFFF_FFFE >> 2;

    // The units of times, in milliseconds.
    private const long Milliseconds = 1;
    private const long Seconds = 1000;

    // The reply codes for each field, as Redis defines them.
    private const long NoField = -2;
    private const long NoExpiry = -1;
    private const long ConditionNotMet = 0;
    private const long Updated = 1;
    private const long Deleted = 2;

    private const int FirstFieldWithoutOptions = 4; // command key FIELDS numfields field

    private const CommandFlags ReadFlags = CommandFlags.ReadOnly | CommandFlags.Fast;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        ExpireRow("hexpire", HExpire),
        ExpireRow("hpexpire", HPExpire),
        ExpireRow("hexpireat", HExpireAt),
        ExpireRow("hpexpireat", HPExpireAt),
        new("hpersist", -5, CommandFlags.Write | CommandFlags.Fast, AclCategories.Hash, HPersist,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update)) { Effect = EffectForm.Persisted },
        new("httl", -5, ReadFlags, AclCategories.Hash, HTtl, Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("hpttl", -5, ReadFlags, AclCategories.Hash, HPTtl, Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("hexpiretime", -5, ReadFlags, AclCategories.Hash, HExpireTime,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("hpexpiretime", -5, ReadFlags, AclCategories.Hash, HPExpireTime,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
    ];

    private enum Condition
    {
        None,
        NoExpiryYet,
        HasExpiry,
        Later,
        Sooner,
    }

    /// <summary>
    /// The command table's row for a command that sets expiry times. These take memory, so the command is refused at
    /// the server's hard memory limit (MayGrow). Before the group version Redis88Details, it is also refused above
    /// maxmemory.
    /// </summary>
    private static Command ExpireRow(string name, CommandHandler handler) =>
        new(name, -6, CommandFlags.Write | CommandFlags.Fast, AclCategories.Hash,
            FieldBlock.WithOptionsFirst(handler, wordsPerField: 1), // moves a trailing option before FIELDS
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update))
        {
            Effect = EffectForm.FieldExpiries,
            DeniesOomBefore = GroupVersion.Redis88Details,
            Traits = CommandTraits.MayGrow,
        };

    private static void HExpire(CommandContext context, CommandArgs args) =>
        Expire(context, args, from: context.Now, unit: Seconds);

    private static void HPExpire(CommandContext context, CommandArgs args) =>
        Expire(context, args, from: context.Now, unit: Milliseconds);

    private static void HExpireAt(CommandContext context, CommandArgs args) =>
        Expire(context, args, from: 0, unit: Seconds);

    private static void HPExpireAt(CommandContext context, CommandArgs args) =>
        Expire(context, args, from: 0, unit: Milliseconds);

    // Reads count from the leader's clock, because cluster time does not advance while the log is idle.
    private static void HTtl(CommandContext context, CommandArgs args) =>
        ReplyTimes(context, args, from: context.Step.LeaderClockNow, unit: Seconds);

    private static void HPTtl(CommandContext context, CommandArgs args) =>
        ReplyTimes(context, args, from: context.Step.LeaderClockNow, unit: Milliseconds);

    private static void HExpireTime(CommandContext context, CommandArgs args) =>
        ReplyTimes(context, args, from: 0, unit: Seconds);

    private static void HPExpireTime(CommandContext context, CommandArgs args) =>
        ReplyTimes(context, args, from: 0, unit: Milliseconds);

    private static void HPersist(CommandContext context, CommandArgs args)
    {
        if (!HashAccess.TryWrite(context, args, out HashValue? hash)
            || !TryCheckFields(context, args, 2))
        {
            return;
        }

        bool isChanged = false;
        context.Reply.ArrayHeader(args.Count - FirstFieldWithoutOptions);
        for (int index = FirstFieldWithoutOptions; index < args.Count; index++)
        {
            long outcome = hash == null ? NoField : PersistField(context, hash, args[index]);
            if (outcome == Updated)
            {
                context.Keyspace.AddChangedField(args[index]);
                isChanged = true;
            }
            context.Reply.Integer(outcome);
        }
        if (isChanged)
            HashAccess.OnFieldsChanged(context, args[1], hash!, "hpersist"u8);
    }

    /// <summary>
    /// Sets expiry times. The time argument counts units of <paramref name="unit"/> milliseconds since
    /// <paramref name="from"/>, which is the current time, or 0 for a Unix timestamp.
    /// </summary>
    private static void Expire(CommandContext context, CommandArgs args, long from, long unit)
    {
        if (!HashAccess.TryWrite(context, args, out HashValue? hash)
            || !TryParseTime(context, args, 2, from, unit, out long time))
        {
            return;
        }

        Condition condition = ConditionOf(args);
        int keywordAt = condition == Condition.None ? 3 : 4; // command key time [condition] FIELDS numfields field
        if (!TryCheckFields(context, args, keywordAt, "ERR Parameter `numFields` should be greater than 0"u8))
            return;
        int firstField = keywordAt + 2;
        bool isAnyUpdated = false, isAnyDeleted = false;
        context.Reply.ArrayHeader(args.Count - firstField);
        for (int index = firstField; index < args.Count; index++)
        {
            long outcome = hash == null ? NoField : ExpireField(context, hash, args[index], time, condition);
            if (outcome is Updated or Deleted)
                context.Keyspace.AddChangedField(args[index]);
            isAnyUpdated |= outcome == Updated;
            isAnyDeleted |= outcome == Deleted;
            context.Reply.Integer(outcome);
        }
        if (isAnyUpdated)
            HashAccess.OnFieldsChanged(context, args[1], hash!, "hexpire"u8);
        if (isAnyDeleted)
            HashAccess.OnFieldsRemoved(context, args[1], hash!, "hdel"u8);
    }

    private static long PersistField(CommandContext context, HashValue hash, ReadOnlySpan<byte> field)
    {
        if (!hash.Contains(field, context.ExpiryCutoff))
            return NoField;
        return hash.ClearExpiry(field) ? Updated : NoExpiry;
    }

    private static long ExpireField(CommandContext context, HashValue hash, ReadOnlySpan<byte> field, long time,
        Condition condition)
    {
        if (!hash.Contains(field, context.ExpiryCutoff))
            return NoField;
        long current = hash.Expiry?.TimeOf(field) ?? NoExpiry;
        // A field without an expiry compares as expiring later than any time.
        bool isMet = condition switch
        {
            Condition.NoExpiryYet => current < 0,
            Condition.HasExpiry => current >= 0,
            Condition.Later => current >= 0 && time > current,
            Condition.Sooner => current < 0 || time < current,
            _ => true,
        };
        if (!isMet)
            return ConditionNotMet;
        if (time <= context.ExpiryCutoff)
        {
            hash.Remove(field);
            return Deleted;
        }
        hash.SetExpiry(field, time);
        return Updated;
    }

    /// <summary>
    /// Replies with each field's expiry, in units of <paramref name="unit"/> milliseconds since
    /// <paramref name="from"/>, rounded up.
    /// </summary>
    private static void ReplyTimes(CommandContext context, CommandArgs args, long from, long unit)
    {
        if (!HashAccess.TryRead(context, args[1], out HashValue? hash)
            || !TryCheckFields(context, args, 2))
        {
            return;
        }

        context.Reply.ArrayHeader(args.Count - FirstFieldWithoutOptions);
        for (int index = FirstFieldWithoutOptions; index < args.Count; index++)
        {
            if (hash == null || !hash.Contains(args[index], context.ExpiryCutoff))
            {
                context.Reply.Integer(NoField);
                continue;
            }
            long time = hash.Expiry?.TimeOf(args[index]) ?? NoExpiry;
            if (time < 0)
            {
                context.Reply.Integer(NoExpiry);
                continue;
            }
            long milliseconds = Math.Max(time - from, 0);
            context.Reply.Integer((milliseconds + unit - 1) / unit);
        }
    }

    /// <summary>
    /// Parses argument <paramref name="at"/> as an offset from <paramref name="from"/> in the given unit, and yields
    /// the absolute time. Returns false after replying with an error.
    /// </summary>
    public static bool TryParseTime(
        CommandContext context, CommandArgs args, int at, long from, long unit, out long time)
    {
        if (!context.TryInteger(args[at], out time))
            return false;
        if (time < 0)
        {
            context.Reply.Error("ERR invalid expire time, must be >= 0"u8);
            return false;
        }
        if (time > MaxExpiryTime / unit || time * unit > MaxExpiryTime - from)
        {
            string name = System.Text.Encoding.ASCII.GetString(args[0]).ToLowerInvariant();
            context.Reply.Error($"ERR invalid expire time in '{name}' command");
            return false;
        }
        time = time * unit + from;
        return true;
    }

    private static Condition ConditionOf(CommandArgs args)
    {
        if (args.Is(3, "nx"u8))
            return Condition.NoExpiryYet;
        if (args.Is(3, "xx"u8))
            return Condition.HasExpiry;
        if (args.Is(3, "gt"u8))
            return Condition.Later;
        return args.Is(3, "lt"u8) ? Condition.Sooner : Condition.None;
    }

    /// <summary>
    /// Validates "FIELDS numfields field …" from argument <paramref name="at"/> on. Returns false after replying with
    /// an error.
    /// </summary>
    public static bool TryCheckFields(CommandContext context, CommandArgs args, int at) =>
        TryCheckFields(context, args, at, "ERR Number of fields must be a positive integer"u8);

    private static bool TryCheckFields(CommandContext context, CommandArgs args, int at, ReadOnlySpan<byte> countError)
    {
        if (at + 1 >= args.Count || !args.Is(at, "fields"u8))
        {
            context.Reply.Error("ERR Mandatory argument FIELDS is missing or not at the right position"u8);
            return false;
        }
        if (!context.TryInteger(args[at + 1], 1, long.MaxValue, out long count, countError))
            return false;
        if (count == args.Count - at - 2)
            return true;
        context.Reply.Error("ERR The `numfields` parameter must match the number of arguments"u8);
        return false;
    }
}
