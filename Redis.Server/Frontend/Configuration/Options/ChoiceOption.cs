namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// An option whose value is one of a fixed set of strings, or several of them if it has the MultiWord flag.
/// <see cref="Parse"/> and the optional <paramref name="check"/> return null for a valid value, otherwise the error
/// text.
/// </summary>
internal sealed class ChoiceOption(
    string name, string initial, IReadOnlyList<string> choices, OptionFlags flags, string summary,
    Func<IReadOnlyList<string>, string?>? check = null)
    : Option<string>(name, initial, flags, summary)
{
    public override string Accepts => string.Join(" | ", choices);

    protected override string? Parse(IReadOnlyList<string> words, out string value)
    {
        value = string.Join(' ', words).ToLowerInvariant();
        if (words.Count == 0 || (words.Count > 1 && !Has(OptionFlags.MultiWord)))
            return "wrong number of arguments";
        return words.All(w => choices.Contains(w, StringComparer.OrdinalIgnoreCase))
            ? check?.Invoke(words)
            : $"argument(s) must be one of the following: {string.Join(", ", choices)}";
    }

    protected override string Format(string value) => value;
}
