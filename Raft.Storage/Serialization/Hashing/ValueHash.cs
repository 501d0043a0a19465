using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Hashes single values alike in every process. The hash of a composite value is the sum of its labeled parts, so a
/// part's position counts only if its label holds it. Stored digests and requests depend on these rules.
/// </summary>
internal static class ValueHash
{
    /// <summary>The label of an element whose position does not count. Positions begin at 1.</summary>
    public const long Anywhere = 0;

    public const long Null = -1;
    public const long Collection = -2;

    private const long Text = -3;
    private const long Number = -4;
    private const long Increment = unchecked((long)0x9E3779B97F4A7C15); // so that zeros do not hash to zero

    private static readonly long[] OfEachByte = [.. Enumerable.Range(0, 256).Select(value => OfNumber($"{value}"))];

    public static long Labeled(long label, long hash) => SplitMix.Mix(SplitMix.Mix(label + Increment) + hash);

    public static long OfText(ReadOnlySpan<char> text)
    {
        const int perWord = sizeof(long) / sizeof(char);
        long hash = Labeled(Text, text.Length);
        foreach (long word in MemoryMarshal.Cast<char, long>(text))
            hash = SplitMix.Mix(hash + word);

        foreach (char letter in text[^(text.Length % perWord)..])
            hash = SplitMix.Mix(hash + letter);

        return hash;
    }

    public static long OfScalar(object value, ScalarShape shape) => value switch
    {
        string text => OfText(text),
        char letter => OfText([letter]),
        bool flag => OfText(flag ? bool.TrueString : bool.FalseString),
        Enum => Labeled(OfText(shape.Type.Name), OfText(shape.EnumText!(value))),
        Guid id => OfText(id.ToString()),
        DateTime time => Labeled((long)time.Kind, time.Ticks),
        DateTimeOffset time => Labeled(time.Offset.Ticks, time.Ticks),
        TimeSpan span => span.Ticks,
        DateOnly date => date.DayNumber,
        TimeOnly time => time.Ticks,
        _ => OfNumber(((IFormattable)value).ToString(null, CultureInfo.InvariantCulture)),
    };

    /// <summary>What the elements add to the hash of a sequence. A shortcut that boxes no byte.</summary>
    public static long OfElements(ReadOnlySpan<byte> bytes)
    {
        long sum = 0;
        for (int i = 0; i < bytes.Length; i++)
            sum += Labeled(i + 1, OfEachByte[bytes[i]]);

        return sum;
    }

    /// <param name="json">The value. The order of its properties does not count.</param>
    /// <param name="keepsOrder">Whether the order in its arrays counts.</param>
    /// <param name="skips">Selects the properties to leave out, by their names.</param>
    public static long OfJson(JsonElement json, bool keepsOrder, Func<string, bool>? skips = null)
    {
        long sum = (long)json.ValueKind;
        switch (json.ValueKind)
        {
            case JsonValueKind.Object:
                foreach (JsonProperty member in json.EnumerateObject().Where(one => skips?.Invoke(one.Name) != true))
                    sum += Labeled(OfText(member.Name), OfJson(member.Value, keepsOrder, skips));

                return sum;
            case JsonValueKind.Array:
                foreach ((int index, JsonElement item) in json.EnumerateArray().Index())
                    sum += Labeled(keepsOrder ? index + 1 : Anywhere, OfJson(item, keepsOrder, skips));

                return sum;
            case JsonValueKind.Number:
                return OfNumber(json.GetRawText());
            case JsonValueKind.String:
                return OfText(json.GetString());
            default:
                return sum;
        }
    }

    /// <summary>Hashes the sign, the significant digits and the exponent, so 10, 10.00 and 1E+1 are equal.</summary>
    private static long OfNumber(ReadOnlySpan<char> text)
    {
        if (!text.ContainsAnyInRange('0', '9'))
            return OfText(text); // an infinity, or not a number

        long exponent = 0;
        int mark = text.IndexOfAny('E', 'e');
        if (mark >= 0 && !long.TryParse(text[(mark + 1)..], CultureInfo.InvariantCulture, out exponent))
            return OfText(text);

        ReadOnlySpan<char> mantissa = mark < 0 ? text : text[..mark];
        int first = mantissa.IndexOfAnyInRange('1', '9');
        if (first < 0)
            return Number; // zero, with any sign and scale

        // The power of ten of the first significant digit.
        int point = mantissa.Contains('.') ? mantissa.IndexOf('.') : mantissa.Length;
        exponent += first < point ? point - first - 1 : point - first;

        long hash = Labeled(mantissa[0] == '-' ? -Number : Number, exponent);
        foreach (char digit in mantissa[first..(mantissa.LastIndexOfAnyInRange('1', '9') + 1)])
            hash = digit == '.' ? hash : SplitMix.Mix(hash + digit);

        return hash;
    }
}
