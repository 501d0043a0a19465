using System.Globalization;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// An option for a size in bytes, with redis.conf's units. If percentages are allowed (maxmemory-clients 5%), they are
/// stored as negative values.
/// </summary>
internal class MemoryOption(string name, long initial, long min, OptionFlags flags, string summary)
    : Option<long>(name, initial, flags, summary)
{
    public bool AllowsPercent { get; init; }

    /// <summary>
    /// Smaller values are silently raised to this one, as in Redis. Values below <c>min</c> are rejected instead.
    /// </summary>
    public long ClampedMinimum { get; init; }

    public override string Accepts => min > 0 ? $"bytes, at least {MemorySize.Format(min)}" : "bytes";

    public override IEnumerable<string> FileLines => [$"{Name} {(Value < 0 ? Text : MemorySize.Format(Value))}"];

    /// <summary>Returns null on success, otherwise the error message.</summary>
    protected override string? Parse(IReadOnlyList<string> words, out long value)
    {
        value = 0;
        if (words.Count != 1)
            return "wrong number of arguments";
        if (words[0].Length == 0)
            words = ["0"]; // an empty value means 0, as with C's strtoll
        if (AllowsPercent && words[0].EndsWith('%')
            && long.TryParse(words[0][..^1], NumberStyles.None, CultureInfo.InvariantCulture, out long percent))
        {
            value = -percent;
            return percent > 100 ? "percentage argument must be less or equal to 100" : null;
        }
        if (!MemorySize.TryParse(words[0], out value))
            return AllowsPercent ? "argument must be a memory or percent value" : "argument must be a memory value";

        // TryParse yields long.MaxValue for any size that is too large for 64 bits.
        bool hasOverflowed = value == long.MaxValue;
        if (value < min || hasOverflowed)
            return $"argument must be between {min} and {long.MaxValue} inclusive";

        value = Math.Max(value, ClampedMinimum);
        return null;
    }

    protected override string Format(long value) =>
        value < 0 ? $"{-value}%" : value.ToString(CultureInfo.InvariantCulture);
}
