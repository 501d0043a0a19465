using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Generic;

/// <summary>
/// EXPIRE, TTL and related commands. Expiry times are stored as Unix milliseconds by the leader's clock. EXPIRE adds
/// its argument to the timestamp of its log entry (<see cref="CommandContext.Now"/>), so that all nodes store the same
/// time. TTL uses the leader's current time (<see cref="EngineStep.LeaderClockNow"/>), so that the result keeps
/// falling while no entries are written.
/// </summary>
internal static class ExpireCommands
{
    private const long NoExpiry = -1;
    private const CommandFlags WriteFlags = CommandFlags.Write | CommandFlags.Fast;
    private const CommandFlags ReadFlags = CommandFlags.ReadOnly | CommandFlags.Fast;
    private const KeyFlags WriteKeyFlags = KeyFlags.ReadWrite | KeyFlags.Update;
    private const KeyFlags ReadKeyFlags = KeyFlags.ReadOnly | KeyFlags.Access;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("expire", -3, WriteFlags, AclCategories.Keyspace, Expire, Keys.At(1, WriteKeyFlags))
        { Effect = EffectForm.Expiry },
        new("pexpire", -3, WriteFlags, AclCategories.Keyspace, PExpire, Keys.At(1, WriteKeyFlags))
        { Effect = EffectForm.Expiry },
        new("expireat", -3, WriteFlags, AclCategories.Keyspace, ExpireAt, Keys.At(1, WriteKeyFlags))
        { Effect = EffectForm.Expiry },
        new("pexpireat", -3, WriteFlags, AclCategories.Keyspace, PExpireAt, Keys.At(1, WriteKeyFlags))
        { Effect = EffectForm.Expiry, Traits = CommandTraits.ReplicatesExpiry },
        new("persist", 2, WriteFlags, AclCategories.Keyspace, Persist, Keys.At(1, WriteKeyFlags))
        { Traits = CommandTraits.ReplicatesExpiry },
        new("ttl", 2, ReadFlags, AclCategories.Keyspace, Ttl, Keys.At(1, ReadKeyFlags)),
        new("pttl", 2, ReadFlags, AclCategories.Keyspace, PTtl, Keys.At(1, ReadKeyFlags)),
        new("expiretime", 2, ReadFlags, AclCategories.Keyspace, ExpireTime, Keys.At(1, ReadKeyFlags)),
        new("pexpiretime", 2, ReadFlags, AclCategories.Keyspace, PExpireTime, Keys.At(1, ReadKeyFlags)),
    ];

    [Flags]
    private enum Condition
    {
        None = 0,
        IfNoExpiry = 1,
        IfHasExpiry = 2,
        IfGreater = 4,
        IfLess = 8,
    }

    public static void Expire(CommandContext context, CommandArgs args) =>
        SetExpiry(context, args, "expire", context.Now, isSeconds: true);

    public static void PExpire(CommandContext context, CommandArgs args) =>
        SetExpiry(context, args, "pexpire", context.Now, isSeconds: false);

    public static void ExpireAt(CommandContext context, CommandArgs args) =>
        SetExpiry(context, args, "expireat", baseTime: 0, isSeconds: true);

    public static void PExpireAt(CommandContext context, CommandArgs args) =>
        SetExpiry(context, args, "pexpireat", baseTime: 0, isSeconds: false);

    public static void Persist(CommandContext context, CommandArgs args)
    {
        // Elements that are reserved for blocked clients lose their expiry too, even if the key is now absent.
        ReservedKeys.Of(context)?.OnExpirySet(args[1], at: NoExpiry);
        bool persisted = !context.Keyspace.FindForWrite(args[1]).IsNone && context.Keyspace.ClearExpiry(args[1]);
        if (persisted)
        {
            context.Keyspace.SignalExpiryModified(args[1]);
            context.Keyspace.Notify(EventClass.Generic, "persist"u8, args[1]);
        }

        context.Reply.Integer(persisted);
    }

    public static void Ttl(CommandContext context, CommandArgs args) =>
        ReplyTtl(context, args[1], context.Step.LeaderClockNow, isSeconds: true);

    public static void PTtl(CommandContext context, CommandArgs args) =>
        ReplyTtl(context, args[1], context.Step.LeaderClockNow, isSeconds: false);

    public static void ExpireTime(CommandContext context, CommandArgs args) =>
        ReplyTtl(context, args[1], baseTime: 0, isSeconds: true);

    public static void PExpireTime(CommandContext context, CommandArgs args) =>
        ReplyTtl(context, args[1], baseTime: 0, isSeconds: false);

    private static void SetExpiry(CommandContext context, CommandArgs args, string command, long baseTime,
        bool isSeconds)
    {
        if (!TryParseCondition(context, args, out Condition condition) || !context.TryInteger(args[2], out long given))
            return;
        long unit = isSeconds ? 1000 : 1;
        bool overflowsMilliseconds = isSeconds && (given is > long.MaxValue / 1000 or < long.MinValue / 1000);
        if (overflowsMilliseconds || given * unit > long.MaxValue - baseTime)
        {
            context.Reply.Error($"ERR invalid expire time in '{command}' command");
            return;
        }

        long at = (given * unit) + baseTime;
        ReadOnlySpan<byte> key = args[1];
        Keyspace keyspace = context.Keyspace;
        if (ReservedKeys.Of(context) is { } reserved)
            SetExpiryOfReserved(reserved, keyspace, key, condition, Math.Max(at, 0)); // -1 would mean NoExpiry

        if (keyspace.FindForWrite(key).IsNone || !IsConditionMet(condition, keyspace.ExpiryOf(key), at))
        {
            context.Reply.Integer(0);
            return;
        }

        // A time in the past deletes the key. ExpiryCutoff is normally the current time. For commands replicated from
        // an upstream Redis, the cutoff is earlier than any expiry time. The key is then kept, because the upstream
        // server sends its own DEL when the key expires.
        if (at <= context.ExpiryCutoff)
        {
            keyspace.Remove(key);
            keyspace.SignalModified(key, EventClass.Generic, "del"u8);
        }
        else
        {
            keyspace.SetExpiry(key, at);
            keyspace.SignalExpiryModified(key);
            keyspace.Notify(EventClass.Generic, "expire"u8, key);
        }

        context.Reply.Integer(1);
    }

    /// <summary>
    /// Sets the expiry of the elements that blocked commands have reserved from the key. The condition is tested
    /// against the key's expiry, or against their own if the key is absent.
    /// </summary>
    private static void SetExpiryOfReserved(
        ReservedKeys reserved, Keyspace keyspace, ReadOnlySpan<byte> key, Condition condition, long at)
    {
        long? ofKey = keyspace.Peek(key).IsNone ? null : keyspace.ExpiryOf(key);
        reserved.OnExpirySet(key, at, current => IsConditionMet(condition, ofKey ?? current, at));
    }

    /// <summary>Evaluates NX, XX, GT and LT. A key without an expiry counts as expiring later than any time.</summary>
    private static bool IsConditionMet(Condition condition, long current, long at)
    {
        bool hasExpiry = current != NoExpiry;
        if ((condition & Condition.IfNoExpiry) != 0 && hasExpiry)
            return false;
        if ((condition & Condition.IfHasExpiry) != 0 && !hasExpiry)
            return false;
        if ((condition & Condition.IfGreater) != 0 && (!hasExpiry || at <= current))
            return false;
        return (condition & Condition.IfLess) == 0 || !hasExpiry || at < current;
    }

    private static bool TryParseCondition(CommandContext context, CommandArgs args, out Condition condition)
    {
        condition = Condition.None;
        for (int i = 3; i < args.Count; i++)
        {
            Condition one = ConditionAt(args, i);
            if (one == Condition.None)
            {
                context.Reply.Error("ERR Unsupported option "u8, args[i], default);
                return false;
            }

            condition |= one;
        }

        if ((condition & Condition.IfNoExpiry) != 0 && condition != Condition.IfNoExpiry)
        {
            context.Reply.Error("ERR NX and XX, GT or LT options at the same time are not compatible"u8);
            return false;
        }

        if ((condition & Condition.IfGreater) != 0 && (condition & Condition.IfLess) != 0)
        {
            context.Reply.Error("ERR GT and LT options at the same time are not compatible"u8);
            return false;
        }

        return true;
    }

    private static Condition ConditionAt(CommandArgs args, int index)
    {
        if (args.Is(index, "nx"u8))
            return Condition.IfNoExpiry;
        if (args.Is(index, "xx"u8))
            return Condition.IfHasExpiry;
        if (args.Is(index, "gt"u8))
            return Condition.IfGreater;
        if (args.Is(index, "lt"u8))
            return Condition.IfLess;
        return Condition.None;
    }

    private static void ReplyTtl(CommandContext context, ReadOnlySpan<byte> key, long baseTime, bool isSeconds)
    {
        if (context.Keyspace.Find(key).IsNone)
        {
            context.Reply.Integer(-2);
            return;
        }

        long expiry = context.Keyspace.ExpiryOf(key);
        if (expiry == NoExpiry)
        {
            context.Reply.Integer(-1);
            return;
        }

        long remaining = Math.Max(0, expiry - baseTime);

        // Seconds are rounded to the nearest. The sum is unsigned, so that it cannot overflow.
        context.Reply.Integer(isSeconds ? (long)(((ulong)remaining + 500) / 1000) : remaining);
    }
}
