using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>HINCRBY and HINCRBYFLOAT: numbers in fields of a hash.</summary>
internal static class HashCounters
{
    public static void HIncrBy(CommandContext context, CommandArgs args)
    {
        if (!context.TryInteger(args[3], out long increment)
            || !HashAccess.TryWrite(context, args, out HashValue? hash))
        {
            return;
        }

        long value = 0;
        if (hash != null && hash.TryGet(args[2], context.ExpiryCutoff, out PackedElement old))
        {
            if (!old.IsInteger && !Numbers.TryParseInteger(old.Text, out value))
            {
                context.Reply.Error("ERR hash value is not an integer"u8);
                return;
            }
            if (old.IsInteger)
                value = old.Integer;
        }
        long sum = unchecked(value + increment);
        // The addition overflowed if the sum's sign differs from the signs of both operands.
        if (((value ^ sum) & (increment ^ sum)) < 0)
        {
            context.Reply.Error(Errors.Overflow);
            return;
        }
        Span<byte> digits = stackalloc byte[Numbers.MaxIntegerLength];
        Store(context, args, digits[..Numbers.FormatInteger(sum, digits)], "hincrby"u8);
        context.Reply.Integer(sum);
    }

    public static void HIncrByFloat(CommandContext context, CommandArgs args)
    {
        if (!LongDouble.TryParse(args[3], out LongDouble increment))
        {
            context.Reply.Error(Errors.NotFloat);
            return;
        }
        if (increment.IsInfinite)
        {
            context.Reply.Error("ERR value is NaN or Infinity"u8);
            return;
        }
        if (!HashAccess.TryWrite(context, args, out HashValue? hash))
            return;
        LongDouble value = default;
        if (hash != null && hash.TryGet(args[2], context.ExpiryCutoff, out PackedElement old))
        {
            if (!old.IsInteger && !LongDouble.TryParse(old.Text, out value))
            {
                context.Reply.Error("ERR hash value is not a float"u8);
                return;
            }
            if (old.IsInteger)
                value = LongDouble.FromInteger(old.Integer);
        }
        if (!LongDouble.TryAdd(value, increment, out LongDouble sum))
        {
            context.Reply.Error(Errors.NanOrInfinity);
            return;
        }
        byte[] text = Encoding.ASCII.GetBytes(sum.ToString());
        Store(context, args, text, "hincrbyfloat"u8);
        context.Reply.BulkString(text);
    }

    /// <summary>Stores the new value of a field, keeping its expiry.</summary>
    private static void Store(CommandContext context, CommandArgs args, ReadOnlySpan<byte> value,
        ReadOnlySpan<byte> eventName)
    {
        if (!HashAccess.TryWriteOrCreate(context, args, out HashValue hash))
            return;
        hash.Set(args[2], value, context.Options, keepExpiry: true);
        context.Keyspace.AddChangedField(args[2]);
        context.Keyspace.SignalModified(args[1], EventClass.Hash, eventName);
    }
}
