using System.Runtime.Versioning;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>
/// docs/deploy/stack.yml as a Swarm would run it: its command through the image's entry point, on machines with its
/// host names.
/// </summary>
[TestFixture]
[UnsupportedOSPlatform("windows")]
[Category("Long")]
internal sealed partial class StackWalkTests
{
    private const string Swarm = "Docker Swarm";

    // A Swarm gives its machines ids of 25 characters.
    private static readonly string[] Ids =
    [
        "q1w2e3r4t5z6u7i8o9p0a1s2d", "a4s5d6f7g8h9j0k1l2y3x4c5v", "y7x8c9v0b1n2m3q4w5e6r7t8z",
        "e3r4f5t6g7z8h9u0j1i2k3o4l",
    ];

    [Test]
    public async Task TheStack_FormsItsCluster_ReplacesAMachine_AndRecovers()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("Machines are made of namespaces, which Linux has.");
        Page page = Page.Read("docs", "containers.md");
        string stack = await File.ReadAllTextAsync(SourceTree.PathOf("docs", "deploy", "stack.yml"));
        string host = Host().Match(stack).Groups[1].Value;
        string command = Command().Match(stack).Groups[1].Value;
        using Machines machines = await Machines.StartAsync(4, machine => $"10.0.0.{machine}",
            machine => machine == 4
                ? [HostOf(4)] : [HostOf(machine), "redisraft.internal", "tasks.redisraft.internal"]);
        string HostOf(int machine) => host.Replace("{{.Node.ID}}", Ids[machine - 1], StringComparison.Ordinal);
        async Task DeployAsync(int machine)
        {
            string container = $"hostname {HostOf(machine)}; exec sh {SourceTree.PathOf("docs", "deploy", "entrypoint.sh")} {command}";
            machines.Write(machine, "redisraft_password", "of-clients\n");
            machines.Write(machine, "redisraft_nodes_password", "of-nodes\n");
            string secrets = Regex.Replace(
                string.Join(' ', Regex.Matches(stack, @"\w+_FILE: \S+")), ": /run/secrets/", "=");
            await machines.LeaveRunningAsync(machine,
                new Example($"env DATA_DIR=/var/lib/redis-raft {secrets} unshare --uts sh -c '{container}'", ""));
        }

        foreach (int machine in (int[])[1, 2, 3])
            await DeployAsync(machine);

        string healthCheck = $"sh {SourceTree.PathOf("docs", "deploy", "health-check.sh")} started && echo healthy";
        foreach (int machine in (int[])[1, 2, 3])
        {
            await Eventually.TrueAsync($"node {machine} to be healthy",
                async () => (await machines.TypeAsync(machine, healthCheck)).Contains("healthy",
                    StringComparison.Ordinal));
        }

        await machines.ExpectAsync(1, "redis-cli GET from", "NOAUTH");
        machines.Profile = "export REDISCLI_AUTH=of-clients; ";
        Example info = page.Find(Swarm, "redis-cli -h redisraft.internal INFO");
        await Eventually.TrueAsync("three voters",
            async () => (await machines.TypeAsync(2, info.Command)).Contains("raft_num_voting_nodes:3",
                StringComparison.Ordinal));
        foreach (int machine in (int[])[1, 2, 3])
        {
            await Eventually.TrueAsync($"node {machine} to pass a write on",
                async () => (await machines.TypeAsync(
                    machine, $"redis-cli -h {HostOf(machine)} SET from {machine}")).StartsWith("OK",
                        StringComparison.Ordinal));
        }

        void Resolve(params int[] running) => machines.SetHosts(
            running.Select(i => $"10.0.0.{i} {HostOf(i)} redisraft.internal tasks.redisraft.internal"));
        string status = await machines.TypeAsync(1, page.Find(Swarm, "redis-raft-server status").Command);
        int roleColumn = Regex.Match(status, "(?m)^node +address +").Length;
        foreach (int machine in (int[])[1, 2, 3])
        {
            int afterAddress = Regex.Match(status, $@"(?m)^\d+ +{HostOf(machine)}:6379 +").Length;
            Assert.That(afterAddress, Is.Positive.And.EqualTo(roleColumn), status);
        }

