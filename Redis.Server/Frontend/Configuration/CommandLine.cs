namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Parses the server's arguments as redis-server 7.0 does: [file|-] --name value value --name value. Command-line
/// options override the file. A "-" as the first or last argument reads directives from standard input.
/// </summary>
internal static class CommandLine
{
    /// <summary>The environment variable with lines that precede the file: the defaults of a container image.</summary>
    public const string DefaultsVariable = "REDIS_RAFT_DEFAULTS";

    private const string Source = "the command line";

    /// <exception cref="ConfigurationException">An option is unknown or has an invalid value.</exception>
    public static ServerOptions Parse(
        IReadOnlyList<IOptionSource> modules, IReadOnlyList<string> arguments, TextReader standardInput)
    {
        ConfigurationErrors errors = new();
        ServerOptions options = Parse(modules, arguments, standardInput, errors);
        errors.ThrowIfAny();
        return options;
    }

    /// <summary>
    /// Parses the arguments and collects invalid options instead of throwing, so that all can be reported. A
    /// fileText takes the place of the configuration file's content.
    /// </summary>
    /// <exception cref="ConfigurationException">The arguments are malformed or a file cannot be read.</exception>
    public static ServerOptions Parse(
        IReadOnlyList<IOptionSource> modules, IReadOnlyList<string> arguments, TextReader standardInput,
        ConfigurationErrors errors, string? fileText = null)
    {
        ServerOptions options = new(modules);
        ConfigReader reader = new();
        string? defaults = Platform.IsSimulated ? null : Environment.GetEnvironmentVariable(DefaultsVariable);
        List<Directive> directives = [.. reader.ReadText(DefaultsVariable, defaults ?? "")];

        // The options are arguments[first..last], without the file name and the "-".
        int first = 0;
        int last = arguments.Count;
        bool fromStandardInput = false;
        if (last > 0 && arguments[0] == "-")
        {
            fromStandardInput = true;
            first++;
        }
        else if (last > 0 && arguments[0].Length == 0)
        {
            first++; // ignore an empty argument, such as an unset "$CONFIG" in a script
        }
        else if (last > 0 && !arguments[0].StartsWith('-'))
        {
            options.ConfigFile = Path.GetFullPath(arguments[0]);
            directives.AddRange(
                fileText is null ? reader.ReadFile(options.ConfigFile) : reader.ReadText(options.ConfigFile, fileText));
            first++;
        }

        if (last > first && arguments[last - 1] == "-")
        {
            fromStandardInput = true;
            last--;
        }

        string input = fromStandardInput ? standardInput.ReadToEnd() : "";
        directives.AddRange(reader.ReadText("standard input", input));
        directives.AddRange(ParseDirectives([.. arguments.Take(last).Skip(first)]).SelectMany(reader.Resolve));
        DirectiveLoader.Load(options, directives, errors);
        // The configuration is parsed again on demand. Standard input can be read only once, so its text is kept.
        options.Configured = new ConfiguredValues(
            options, (text, found) => Parse(modules, arguments, new StringReader(input), found, text));
        return options;
    }

    /// <summary>
    /// Whether an argument is an option name without a value, such as "--port". The next argument is then the option's
    /// value, even if that argument starts with "--". The exception is "--save", which may have no value.
    /// </summary>
    public static bool TakesNextArgument(string argument) =>
        IsName(argument) && argument != "--save" && ConfigTokenizer.Split(argument[2..]) is [_];

    private static IEnumerable<Directive> ParseDirectives(IReadOnlyList<string> arguments)
    {
        Queue<string> remaining = new(arguments);
        while (remaining.TryDequeue(out string? name))
        {
            if (!IsName(name) || name.AsSpan(2).IsWhiteSpace())
                throw new ConfigurationException(Source, 0, name, "an option starts with '--'");
            // The name and the value may be in the same argument: "--port 6380".
            List<string> words = ConfigTokenizer.Split(name[2..])
                ?? throw new Directive(Source, 0, name[2..], []).Redacted.ToException("Unbalanced quotes");
            bool needsValue = words.Count == 1;
            if (needsValue && name == "--save" && !StartsWithValue(remaining))
                words.Add(""); // an empty value, as in --save ""
            else if (needsValue && remaining.Count > 0)
                words.Add(remaining.Dequeue()); // a password may begin with "--"

            while (StartsWithValue(remaining))
                words.Add(remaining.Dequeue());
            yield return new Directive(Source, 0, string.Join(' ', words.Select(ConfigTokenizer.Quote)), words);
        }
    }

    private static bool StartsWithValue(Queue<string> arguments) =>
        arguments.TryPeek(out string? next) && !IsName(next);

    private static bool IsName(string argument) => argument.StartsWith("--", StringComparison.Ordinal);
}
