namespace Redis.Server.Tools.Subcommands;

/// <summary>Recognizes a first argument that was meant as a subcommand, and not as a configuration file.</summary>
internal static class MistypedSubcommand
{
    /// <summary>Returns null if the word may be a file or an option.</summary>
    public static ConfigurationException? Find(string word, IEnumerable<string> subcommands)
    {
        string bare = word.TrimStart('-');
        bool isName = bare.Length > 0 && !bare.AsSpan().ContainsAny('.', '/', '\\');
        if (!isName || File.Exists(word) || (bare != word && !subcommands.Contains(bare)))
            return null;

        const string Program = SubcommandSyntax.ProgramName;
        string? nearest = NameSuggestion.Find(bare, [.. subcommands, "help", "version"]);
        string suggestion = nearest switch
        {
            null => "",
            "help" or "version" => $" Did you mean --{nearest}?",
            _ => $" Did you mean {nearest}?",
        };
        return new ConfigurationException(
            Program, $"'{word}' is neither a subcommand nor a config file.{suggestion}\nSee '{Program} --help'.");
    }
}
