using System.Buffers;

namespace Redis.Server.Frontend;

/// <summary>One line of configuration, split into words, and where it stands (line 0: on the command line).</summary>
internal readonly record struct Directive(string Source, int Line, string Text, IReadOnlyList<string> Words)
{
    private static readonly SearchValues<char> NameCharacters =
        SearchValues.Create("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.");

    public string Name => IsUnbalanced ? NameAlone : Words[0];

    public bool Is(string name) => !IsUnbalanced && Name.Equals(name, StringComparison.OrdinalIgnoreCase);

    public IReadOnlyList<string> Arguments => [.. Words.Skip(1)];

    /// <summary>
    /// The arguments as the option takes them. One word may hold several, as in --bind "127.0.0.1 ::1", or quotes that
    /// a shell has left, as in --save '""'.
    /// </summary>
    public IReadOnlyList<string> ArgumentsFor(Option option) => Words.Count > 2 || !option.Has(OptionFlags.MultiWord)
        ? Arguments : Words.Count == 1 || Words[1] is "\"\"" or "''" ? [""] : Words[1].Split(' ');

    /// <summary>Its quotes are not balanced, so it has no words.</summary>
    public bool IsUnbalanced => Words.Count == 0;

    /// <summary>The characters that certainly belong to the name: people also type name=value.</summary>
    public string NameAlone => Text.AsSpan().IndexOfAnyExcept(NameCharacters) is >= 0 and int end ? Text[..end] : Text;

    /// <summary>The directive with its value hidden.</summary>
    public Directive Hidden => NameAlone.Length == Text.Length ? this : this with { Text = $"{NameAlone} (hidden)" };

    public ConfigurationException Refused(string reason) => new(Source, Line, Text, reason);
}
