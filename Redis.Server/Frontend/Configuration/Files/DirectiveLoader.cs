namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Applies the startup directives (lines of redis.conf, and command-line options) in order. Most set an option; a few,
/// such as user and rename-command, are handled specially.
/// </summary>
internal static class DirectiveLoader
{
    // Directives that have no entry in the option table.
    private static readonly string[] SpecialDirectives = ["include", "loadmodule", "rename-command", "user"];

    public static void Load(ServerOptions options, IEnumerable<Directive> directives, ConfigurationErrors errors)
    {
        // The directive that set each option, so that a later validation error can point to its line.
        List<(Option Option, Directive Line)> given = [];
        foreach (Directive line in directives)
        {
            errors.Try(() =>
            {
                // The arguments of a loadmodule line for the RedisRaft module become directives of their own.
                foreach (Directive directive in LoadModuleDirective.Expand(line, options))
                    Apply(options, directive, given);
            });
        }

        options.Persistence.SetDefaultFsync(options.Raft.LogFsync);
        foreach (Option option in options.Table.All)
        {
            if (option.ValidationError is { } error)
                errors.Add(given.FindLast(one => one.Option == option).Line.ToException(error));
        }

        if (!errors.IsEmpty)
            return; // skip the constraints: a rejected value could cause false conflicts

        foreach (OptionConstraint constraint in options.Table.Constraints)
        {
            if (constraint.Validate() is { } error)
                errors.Add(given.FindLast(one => constraint.Involves(one.Option)).Line.ToException(error));
        }
    }

    private static void Apply(
        ServerOptions options, Directive directive, List<(Option Option, Directive Line)> given)
    {
        // A misspelled option may carry a password, so error messages hide the value unless the option is known and
        // holds no secret.
        bool mayShowValue = options.Table.Find(directive.NamePrefix)?.Has(OptionFlags.Sensitive) == false;
        Directive shown = mayShowValue ? directive : directive.Redacted;
        if (directive.HasUnbalancedQuotes)
            throw shown.ToException("Unbalanced quotes in configuration line");
        if (ByteText.HasEscapedBytes(directive.Text))
            options.InvalidUtf8Locations.Add($"{directive.Source}, line {directive.Line}");
        if (TryApplySpecial(options, directive))
            return;
        if (options.Table.Find(directive.Name) is not { } option)
        {
            throw shown.ToException(
                $"Bad directive or wrong number of arguments{FormatSuggestion(options, directive.NamePrefix)}");
        }
        if (directive.Words.Count < 2 && !option.Has(OptionFlags.MultiWord))
            throw shown.ToException("wrong number of arguments");
        IReadOnlyList<string> words = directive.ArgumentsFor(option);
        if (option.Has(OptionFlags.Cumulative) && words is not [""])
            words = [.. option.Text.Split(' '), .. words];
        if (option.Load(words) is { } reason)
            throw shown.ToException(reason);
        given.Add((option, shown));
    }

    private static string FormatSuggestion(ServerOptions options, string name)
    {
        // The name is right, but is joined to its value, as in "port=6379".
        if (options.Table.Find(name) is not null)
            return ". Write a space between an option and its value";
        IEnumerable<string> known = options.Table.All.Select(option => option.Name).Concat(SpecialDirectives);
        return NameSuggestion.Find(name, known) is { } suggestion ? $". Did you mean {suggestion}?" : "";
    }

    private static bool TryApplySpecial(ServerOptions options, Directive directive)
    {
        IReadOnlyList<string> arguments = directive.Arguments;
        switch (directive.Name.ToLowerInvariant())
        {
            case "loadmodule":
                if (arguments.Count == 0)
                    throw directive.ToException("wrong number of arguments");
                options.LoadedModules.Add(arguments[0]);
                return true;
            case "user":
                if (arguments.Count == 0)
                    throw directive.ToException("wrong number of arguments");
                options.Security.Users.Add(directive);
                return true;
            case "rename-command":
                if (arguments.Count != 2)
                    throw directive.Redacted.ToException("wrong number of arguments");
                options.Security.RenamedCommands.Add(directive);
                return true;
            case "list-max-ziplist-entries" or "list-max-ziplist-value" or "lua-replicate-commands":
                // Options of Redis 2.6 to 6.2, which redis-server 7.0 ignores as well.
                if (arguments.Count != 1)
                    throw directive.ToException("wrong number of arguments");
                return true;
            default:
                return false;
        }
    }
}
