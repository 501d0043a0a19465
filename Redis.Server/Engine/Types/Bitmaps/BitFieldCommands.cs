using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Integers of any width within a string: https://redis.io/docs/latest/commands/bitfield/</summary>
internal static class BitFieldCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("bitfield", -2, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.Bitmap, BitField,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update | KeyFlags.VariableFlags))
        { Traits = CommandTraits.ModifiesStringInPlace, KeyFlagsOf = KeyFlagsOfBitField },
        new("bitfield_ro", -2, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Bitmap, BitFieldReadOnly,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
    ];

    private static KeyFlags KeyFlagsOfBitField(CommandArgs args)
    {
        for (int i = 2; i < args.Count; i++)
        {
            if (args.Is(i, "set"u8) || args.Is(i, "incrby"u8))
                return KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update;
        }

        return KeyFlags.ReadOnly | KeyFlags.Access;
    }

    public static void BitField(CommandContext context, CommandArgs args)
    {
        if (!TryCheck(context, args, out int count, out long lastWritten))
            return;
        if (lastWritten < 0)
            Read(context, args, count);
        else
            Write(context, args, count, lastWritten);
    }

    public static void BitFieldReadOnly(CommandContext context, CommandArgs args)
    {
        if (!TryCheck(context, args, out int count, out long lastWritten))
            return;
        if (lastWritten >= 0)
            context.Reply.Error("ERR BITFIELD_RO only supports the GET subcommand"u8);
        else
            Read(context, args, count);
    }

    /// <summary>
    /// Validates all operations before any is executed. Returns false after replying with an error.
    /// <paramref name="lastWritten"/> is the offset of the highest bit that they write, or -1 if none writes.
    /// </summary>
    private static bool TryCheck(CommandContext context, CommandArgs args, out int count, out long lastWritten)
    {
        count = 0;
        lastWritten = -1;
        BitFieldOperationReader reader = new(context, args);
        for (; reader.TryNext(out BitFieldOperation operation); count++)
        {
            if (operation.Action != BitFieldAction.Get)
                lastWritten = Math.Max(lastWritten, operation.LastBit);
        }

        return !reader.HasFailed;
    }

    private static void Read(CommandContext context, CommandArgs args, int count)
    {
        if (!context.TryReadString(args[1], out RedisValue value))
            return;
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        ReadOnlySpan<byte> bytes = value.IsNone ? default : value.AsSpan(scratch);
        context.Reply.ArrayHeader(count);
        BitFieldOperationReader reader = new(context, args);
        while (reader.TryNext(out BitFieldOperation operation))
            context.Reply.Integer(operation.Field.Get(bytes, operation.Bit));
    }

    private static void Write(CommandContext context, CommandArgs args, int count, long lastWritten)
    {
        if (!context.TryWriteString(args[1], out RedisValue value, out int entry))
            return;
        // Creating or growing the string is a change, even if every field keeps its value.
        bool isChanged = value.IsNone || value.Length <= lastWritten >> 3;
        value = BitmapCommands.GrowToBit(context, args[1], value, entry, lastWritten);
        Span<byte> bytes = value.Buffer[..value.Length];
        context.Reply.ArrayHeader(count);
        BitFieldOperationReader reader = new(context, args);
        while (reader.TryNext(out BitFieldOperation step))
        {
            long old = step.Field.Get(bytes, step.Bit);
            if (step.Action == BitFieldAction.Get)
            {
                context.Reply.Integer(old);
                continue;
            }

            // SET is computed as operand + 0, and INCRBY as old + operand, so that both share the overflow handling.
            // TryAdd returns false on an overflow under OVERFLOW FAIL.
            bool isSet = step.Action == BitFieldAction.Set;
            long start = isSet ? step.Operand : old;
            long increment = isSet ? 0 : step.Operand;
            if (!step.Field.TryAdd(start, increment, step.Overflow, out long newValue))
            {
                context.Reply.Null();
                continue;
            }

            // Announce the bytes that will change, so that a snapshot in progress can save their old content.
            int firstByte = (int)(step.Bit >> 3);
            context.Keyspace.BufferForWrite(value, firstByte, (int)(step.LastBit >> 3) - firstByte + 1);
            step.Field.Set(bytes, step.Bit, newValue);
            isChanged |= old != newValue;
            context.Reply.Integer(isSet ? old : newValue);
        }

        if (isChanged)
            context.Keyspace.SignalModified(args[1], EventClass.String, "setbit"u8);
    }
}
