using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Parts of strings: APPEND, GETRANGE, SETRANGE.</summary>
internal static class SubstringCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("append", 3, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.String, Append,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Insert))
        { Traits = CommandTraits.ModifiesStringInPlace },
        new("getrange", 4, CommandFlags.ReadOnly, AclCategories.String, GetRange,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access))
        { Traits = CommandTraits.MayRunInline },
        new("substr", 4, CommandFlags.ReadOnly, AclCategories.String, GetRange,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("setrange", 4, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.String, SetRange,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update))
        { Traits = CommandTraits.ModifiesStringInPlace },
    ];

    public static void Append(CommandContext context, CommandArgs args)
    {
        ReadOnlySpan<byte> key = args[1], suffix = args[2];
        if (!context.TryWriteString(key, out RedisValue old, out int keyIndex))
            return;
        int length = suffix.Length;

        if (keyIndex < 0)
        {
            context.Keyspace.Set(key, RedisValue.FromString(suffix));
        }
        else
        {
            int oldLength = old.Length;
            if (!TryCheckLength(context, oldLength, suffix.Length))
                return;
            length += oldLength;
            RedisValue value = context.Budget.Resize(old, length);
            // BufferForWrite saves the given range for a running snapshot, and returns the whole buffer.
            suffix.CopyTo(context.Keyspace.BufferForWrite(value, oldLength, suffix.Length)[oldLength..]);
            context.Keyspace.Store(keyIndex, value);
        }

        context.Keyspace.SignalModified(key, EventClass.String, "append"u8);
        context.Reply.Integer(length);
    }

    public static void GetRange(CommandContext context, CommandArgs args)
    {
        if (!context.TryInteger(args[2], out long start) || !context.TryInteger(args[3], out long end)
            || !context.TryReadString(args[1], out RedisValue value))
        {
            return;
        }

        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        ReadOnlySpan<byte> text = value.IsNone ? default : value.AsSpan(scratch);

        // As in Redis, an end offset that lies before the first byte is clamped to 0. The exception is a range in which
        // both offsets are negative and start is greater than end.
        bool isBackwards = start < 0 && end < 0 && start > end;
        if (start < 0)
            start = Math.Max(0, text.Length + start);
        if (end < 0)
            end = text.Length + end;
        if (!isBackwards)
            end = Math.Max(0, end);
        end = Math.Min(text.Length - 1, end);
        context.Reply.BulkString(start > end ? default : text.Slice((int)start, (int)(end - start) + 1));
    }

    public static void SetRange(CommandContext context, CommandArgs args)
    {
        ReadOnlySpan<byte> key = args[1], replacement = args[3];
        if (!context.TryInteger(args[2], out long offset))
            return;
        if (offset < 0)
        {
            context.Reply.Error("ERR offset is out of range"u8);
            return;
        }

        if (!context.TryWriteString(key, out RedisValue value, out int keyIndex))
            return;
        int oldLength = value.IsNone ? 0 : value.Length;
        if (replacement.IsEmpty)
        {
            context.Reply.Integer(oldLength);
            return;
        }

        if (!TryCheckLength(context, offset, replacement.Length))
            return;
        int length = Math.Max(oldLength, (int)offset + replacement.Length);
        value = context.Budget.Resize(value, length);
        replacement.CopyTo(context.Keyspace.BufferForWrite(value, (int)offset, replacement.Length)[(int)offset..]);
        if (keyIndex < 0)
            context.Keyspace.Set(key, value);
        else
            context.Keyspace.Store(keyIndex, value);
        context.Keyspace.SignalModified(key, EventClass.String, "setrange"u8);
        context.Reply.Integer(length);
    }

    private static bool TryCheckLength(CommandContext context, long size, long added)
    {
        long total = unchecked(size + added);
        bool overflows = total < size;
        if (!overflows && total <= Math.Min(context.Options.ProtoMaxBulkLen, Array.MaxLength))
            return true;
        context.Reply.Error(Errors.StringTooLong);
        return false;
    }
}
