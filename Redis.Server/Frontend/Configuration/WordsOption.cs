namespace Redis.Server.Frontend;

/// <summary>Words separated by spaces, or by <paramref name="separator"/> within one word ("get,set").</summary>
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
    /// <summary>How Redis reads words that mean something else; null if there are none.</summary>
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
