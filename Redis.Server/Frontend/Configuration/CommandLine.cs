namespace Redis.Server.Frontend;

/// <summary>
/// Arguments of a node: [file|-] --name value value --name value. What stands on the command line comes after the file
/// and overrides it; "-", first or last, reads standard input. The forms are those of redis-server 7.0.
/// </summary>
internal static class CommandLine
{
    private const string Source = "the command line";

    /// <exception cref="ConfigurationException">Something in it is unknown or wrong.</exception>
    public static ServerOptions Parse(
        IReadOnlyList<ServerModule> modules, IReadOnlyList<string> arguments, TextReader standardInput)
    {
        Refusals refusals = new();
        ServerOptions options = Parse(modules, arguments, standardInput, refusals);
        refusals.ThrowIfAny();
        return options;
    }

    /// <summary>The same, for a check that goes on where something is wrong.</summary>
    /// <exception cref="ConfigurationException">It cannot even be read.</exception>
    public static ServerOptions Parse(
        IReadOnlyList<ServerModule> modules, IReadOnlyList<string> arguments, TextReader standardInput,
        Refusals refusals)
    {
        ServerOptions options = new(modules);
        List<Directive> directives = [];
        ConfigReader reader = new();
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
            first++; // "$CONFIG" of a script, without a value
        }
        else if (last > 0 && !arguments[0].StartsWith('-'))
        {
            options.ConfigFile = Path.GetFullPath(arguments[0]);
            directives.AddRange(reader.ReadFile(options.ConfigFile));
            first++;
        }
        if (last > first && arguments[last - 1] == "-")
        {
            fromStandardInput = true;
            last--;
        }
        if (fromStandardInput)
            directives.AddRange(reader.ReadText("standard input", standardInput.ReadToEnd()));
        directives.AddRange(Named([.. arguments.Take(last).Skip(first)]).SelectMany(reader.Resolve));
        DirectiveLoader.Load(options, directives, refusals);
        return options;
    }

    private static IEnumerable<Directive> Named(IReadOnlyList<string> arguments)
    {
        int at = 0;
        while (at < arguments.Count)
        {
            string name = arguments[at];
            if (!IsName(name) || name.AsSpan(2).IsWhiteSpace())
                throw new ConfigurationException(Source, 0, name, "an option starts with '--'");
            // Its value may stand in the same argument: "--port 6380".
            List<string> words = Words.Split(name[2..])
                ?? throw new Directive(Source, 0, name[2..], []).Hidden.Refused("Unbalanced quotes");
            at++;
            if (words.Count == 1)
            {
                bool isAlone = at == arguments.Count || IsName(arguments[at]);
                if (isAlone && name == "--save")
                    words.Add(""); // an empty value, as in --save ""
                else if (at < arguments.Count)
                    words.Add(arguments[at++]); // a password may begin with "--"
            }
            for (; at < arguments.Count && !IsName(arguments[at]); at++)
                words.Add(arguments[at]);
            yield return new Directive(Source, 0, string.Join(' ', words.Select(Words.Quote)), words);
        }
    }

    private static bool IsName(string argument) => argument.StartsWith("--", StringComparison.Ordinal);
}
