using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Frontend.Hosting;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Documents;

/// <summary>docs/metrics.md describes the main metrics and every field of INFO raft, and no others.</summary>
internal sealed partial class MetricReferenceTests
{
    /// <summary>The endpoint itself describes all metrics, so the page has only those to begin with.</summary>
    private static readonly string[] MainMetrics =
    [
        "raft.role", "raft.leader", "raft.leader.changes", "raft.commit.lag", "raft.apply.lag", "raft.peer.connected",
        "raft.peer.lag", "raft.fsync.duration.seconds", "raft.log.bytes", "raft.disk.free.bytes",
        "raft.snapshot.age.seconds", "raft.backup.age.seconds", "redis.clients.connected", "redis.commands",
        "redis.keys", "redis.memory.bytes", "redis.memory.limit.bytes", "process.resident.memory.bytes",
    ];

    private static string PagePath => SourceTree.PathOf("docs", "metrics.md");

    private static string PageText => File.ReadAllText(PagePath).ReplaceLineEndings("\n");

    /// <summary>With REWRITE_DOCS=1 in the environment the table is regenerated.</summary>
    [Test]
    public void TheTableOfMetrics_MatchesTheInstrumentsOfANode()
    {
        ConcurrentQueue<Instrument> published = new();
        using MeterListener listener = new() { InstrumentPublished = (instrument, _) => published.Enqueue(instrument) };
        listener.Start();
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });

        // The listener also sees the nodes of concurrent tests, which have the same instruments.
        Instrument[] instruments = [.. published.Where(instrument => instrument.Meter.Name == "RedisOnRaft")];
        Assert.That(instruments.Where(instrument => string.IsNullOrEmpty(instrument.Description)), Is.Empty);

        IEnumerable<string> rows = MainMetrics.Select(name => Row(instruments.First(one => one.Name == name)));
        AssertTable("metrics", "| metric | type | meaning |\n|---|---|---|\n" + string.Concat(rows));
    }

    [Test]
    public void TheListOfConditions_MatchesTheRows() => AssertTable("conditions",
        string.Concat(Conditions.All.Select(row => $"- [`{row.Name}`]({row.Runbook})\n")));

    [Test]
    public void TheTablesOfInfoRaft_HaveEveryField()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 2 });
        IEnumerable<string> replied = Names(RepliedField(), cluster.Leader.Call("INFO raft"));

        // A healthy node omits some fields, so the sources are searched as well. The warnings have their own list.
        IEnumerable<string> written = Directory
            .GetFiles(SourceTree.PathOf("Redis.Server"), "*.cs", SearchOption.AllDirectories)
            .SelectMany(file => Names(
                Path.GetFileName(file) == "RaftInfoSection.cs" ? SectionField() : AddedField(),
                File.ReadAllText(file)));

        Assert.That(Names(DocumentedField(), PageText.Split("\n## INFO raft\n")[1]),
            Is.EquivalentTo(replied.Union(written)), "Name each field in one row of docs/metrics.md.");
    }

    private static void AssertTable(string name, string table)
    {
        string page = PageText;
        string begin = $"<!-- The table of {name} is generated: run the tests with REWRITE_DOCS=1. -->\n";
        string expected = page[..page.IndexOf(begin, StringComparison.Ordinal)] + begin + table
            + page[page.IndexOf($"<!-- The end of the table of {name}. -->", StringComparison.Ordinal)..];
        if (Environment.GetEnvironmentVariable("REWRITE_DOCS") == "1")
            File.WriteAllText(PagePath, expected);

        Assert.That(PageText, Is.EqualTo(expected),
            "Run the tests once with REWRITE_DOCS=1 and commit docs/metrics.md.");
    }

    private static string Row(Instrument instrument)
    {
        (string type, string suffix) = instrument switch
        {
            Histogram<double> => ("histogram", ""),
            ObservableCounter<double> or ObservableCounter<long> => ("counter", "_total"),
            _ => ("gauge", ""),
        };
        return $"| `{instrument.Name.Replace('.', '_')}{suffix}` | {type} | {instrument.Description} |\n";
    }

    private static IEnumerable<string> Names(Regex pattern, string text) =>
        pattern.Matches(text).Select(match => match.Groups["name"].Value);

    [GeneratedRegex(@"raft_(?<name>\w+):")]
    private static partial Regex RepliedField();

    [GeneratedRegex(@"\bField\(text, ""(?<name>\w+)""")]
    private static partial Regex SectionField();

    [GeneratedRegex(@" \(""raft_(?<name>\w+)"", |\$""raft_(?<name>\w+):")]
    private static partial Regex AddedField();

    [GeneratedRegex(@"(?<=^\| (`\w+`, )*)`raft_(?<name>\w+)`", RegexOptions.Multiline)]
    private static partial Regex DocumentedField();
}
