using System.Runtime.Versioning;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>Follows docs/quick-start.md and README.md verbatim on an empty machine.</summary>
[TestFixture]
[UnsupportedOSPlatform("windows")]
[Category("Long")]
internal sealed partial class QuickStartWalkTests
{
    private const string Starting = "Start a cluster";
    private const string Failing = "Try a failure";

    [Test]
    public async Task ThePublishedProgram_StartsACluster_ThatOutlivesItsLeader()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("Machines are made of namespaces, which Linux has.");
        Page page = Page.Read("docs", "quick-start.md");
        using Machines machine = await Machines.StartAsync(1, _ => "10.0.0.1");
        await machine.LeaveRunningAsync(1, page.Find(Starting, "redis-raft-server local-cluster"));
        string leader = await Eventually.GetAsync("the table of nodes",
            () => Task.FromResult(Leader().Match(machine.OutputOf(1)) is { Success: true } row
                ? row.Groups[1].Value : null));
        await machine.FollowAsync(1, page.Find(Starting, "redis-cli -p 5001 SET"));
        await machine.FollowAsync(1, page.Find(Starting, "redis-cli -p 5002 GET"));

        await machine.FollowAsync(1, page.Find(Failing, "kill -9").With("3424", leader));
        Example read = page.Find(Failing, "redis-cli -p 5002 GET");
        await Eventually.TrueAsync("the other two to go on",
            async () => read.IsAnsweredBy(await machine.TypeAsync(1, read.Command)));
        Assert.That(page.NotFollowed(Failing), Is.Empty);
        Assert.That(page.NotFollowed(Starting), Has.All.StartsWith("dotnet"),
            "what needs the sources or a package is tried by other tests");
    }

    [Test]
    public async Task TheCounterAndTheSubscriberOfTheReadme_NeitherSkipNorRepeat_WhicheverNodeIsKilled()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("Machines are made of namespaces, which Linux has.");
        string[] lines = [.. CommandLineExamples.Of(SourceTree.PathOf("README.md"))
            .Select(line => Regex.Replace(line, "^dotnet run .* -- ", "redis-raft-server "))];
        string Line(string part) => lines.Single(line => line.Contains(part, StringComparison.Ordinal));
        using Machines machine = await Machines.StartAsync(1, _ => "10.0.0.1");
        Task<string> PrintedAsync(string pattern) => Eventually.GetAsync(pattern, () => Task.FromResult(
            Regex.Match(machine.OutputOf(1), pattern) is { Success: true } match ? match.Groups[1].Value : null));

        await machine.LeaveRunningAsync(1, new Example(Line("redis-raft-server local-cluster"), ""));
        await PrintedAsync("(Ctrl-C) stops all nodes");
        await machine.TypeAsync(1, $"({Line("redis-raft-server proxy")} >proxy 2>&1 &)");
        await machine.ExpectAsync(1, Regex.Replace(Line("SUBSCRIBE"), "SUBSCRIBE .*", "PING"), "PONG");
        Counter counter = new(machine, 1);
        await counter.SubscribeAsync(Line("SUBSCRIBE"));
        await counter.StartAsync(Line("INCR"));
        await counter.AssertCountsOnAsync();
        await counter.AssertSubscriberFollowsAsync();
        foreach (int node in (int[])[1, 2, 3])
        {
            await machine.TypeAsync(1, $"kill -9 {await PrintedAsync($@"(?m)^{node} +500{node} +\w+ +(\d+) ")}");
            await counter.AssertCountsOnAsync();
            await counter.AssertSubscriberFollowsAsync();
            string restart = await PrintedAsync($@"node {node} .* start it again with\n +(.*)\n");
            await machine.TypeAsync(1, $"({restart} >node{node} 2>&1 &)");
            await machine.ExpectAsync(1, $"redis-cli -p 500{node} RAFT.HEALTH", " ready");
        }
    }

    /// <summary>The commands of the compose files, through the scripts of the image's target standalone.</summary>
    [Test]
    public async Task TheStandaloneImage_ReplacesARedis_AndGrowsToThreeNodes()
    {
        await RealRedis.RequireOnPathAsync();
        Page page = Page.Read("docs", "quick-start.md");
        string CommandOf(string beginning) =>
            Regex.Match(page.Block("Replace Redis in a compose file", beginning), "command: (.*)").Groups[1].Value;
        string deploy = SourceTree.PathOf("docs", "deploy");
        string variable =
            Regex.Match(await File.ReadAllTextAsync(Path.Combine(deploy, "Dockerfile")), @"RAFT_STANDALONE=\w+").Value;
        using Machines machines = await Machines.StartAsync(3, i => $"10.0.0.{i}", i => [$"redis{i}"]);
        Task StartAsync(int machine, string command) => machines.LeaveRunningAsync(
            machine, new Example($"env --chdir=/var/lib/redis-raft {variable} {command}", ""));

        await StartAsync(1, $"{CommandOf("services")} --dir /var/lib/redis-raft");
        await machines.ExpectAsync(1, "redis-cli SET count 1", "OK");
        await machines.TerminateAsync(1);

        await machines.TypeAsync(1, $"install {Machines.Quoted(deploy)}/entrypoint.sh $ROOT/bin/redis-server");
        await StartAsync(1, CommandOf("services"));
        await machines.ExpectAsync(2, "redis-cli -h redis1 PING", "PONG");
        Assert.That(await machines.TypeAsync(2, "redis-cli -h redis1 INCR count"), Is.EqualTo("2\n"));
        await machines.TerminateAsync(1);
        Assert.That(machines.OutputOf(1), Does.Contain("ready to exit").And.Not.Contain("without effect"));

        foreach (int machine in (int[])[3, 2, 1])
            await StartAsync(machine, $"RAFT_ADDR=redis{machine}:6379 {CommandOf("x-node")}");
        await machines.ExpectAsync(3, "redis-cli INFO raft", "raft_num_voting_nodes:3");
        await machines.ExpectAsync(3, "redis-cli INFO raft", "addr=redis1,");
        await machines.ExpectAsync(3, "redis-cli GET count", "2\n");
        Assert.That(await machines.TypeAsync(3, "redis-raft-server backup redis2:6379 --to /mnt/backup "
            + "&& redis-raft-server restore redis2:6379 --from /mnt/backup --replace"), Does.Contain("restored in"));
    }

    [GeneratedRegex(@"(?m)^1 +5001 +leader +(\d+) ")]
    private static partial Regex Leader();
}
