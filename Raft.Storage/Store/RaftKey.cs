using System.Globalization;
using System.Numerics;
using System.Runtime.CompilerServices;

namespace Raft.Storage;

/// <summary>Makes the key of a row or of an index from several parts.</summary>
/// <remarks>
/// Keys are stored, so the format is frozen. Each part ends with '!', which sorts before all that a part contains. In a
/// text, '$' and two hexadecimal digits stand for a character up to '$'. A number is 'N', 'O' or 'P' for its sign, then
/// its decimal exponent plus 500, and its digits. Both are complemented in a negative number, which ends with '~'.
/// </remarks>
public static class RaftKey
{
    private const char End = '!';
    private const char Escape = '$';
    private const int ExponentBias = 500;
    private const int MaxNumberLength = 128;

    /// <summary>
    /// Returns a text whose ordinal order is that of the parts. The key of the first few parts is a prefix of exactly
    /// the keys that begin with those parts.
    /// </summary>
    /// <param name="parts">
    /// Texts, numbers, enums, Booleans, dates, times, <see cref="Guid"/>s, byte arrays or null, which sorts first.
    /// Equal numbers give the same key whatever their types, and so do equal moments whatever their time zones.
    /// </param>
    /// <exception cref="ArgumentException">A part has another type, or is a number that is not finite.</exception>
    public static string Of(params ReadOnlySpan<object?> parts)
    {
        DefaultInterpolatedStringHandler key = new(0, 0, CultureInfo.InvariantCulture, stackalloc char[128]);
        foreach (object? part in parts)
        {
            Append(ref key, part);
            key.AppendFormatted(End);
        }

        return key.ToStringAndClear();
    }

    private static void Append(ref DefaultInterpolatedStringHandler key, object? part)
    {
        switch (part)
        {
            case null:
                break;
            case string text:
                AppendText(ref key, text);
                break;
            case char letter:
                AppendText(ref key, [letter]);
                break;
            case byte[] bytes:
                AppendText(ref key, Convert.ToHexString(bytes));
                break;
            case Guid id:
                key.AppendFormatted(id);
                break;
            case bool flag:
                key.AppendFormatted(flag ? '1' : '0');
                break;
            case DateTimeOffset moment:
                key.AppendFormatted(moment.UtcDateTime, "O");
                break;
            case DateTime time:
                DateTime inUtc = time.Kind == DateTimeKind.Local ? time.ToUniversalTime() : time;
                key.AppendFormatted(DateTime.SpecifyKind(inUtc, DateTimeKind.Utc), "O");
                break;
            case DateOnly date:
                key.AppendFormatted(date, "O");
                break;
            case TimeOnly time:
                key.AppendFormatted(time, "O");
                break;
            case TimeSpan duration:
                AppendNumber(ref key, duration.Ticks);
                break;
            case Enum value:
                AppendNumber(ref key, value, format: "D");
                break;
            case int or long or decimal or double or float or short or byte or uint or ulong or ushort or sbyte
                or Int128 or UInt128 or BigInteger or Half:
                AppendNumber(ref key, (ISpanFormattable)part);
                break;
            default:
                throw new ArgumentException(
                    $"A {part.GetType().Name} has no order as a part of a key. Pass its texts, numbers or times.");
        }
    }

    private static void AppendText(ref DefaultInterpolatedStringHandler key, scoped ReadOnlySpan<char> text)
    {
        if (text.IsEmpty)
            key.AppendFormatted(Escape); // which sorts between null and all other texts

        for (int special; (special = text.IndexOfAnyInRange('\0', Escape)) >= 0; text = text[(special + 1)..])
        {
            key.AppendFormatted(text[..special]);
            key.AppendFormatted(Escape);
            key.AppendFormatted((int)text[special], "X2");
        }

        key.AppendFormatted(text);
    }

    private static void AppendNumber(
        ref DefaultInterpolatedStringHandler key, ISpanFormattable number, string format = "")
    {
        Span<char> text = stackalloc char[MaxNumberLength];
        bool fits = number.TryFormat(text, out int length, format, CultureInfo.InvariantCulture);
        if (!fits || !char.IsAsciiDigit(text[length - 1]))
            throw new ArgumentException($"A number in a key must be finite, with at most {MaxNumberLength} digits.");

        bool isNegative = text[0] == '-';
        Span<char> digits = Normalize(text[(isNegative ? 1 : 0)..length], out int exponent);
        if (digits.IsEmpty)
        {
            key.AppendFormatted('O');
            return;
        }

        for (int index = 0; isNegative && index < digits.Length; index++)
            digits[index] = (char)('9' - digits[index] + '0');

        key.AppendFormatted(isNegative ? 'N' : 'P');
        key.AppendFormatted(isNegative ? ExponentBias - 1 - exponent : ExponentBias + exponent, "D3");
        key.AppendFormatted((ReadOnlySpan<char>)digits);
        key.AppendLiteral(isNegative ? "~" : "");
    }

    /// <summary>
    /// Returns the significant digits of a number such as 12.50 or 1E-05, which is 0.digits × 10^exponent.
    /// </summary>
    private static Span<char> Normalize(Span<char> text, out int exponent)
    {
        int mark = text.IndexOf('E');
        exponent = mark < 0 ? 0 : int.Parse(text[(mark + 1)..], CultureInfo.InvariantCulture);
        Span<char> digits = mark < 0 ? text : text[..mark];
        int point = digits.IndexOf('.');
        exponent += point < 0 ? digits.Length : point;
        if (point >= 0)
        {
            digits[(point + 1)..].CopyTo(digits[point..]);
            digits = digits[..^1];
        }

        exponent -= digits.Length - digits.TrimStart('0').Length;
        return digits.Trim('0');
    }
}
