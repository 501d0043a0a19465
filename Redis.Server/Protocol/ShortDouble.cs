using System.Globalization;

namespace Redis.Server.Protocol;

/// <summary>Formats a finite, non-zero double as fpconv_dtoa does, which Redis has used since 7.2.</summary>
internal static class ShortDouble
{
    /// <summary>Writes the number; returns the length.</summary>
    /// <param name="value">A finite, non-zero number.</param>
    /// <param name="destination">Receives the text.</param>
    /// <param name="useShortestDigits">
    /// Whether to use the shortest digits instead of those of <see cref="Grisu"/>.
    /// </param>
    public static int Format(double value, Span<byte> destination, bool useShortestDigits = false)
    {
        Span<byte> digits = stackalloc byte[Numbers.MaxDoubleLength];
        int exponent;
        if (useShortestDigits)
        {
            exponent = Split(Math.Abs(value), ref digits);
        }
        else
        {
            (ulong significand, exponent) = Grisu.ToDecimal(Math.Abs(value));
            digits = digits[..Numbers.FormatInteger((long)significand, digits)];
        }

        int sign = value < 0 ? 1 : 0;

        // For a positive number, the first digit overwrites this sign.
        destination[0] = (byte)'-';
        return sign + WriteNotation(digits, exponent, destination[sign..]);
    }

    /// <summary>
    /// Finds the shortest digits, without leading or trailing zeros, and returns the power of ten of the last digit.
    /// </summary>
    private static int Split(double value, ref Span<byte> digits)
    {
        Span<byte> text = stackalloc byte[Numbers.MaxDoubleLength];
        value.TryFormat(text, out int length, "R", CultureInfo.InvariantCulture);
        text = text[..length];
        int mark = text.IndexOf((byte)'E');
        int exponent = mark < 0
            ? 0 : int.Parse(text[(mark + 1)..], NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture);
        text = mark < 0 ? text : text[..mark];
        int point = text.IndexOf((byte)'.');
        exponent -= point < 0 ? 0 : text.Length - point - 1;
        int count = 0;
        foreach (byte b in text)
        {
            if (b != '.' && (b != '0' || count > 0))
                digits[count++] = b;
        }

        for (; digits[count - 1] == '0'; count--)
            exponent++;
        digits = digits[..count];
        return exponent;
    }

    /// <summary>
    /// Writes digits * 10^exponent as an integer, a decimal fraction or in scientific notation, and returns the length.
    /// The thresholds between the notations are those of fpconv_dtoa.
    /// </summary>
    private static int WriteNotation(ReadOnlySpan<byte> digits, int exponent, Span<byte> destination)
    {
        int scientificExponent = digits.Length + exponent - 1;
        if (exponent >= 0 && scientificExponent < digits.Length + 7)
        {
            digits.CopyTo(destination);
            destination.Slice(digits.Length, exponent).Fill((byte)'0');
            return digits.Length + exponent;
        }

        if (exponent < 0 && (exponent > -7 || Math.Abs(scientificExponent) < 4))
            return WriteFixedNotation(digits, exponent, destination);
        destination[0] = digits[0];
        int length = 1;
        if (digits.Length > 1)
        {
            destination[length++] = (byte)'.';
            digits[1..].CopyTo(destination[length..]);
            length += digits.Length - 1;
        }

        destination[length++] = (byte)'e';
        destination[length++] = (byte)(scientificExponent < 0 ? '-' : '+');
        return length + Numbers.FormatInteger(Math.Abs(scientificExponent), destination[length..]);
    }

    private static int WriteFixedNotation(ReadOnlySpan<byte> digits, int exponent, Span<byte> destination)
    {
        int whole = digits.Length + exponent;
        if (whole > 0)
        {
            digits[..whole].CopyTo(destination);
            destination[whole] = (byte)'.';
            digits[whole..].CopyTo(destination[(whole + 1)..]);
            return digits.Length + 1;
        }

        "0."u8.CopyTo(destination);
        destination.Slice(2, -whole).Fill((byte)'0');
        digits.CopyTo(destination[(2 - whole)..]);
        return 2 - whole + digits.Length;
    }
}
