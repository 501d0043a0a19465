using System.Globalization;
using System.Text.RegularExpressions;

namespace Redis.Server.Tests.Modules.Monitoring.Alerts;

/// <summary>The samples that Prometheus would have after scraping the nodes once, with a correct clock.</summary>
internal sealed partial class Scrape
{
    private static readonly HttpClient Client = new() { Timeout = Eventually.Limit };

    private readonly List<Sample> _samples = [];

    public double Time { get; init; } = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() / 1000.0;

    public IReadOnlyList<Sample> Samples => _samples;

    /// <summary>The samples of the previous scrape.</summary>
    public IReadOnlyList<Sample> Earlier { get; init; } = [];

    public static Task<Scrape> OfAsync(params IEnumerable<int> ports) => OfAsync(ports, []);

    public static async Task<Scrape> OfAsync(IEnumerable<int> ports, IReadOnlyList<Sample> earlier)
    {
        Scrape scrape = new() { Earlier = earlier };
        foreach (int port in ports)
        {
            string text = "";
            try
            {
                text = await Client.GetStringAsync(new Uri($"http://127.0.0.1:{port}/metrics"));
            }
            catch (HttpRequestException)
            {
                // Prometheus records the failure in "up".
            }

            scrape.Take($"127.0.0.1:{port}", text);
        }

        return scrape;
    }

    /// <summary>Adds one node's response, which is empty if the scrape failed.</summary>
    public void Take(string instance, string text)
    {
        Add("up", "", instance, text.Length > 0 ? 1 : 0);
        foreach (string line in text.Split('\n').Where(line => line.Length > 0 && line[0] != '#'))
        {
            Match match = Line().Match(line);
            Add(match.Groups["name"].Value, match.Groups["labels"].Value, instance,
                double.Parse(match.Groups["value"].Value, CultureInfo.InvariantCulture));
        }
    }

    /// <summary>An unrelated target of the same Prometheus that is down.</summary>
    public void TakeStranger() => Add("up", "", "web1:80", 0, "website");

    private void Add(string name, string labels, string instance, double value, string job = "redis-on-raft")
    {
        Dictionary<string, string> all = new()
        {
            ["__name__"] = name,
            ["job"] = job,
            ["instance"] = instance
        };
        foreach (Match label in Label().Matches(labels))
            all[label.Groups[1].Value] = label.Groups[2].Value;
        _samples.Add(new Sample(all, value));
    }

    [GeneratedRegex("""^(?<name>\w+)(?:\{(?<labels>[^}]*)\})? (?<value>\S+)$""")]
    private static partial Regex Line();

    [GeneratedRegex("(\\w+)=\"([^\"]*)\"")]
    private static partial Regex Label();
}
