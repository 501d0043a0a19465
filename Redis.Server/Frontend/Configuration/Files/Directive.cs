using System.Buffers;

namespace Redis.Server.Frontend.Configuration;

/// <summary>One configuration line, split into words, with its location. Line is 0 for a command-line option.</summary>
internal readonly record struct Directive(string Source, int Line, string Text, IReadOnlyList<string> Words)
{
    private static readonly SearchValues<char> NameCharacters =
        SearchValues.Create("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.");

    public string Name => HasUnbalancedQuotes ? NamePrefix : Words[0];

    public bool Is(string name) => !HasUnbalancedQuotes && Name.Equals(name, StringComparison.OrdinalIgnoreCase);

    public IReadOnlyList<string> Arguments => [.. Words.Skip(1)];

    /// <summary>
    /// Returns the arguments in the form that the option expects. If a multi-word option has a single argument, that
    /// argument is split at spaces (--bind "127.0.0.1 ::1"). No argument, or a literal pair of quotes (--save '""'),
    /// gives one empty string.
    /// </summary>
    public IReadOnlyList<string> ArgumentsFor(Option option)
    {
        if (Words.Count > 2 || !option.Has(OptionFlags.MultiWord))
            return Arguments;
        if (Words.Count == 1 || Words[1] is "\"\"" or "''")
            return [""];
        return Words[1].Split(' ');
    }

    /// <summary>Whether the line has unbalanced quotes and therefore could not be split into words.</summary>
    public bool HasUnbalancedQuotes => Words.Count == 0;

    /// <summary>
    /// The text up to the first character that is not valid in a name. For "name=value" it is "name".
    /// </summary>
    public string NamePrefix => Text.AsSpan().IndexOfAnyExcept(NameCharacters) is >= 0 and int end ? Text[..end] : Text;

    /// <summary>A copy whose text omits the value, for error messages that must not reveal a password.</summary>
    public Directive Redacted =>
        NamePrefix.Length == Text.Length ? this : this with { Text = $"{NamePrefix} (hidden)" };

    public ConfigurationException ToException(string reason) => new(Source, Line, Text, reason);
}
