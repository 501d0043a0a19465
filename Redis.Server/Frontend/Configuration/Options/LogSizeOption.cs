namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// A size in bytes, or "auto", the default. Tools expect a number from CONFIG GET, so it reports "auto" as the size
/// from which the automatic limit starts. A number that is set is a fixed limit, even if it equals that size.
/// </summary>
internal sealed class LogSizeOption(string name, string summary)
    : MemoryOption(name, Automatic, 0, OptionFlags.None, summary)
{
    public const long InitialBytes = 128_000_000;

    private const long Automatic = -1;
    private const string Word = "auto";

    public override string Accepts => $"bytes, or {Word}";

    public override bool IsDefault => Value == Automatic;

    public override string DefaultText => Word;

    public override string FullText => IsDefault ? Word : Text;

    public override IEnumerable<string> FileLines => IsDefault ? [$"{Name} {Word}"] : base.FileLines;

    public override bool MatchesValue(IReadOnlyList<string> words) =>
        Parse(words, out long value) is null && value == Value;

    protected override string? Parse(IReadOnlyList<string> words, out long value)
    {
        value = Automatic;
        return words is [var word] && word.Equals(Word, StringComparison.OrdinalIgnoreCase)
            ? null : base.Parse(words, out value);
    }

    protected override string Format(long value) => base.Format(value == Automatic ? InitialBytes : value);
}