        string old = Regex.Match(status, $@"(?m)^(\d+) +{HostOf(3)}").Groups[1].Value;
        await machines.TerminateAsync(3);
        Resolve(1, 2);
        await machines.ExpectAsync(1,
            page.Find(Swarm, "redis-cli -c -h redisraft.internal RAFT.NODE REMOVE").With("2", old).Command, "OK");
        Resolve(1, 2, 4);
        await DeployAsync(4);
        await machines.ExpectAsync(4, "redis-cli INFO raft", "raft_num_voting_nodes:3");
        await machines.ExpectAsync(4, "redis-cli RAFT.HEALTH", " ready");

        foreach (int machine in (int[])[1, 2, 4])
            await machines.CutPowerAsync(machine);
        Resolve();
        await machines.TypeAsync(4, "redis-raft-server recover --dir /var/lib/redis-raft", "recover\n");
        Resolve(4);
        await DeployAsync(4);
        await machines.ExpectAsync(4, "redis-cli GET from", "3\n");
        Resolve(1, 4);
        machines.Wipe(1);
        await DeployAsync(1);
        await machines.ExpectAsync(1, "redis-cli INFO raft", "raft_num_voting_nodes:2");
        Assert.That(page.NotFollowed(Swarm), Has.All.StartsWith("docker "));
    }

    /// <summary>As in a Swarm, a task's names resolve only while it runs.</summary>
    [Category("Long")]
    [Test]
    [Category("Nightly")]
    public async Task AStackWithTheFormerNames_IsUpdatedNodeByNode_AndKeepsItsData()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("Machines are made of namespaces, which Linux has.");
        string stack = await File.ReadAllTextAsync(SourceTree.PathOf("docs", "deploy", "stack.yml"));
        using Machines machines = await Machines.StartAsync(3, machine => $"10.0.0.{machine}");
        int[] all = [1, 2, 3];
        string[] domains = [".host", ".host", ".host"];
        string Of(int machine, string text) => text.Replace(".internal", domains[machine - 1], StringComparison.Ordinal)
            .Replace("{{.Node.ID}}", Ids[machine - 1], StringComparison.Ordinal);
        string HostOf(int machine) => Of(machine, Host().Match(stack).Groups[1].Value);
        Task DeployAsync(int machine)
        {
            machines.SetHosts(all.Select(i => $"10.0.0.{i} {HostOf(i)} {Of(i, "tasks.redisraft.internal")}"));
            string entryPoint = SourceTree.PathOf("docs", "deploy", "entrypoint.sh");
            string command = Of(machine, Command().Match(stack).Groups[1].Value);
            return machines.LeaveRunningAsync(machine, new Example("env DATA_DIR=/var/lib/redis-raft unshare --uts "
                + $"sh -c 'hostname {HostOf(machine)}; exec sh {entryPoint} {command}'", ""));
        }

        foreach (int machine in all)
            await DeployAsync(machine);
        await machines.ExpectAsync(1, "redis-cli INFO raft", "raft_num_voting_nodes:3");
        foreach (int machine in all)
        {
            await machines.ExpectAsync(machine, $"redis-cli SET key{machine} 1", "OK");
            await machines.TypeAsync(machine, "redis-cli SHUTDOWN");
            await machines.EndAsync(machine);
            domains[machine - 1] = ".internal";
            await DeployAsync(machine);
            await machines.ExpectAsync(machine, "redis-cli RAFT.HEALTH", " ready");
        }

        foreach (int machine in all)
            await machines.ExpectAsync(machine, "redis-cli INFO raft | grep -c 'addr=.*[.]internal,'", "2");
        Assert.That(await machines.TypeAsync(1, "redis-cli EXISTS key1 key2 key3"), Is.EqualTo("3\n"));
    }

    [GeneratedRegex("(?m)^ *hostname: \"(.*)\"$")]
    private static partial Regex Host();

    [GeneratedRegex("(?m)^ *command: (.*)$")]
    private static partial Regex Command();
}
