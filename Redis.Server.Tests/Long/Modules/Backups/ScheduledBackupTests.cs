using System.Globalization;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>backup-every: one of the nodes does it, also when the one that did it is gone.</summary>
[Category("Long")]
[TestFixture]
internal sealed class ScheduledBackupTests
{
    private readonly string _directory = Directory.CreateTempSubdirectory("redis-raft-backup").FullName;

    private TestCluster? _cluster;

    private string[] Kept => [.. Directory.GetFiles(_directory, "*.tar").Order(StringComparer.Ordinal)];

    [TearDown]
    public void Stop()
    {
        _cluster?.ReportIfFailed();
        _cluster?.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    [Test]
    public async Task OneNode_MakesThemAndAnotherGoesOn_WhenItEnds()
    {
        TestCluster cluster = _cluster = await TestCluster.FormAsync(3, [.. TestCluster.ProductTiming,
            "--backup-every", "2", "--backup-keep", "3", "--backup-to", _directory,
            "--raft.cluster-password", "of the nodes", "--metrics-port", TestNode.SecondPortPlaceholder]);
        Assert.That(await (await cluster.LeaderAsync()).AskAsync("SET", "key", "1"), Is.EqualTo("+OK"));
        TestNode first = await MakerAsync(cluster, except: null);
        await Eventually.TrueAsync("three backups, and no more", () => Task.FromResult(Kept.Length == 3));

        first.Process.Kill();
        string last = Kept[^1];
        await MakerAsync(cluster, except: first);
        await Eventually.TrueAsync("a newer backup",
            () => Task.FromResult(string.CompareOrdinal(Kept[^1], last) > 0));
        using HttpClient http = new();
        string metrics = await http.GetStringAsync(
            new Uri($"http://127.0.0.1:{cluster.Running.First().SecondPort}/metrics"));
        string age = metrics.Split('\n').Single(
            line => line.StartsWith("raft_backup_age_seconds ", StringComparison.Ordinal)).Split(' ')[1];
        Assert.That(double.Parse(age, CultureInfo.InvariantCulture), Is.InRange(-1, Eventually.Limit.TotalSeconds));
        Assert.That(metrics, Does.Contain("raft_backup_interval_seconds 2\n"));
        Assert.That(await Tool.RunAsync(ExitCode.Success, "restore", "--from", _directory, "--dry-run"),
            Does.Contain("is whole"));
    }

    private static Task<TestNode> MakerAsync(TestCluster cluster, TestNode? except) => Eventually.GetAsync(
        "a node to make a backup", () => Task.FromResult(
            cluster.Nodes.FirstOrDefault(node => node != except && Backups(node) > 0)));

    private static int Backups(TestNode node) =>
        node.Output.Split("The cluster is backed up: ").Length - 1;
}
