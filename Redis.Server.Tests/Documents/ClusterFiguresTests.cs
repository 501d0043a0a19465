using System.Text.Json.Nodes;
using Benchmarks.Measuring;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents;

internal sealed class ClusterFiguresTests
{
    private static string Figures => File.ReadAllText(SourceTree.PathOf("docs", "cluster-benchmark.json"));

    /// <summary>With REWRITE_DOCS=1 in the environment the table is regenerated.</summary>
    [Test]
    public void TheTable_MatchesTheMeasurements()
    {
        string path = SourceTree.PathOf("docs", "performance.md");
        string page = File.ReadAllText(path).ReplaceLineEndings("\n");
        int begin = page.IndexOf(ClusterFigures.Begin, StringComparison.Ordinal);
        int end = page.IndexOf(ClusterFigures.End, StringComparison.Ordinal) + ClusterFigures.End.Length;
        string made = ClusterFigures.Make(Figures).ReplaceLineEndings("\n");
        if (Environment.GetEnvironmentVariable("REWRITE_DOCS") == "1")
        {
            File.WriteAllText(path, page[..begin] + made + page[end..]);
        }
        else
        {
            Assert.That(page[begin..end], Is.EqualTo(made),
                "Run the tests once with REWRITE_DOCS=1 and commit docs/performance.md.");
        }
    }

    /// <summary>The table of RedisRaft is written by hand, because it also has figures of other runs.</summary>
    [Test]
    public void TheTableOfRedisRaft_HasTheRatiosOfTheChart()
    {
        JsonNode run = JsonNode.Parse(Figures)!["redisRaft"]!;
        string page = File.ReadAllText(SourceTree.PathOf("docs", "performance.md"));
        string[] columns = ["c=1 P=1", "c=50 P=1", "c=50 P=16"];
        Assert.That(page, Does.Contain($"Release {run["release"]} and RedisRaft"));
        foreach (string command in (string[])["SET", "GET"])
        {
            IEnumerable<string> cells = columns
                .Select(column => run["loads"]!.AsArray().Single(load => $"{load!["name"]}" == $"{command} {column}"))
                .Select(load => $@"\| {RatioLabel.OfRate((double)load!["ratio"]!)} [^|]*");
            Assert.That(page, Does.Match($"{command} at the leader {string.Concat(cells)}"));
        }
    }

    [TestCase(1.06, "1.0", "1.1")]
    [TestCase(0.29, "0.29", "0.29")]
    [TestCase(0.816, "0.81", "0.82")]
    [TestCase(10.6, "10", "11")]
    public void ARatio_IsRoundedAgainstThisProject(double ratio, string asRate, string asCost)
    {
        Assert.That(RatioLabel.OfRate(ratio), Is.EqualTo(asRate));
        Assert.That(RatioLabel.OfCost(ratio), Is.EqualTo(asCost));
    }

    [Test]
    public void AComparison_AppearsOnlyIfItWasMeasured()
    {
        JsonNode report = JsonNode.Parse(Figures)!;
        report["openLoop"] = new JsonArray();
        Assert.That(ClusterFigures.Make(report.ToJsonString()), Does.Not.Contain("### Latency"));

        report["openLoop"] = JsonNode.Parse("""
            [{"Command":"SET", "DuringSnapshot":true, "Target":"cluster", "Rate":5000, "P50":1, "P99":2, "P999":3}]
            """);
        Assert.That(ClusterFigures.Make(report.ToJsonString()), Does.Contain("### Latency")
            .And.Contain("| 5,000 SETs a second, with a snapshot | three nodes | 1.0 | 2.0 | 3.0 |"));
    }

    [Test]
    public void TheChart_BeginsWithItsOwnBackground_SoThatADarkPageCannotHideItsLabels() => Assert.That(
        File.ReadLines(SourceTree.PathOf("docs", "cluster-benchmark.svg")).ElementAt(1),
        Does.StartWith("<rect width=\"100%\" height=\"100%\"").And.Contain("fill=\"#ffffff\""));

    [Test]
    public void TheChart_IsDrawnFromTheSameFigures()
    {
        string chart = File.ReadAllText(SourceTree.PathOf("docs", "cluster-benchmark.svg"));
        Assert.Multiple(() =>
        {
            foreach (string said in ClusterFigures.OnTheChart(Figures))
            {
                Assert.That(chart, Does.Contain($">{said}<"),
                    "dotnet cake --target=ClusterBenchmark --draw=docs/cluster-benchmark.json draws it anew");
            }
        });
    }
}
