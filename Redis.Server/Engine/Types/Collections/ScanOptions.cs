using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>The cursor and options of SCAN, HSCAN, SSCAN and ZSCAN.</summary>
internal readonly ref struct ScanOptions
{
    /// <summary>The cursor to continue from; 0 starts a scan.</summary>
    public ulong Cursor { get; private init; }

    /// <summary>COUNT: the approximate number of elements to examine.</summary>
    public long Count { get; private init; }

    private ReadOnlySpan<byte> Pattern { get; init; }

    private bool HasPattern { get; init; }

    private ReadOnlySpan<byte> TypeName { get; init; }

    private bool HasType { get; init; }

    /// <summary>NOVALUES: whether HSCAN returns only field names.</summary>
    public bool OmitsValues { get; private init; }

    /// <summary>Whether a key or element matches the MATCH pattern.</summary>
    public bool Matches(ReadOnlySpan<byte> element) => !HasPattern || Glob.Matches(Pattern, element);

    /// <summary>Whether a value matches the TYPE filter.</summary>
    public bool MatchesType(in RedisValue value) => !HasType || Ascii.EqualsIgnoreCase(TypeName, value.TypeName);

    /// <summary>
    /// Parses the cursor at <paramref name="position"/> and the options after it. Returns false after replying with an
    /// error. Some commands must check whether their key exists after parsing the cursor, but before parsing the
    /// options. Such a command calls <see cref="TryParseCursor"/> and <see cref="TryParseOptions"/> instead.
    /// </summary>
    public static bool TryParse(CommandContext context, CommandArgs args, int position, RedisType scannedType,
        out ScanOptions options)
    {
        options = default;
        return TryParseCursor(context, args[position], out ulong cursor)
            && TryParseOptions(context, args, position + 1, scannedType, cursor, out options);
    }

    /// <summary>Parses a cursor. Returns false after replying with an error.</summary>
    public static bool TryParseCursor(CommandContext context, ReadOnlySpan<byte> text, out ulong cursor)
    {
        // Scripts in old log entries follow Redis 7.0.
        bool isValid = context.Reply.UsesRedis70Format
            ? TryParseRedis70Cursor(text, out cursor)
            : TryParseCurrentCursor(text, out cursor);
        if (!isValid)
            context.Reply.Error("ERR invalid cursor"u8);
        return isValid;
    }

    /// <summary>
    /// Parses the options from argument <paramref name="first"/> on. TYPE is allowed only for a scan of keys
    /// (<see cref="RedisType.None"/>), and NOVALUES only for a hash. Returns false after replying with an error.
    /// </summary>
    public static bool TryParseOptions(
        CommandContext context, CommandArgs args, int first, RedisType scannedType, ulong cursor,
        out ScanOptions options)
    {
        options = new ScanOptions { Cursor = cursor, Count = 10 };
        for (int i = first; i < args.Count; i++)
        {
            bool hasOperand = i + 1 < args.Count;
            if (hasOperand && args.Is(i, "count"u8))
            {
                if (!context.TryInteger(args[++i], out long count))
                    return false;
                if (count < 1)
                {
                    context.Reply.Error(Errors.Syntax);
                    return false;
                }

                options = options with { Count = count };
            }
            else if (hasOperand && args.Is(i, "match"u8))
            {
                ReadOnlySpan<byte> pattern = args[++i];
                options = options with { Pattern = pattern, HasPattern = !pattern.SequenceEqual("*"u8) };
            }
            else if (hasOperand && scannedType == RedisType.None && args.Is(i, "type"u8))
            {
                options = options with { TypeName = args[++i], HasType = true };
            }
            else if (args.Is(i, "novalues"u8) && !context.Reply.UsesRedis70Format)
            {
                if (scannedType != RedisType.Hash)
                {
                    context.Reply.Error("ERR NOVALUES option can only be used in HSCAN"u8);
                    return false;
                }

                options = options with { OmitsValues = true };
            }
            else
            {
                context.Reply.Error(Errors.Syntax);
                return false;
            }
        }

        return true;
    }

    private static bool TryParseRedis70Cursor(ReadOnlySpan<byte> text, out ulong cursor)
    {
        cursor = 0;
        return text.IsEmpty || TryParseSignAndDigits(text, out cursor);
    }

    /// <summary>Like Redis's string2ull, this rejects "-1", but accepts irregular forms such as " -1".</summary>
    private static bool TryParseCurrentCursor(ReadOnlySpan<byte> text, out ulong cursor)
    {
        cursor = 0;
        if (Numbers.TryParseInteger(text, out long number) && number < 0)
            return false;
        return TryParseSignAndDigits(text.TrimStart(" \t\n\v\f\r"u8), out cursor);
    }

    /// <summary>As in C's strtoull, the sign is optional, and a minus negates the value modulo 2^64.</summary>
    private static bool TryParseSignAndDigits(ReadOnlySpan<byte> text, out ulong value)
    {
        value = 0;
        bool isNegative = text.StartsWith("-"u8);
        ReadOnlySpan<byte> digits = isNegative || text.StartsWith("+"u8) ? text[1..] : text;
        if (digits.IsEmpty)
            return false;

        foreach (byte character in digits)
        {
            ulong digit = (ulong)(character - '0');
            if (digit > 9 || value > (ulong.MaxValue - digit) / 10)
                return false;
            value = (value * 10) + digit;
        }

        if (isNegative)
            value = 0 - value;
        return true;
    }
}
