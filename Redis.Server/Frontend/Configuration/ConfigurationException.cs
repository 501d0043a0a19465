namespace Redis.Server.Frontend;

/// <summary>
/// The configuration cannot be used: where (a file and line, or the command line), the directive, and why.
/// </summary>
internal sealed class ConfigurationException : Exception
{
    public ConfigurationException(string source, int line, string directive, string reason)
        : base($"{reason}: {directive} ({(line > 0 ? $"{source}, line {line}" : source)})") => Report = line > 0
            ? $"*** FATAL CONFIG FILE ERROR ***\nReading {source}, at line {line}\n>>> '{directive}'\n{reason}"
            : $"*** FATAL CONFIG ERROR ***\nReading {source}\n>>> '{directive}'\n{reason}";

    /// <summary>Several at once.</summary>
    public ConfigurationException(IReadOnlyList<ConfigurationException> all)
        : base(string.Join("; ", all.Select(one => one.Message))) =>
        Report = string.Join('\n', all.Select(one => one.Report));

    /// <summary>The message as redis-server prints it.</summary>
    public string Report { get; }
}
