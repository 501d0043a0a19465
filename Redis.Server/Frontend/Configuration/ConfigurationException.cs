namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// An invalid configuration. The message gives the reason, the directive and its location (a file and line, or the
/// command line).
/// </summary>
internal sealed class ConfigurationException : Exception
{
    /// <summary>Creates one error. <paramref name="line"/> is 0 if the source has no line numbers.</summary>
    public ConfigurationException(string source, int line, string directive, string reason)
        : base($"{reason}: {directive} ({LocationOf(source, line)})") =>
        Report = line > 0
            ? $"*** FATAL CONFIG FILE ERROR ***\nReading {source}, at line {line}\n>>> '{directive}'\n{reason}"
            : $"*** FATAL CONFIG ERROR ***\nReading {source}\n>>> '{directive}'\n{reason}";

    /// <summary>Creates an error in the arguments of a subcommand, which has no configuration to blame.</summary>
    public ConfigurationException(string command, string reason)
        : base($"{command}: {reason}") => Report = Message;

    /// <summary>Combines several configuration errors into one exception.</summary>
    public ConfigurationException(IReadOnlyList<ConfigurationException> all)
        : base(string.Join("; ", all.Select(one => one.Message))) =>
        Report = string.Join('\n', all.Select(one => one.Report));

    /// <summary>The error in the format that redis-server prints.</summary>
    public string Report { get; }

    private static string LocationOf(string source, int line) => line > 0 ? $"{source}, line {line}" : source;
}
