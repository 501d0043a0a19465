using System.Globalization;
using System.Text.RegularExpressions;
using Cli = System.CommandLine;

namespace Redis.Server.Tools.Subcommands;

/// <summary>
/// Declares the arguments of a subcommand, which System.CommandLine parses and describes in <c>--help</c>. Each
/// declaration returns a <see cref="Lazy{T}"/>, which the subcommand's handler reads after parsing. If an option is
/// repeated, the last value counts.
/// </summary>
internal sealed class SubcommandSyntax
{
    public const string ProgramName = "redis-raft-server";

    private readonly Cli.Command _command;
    private readonly Invocation _invocation;

    private SubcommandSyntax(Cli.Command command, Invocation invocation)
    {
        _command = command;
        _invocation = invocation;
    }

    private Cli.ParseResult Result => _invocation.Result!;

    /// <summary>Parses the arguments that follow a subcommand's name, runs it, and returns the exit code.</summary>
    /// <exception cref="ConfigurationException">An argument is unknown, missing or invalid.</exception>
    public static int Run(Subcommand subcommand, IReadOnlyList<string> arguments, ToolContext context)
    {
        // A RootCommand is not used, because it would add --version and directives, and take its name from the
        // executable.
        Cli.Command program = new(ProgramName) { new Cli.Help.HelpOption("--help", "-h") };
        Invocation invocation = new(context);
        new SubcommandSyntax(program, invocation).Add(subcommand);

        List<string> words = Normalize(arguments, invocation);
        Cli.ParseResult result = program.Parse(
            [subcommand.Name, .. words],
            new Cli.ParserConfiguration { EnablePosixBundling = false, ResponseFileTokenReplacer = null });
        invocation.Result = result;

        // The help of "backup list" would otherwise show the arguments of "backup", which it does not take.
        if (result.CommandResult.Parent is Cli.Parsing.CommandResult parent)
        {
            foreach (Cli.Argument argument in parent.Command.Arguments)
                argument.Hidden = true;
        }

        if (result.Errors.Count > 0)
        {
            throw invocation.Invalid(FindTypo(words, result.CommandResult.Command)
                ?? string.Join('\n', result.Errors.Select(error => error.Message).Distinct()));
        }

        try
        {
            return result.Invoke(new() { Output = context.Output, EnableDefaultExceptionHandler = false });
        }
        catch (ConfigurationException)
            when (invocation.TakesServerOptions && FindTypo(words, result.CommandResult.Command) is { } typo)
        {
            throw invocation.Invalid(typo); // the mistyped option was taken for one of the server
        }
    }

    /// <summary>Adds a nested subcommand, such as <c>show</c> of <c>log</c>.</summary>
    public void Add(Subcommand subcommand)
    {
        Cli.Command command = new(subcommand.Name, subcommand.Summary);
        _command.Add(command);
        subcommand.Define(new SubcommandSyntax(command, _invocation));
    }

    /// <summary>Adds text that the subcommand's own help shows after the summary.</summary>
    public void Describe(string details) => _command.Description += $" {details}";

    /// <summary>Sets the handler, which returns the exit code.</summary>
    public void Handle(Func<ToolContext, int> handler) => _command.SetAction(_ => handler(_invocation.Context));

    /// <summary>The exception that a handler throws for arguments that are invalid together.</summary>
    public ConfigurationException Invalid(string reason) => _invocation.Invalid(reason);

    /// <summary>An option without a value.</summary>
    public Lazy<bool> Flag(string name, string description)
    {
        Cli.Option<bool> option = new(name) { Description = description, Arity = Cli.ArgumentArity.Zero };
        Declare(option, takesValue: false);
        return new(() => Result.GetResult(option) is { Implicit: false });
    }

    /// <summary>An option with any text as its value; null if it is absent.</summary>
    /// <param name="names">The name, followed by aliases, separated by '|'.</param>
    /// <param name="valueName">The placeholder in the help.</param>
    /// <param name="description">The text in the help.</param>
    /// <param name="isRequired">Whether the option must be given.</param>
    public Lazy<string?> Text(string names, string valueName, string description, bool isRequired = false)
    {
        Lazy<IReadOnlyList<string>> values = Values(names, valueName, description, text => text, isRequired);
        return new(() => values.Value is [.., var last] ? last : null);
    }

