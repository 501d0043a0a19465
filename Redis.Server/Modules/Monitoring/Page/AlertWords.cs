using System.Text.RegularExpressions;

namespace Redis.Server.Modules.Monitoring;

/// <summary>Something that needs an operator.</summary>
/// <param name="Alert">The alert for Prometheus that tells the same.</param>
/// <param name="Severity">critical or warning.</param>
/// <param name="Summary">What is wrong.</param>
/// <param name="Action">What to do.</param>
internal sealed record PageWarning(string Alert, string Severity, string Summary, string Action);

/// <summary>The texts of docs/deploy/redis-raft.rules.yml, so that the page and Prometheus use the same words.</summary>
internal static partial class AlertWords
{
    private static readonly Dictionary<string, PageWarning> Texts = Read();

    /// <summary>The names of all alerts.</summary>
    public static IEnumerable<string> Names => Texts.Keys;

    /// <summary>An alert, with what stands for its placeholders: "value", or the name of a label.</summary>
    public static PageWarning Of(string alert, params IReadOnlyList<(string Name, string Text)> values)
    {
        PageWarning words = Texts[alert];
        return words with
        {
            Summary = Placeholder().Replace(words.Summary,
                match => values.FirstOrDefault(value => value.Name == match.Groups[1].Value).Text
                    ?? (match.Index == 0 ? "The cluster" : "the cluster")),
        };
    }

    private static Dictionary<string, PageWarning> Read()
    {
        using StreamReader reader = new(typeof(AlertWords).Assembly.GetManifestResourceStream("alerts.yml")!);
        return Rule().Matches(reader.ReadToEnd())
            .Select(match => new PageWarning(match.Groups[1].Value, match.Groups[2].Value, match.Groups[3].Value,
                match.Groups[4].Value))
            .ToDictionary(words => words.Alert);
    }

    [GeneratedRegex("""- alert: (\w+).*?severity: (\w+).*?summary: "(.*?)"\r?\n.*?action: "(.*?)"\r?\n""",
        RegexOptions.Singleline)]
    private static partial Regex Rule();

    [GeneratedRegex(@"\{\{ \$(?:labels\.)?(\w+)[^}]*\}\}")]
    private static partial Regex Placeholder();
}
