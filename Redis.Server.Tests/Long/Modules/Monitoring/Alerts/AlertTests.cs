using System.Runtime.Versioning;
using System.Text.Json;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Frontend.Hosting;
using Redis.Server.Tests.Documents.Walks;

namespace Redis.Server.Tests.Modules.Monitoring.Alerts;

/// <summary>
/// Evaluates docs/deploy/redis-raft.rules.yml on the metrics of real nodes in the states that it should report. Instead
/// of Prometheus, <see cref="Expression"/> evaluates the subset of PromQL that the file uses, at one instant and
/// without "for".
/// </summary>
[Category("Long")]
[TestFixture]
internal sealed partial class AlertTests
{
    private static readonly IReadOnlyDictionary<string, string> Rules =
        Conditions.All.ToDictionary(rule => rule.Name, rule => rule.Alert.Expression);

    private IReadOnlyList<Sample> _earlier = [];

    [SetUp]
    public void SetUp() => _earlier = [];

    [Test]
    public async Task EachState_FiresItsAlert_AndNoOther()
    {
        int[] ports = [LoopbackPorts.Next(), LoopbackPorts.Next(), LoopbackPorts.Next(), LoopbackPorts.Next()];
        using TestCluster cluster = new(TestCluster.ProductTiming);
        for (int i = 0; i < 3; i++)
        {
            await cluster.AddAsync(
                "--metrics-port", $"{ports[i]}", "--backup-to", "nowhere", "--backup-archive-every", "0");
        }

        await cluster.FormAsync();
        TestNode leader = await cluster.LeaderAsync();
        int at = cluster.Nodes.ToList().IndexOf(leader);
        int[] three = ports[..3];
        await FiresAsync(three);

        Assert.That(await leader.AskAsync("RAFT.DEBUG", "COMPACT"), Does.StartWith("+OK"));
        await FiresAsync(three);
        File.SetLastWriteTimeUtc(Path.Combine(leader.Directory, "dump.rdb"), DateTime.UtcNow.AddDays(-8));
        await FiresAsync(three); // no snapshot is due
        Assert.That(await leader.AskAsync("CONFIG", "SET", "raft.snapshot-fail", "yes"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("RAFT.DEBUG", "COMPACT"), Does.StartWith("-"));
        await FiresAsync(three, "RedisRaftSnapshotOld");
        File.SetLastWriteTimeUtc(Path.Combine(leader.Directory, "dump.rdb"), DateTime.UtcNow);

        Assert.That(await leader.AskAsync("CONFIG", "SET", "backup-every", "1"), Is.EqualTo("+OK"));
        await FiresAsync(three, "RedisRaftBackupOld");
        Assert.That(await leader.AskAsync("CONFIG", "SET", "backup-every", "0"), Is.EqualTo("+OK"));

        TestNode other = await cluster.AddAsync("--metrics-port", $"{ports[3]}", "--raft.clock-offset", "-60000");
        await FiresAsync(ports, "RedisRaftClockOff");
        Assert.That(await other.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        await FiresAsync(ports, "RedisRaftClockOff", "RedisRaftSeveralLeaders");

        cluster.Nodes[(at + 1) % 3].Process.Kill();
        await FiresAsync(three, "RedisRaftMemberSilent", "RedisRaftNodeDown");
        cluster.Nodes[(at + 2) % 3].Process.Kill();
        await FiresAsync(three, "RedisRaftNoLeader", "RedisRaftNodeDown");
        leader.Process.Kill();
        await FiresAsync(three, "RedisRaftNoLeader", "RedisRaftNodeDown");
    }

    [Test]
    public async Task ACertificateThatExpiresSoon_Fires_AndIsReported()
    {
        using TestAuthority authority = new("ours", daysOld: 90); // for two more days
        int port = LoopbackPorts.Next();
        using TestCluster cluster = new(
            [.. TestCluster.ProductTiming, .. authority.ServerOptions("node"),
                "--metrics-port", $"{port}"])
        { Profile = new ClientProfile(authority, authority.Issue("admin")) };
        TestNode node = await cluster.AddAsync();
        await cluster.FormAsync();
        await FiresAsync([port], "RedisRaftCertificateExpires");
        await Eventually.TrueAsync("the log to say so", () => Task.FromResult(
            node.Output.Contains("tls-cert-file: the certificate 'CN=node' expires on ", StringComparison.Ordinal)
                && node.Output.Contains(", in 1 days.", StringComparison.Ordinal)));
    }

    [Test]
    [Platform(Exclude = "Win")]
    [UnsupportedOSPlatform("windows")]
    public async Task ASmallDisk_Fires_OnlyOnceItFillsUp()
    {
        using Machines machines = await Machines.StartAsync(1, machine => $"10.0.0.{machine}");
        const string server =
            "redis-raft-server --dir /var/lib/redis-raft --raft.addr 10.0.0.1:6379 --protected-mode no --metrics-port 9121";
        await machines.LeaveRunningAsync(1,
            new Example($"sh -c 'mount -t tmpfs -o size=100m tmpfs /var/lib/redis-raft && exec {server}'", ""));
        await Eventually.TrueAsync("a cluster",
            async () => (await machines.TypeAsync(1, "redis-cli RAFT.CLUSTER INIT")).StartsWith("OK",
                StringComparison.Ordinal));
        await Eventually.TrueAsync("a leader",
            async () => (await machines.TypeAsync(1, "redis-cli SET a 1")).StartsWith("OK", StringComparison.Ordinal));
        Assert.That(await FiringAsync(), Is.Empty);

        // The mount is visible only in the server's own namespace.
        await machines.TypeAsync(1, "pid=$(redis-cli INFO server | tr -d '\\r' | sed -n 's/^process_id://p'); "
            + "other=/proc/$pid/root/var/lib/redis-raft/other; cat /dev/zero >$other; truncate -s -8M $other");
        Assert.That(await FiringAsync(), Is.EqualTo(new[] { "RedisRaftDiskFull" }));

        async Task<string[]> FiringAsync()
        {
            Scrape scrape = new();
            scrape.Take("10.0.0.1:9121", await machines.TypeAsync(1, "exec 3<>/dev/tcp/127.0.0.1/9121; "
                + "printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3; sed '1,/^\\r*$/d' <&3"));
            return Firing(scrape);
        }
    }

    /// <summary>ramfs reports 0 blocks, as tmpfs without a limit and some FUSE mounts do.</summary>
    [Test]
    [Platform("Linux")]
    [SupportedOSPlatform("linux")]
    public async Task ADiskWithoutASize_IsNotFull()
    {
        using Machines machines = await Machines.StartAsync(1, machine => $"10.0.0.{machine}");
        const string server = "redis-raft-server --dir /var/lib/redis-raft --raft.bootstrap 10.0.0.1:6379 "
            + "--protected-mode no --metrics-port 9121";
        await machines.LeaveRunningAsync(1,
            new Example($"sh -c 'mount -t ramfs none /var/lib/redis-raft && exec {server}'", ""));
        await machines.ExpectAsync(1, "redis-cli SET a 1", "OK");
        Assert.That(await machines.TypeAsync(1, "redis-cli SAVE"), Does.StartWith("OK"));
        Assert.That(await machines.TypeAsync(1, "redis-raft-server status 10.0.0.1:6379"), Does.EndWith(" unknown\n"));
        Scrape scrape = new();
        scrape.Take("10.0.0.1:9121", await machines.TypeAsync(1,
            "exec 3<>/dev/tcp/127.0.0.1/9121; printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3; sed '1,/^\\r*$/d' <&3"));
        Assert.That(Firing(scrape), Is.Empty);
    }

    [Test]
    public async Task TheDashboard_QueriesOnlyExistingMetrics()
    {
        using TestAuthority authority = new("ours");
        int port = LoopbackPorts.Next();
        using TestCluster cluster = await TestCluster.FormAsync(2, TestCluster.ProductTiming);
        TestNode third = await cluster.AddAsync(
            [.. authority.ServerOptions("node"), "--tls-port", $"{LoopbackPorts.Next()}", "--metrics-port", $"{port}",
                "--maxmemory", "1gb", "--backup-every", "86400", "--backup-to", "nowhere"]);
        Assert.That(await third.AskAsync("RAFT.CLUSTER", "JOIN", cluster.Nodes[0].Address), Is.EqualTo("+OK"));
        await cluster.SettledAsync();
        await Eventually.TrueAsync("the third node to lead", async () =>
        {
            await third.AskAsync("RAFT.TIMEOUT_NOW"); // it loses the election if it lacks the last entry
            return await cluster.LeaderAsync() == third;
        });
        HashSet<string> there = [.. (await Scrape.OfAsync(port)).Samples.Select(sample => sample.Labels["__name__"])];

        using JsonDocument dashboard =
            JsonDocument.Parse(await File.ReadAllTextAsync(SourceTree.PathOf("docs", "grafana-dashboard.json")));
        string[] expressions = [.. dashboard.RootElement.GetProperty("panels").EnumerateArray()
            .Where(panel => panel.TryGetProperty("targets", out _))
            .SelectMany(panel => panel.GetProperty("targets").EnumerateArray()
                .Select(target => target.GetProperty("expr").GetString()!)), .. Rules.Values];
        string[] asked =
            [.. expressions.SelectMany(text => Name().Matches(text).Select(match => match.Value)).Distinct()];
        Assert.That(asked, Has.Length.GreaterThan(15).And.SubsetOf(there));
        string[] alerted =
            [.. Rules.Values.SelectMany(text => Name().Matches(text).Select(match => match.Value)).Distinct()];
        Assert.That(alerted.Where(
            name => !expressions.SkipLast(Rules.Count).Any(text => text.Contains(name, StringComparison.Ordinal))),
            Is.Empty, "an alert that the dashboard does not show");
    }

    private Task FiresAsync(IEnumerable<int> ports, params string[] alerts)
    {
        string[] firing = [];
        return Eventually.TrueAsync($"just these alerts: {string.Join(' ', alerts)}", async () =>
        {
            Scrape scrape = await Scrape.OfAsync(ports, _earlier);
            scrape.TakeStranger();
            _earlier = [.. scrape.Samples.Concat(_earlier).DistinctBy(
                sample => (sample.Labels["__name__"], sample.Key))];
            string[] now = Firing(scrape);
            if (!now.SequenceEqual(firing))
                TestContext.Out.WriteLine($"firing: {string.Join(' ', firing = now)}");
            return now.Order().SequenceEqual(alerts.Order());
        });
    }

    private static string[] Firing(Scrape scrape) =>
        [.. Rules.Where(rule => Expression.Evaluate(rule.Value, scrape).Count > 0).Select(rule => rule.Key)];

    [GeneratedRegex(@"\b(raft|redis|process|tls)_\w+")]
    private static partial Regex Name();
}
