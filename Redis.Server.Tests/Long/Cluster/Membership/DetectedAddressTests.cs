using System.Runtime.Versioning;
using NUnit.Framework;
using Redis.Server.Tests.Documents.Walks;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>Members without raft.addr whose port and addresses change while they run.</summary>
[TestFixture]
[UnsupportedOSPlatform("windows")]
[Platform(Exclude = "Win")]
[Category("Long")]
internal sealed class DetectedAddressTests
{
    private const string Start = "redis-raft-server --dir /var/lib/redis-raft --protected-mode no";

    [Test]
    public async Task AMemberWhoseListenAddressChanges_AnnouncesIt()
    {
        using Machines machines = await Machines.StartAsync(2, i => $"10.0.0.{i}");
        for (int machine = 1; machine <= 2; machine++)
            await StartAsync(machines, machine);
        await machines.FollowAsync(1, new Example("redis-cli RAFT.CLUSTER INIT", "OK ..."));
        const string joinAndMove = "RAFT.CLUSTER JOIN 10.0.0.1:6379\nCONFIG SET port 6380"; // at once
        Assert.That(await machines.TypeAsync(2, "redis-cli", joinAndMove), Is.EqualTo("OK\nOK\n"));
        await MemberAsync(machines, "redis-cli", "10.0.0.2:6380");
        Assert.That(await machines.TypeAsync(1, "redis-cli CONFIG SET port 6381 bind '10.0.0.1 127.0.0.1'"),
            Does.StartWith("OK"), "also a leader");
        await MemberAsync(machines, "redis-cli -p 6381", "10.0.0.1:6381");
        Assert.That(await machines.TypeAsync(2, "redis-cli -p 6380 CONFIG SET bind 127.0.0.1"),
            Does.Contain("the other nodes reach this one at 10.0.0.2"));

        await machines.CutPowerAsync(1);
        await StartAsync(machines, 1, "--port 6381"); // it has to find the other one, and be found
        await Eventually.TrueAsync("a quorum",
            async () => (await machines.TypeAsync(1, "redis-cli -c -p 6381 SET key value")).StartsWith("OK",
                StringComparison.Ordinal));
    }

    private static async Task StartAsync(Machines machines, int machine, string port = "--port 6379")
    {
        await machines.LeaveRunningAsync(machine, new Example($"{Start} {port}", ""));
        await Eventually.TrueAsync("an answer",
            async () => await machines.TypeAsync(machine, $"redis-cli -p {port[7..]} PING") == "PONG\n");
    }

    private static Task MemberAsync(Machines machines, string client, string address) =>
        Eventually.TrueAsync($"a member at {address}",
            async () => (await machines.TypeAsync(1, $"{client} CLUSTER NODES")).Contains($" {address}@",
                StringComparison.Ordinal));
}
