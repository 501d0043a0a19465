using System.Globalization;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// An integer option with a valid range. <paramref name="unit"/> is only displayed in help: "ms", "s", "µs" or empty.
/// </summary>
internal sealed class IntegerOption(string name, long initial, long min, long max, string unit, OptionFlags flags,
    string summary)
    : Option<long>(name, initial, flags, summary)
{
    /// <summary>
    /// Adjusts an accepted value as Redis does, for example by clamping hz. Null if there is no adjustment.
    /// </summary>
    public Func<long, long>? Adjust { get; init; }

    /// <summary>Says why a value within the range is refused, or returns null.</summary>
    public Func<long, string?>? Check { get; init; }

    public override string Accepts => $"{Bound(min)}..{Bound(max)}{(unit.Length > 0 ? " " + unit : "")}";

    protected override string? Parse(IReadOnlyList<string> words, out long value)
    {
        value = 0;
        if (words.Count != 1)
            return "wrong number of arguments";
        if (!IsPlainInteger(words[0])
            || !long.TryParse(words[0], NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out value))
        {
            return "argument couldn't be parsed into an integer";
        }

        if (value < min || value > max)
            return $"argument must be between {min} and {max} inclusive";
        if (Check?.Invoke(value) is { } refusal)
            return refusal;
        value = Adjust?.Invoke(value) ?? value;
        return null;
    }

    protected override string Format(long value) => value.ToString(CultureInfo.InvariantCulture);

    private static bool IsPlainInteger(string text) =>
        text.Length > 0 && text[0] != '+' && text.All(c => c == '-' || char.IsAsciiDigit(c));

    private static string Bound(long bound) => bound switch
    {
        long.MaxValue => "2^63-1",
        int.MaxValue => "2^31-1",
        int.MinValue => "-2^31",
        _ => bound.ToString(CultureInfo.InvariantCulture),
    };
}
