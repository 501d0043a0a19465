using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Strings as arrays of bits: https://redis.io/docs/latest/commands/?group=bitmap (BITFIELD:
/// <see cref="BitFieldCommands"/>)
/// </summary>
internal static class BitmapCommands
{
    // A calling script is charged one Lua instruction for this many scanned bits.
    private const int BitsPerInstruction = 512;

    private const KeyFlags Reads = KeyFlags.ReadOnly | KeyFlags.Access;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("setbit", 4, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.Bitmap, SetBit,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update))
        { Traits = CommandTraits.MayRunInline | CommandTraits.ModifiesStringInPlace },
        new("getbit", 3, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Bitmap, GetBit, Keys.At(1, Reads)),
        new("bitcount", -2, CommandFlags.ReadOnly, AclCategories.Bitmap, BitCount, Keys.At(1, Reads)),
        new("bitpos", -3, CommandFlags.ReadOnly, AclCategories.Bitmap, BitPos, Keys.At(1, Reads)),
        new("bitop", -4, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.Bitmap, BitOp,
            Keys.At(2, KeyFlags.Overwrite | KeyFlags.Update), Keys.Range(3, -1, Reads)) { Effect = EffectForm.BitOp },
    ];

    public static void SetBit(CommandContext context, CommandArgs args)
    {
        if (!TryParseOffset(context, args[2], out long bit)
            || !context.TryInteger(args[3], 0, 1, out long wanted, "ERR bit is not an integer or out of range"u8)
            || !context.TryWriteString(args[1], out RedisValue value, out int keyIndex))
        {
            return;
        }

        bool isGrown = value.IsNone || value.Length <= bit >> 3;
        value = GrowToBit(context, args[1], value, keyIndex, bit);
        bool old = Bitmap.Get(value.Buffer, bit);
        if (isGrown || old != (wanted == 1))
        {
            Bitmap.Set(context.Keyspace.BufferForWrite(value, (int)(bit >> 3), 1), bit, wanted == 1);
            context.Keyspace.SignalModified(args[1], EventClass.String, "setbit"u8);
        }

        context.Reply.Integer(old);
    }

    public static void GetBit(CommandContext context, CommandArgs args)
    {
        if (!TryParseOffset(context, args[2], out long bit) || !context.TryReadString(args[1], out RedisValue value))
            return;
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        context.Reply.Integer(!value.IsNone && Bitmap.Get(value.AsSpan(scratch), bit));
    }

    public static void BitCount(CommandContext context, CommandArgs args)
    {
        // In log entries of release 0.1.0, a call from a script behaves as in Redis 7.0. Redis 7.0
        // checks for a missing key or a wrong type before it validates the other arguments.
        if (context.Reply.UsesRedis70Format && !TryReadExisting(context, args[1], resultIfAbsent: 0, out _))
            return;

        if (!TryParseCountRange(context, args, out long start, out long end, out bool isBits))
            return;

        if (!context.TryReadString(args[1], out RedisValue value))
            return;
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        ReadOnlySpan<byte> bytes = value.IsNone ? default : value.AsSpan(scratch);
        bool isEmpty = IsBackwards(start, end) || !TryToBitRange(bytes.Length, isBits, ref start, ref end);
        context.Request.Work += isEmpty ? 0 : (end - start) / BitsPerInstruction;
        context.Reply.Integer(isEmpty ? 0 : Bitmap.Count(bytes, start, end));
    }

    public static void BitPos(CommandContext context, CommandArgs args)
    {
        if (!context.TryInteger(args[2], out long wanted))
            return;
        if (wanted is not (0 or 1))
        {
            context.Reply.Error("ERR The bit argument must be 1 or 0."u8);
            return;
        }

        int resultIfAbsent = wanted == 1 ? -1 : 0; // a missing key counts as endless zeros

        // As in BITCOUNT, Redis 7.0 looks up the key before it validates the range.
        if (context.Reply.UsesRedis70Format && !TryReadExisting(context, args[1], resultIfAbsent, out _))
            return;

        if (!TryParsePosRange(context, args, out long start, out long end, out bool isBits))
            return;

        if (!TryReadExisting(context, args[1], resultIfAbsent, out RedisValue value))
            return;

        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        ReadOnlySpan<byte> bytes = value.AsSpan(scratch);
        bool hasEnd = args.Count >= 5;
        long found = -1;
        if (TryToBitRange(bytes.Length, isBits, ref start, ref end))
        {
            found = Bitmap.Find(bytes, wanted == 1, start, end);
            context.Request.Work += ((found < 0 ? end : found) - start) / BitsPerInstruction;
            // Without an explicit end, the string is treated as padded with zeros.
            if (found < 0 && wanted == 0 && !hasEnd)
                found = bytes.Length * 8L;
        }

        context.Reply.Integer(found);
    }

    public static void BitOp(CommandContext context, CommandArgs args)
    {
        if (!BitCombination.TryParse(args[1], context.Version, out BitOperation operation))
        {
            context.Reply.Error(Errors.Syntax);
            return;
        }

        if (operation == BitOperation.Not && args.Count != 4)
        {
            context.Reply.Error("ERR BITOP NOT must be called with a single source key."u8);
            return;
        }

        if (operation is BitOperation.Diff or BitOperation.Diff1 or BitOperation.AndOr && args.Count < 5)
        {
            context.Reply.Error(
                $"ERR BITOP {operation.ToString().ToUpperInvariant()} must be called with at least two source keys.");
            return;
        }

        int length = 0;
        for (int i = 3; i < args.Count; i++)
        {
            if (!context.TryReadString(args[i], out RedisValue source))
                return;
            length = Math.Max(length, source.IsNone ? 0 : source.Length);
        }

        if (length > 0)
        {
            // A Redis replica may not know the newer operations, so it receives a copy of their result instead.
            bool isNewerOperation = !BitCombination.TryParse(args[1], GroupVersion.Oldest, out _);
            if (isNewerOperation)
                context.Budget.ChargeEffect(length);
            context.Keyspace.Set(args[2], BitCombination.Compute(context, args, operation, length));
            context.Keyspace.SignalModified(args[2], EventClass.String, "set"u8);
        }
        else if (context.Keyspace.Remove(args[2]))
        {
            context.Keyspace.SignalModified(args[2], EventClass.Generic, "del"u8);
        }

        context.Reply.Integer(length);
    }

    /// <summary>
    /// Parses a bit offset. With a <paramref name="width"/> it also accepts "#n", the n-th field of that width. Returns
    /// false after replying with an error.
    /// </summary>
    public static bool TryParseOffset(CommandContext context, ReadOnlySpan<byte> argument, out long bit, int width = 0)
    {
        bool isFieldIndex = width > 0 && argument.Length > 0 && argument[0] == '#';
        if (Numbers.TryParseInteger(isFieldIndex ? argument[1..] : argument, out bit))
        {
            long factor = isFieldIndex ? width : 1;
            if (bit >= 0 && bit <= long.MaxValue / factor && (bit * factor) >> 3 < context.Options.ProtoMaxBulkLen)
            {
                bit *= factor;
                return true;
            }
        }

        context.Reply.Error("ERR bit offset is not an integer or out of range"u8);
        return false;
    }

    /// <summary>
    /// Creates or extends a string so that it contains <paramref name="lastBit"/>. <paramref name="value"/> and
    /// <paramref name="keyIndex"/> come from <c>TryWriteString</c>.
    /// </summary>
    public static RedisValue GrowToBit(CommandContext context, ReadOnlySpan<byte> key, RedisValue value, int keyIndex,
        long lastBit)
    {
        int needed = (int)(lastBit >> 3) + 1;
        if (value.IsNone)
        {
            value = RedisValue.FromBuffer(context.Budget.NewArray<byte>(needed), needed);
            context.Keyspace.Set(key, value);
            return value;
        }

        value = context.Budget.Resize(value, Math.Max(value.Length, needed));
        context.Keyspace.Store(keyIndex, value);
        return value;
    }

    /// <summary>Such a range is empty, although clamping both ends to 0 could make it the first byte.</summary>
    private static bool IsBackwards(long start, long end) => start < 0 && end < 0 && start > end;

    /// <summary>Reads a string. Returns false after replying, if the key is absent or has another type.</summary>
    private static bool TryReadExisting(
        CommandContext context, ReadOnlySpan<byte> key, int resultIfAbsent, out RedisValue value)
    {
        if (!context.TryReadString(key, out value))
            return false;

        if (value.IsNone)
            context.Reply.Integer(resultIfAbsent);

        return !value.IsNone;
    }

    /// <summary>Parses BITCOUNT's "[start end [BYTE|BIT]]". Returns false after replying with an error.</summary>
    private static bool TryParseCountRange(
        CommandContext context, CommandArgs args, out long start, out long end, out bool isBits)
    {
        start = 0;
        end = -1;
        isBits = false;
        if (args.Count == 2)
            return true;
        if (args.Count is not (4 or 5))
        {
            context.Reply.Error(Errors.Syntax);
            return false;
        }

        if (!context.TryInteger(args[2], out start) || !context.TryInteger(args[3], out end))
            return false;

        // Redis 7.0 does not validate the unit of a backwards range.
        bool skipsUnit = args.Count == 4 || (context.Reply.UsesRedis70Format && IsBackwards(start, end));
        return skipsUnit || TryParseUnit(context, args[4], out isBits);
    }

    /// <summary>Parses BITPOS's "[start [end [BYTE|BIT]]]". Returns false after replying with an error.</summary>
    private static bool TryParsePosRange(
        CommandContext context, CommandArgs args, out long start, out long end, out bool isBits)
    {
        start = 0;
        end = -1;
        isBits = false;
        if (args.Count > 6)
        {
            context.Reply.Error(Errors.Syntax);
            return false;
        }

        if (args.Count >= 4 && !context.TryInteger(args[3], out start))
            return false;
        if (args.Count >= 6 && !TryParseUnit(context, args[5], out isBits))
            return false;
        return args.Count < 5 || context.TryInteger(args[4], out end);
    }

    private static bool TryParseUnit(CommandContext context, ReadOnlySpan<byte> argument, out bool isBits)
    {
        isBits = Ascii.EqualsIgnoreCase(argument, "bit"u8);
        if (isBits || Ascii.EqualsIgnoreCase(argument, "byte"u8))
            return true;
        context.Reply.Error(Errors.Syntax);
        return false;
    }

    /// <summary>
    /// Converts an inclusive range, in which negative values count from the end, to bit offsets within the string.
    /// Returns false if it is empty.
    /// </summary>
    private static bool TryToBitRange(int length, bool isBits, ref long start, ref long end)
    {
        long total = isBits ? length * 8L : length;
        start = Math.Max(0, start < 0 ? start + total : start);
        end = Math.Min(Math.Max(0, end < 0 ? end + total : end), total - 1);
        if (start > end)
            return false;
        if (!isBits)
        {
            start *= 8;
            end = (end * 8) + 7;
        }

        return true;
    }
}
