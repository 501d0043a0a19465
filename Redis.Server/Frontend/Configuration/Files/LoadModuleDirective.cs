namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Interprets loadmodule directives. This server replaces the RedisRaft module, so the arguments of that module are
/// treated as options of this server. The accepted forms are raft.addr=VALUE, addr=VALUE, raft-addr=VALUE, and a name
/// followed by a value.
/// </summary>
internal static class LoadModuleDirective
{
    private const string Prefix = "raft.";

    /// <summary>Whether the path names the RedisRaft module.</summary>
    public static bool IsRedisRaft(string path) =>
        Path.GetFileName(path).StartsWith("redisraft", StringComparison.OrdinalIgnoreCase);

    /// <summary>
    /// Returns the directive, followed by one directive per RedisRaft module argument, if it has any.
    /// </summary>
    public static IEnumerable<Directive> Expand(Directive directive, ServerOptions options)
    {
        yield return directive;
        if (!directive.Is("loadmodule") || directive.Words.Count < 3 || !IsRedisRaft(directive.Words[1]))
            yield break;
        for (int i = 2; i < directive.Words.Count; i++)
        {
            string[] parts = directive.Words[i].Split('=', 2);
            if (Find(parts[0].TrimStart('-'), options.Table) is not { } option)
                options.UnknownModuleArguments.Add(parts[0]);
            else if (parts.Length == 2)
                yield return Set(directive, option, parts[1]);
            else if (i + 1 < directive.Words.Count)
                yield return Set(directive, option, directive.Words[++i]);
            else
                throw directive.Redacted.ToException($"{option.Name} has no value");
        }
    }

    /// <summary>Finds the option raft.NAME, given NAME, raft.NAME or raft-NAME.</summary>
    private static Option? Find(string name, OptionTable table)
    {
        bool hasPrefix = name.StartsWith("raft", StringComparison.OrdinalIgnoreCase) && name.Length > Prefix.Length;
        string bareName = hasPrefix ? name[Prefix.Length..] : name;
        return table.Find(Prefix + bareName);
    }

    private static Directive Set(Directive line, Option option, string value) =>
        new(line.Source, line.Line, $"{option.Name} {ConfigTokenizer.Quote(value)}", [option.Name, value]);
}
