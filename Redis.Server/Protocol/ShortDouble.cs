using System.Globalization;

namespace Redis.Server.Protocol;

/// <summary>Formats a finite, non-zero double as fpconv_dtoa does, which Redis has used since 7.2.</summary>
internal static class ShortDouble
{
    /// <summary>
    /// Writes a finite, non-zero number, with the shortest digits or those of <see cref="Grisu"/>. Returns the length.
    /// </summary>
    public static int Format(double value, Span<byte> destination, bool useShortestDigits = false)
    {
        (ulong digits, int exponent) = useShortestDigits ? Split(Math.Abs(value)) : Grisu.ToDecimal(Math.Abs(value));
        int sign = value < 0 ? 1 : 0;

        // For a positive number, the first digit overwrites this sign.
        destination[0] = (byte)'-';
        return sign + WriteNotation((long)digits, exponent, destination[sign..]);
    }

    /// <summary>
    /// Finds the shortest digits, without leading or trailing zeros, and returns the power of ten of the last digit.
    /// </summary>
    private static (ulong Digits, int Exponent) Split(double value)
    {
        Span<byte> text = stackalloc byte[Numbers.MaxDoubleLength];
        value.TryFormat(text, out int length, "R", CultureInfo.InvariantCulture);
        text = text[..length];
        int mark = text.IndexOf((byte)'E');
        int exponent = mark < 0
            ? 0 : int.Parse(text[(mark + 1)..], NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture);
        if (mark >= 0)
            text = text[..mark];
        int point = text.IndexOf((byte)'.');
        exponent -= point < 0 ? 0 : text.Length - point - 1;
        ulong digits = 0;
        foreach (byte b in text)
        {
            if (b != '.')
                digits = (digits * 10) + b - '0';
        }

        for (; digits % 10 == 0; digits /= 10)
            exponent++;
        return (digits, exponent);
    }

    /// <summary>
    /// Writes digits * 10^exponent as an integer, a decimal fraction or in scientific notation, and returns the length.
    /// The thresholds between the notations are those of fpconv_dtoa.
    /// </summary>
    private static int WriteNotation(long digits, int exponent, Span<byte> destination)
    {
        int count = Numbers.CountDigits((ulong)digits);
        if (exponent is >= 0 and <= 7)
        {
            Numbers.FormatInteger(digits, destination);
            destination.Slice(count, exponent).Fill((byte)'0');
            return count + exponent;
        }

        int scientificExponent = count + exponent - 1;
        if (exponent < 0 && (exponent > -7 || Math.Abs(scientificExponent) < 4))
            return Numbers.FormatFixed(digits, -exponent, destination);
        int length = Numbers.FormatFixed(digits, count - 1, destination);
        destination[length++] = (byte)'e';
        destination[length++] = (byte)(scientificExponent < 0 ? '-' : '+');
        return length + Numbers.FormatInteger(Math.Abs(scientificExponent), destination[length..]);
    }
}
