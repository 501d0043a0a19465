using System.Globalization;
using System.IO.Hashing;

namespace Redis.Server.Data;

/// <summary>How a string has to be for SET or DELEX to do something.</summary>
internal enum ComparisonKind
{
    /// <summary>Any way.</summary>
    None,

    /// <summary>IFEQ</summary>
    Equal,

    /// <summary>IFNE: another one, or none.</summary>
    NotEqual,

    /// <summary>IFDEQ: with this DIGEST.</summary>
    EqualDigest,

    /// <summary>IFDNE: with another, or none.</summary>
    NotEqualDigest,
}

/// <summary>IFEQ, IFNE, IFDEQ or IFDNE with what the string is compared with.</summary>
internal readonly ref struct ValueCondition
{
    private const int DigestLength = 16;

    public ComparisonKind Kind { get; private init; }

    private ReadOnlySpan<byte> Operand { get; init; }

    private bool IsNegated => Kind is ComparisonKind.NotEqual or ComparisonKind.NotEqualDigest;

    /// <summary>False when there is no condition of this name.</summary>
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
    /// Whether a value is as it has to be. False after an error reply: it is no string, or the operand no digest.
    /// </summary>
    public bool TryCompare(CommandContext context, in RedisValue value, out bool isMet)
    {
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
