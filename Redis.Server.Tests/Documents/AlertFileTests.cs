using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using NUnit.Framework;
using Redis.Server.Frontend.Hosting;

namespace Redis.Server.Tests.Documents;

internal sealed class AlertFileTests
{
    private const string Header = """
        # Alerts for Prometheus: add this file to rule_files in prometheus.yml. Scrape each cluster as one job; other jobs
        # are ignored. A node's /metrics describes each metric.
        # Generated from Conditions.cs by the tests, with REWRITE_DOCS=1.
        groups:
          - name: redis-on-raft
            rules:

        """;

    private const string ProxyAlert = """

              - alert: RedisRaftProxyHasNoNode
                expr: client_proxy_ready == 0
                for: 30s
                labels:
                  severity: critical
                annotations:
                  summary: "The proxy {{ $labels.instance }} reaches no node that serves: its application gets errors"
                  action: "Read the proxy's log, which gives the reason for each address."
                  runbook: "docs/proxy.md#when-no-node-serves"

        """;

    private static readonly JsonSerializerOptions Readable =
        new() { WriteIndented = true, NewLine = "\n", Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>With REWRITE_DOCS=1 in the environment the file is regenerated.</summary>
    [Test]
    public void TheFile_MatchesTheRuleTable()
    {
        string path = SourceTree.PathOf("docs", "deploy", "redis-raft.rules.yml");
        string expected =
            (Header + string.Join('\n', Conditions.All.Select(Yaml)) + ProxyAlert).ReplaceLineEndings("\n");
        if (Environment.GetEnvironmentVariable("REWRITE_DOCS") == "1")
            File.WriteAllText(path, expected);

        Assert.That(File.ReadAllText(path).ReplaceLineEndings("\n"), Is.EqualTo(expected),
            "Run the tests once with REWRITE_DOCS=1 and commit docs/deploy/redis-raft.rules.yml.");
    }

    /// <summary>With REWRITE_DOCS=1 in the environment the panel is regenerated.</summary>
    [Test]
    public void TheDashboard_ShowsEveryCondition()
    {
        string path = SourceTree.PathOf("docs", "grafana-dashboard.json");
        JsonNode dashboard = JsonNode.Parse(File.ReadAllText(path))!;
        dashboard["panels"]!.AsArray().Single(panel => $"{panel!["title"]}" == "Conditions that hold")!["targets"] =
            new JsonArray([.. Conditions.All.Select(row => new JsonObject
            {
                ["refId"] = row.Name,
                ["expr"] = $"({row.Alert.Expression}) * 0 + 1",
                ["legendFormat"] = $"{row.Name} {{{{instance}}}}",
            })]);
        string expected = dashboard.ToJsonString(Readable) + "\n";
        if (Environment.GetEnvironmentVariable("REWRITE_DOCS") == "1")
            File.WriteAllText(path, expected);

        Assert.That(File.ReadAllText(path).ReplaceLineEndings("\n"), Is.EqualTo(expected),
            "Run the tests once with REWRITE_DOCS=1 and commit docs/grafana-dashboard.json.");
    }

    [Test]
    public void NoText_NeedsEscapingInYaml()
    {
        foreach (HealthCondition rule in Conditions.All)
        {
            Assert.That(rule.Alert.Summary + rule.Action, Does.Not.Match(@"[""\\\n]"), rule.Name);
            Assert.That(rule.Alert.Expression, Does.Match(@"^\w").And.Not.Match(@": | #|\n"), rule.Name);
        }
    }

    [Test]
    public void EveryRunbook_IsASectionOfTheManual()
    {
        foreach (string[] target in Conditions.All.Select(rule => rule.Runbook.Split('#')))
            Assert.That(LinkTests.Anchors(SourceTree.PathOf("docs", target[0])), Does.Contain(target[1]));
    }

    private static string Yaml(HealthCondition rule) => $"""
              - alert: {rule.Name}
                expr: {rule.Alert.Expression}
                for: {rule.AlertAfter}
                labels:
                  severity: {rule.Severity}
                annotations:
                  summary: "{rule.Alert.Summary}"
                  action: "{rule.Action}"
                  runbook: "docs/{rule.Runbook}"

        """;
}
