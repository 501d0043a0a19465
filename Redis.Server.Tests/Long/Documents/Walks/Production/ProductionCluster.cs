using System.Globalization;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Documents.Walks.Production;

/// <summary>
/// The set-up of docs/production.md, built with that page's commands on simulated machines. The nodes run as the
/// service's user, without privileges. Machine N has the address 10.0.0.N.
/// </summary>
[UnsupportedOSPlatform("windows")]
internal sealed partial class ProductionCluster : IDisposable
{
    public const int Spare = 4, Balancer = 5, Operator = 6, OldRedis = 7, NewRedis = 8, Application = 9;

    public const string NodeSection = "Set up each node", BalancerSection = "Add the balancer";
    public const string ProxySection = "Connect the application";

    private const string Failure = "exit status ";

    private readonly Machines _machines;
    private readonly int[] _machineOfNode = [0, 1, 2, 3];

    private ProductionCluster(Machines machines)
    {
        _machines = machines;
        Ledger = new Ledger(this, Path.Combine(machines.Root, "ledger"));
    }

    public static IReadOnlyList<int> Nodes { get; } = [1, 2, 3];

    public Page Page { get; } = Page.ReadAll("production.md");

    public Ledger Ledger { get; }

    /// <summary>The manual's redis-py client that goes through the balancer and verifies its name.</summary>
    public string Sample { get; } = Page.ReadAll("direct-connections.md").Block("TLS and passwords", "import os");

    /// <summary>The page's redis-py client, which goes through the proxy on the application's machine.</summary>
    public string ProxySample => Page.Block(ProxySection, "import os");

    public static string PathOf(string file) =>
        SourceTree.PathOf("Redis.Server.Tests", "Long", "Documents", "Walks", "Production", file);

    /// <summary>Creates empty machines, installs a server on the operator's, and creates the secrets there.</summary>
    public static async Task<ProductionCluster> PrepareAsync(string server)
    {
        foreach (string needed in (string[])["openssl", "haproxy", "setpriv", "ss"])
        {
            if (InstalledProgram.Find(needed) is null && !File.Exists($"/usr/sbin/{needed}"))
                Assert.Ignore($"{needed} is not installed.");
        }

        if (!File.Exists(Ledger.Python)
            || (await ExternalProcess.RunAsync(Ledger.Python, "-c", "import redis")).Code != 0)
        {
            Assert.Ignore("redis-py is not installed (python3-redis).");
        }

        ProductionCluster cluster = new(await Machines.StartAsync(Application, machine => $"10.0.0.{machine}"));
        try
        {
            cluster.PublishNames();
            string runtime = Path.GetFullPath("../../..", RuntimeEnvironment.GetRuntimeDirectory());
            Assert.That(await cluster._machines.AskAsync($". {Machines.Quoted(PathOf("machines.sh"))}; "
                + $"share {Machines.Quoted(runtime)} dotnet; for n in $(seq {Application}); do erase $n; done; "
                + $"open_terminal {Operator}"), Is.Empty);
            await cluster.UnpackAsync(server);
            await cluster.FollowAsync(cluster.Page.Steps("Install the tools", "apt-get"));
            await cluster.FollowAsync(cluster.Page.Steps("Create the secrets", "for name"));
            return cluster;
        }
        catch
        {
            cluster.Dispose();
            throw;
        }
    }

    /// <summary>Leaves the operator in a directory that looks like the unpacked archive of a release.</summary>
    public async Task UnpackAsync(string server)
    {
        string release = $"release-{Guid.NewGuid():N}";
        await _machines.AskAsync($"share {Machines.Quoted(Path.GetDirectoryName(server)!)} {release}");
        string program = $"/run/{release}/{Path.GetFileName(server)}";
        await RunAsync($"mkdir -p ~/{release}/docs && cd ~/{release} && "
            + $"cp -r {Machines.Quoted(SourceTree.PathOf("docs", "deploy"))} docs && "
            + (server == ServerProcess.Published ? $"cp {program} redis-raft-server"
                : $"printf '#!/bin/sh\\nDOTNET_ROOT=/run/dotnet exec {program} \"$@\"\\n' > redis-raft-server"));
    }

    public async Task SetUpNodesAsync(params IEnumerable<int> nodes)
    {
        foreach (int node in nodes)
        {
            await FollowAsync(Page.Steps(NodeSection, "node=node1").Select(step =>
                step.With("node=node1 address=10.0.0.1", $"node=node{node} address=10.0.0.{MachineOf(node)}")));
        }
    }

    /// <summary>Waits until the page's status command shows three voters and only this warning, if any.</summary>
    public async Task SettleAsync(string? warning = null)
    {
        foreach (int node in Nodes)
            await ExpectAsync($"redis-cli -h node{node}.example RAFT.HEALTH", " ready");
        Example status = Page.Find(NodeSection, "redis-raft-server status");
        string lastLine = warning is null ? "" : $"\nWARNING: {warning}";
        await FollowAsync(status with { Output = $"cluster …\nnode …\n… yes …\n… yes …\n… yes …{lastLine}" });
    }

    public async Task<int> LeaderAsync() => int.Parse(await Eventually.GetAsync("a leader", async () =>
        Regex.Match(await TypeAsync("redis-raft-server status node1.example:6379"), @"node(\d)\.example:6379 +leader ")
            is { Success: true } row ? row.Groups[1].Value : null), CultureInfo.InvariantCulture);

