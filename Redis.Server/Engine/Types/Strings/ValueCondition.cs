using System.Globalization;
using System.IO.Hashing;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>The condition that the current value must meet for SET or DELEX to take effect.</summary>
internal enum ComparisonKind
{
    None,

    /// <summary>IFEQ: the value equals the operand.</summary>
    Equal,

    /// <summary>IFNE: the value differs from the operand or is absent.</summary>
    NotEqual,

    /// <summary>IFDEQ: the value's DIGEST equals the operand.</summary>
    EqualDigest,

    /// <summary>IFDNE: the value's DIGEST differs from the operand, or the value is absent.</summary>
    NotEqualDigest,
}

/// <summary>An IFEQ, IFNE, IFDEQ or IFDNE condition with its operand.</summary>
internal readonly ref struct ValueCondition
{
    private const int DigestLength = 16;

    public ComparisonKind Kind { get; private init; }

    private ReadOnlySpan<byte> Operand { get; init; }

    private bool IsNegated => Kind is ComparisonKind.NotEqual or ComparisonKind.NotEqualDigest;

    /// <summary>Parses a condition. Returns false if the name is not IFEQ, IFNE, IFDEQ or IFDNE.</summary>
    public static bool TryParse(ReadOnlySpan<byte> name, ReadOnlySpan<byte> operand, out ValueCondition condition)
    {
        ComparisonKind kind = System.Text.Ascii.EqualsIgnoreCase(name, "ifeq"u8) ? ComparisonKind.Equal
            : System.Text.Ascii.EqualsIgnoreCase(name, "ifne"u8) ? ComparisonKind.NotEqual
            : System.Text.Ascii.EqualsIgnoreCase(name, "ifdeq"u8) ? ComparisonKind.EqualDigest
            : System.Text.Ascii.EqualsIgnoreCase(name, "ifdne"u8) ? ComparisonKind.NotEqualDigest
            : ComparisonKind.None;
        condition = new ValueCondition { Kind = kind, Operand = operand };
        return kind != ComparisonKind.None;
    }

    /// <summary>
    /// Evaluates the condition. Returns false after replying with an error, if the value is not a string or the operand
    /// not a digest.
    /// </summary>
    public bool TryCompare(CommandContext context, in RedisValue value, out bool isMet)
    {
        // An absent value meets only the negated conditions.
        isMet = Kind == ComparisonKind.None || IsNegated;
        if (Kind == ComparisonKind.None || value.IsNone)
            return true;
        if (!value.IsString)
        {
            context.Reply.Error(Errors.WrongType);
            return false;
        }

        Span<byte> scratch = stackalloc byte[Protocol.Numbers.MaxIntegerLength];
        ReadOnlySpan<byte> text = value.AsSpan(scratch);
        bool isEqual;
        if (Kind is ComparisonKind.Equal or ComparisonKind.NotEqual)
        {
            isEqual = text.SequenceEqual(Operand);
        }
        else if (Operand.Length == DigestLength)
        {
            isEqual = ulong.TryParse(Operand, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture,
                out ulong digest) && digest == XxHash3.HashToUInt64(text);
        }
        else
        {
            context.Reply.Error("ERR must be exactly 16 hexadecimal characters"u8);
            return false;
        }

        isMet = isEqual != IsNegated;
        return true;
    }
}
