using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>INCREX of Redis 8.8: an increment with bounds and an expiry, for rate limits and quotas.</summary>
/// <remarks>
/// The reply is the new value and the increment that was actually applied. A result outside the bounds is clamped if
/// the option SATURATE is given. Otherwise the key is left unchanged, and the applied increment is 0.
/// </remarks>
internal static class IncrementCommand
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("increx", -2, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.String, IncrEx,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update))
        { Effect = EffectForm.String, Since = GroupVersion.Redis88 },
    ];

    private static void IncrEx(CommandContext context, CommandArgs args)
    {
        if (!IncrementOptions.TryParse(context, args, out IncrementOptions options))
            return;
        if (options.IsFloat)
            AddFloat(context, args[1], options);
        else
            AddInteger(context, args[1], options);
    }

    private static void AddInteger(CommandContext context, ReadOnlySpan<byte> key, in IncrementOptions options)
    {
        if (!options.TryParseBounds(context, out long lowest, out long highest)
            || !options.TryGetExpiry(context, out long expiresAt)
            || !context.TryWriteString(key, out RedisValue old, out int keyIndex))
        {
            return;
        }

        long value = 0;
        if (!old.IsNone && !old.TryGetInteger(out value))
        {
            context.Reply.Error(Errors.NotInteger);
            return;
        }

        Int128 wanted = (Int128)value + options.Integer;
        Int128 result = Int128.Clamp(wanted, lowest, highest);
        if (result != wanted && !options.Saturates)
        {
            ReplyIntegers(context, value, applied: 0);
            return;
        }

        Int128 applied = result - value;
        if (applied < long.MinValue || applied > long.MaxValue)
        {
            context.Reply.Error("ERR applied increment would overflow"u8);
            return;
        }

        Store(context, key, keyIndex, RedisValue.FromInteger((long)result), "incrby"u8, options, expiresAt);
        ReplyIntegers(context, (long)result, (long)applied);
    }

    private static void AddFloat(CommandContext context, ReadOnlySpan<byte> key, in IncrementOptions options)
    {
        if (!options.TryParseBounds(context, out LongDouble lowest, out LongDouble highest)
            || !options.TryGetExpiry(context, out long expiresAt)
            || !context.TryWriteString(key, out RedisValue old, out int keyIndex))
        {
            return;
        }

        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        LongDouble value = default;
        if (!old.IsNone && !LongDouble.TryParse(old.AsSpan(scratch), out value))
        {
            context.Reply.Error(Errors.NotFloat);
            return;
        }

        if (value.IsInfinite)
        {
            context.Reply.Error("ERR value cannot be Infinity"u8);
            return;
        }

        // A sum that overflows to infinity also exceeds the bound on that side.
        bool isFinite = LongDouble.TryAdd(value, options.Float, out LongDouble result);
        bool isBelow = isFinite ? result.CompareTo(lowest) < 0 : options.Float.Sign < 0;
        bool isAbove = isFinite ? result.CompareTo(highest) > 0 : options.Float.Sign > 0;
        if ((isBelow || isAbove) && !options.Saturates)
        {
            ReplyFloats(context, value, applied: default);
            return;
        }

        if (isBelow)
            result = lowest;
        else if (isAbove)
            result = highest;
        if (!LongDouble.TryAdd(result, value.Negated, out LongDouble applied))
        {
            context.Reply.Error("ERR applied increment would be Infinity"u8);
            return;
        }

        Store(context, key, keyIndex, RedisValue.FromBytes(Encoding.ASCII.GetBytes(result.ToString())),
            "incrbyfloat"u8, options, expiresAt);
        ReplyFloats(context, result, applied);
    }

    /// <summary>
    /// Stores the new value and updates the expiry. <paramref name="keyIndex"/> is negative for a new key.
    /// An absolute expiry that has already passed deletes the key instead.
    /// </summary>
    private static void Store(CommandContext context, ReadOnlySpan<byte> key, int keyIndex, RedisValue value,
        ReadOnlySpan<byte> eventName, in IncrementOptions options, long expiresAt)
    {
        Keyspace keyspace = context.Keyspace;
        if (options.IsAbsolute && expiresAt <= context.ExpiryCutoff)
        {
            if (keyspace.Remove(key))
                keyspace.SignalModified(key, EventClass.Generic, "del"u8);
            return;
        }

        if (keyIndex < 0)
            keyspace.Set(key, value);
        else
            keyspace.Store(keyIndex, value);
        keyspace.SignalModified(key, EventClass.String, eventName);
        if (options.Persists && keyspace.ClearExpiry(key))
        {
            keyspace.Notify(EventClass.Generic, "persist"u8, key);
        }
        else if (options.HasExpiry && (!options.OnlyWithoutExpiry || keyspace.ExpiryOf(key) < 0))
        {
            keyspace.SetExpiry(key, expiresAt);
            keyspace.Notify(EventClass.Generic, "expire"u8, key);
        }
    }

    private static void ReplyIntegers(CommandContext context, long value, long applied)
    {
        context.Reply.ArrayHeader(2);
        context.Reply.Integer(value);
        context.Reply.Integer(applied);
    }

    private static void ReplyFloats(CommandContext context, LongDouble value, LongDouble applied)
    {
        context.Reply.ArrayHeader(2);
        context.Reply.DoubleText(Encoding.ASCII.GetBytes(value.ToString()));
        context.Reply.DoubleText(Encoding.ASCII.GetBytes(applied.ToString()));
    }
}