    /// <summary>The node that the application's proxy uses.</summary>
    public async Task<int> NodeOfProxyAsync() => int.Parse(Regex.Match(
        await RunAsync("ssh root@app.example REDISCLI_AUTH=$ADMIN_PASSWORD redis-cli CONFIG GET raft.addr"),
        @"node(\d)\.example").Groups[1].Value, CultureInfo.InvariantCulture);

    public async Task<RaftInfo> InfoAsync(int node) =>
        new(await RunAsync($"redis-cli -h node{node}.example INFO raft", isQuiet: true));

    /// <summary>
    /// Types lines of the manual in the operator's shell, and checks their exit codes and documented output. As a user
    /// would, it repeats a line that only looks, or that is refused for the moment.
    /// </summary>
    public async Task FollowAsync(params IEnumerable<Example> steps)
    {
        foreach (Example step in steps)
        {
            Example expected = step with { Output = Variable().Replace(step.Output, "…") };
            string answer = "";
            bool IsRight() => !answer.Contains(Failure, StringComparison.Ordinal) && !ErrorReply().IsMatch(answer)
                && expected.IsAnsweredBy(answer);
            await Eventually.TrueAsync(step.Command, async () =>
            {
                answer = await TypeAsync(step.Command);
                return IsRight() || !(Repeatable().IsMatch(step.Command) || Machines.IsRefusedForNow(answer));
            });
            Assert.That(IsRight(), $"{step.Command}\npromises:\n{step.Output}\nthis came:\n{answer}");
        }
    }

    /// <summary>Runs a command in the operator's shell, where it must succeed.</summary>
    public async Task<string> RunAsync(string command, bool isQuiet = false)
    {
        string answer = await TypeAsync(command, isQuiet);
        Assert.That(answer, Does.Not.Contain(Failure), command);
        return answer;
    }

    /// <summary>Runs a command as root on a machine, where it must succeed.</summary>
    public Task<string> RunOnAsync(string host, string command) =>
        RunAsync($"ssh root@{host}.example {Machines.Quoted(command)}");

    /// <summary>Repeats a command until its output contains this text.</summary>
    public Task<string> ExpectAsync(string command, string text, TimeSpan? limit = null) =>
        Eventually.GetAsync($"'{text}' from {command}", async () =>
            await TypeAsync(command) is var answer && answer.Contains(text, StringComparison.Ordinal) ? answer : null,
            limit);

    /// <summary>Signals all processes of some nodes' machines at once.</summary>
    public Task SignalAsync(string signal, params IEnumerable<int> nodes) =>
        _machines.AskAsync(string.Concat(nodes.Select(node => $"signal {signal} {MachineOf(node)}; ")));

    /// <summary>Kills the node and its service manager.</summary>
    public async Task CrashAsync(int node)
    {
        await SignalAsync("KILL", node);
        await _machines.AskAsync($"rm -f $ROOT/{MachineOf(node)}/services/*");
    }

    /// <summary>Crashes the nodes, and puts empty machines in their places.</summary>
    public async Task DestroyAsync(params IReadOnlyList<int> nodes)
    {
        await SignalAsync("KILL", nodes);
        foreach (int node in nodes)
            await _machines.AskAsync($"erase {MachineOf(node)}");
    }

    /// <summary>A disconnected machine drops all packets, and sends none.</summary>
    public Task SetConnectedAsync(int node, bool isConnected) =>
        _machines.AskAsync($"ip link set port{MachineOf(node)} {(isConnected ? "master hub" : "nomaster")}");

    /// <summary>Gives a node's name to the spare machine.</summary>
    public void MoveToSpare(int node)
    {
        _machineOfNode[node] = Spare;
        PublishNames();
    }

    public int MachineOf(int node) => _machineOfNode[node];

    public string LogOf(int node) => _machines.OutputOf(MachineOf(node));

    public void Dispose() => _machines.Dispose();

    private async Task<string> TypeAsync(string command, bool isQuiet = false)
    {
        // One line may restart all three nodes.
        string answer = await _machines.AskAsync($"terminal {Machines.Quoted(command)}", 3 * Eventually.Limit);
        _machines.Note(Operator, isQuiet ? command : $"{command}\n{answer}");
        return answer;
    }

    private void PublishNames() => _machines.SetHosts(
    [
        .. Nodes.Select(node => $"10.0.0.{MachineOf(node)} node{node}.example"),
        $"10.0.0.{Balancer} redis.example", $"10.0.0.{OldRedis} old.example", $"10.0.0.{NewRedis} new.example",
        $"10.0.0.{Application} app.example",
    ]);

    /// <summary>Ids and times, which differ in each run.</summary>
    [GeneratedRegex(@"139d2eae\w*|2026[-0-9]+[T ][0-9:.]+Z?")]
    private static partial Regex Variable();

    /// <summary>redis-cli exits with 0 after an error reply.</summary>
    [GeneratedRegex("^(ERR|NOPERM|NOAUTH|WRONGPASS|READONLY|CLUSTERDOWN|TIMEOUT|TRYAGAIN|Could not) ",
        RegexOptions.Multiline)]
    private static partial Regex ErrorReply();

    [GeneratedRegex("server status |backup log |--dry-run| PING| SET greeting")]
    private static partial Regex Repeatable();
}
