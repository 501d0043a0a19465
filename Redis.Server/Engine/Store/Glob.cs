using System.Runtime.CompilerServices;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// Redis's glob patterns (stringmatchlen): * ? [a-z] [^a], with \ as the escape. Only the last star backtracks, so
/// matching takes at most pattern length times text length steps.
/// </summary>
internal static class Glob
{
    /// <summary>The keys that match, in the table's order. Without a pattern, all do.</summary>
    public static IEnumerable<byte[]> KeysOf<TValue>(Dict<TValue> table, byte[]? pattern)
    {
        for (int index = 0; index < table.Count; index++)
        {
            byte[] key = table.KeyArrayAt(index);
            if (pattern is null || Matches(pattern, key))
                yield return key;
        }
    }

    /// <summary>Whether the whole <paramref name="text"/> matches.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static bool Matches(ReadOnlySpan<byte> pattern, ReadOnlySpan<byte> text, bool ignoreCase = false)
    {
        // Most patterns begin with plain bytes, and most texts already differ there.
        for (int i = 0; !ignoreCase && i < pattern.Length && i < text.Length; i++)
        {
            if (pattern[i] is (byte)'*' or (byte)'?' or (byte)'[' or (byte)'\\')
                break;
            if (pattern[i] != text[i])
                return false;
        }

        return MatchesWithWildcards(pattern, text, ignoreCase);
    }

    private static bool MatchesWithWildcards(ReadOnlySpan<byte> pattern, ReadOnlySpan<byte> text, bool ignoreCase)
    {
        // As in Redis, an empty text does not match even a pattern of stars.
        if (text.IsEmpty)
            return pattern.IsEmpty;
        // p and t are positions in the pattern and the text. After a mismatch, matching resumes just after the last
        // star (starPattern; -1 if there was none), and that star consumes one more byte of the text (starText).
        int p = 0, t = 0, starPattern = -1, starText = 0;
        while (t < text.Length)
        {
            if (p < pattern.Length && pattern[p] == '*')
            {
                starPattern = ++p;
                starText = t;
                continue;
            }

            if (p < pattern.Length && MatchesOne(pattern, ref p, text[t], ignoreCase))
            {
                t++;
                continue;
            }

            if (starPattern < 0)
                return false;
            p = starPattern;
            t = ++starText;
        }

        while (p < pattern.Length && pattern[p] == '*')
            p++;
        return p == pattern.Length;
    }

    /// <summary>
    /// Matches one byte against the pattern's next element, and moves past that element even after a mismatch.
    /// </summary>
    private static bool MatchesOne(ReadOnlySpan<byte> pattern, ref int p, byte c, bool ignoreCase)
    {
        switch (pattern[p])
        {
            case (byte)'?':
                p++;
                return true;
            case (byte)'[':
                return MatchesClass(pattern, ref p, c, ignoreCase);
            case (byte)'\\' when p + 1 < pattern.Length:
                p += 2;
                return Fold(pattern[p - 1], ignoreCase) == Fold(c, ignoreCase);
            default:
                p++;
                return Fold(pattern[p - 1], ignoreCase) == Fold(c, ignoreCase);
        }
    }

    private static bool MatchesClass(ReadOnlySpan<byte> pattern, ref int p, byte c, bool ignoreCase)
    {
        p++;
        bool negated = p < pattern.Length && pattern[p] == '^';
        if (negated)
            p++;
        bool matches = false;
        // A class that is not closed ends with the pattern.
        for (; p < pattern.Length && pattern[p] != ']'; p++)
        {
            if (pattern[p] == '\\' && p + 1 < pattern.Length)
            {
                p++;
                matches |= pattern[p] == c;
            }
            else if (p + 2 < pattern.Length && pattern[p + 1] == '-')
            {
                matches |= InRange(pattern[p], pattern[p + 2], c, ignoreCase);
                p += 2;
            }
            else
            {
                matches |= Fold(pattern[p], ignoreCase) == Fold(c, ignoreCase);
            }
        }

        if (p < pattern.Length)
            p++;
        return matches != negated;
    }

    /// <summary>
    /// Tests a character range whose bounds may be in either order. Bytes compare as C's signed char.
    /// </summary>
    private static bool InRange(byte first, byte last, byte c, bool ignoreCase)
    {
        sbyte low = Math.Min((sbyte)first, (sbyte)last);
        sbyte high = Math.Max((sbyte)first, (sbyte)last);
        sbyte folded = (sbyte)Fold(c, ignoreCase);
        return folded >= (sbyte)Fold((byte)low, ignoreCase) && folded <= (sbyte)Fold((byte)high, ignoreCase);
    }

    private static byte Fold(byte b, bool ignoreCase) =>
        ignoreCase && b is >= (byte)'A' and <= (byte)'Z' ? (byte)(b | 0x20) : b;
}
