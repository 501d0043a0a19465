using System.Globalization;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Parses the min and max arguments of sorted set commands: scores ("1", "(1", "+inf") or members ("[a", "(a", "-",
/// "+").
/// </summary>
internal static class RangeArguments
{
    /// <summary>Parses a score range. Returns false after replying with an error.</summary>
    public static bool TryParseScoreRange(CommandContext context, ReadOnlySpan<byte> min, ReadOnlySpan<byte> max,
        out ScoreRange range)
    {
        range = default;
        if (TryScore(min, out double lowest, out bool isMinExcluded)
            && TryScore(max, out double highest, out bool isMaxExcluded))
        {
            range = new ScoreRange(lowest, isMinExcluded, highest, isMaxExcluded);
            return true;
        }
        context.Reply.Error("ERR min or max is not a float"u8);
        return false;
    }

    /// <summary>Parses a lexicographic range. Returns false after replying with an error.</summary>
    public static bool TryParseLexRange(CommandContext context, ReadOnlySpan<byte> min, ReadOnlySpan<byte> max,
        out LexRange range)
    {
        range = default;
        if (TryMember(min, isStart: true, out LexBound start) && TryMember(max, isStart: false, out LexBound end))
        {
            range = new LexRange(start, end) { SearchesByRank = context.Version >= GroupVersion.LexicalSearchByRank };
            return true;
        }
        context.Reply.Error("ERR min or max not valid string range item"u8);
        return false;
    }

    /// <summary>
    /// Parses a bound like C's strtod, as Redis does: leading spaces are skipped, an overflow yields infinity, and an
    /// empty text is 0.
    /// </summary>
    private static bool TryScore(ReadOnlySpan<byte> text, out double score, out bool isExcluded)
    {
        score = 0;
        isExcluded = text.Length > 0 && text[0] == '(';
        if (isExcluded)
            text = text[1..];
        int end = text.IndexOf((byte)0);
        if (end >= 0)
            text = text[..end];
        if (text.IsEmpty)
            return true;
        text = text.TrimStart(" \t\n\v\f\r"u8);
        if (Numbers.TryParseDouble(text, out score))
            return true;
        const NumberStyles Style = NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint |
            NumberStyles.AllowExponent;
        // The strict parser above rejects out-of-range numbers, but strtod accepts them, so try .NET's parser. That
        // parser also accepts words such as "Infinity", so first reject a text that ends in a letter.
        if (text.IsEmpty || char.IsAsciiLetter((char)text[^1]))
            return false;
        return double.TryParse(text, Style, CultureInfo.InvariantCulture, out score) && !double.IsNaN(score);
    }

    private static bool TryMember(ReadOnlySpan<byte> text, bool isStart, out LexBound bound)
    {
        bound = default;
        if (text.IsEmpty)
            return false;
        switch (text[0])
        {
            case (byte)'-' when text.Length == 1:
                bound = LexBound.Lowest;
                return true;
            case (byte)'+' when text.Length == 1:
                bound = LexBound.Highest;
                return true;
            // A bound lies just before or just after its member. An inclusive start lies before it, and an inclusive
            // end after it. For an exclusive bound it is the other way round.
            case (byte)'[':
                bound = new LexBound(text[1..], isAfter: !isStart);
                return true;
            case (byte)'(':
                bound = new LexBound(text[1..], isAfter: isStart);
                return true;
            default:
                return false;
        }
    }
}