    /// <summary>An option whose value is an integer within a range; null if it is absent.</summary>
    public Lazy<long?> Number(string names, string valueName, string description, long min, long max = int.MaxValue)
    {
        Lazy<IReadOnlyList<long>> values = Values(names, valueName, description, text =>
        {
            bool isNumber = long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long number);
            if (!isNumber || number < min || number > max)
                throw new FormatException($"expected a number from {min} to {max}");

            return number;
        });
        return new(() => values.Value is [.., var last] ? last : null);
    }

    /// <summary>
    /// All values of an option. <paramref name="parse"/> throws FormatException for an invalid value.
    /// </summary>
    public Lazy<IReadOnlyList<T>> Values<T>(
        string names, string valueName, string description, Func<string, T> parse, bool isRequired = false)
    {
        string[] all = names.Split('|');
        Cli.Option<string[]> option = new(all[0], all[1..])
        {
            Description = description,
            HelpName = valueName,
            Required = isRequired,
            Arity = Cli.ArgumentArity.OneOrMore,
            CustomParser = result => Validate(result, $"{all[0]} ", parse),
        };
        Declare(option, takesValue: true);
        return new(() => [.. (Result.GetValue(option) ?? []).Select(parse)]);
    }

    /// <summary>
    /// The positional arguments. <paramref name="parse"/> throws FormatException for an invalid argument.
    /// </summary>
    public Lazy<IReadOnlyList<T>> Positional<T>(
        string name, string description, Func<string, T> parse, int min = 1, int max = 100_000) =>
        AddArgument(name, description, new Cli.ArgumentArity(min, max), text =>
            text.StartsWith("--", StringComparison.Ordinal)
                ? throw new FormatException("unknown option") : parse(text));

    /// <summary>
    /// Everything that is not an option of this subcommand, unchanged: server options in Redis's syntax.
    /// </summary>
    public Lazy<IReadOnlyList<string>> ServerArguments(string description)
    {
        _invocation.TakesServerOptions = true;
        return AddArgument("server options", description, Cli.ArgumentArity.ZeroOrMore, text => text);
    }

    /// <summary>A parser for arguments of the form host:port.</summary>
    public static string Address(string text) =>
        HostPort.TryParse(text, out _, out _) ? text : throw new FormatException("expected host:port");

    /// <summary>Describes the first word that is nearly an option or a nested subcommand; null if none is.</summary>
    private static string? FindTypo(List<string> words, Cli.Command command)
    {
        string[] nested = [.. command.Subcommands.Select(one => one.Name)];
        if (nested.Length > 0 && words is [var first, ..] && NameSuggestion.Find(first, nested) is { } subcommand)
            return $"'{first}': unknown subcommand. Did you mean {subcommand}?";

        string[] options = ["help", .. command.Options.Select(option => option.Name[2..])];
        foreach (string word in words.Where(word => word.StartsWith('-')).Select(word => word.Split('=')[0]))
        {
            if (word == "--patience" && options.Contains("timeout"))
                return "'--patience' has been removed: use --timeout";
            if (NameSuggestion.Find(word.TrimStart('-'), options) is { } nearest && word != $"--{nearest}")
                return $"'{word}': unknown option. Did you mean --{nearest}?";
        }

        return null;
    }

    private static string[] Validate<T>(Cli.Parsing.ArgumentResult result, string prefix, Func<string, T> parse)
    {
        string[] texts = [.. result.Tokens.Select(token => token.Value)];
        foreach (string text in texts)
        {
            try
            {
                _ = parse(text);
            }
            catch (FormatException exception)
            {
                result.AddError($"'{prefix}{text}': {exception.Message}");
                break; // do not print later arguments: one may be the password of a misspelled option
            }
        }

        return texts;
    }

    /// <summary>
    /// Keeps System.CommandLine from interpreting values. A password may look like an option or be "--", so each value
    /// is attached to its option with '='. Server options are moved after a "--", where they are taken literally.
    /// </summary>
    private static List<string> Normalize(IReadOnlyList<string> arguments, Invocation invocation)
    {
        List<string> toolArguments = [];
        List<string> serverArguments = [];
        for (int i = 0; i < arguments.Count; i++)
        {
            string argument = arguments[i];
            bool hasNext = i + 1 < arguments.Count;
            if (invocation.TakesValue(argument) && hasNext)
            {
                // An option and its value become "option=value". Only an empty value stays a separate argument.
                string value = arguments[++i];
                toolArguments.AddRange(value is "" ? [argument, ""] : [$"{argument}={value}"]);
            }
            else if (argument.Split('=', 2) is [var name, ""] && invocation.TakesValue(name))
            {
                // "option=" has an empty value too.
                toolArguments.AddRange([name, ""]);
            }
            else if (!invocation.TakesServerOptions || invocation.IsDeclared(argument.Split('=')[0]))
            {
                toolArguments.Add(argument);
            }
            else
            {
                serverArguments.Add(argument);
                if (hasNext && CommandLine.TakesNextArgument(argument))
                    serverArguments.Add(arguments[++i]);
            }
        }

        return serverArguments.Count > 0 ? [.. toolArguments, "--", .. serverArguments] : toolArguments;
    }

    private Lazy<IReadOnlyList<T>> AddArgument<T>(
        string name, string description, Cli.ArgumentArity arity, Func<string, T> parse)
    {
        Cli.Argument<string[]> argument = new(name)
        {
            Description = description,
            Arity = arity,
            CustomParser = result => Validate(result, "", parse),
        };
        _command.Add(argument);
        return new(() => [.. (Result.GetValue(argument) ?? []).Select(parse)]);
    }

    private void Declare(Cli.Option option, bool takesValue)
    {
        _command.Add(option);
        foreach (string name in option.Aliases.Append(option.Name))
            _invocation.Declare(name, takesValue);
    }

    /// <summary>The state that a subcommand shares with its nested subcommands.</summary>
    private sealed class Invocation(ToolContext context)
    {
        private readonly Dictionary<string, bool> _takesValue = new() { ["--help"] = false, ["-h"] = false };

        public ToolContext Context => context;

        /// <summary>Whether undeclared arguments are server options (<see cref="ServerArguments"/>).</summary>
        public bool TakesServerOptions { get; set; }

        public Cli.ParseResult? Result { get; set; }

        public void Declare(string option, bool takesValue) => _takesValue[option] = takesValue;

        public bool IsDeclared(string option) => _takesValue.ContainsKey(option);

        public bool TakesValue(string option) => _takesValue.GetValueOrDefault(option);

        /// <summary>
        /// Creates a usage error. Its message does not repeat the arguments, which may contain a password.
        /// </summary>
        public ConfigurationException Invalid(string reason)
        {
            string path = string.Join(' ', Result!.Tokens
                .Where(token => token.Type == Cli.Parsing.TokenType.Command).Select(token => token.Value));

            // The reason may quote one argument, and people who expect a URL to work put their password into it.
            string safeReason = Regex.Replace(reason, @":\S*@", ":***@");
            return new($"{ProgramName} {path}", $"{safeReason}\nSee '{ProgramName} {path} --help'.");
        }
    }
}
