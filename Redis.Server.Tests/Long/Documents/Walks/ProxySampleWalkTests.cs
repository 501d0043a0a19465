using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>
/// The samples that run the proxy in containers, as processes with the image's scripts. The fourth machine is the
/// network that the proxy shares with its application, which counts while each node is killed in turn.
/// </summary>
[Category("Long")]
[Platform("Linux")]
[UnsupportedOSPlatform("windows")]
internal sealed class ProxySampleWalkTests
{
    private const int Application = 4;

    // A container has its own process ids, and the health check reads the command of the first one.
    private const string InNewContainer = "unshare --pid --fork --mount-proc";
    private const string FirstProcess = "$(cat /proc/$(cat ../pid)/task/*/children)";

    private static readonly int[] Nodes = [1, 2, 3];

    private Machines _machines = null!;

    [SetUp]
    public async Task SetUp()
    {
        _machines = await Machines.StartAsync(Application, machine => $"10.0.0.{machine}", machine =>
            machine == Application ? [] : [$"node{machine}", "tasks.redisraft.internal", "redis-raft"]);
        await _machines.TypeAsync(1, $"install {Machines.Quoted(SourceTree.PathOf("docs", "deploy"))}/*.sh $ROOT/bin");

        // The process must have the name that the program has in the image.
        await _machines.TypeAsync(
            1, "sed -i '1s/sh$/bash/; s/^exec /&-a redis-raft-server /' $ROOT/bin/redis-raft-server");
    }

    [TearDown]
    public void TearDown() => _machines?.Dispose();

    [Test]
    public async Task InCompose_TheProxyIsHealthyBeforeAnyNode_AndOutlivesEach()
    {
        JsonNode services = (await ParseAsync("containers.md", "Run the proxy", "services"))["services"]!;
        Assert.That($"{services["app"]!["network_mode"]}", Is.EqualTo("service:proxy"));
        Assert.That($"{services["app"]!["depends_on"]!["proxy"]!["condition"]}", Is.EqualTo("service_healthy"));
        await StartContainerAsync($"entrypoint.sh {services["proxy"]!["command"]}");
        await AwaitHealthyAsync("health-check.sh");

        await CountThroughCrashesAsync(portOf: node => 6378 + node); // the ports of compose.yml
        await StopContainerAsync();
    }

    [Test]
    public async Task AsASidecar_TheProxyPassesItsProbe_AndOutlivesEachNode()
    {
        JsonNode sidecar = (await ParseAsync("kubernetes.md", "Run the proxy as a sidecar", "init"))
            ["initContainers"]![0]!;
        Assert.That($"{sidecar["restartPolicy"]}", Is.EqualTo("Always"), "else it is no sidecar");
        Assert.That($"{sidecar["image"]}", Is.EqualTo($"redis-on-raft:{ServerVersion.Text}"));
        string probe = string.Join(' ', sidecar["startupProbe"]!["exec"]!["command"]!.AsArray());
        Assert.That(await _machines.TypeAsync(Application, $"{probe}; echo $?"), Does.EndWith("port 6379.\n1\n"));
        await StartContainerAsync($"entrypoint.sh {string.Join(' ', sidecar["args"]!.AsArray())}");

        // The containers of a pod may share their process ids, so the probe must not depend on the first process.
        await _machines.ExpectAsync(Application, $"{probe} && echo healthy", "healthy");
        await CountThroughCrashesAsync(portOf: _ => 6379);
        await StopContainerAsync();
    }

    [Test]
    public async Task OnSwarm_TheProxyOutlivesEachNode_AndEndsWithTheApplication()
    {
        string sample = Page.ReadAll("containers.md").Block("Run the proxy", "COPY");
        string command = Regex.Match(sample, "CMD (.*)").Groups[1].Value
            .Replace("my-application", "sh -c 'until [ -e stop ]; do sleep 0.1; done'", StringComparison.Ordinal);
        await StartContainerAsync($"sh -c {Machines.Quoted(command)}");
        await CountThroughCrashesAsync(portOf: _ => 6379);

        _machines.Write(Application, "stop", "");
        Assert.That(await _machines.EndAsync(Application), Is.EqualTo("0"));
        Assert.That(await _machines.TypeAsync(Application, "redis-cli PING"), Does.Contain("Connection refused"));
    }

    [TestCase("--port 7000")]
    [TestCase("--port=7000 --bind 10.0.0.4 --protected-mode no")]
    [TestCase("--unixsocket proxy.sock")]
    public async Task TheHealthCheck_FindsTheProxy_WhereItsCommandSays(string options)
    {
        await StartContainerAsync($"env PORT=3000 entrypoint.sh redis-raft-server proxy node1:6379 {options}");
        await AwaitHealthyAsync("env PORT=3000 health-check.sh");
        await StopContainerAsync();
    }

    private async Task<JsonNode> ParseAsync(string page, string heading, string beginning) =>
        (await ChartRelease.ParseAsync(_machines.Root, Page.ReadAll(page).Block(heading, beginning))).Single();

    private Task StartContainerAsync(string command) =>
        _machines.LeaveRunningAsync(Application, new Example($"{InNewContainer} {command}", ""));

    private Task AwaitHealthyAsync(string check) => _machines.ExpectAsync(
        Application, $"nsenter --pid --mount --wd --target {FirstProcess} {check} && echo healthy", "healthy");

    private async Task StopContainerAsync()
    {
        await _machines.TypeAsync(Application, $"kill {FirstProcess}");
        Assert.That(await _machines.EndAsync(Application), Is.EqualTo("0"));
    }

    /// <summary>The nodes have the options of compose.yml, stack.yml and the chart.</summary>
    private async Task CountThroughCrashesAsync(Func<int, int> portOf)
    {
        string members = string.Join(',', Nodes.Select(node => $"node{node}:{portOf(node)}"));
        Task StartAsync(int node) => _machines.LeaveRunningAsync(node, new Example(
            $"env DATA_DIR=/var/lib/redis-raft PORT={portOf(node)} RAFT_ADDR=node{node}:{portOf(node)} entrypoint.sh "
            + $"--raft.follower-proxy yes --raft.sharding yes --raft.bootstrap {members}", ""));
        Task AwaitReadyAsync(int node) =>
            _machines.ExpectAsync(node, $"redis-cli -p {portOf(node)} RAFT.HEALTH", " ready");

        foreach (int node in Nodes)
            await StartAsync(node);
        await _machines.ExpectAsync(1, "redis-cli INFO raft", "raft_num_voting_nodes:3");
        await _machines.ExpectAsync(Application, "redis-cli PING", "PONG");
        Counter counter = new(_machines, Application);
        await counter.StartAsync();
        await counter.AssertCountsOnAsync();
        foreach (int node in Nodes)
        {
            await _machines.CutPowerAsync(node);
            await counter.AssertCountsOnAsync();
            await StartAsync(node);
            await AwaitReadyAsync(node);
        }
    }
}
