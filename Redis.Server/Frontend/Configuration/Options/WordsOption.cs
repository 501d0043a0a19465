namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// A configuration option whose value is a list, separated by spaces or by <paramref name="separator"/> ("get,set").
/// <paramref name="accepts"/> describes the valid values in --help. <paramref name="check"/> returns the error text for
/// an invalid list, and null for a valid one.
/// </summary>
internal sealed class WordsOption(
    string name,
    IReadOnlyList<string> initial,
    char separator,
    string accepts,
    OptionFlags flags,
    string summary,
    Func<IReadOnlyList<string>, string?>? check = null)
    : Option<IReadOnlyList<string>>(name, initial, separator == ' ' ? flags | OptionFlags.MultiWord : flags, summary)
{
    /// <summary>
    /// An optional function that normalizes the list as Redis does. For example, "no one" becomes an empty list.
    /// </summary>
    public Func<IReadOnlyList<string>, IReadOnlyList<string>>? Adjust { get; init; }

    public override string Accepts => accepts;

    protected override string? Parse(IReadOnlyList<string> words, out IReadOnlyList<string> value)
    {
        value = separator == ' '
            ? [.. words.Where(w => w.Length > 0)]
            : [.. string.Join(' ', words).Split(separator,
                StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)];
        value = Adjust?.Invoke(value) ?? value;
        return check?.Invoke(value);
    }

    protected override string Format(IReadOnlyList<string> value) => string.Join(separator, value);
}
