namespace Benchmarks.Measuring;

/// <summary>
/// Parses a benchmark's command line: "--name value", "--name=value" or a bare "--name". Arguments after "--" are
/// passed through.
/// </summary>
internal static class PlanArguments
{
    /// <summary>The server's Release build, if the working directory is the root of the repository.</summary>
    public static string DefaultServer =>
        Path.GetFullPath(Path.Combine("Redis.Server", "bin", "Release", "net11.0", "Redis.Server"));

    /// <summary>Applies each option to a plan.</summary>
    /// <param name="benchmark">The benchmark's name, for messages.</param>
    /// <param name="plan">The defaults.</param>
    /// <param name="words">The command line.</param>
    /// <param name="with">
    /// Applies one option to the plan, reading its value if it has one. Returns null for an unknown option.
    /// </param>
    /// <exception cref="ArgumentException">An option is unknown, or its value is missing or invalid.</exception>
    public static (T Plan, IReadOnlyList<string> Others) Read<T>(string benchmark, T plan, IReadOnlyList<string> words,
        Func<T, string, Func<string>, T?> with)
        where T : class
    {
        int at = 0;
        while (at < words.Count && words[at] != "--")
        {
            string[] parts = words[at++].Split('=', 2);
            string Value() => parts.Length > 1 ? parts[1]
                : at < words.Count ? words[at++] : throw new ArgumentException($"{parts[0]} needs a value");
            try
            {
                plan = with(plan, parts[0], Value)
                    ?? throw new ArgumentException($"{benchmark} knows no {parts[0]}, or not this value");
            }
            catch (Exception exception) when (exception is FormatException or OverflowException)
            {
                throw new ArgumentException($"{parts[0]}: {exception.Message}", exception);
            }
        }

        return (plan, [.. words.Skip(at + 1)]);
    }
}
