using System.Runtime.Versioning;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>The manual's recovery of one of two groups. Node 1 is one, and nodes 4 to 6 the other.</summary>
[Category("Long")]
[Platform("Linux")]
[UnsupportedOSPlatform("windows")]
internal sealed class GroupRecoveryWalkTests
{
    private const string Section = "Recover one of several groups";

    [Test]
    public async Task ARecoveredGroup_ServesItsKeys_WithThePresentUsers()
    {
        Page page = Page.ReadAll("lost-majority.md");
        using Machines machines = await Machines.StartAsync(6, machine => $"10.0.0.{machine}");
        foreach (int node in (int[])[1, 4, 5, 6])
            await StartAsync(machines, node);

        await machines.ExpectAsync(4, "redis-cli INFO raft", "raft_num_voting_nodes:3");
        await machines.ExpectAsync(1, "redis-cli CONFIG SET raft.slot-config '' && redis-cli CONFIG REWRITE", "OK\nOK");
        await machines.ExpectAsync(1, "redis-raft-server rebalance node1.example:6379 node4.example:6379", "done");
        await machines.ExpectAsync(1, "redis-cli ACL SETUSER former on '>secret' +@all", "OK");
        await machines.ExpectAsync(4, "redis-cli SET a paid", "OK"); // a key of the second group
        await machines.ExpectAsync(4, "redis-cli WAIT 2 10000; redis-cli GET a", "paid");
        foreach (int node in (int[])[5, 6])
        {
            await machines.CutPowerAsync(node);
            machines.Wipe(node);
        }

        await machines.ExpectAsync(
            1, "redis-cli ACL DELUSER former; redis-cli ACL USERS | xargs echo :", ": default\n");

        // The machines have neither systemd nor the service's user.
        await machines.TerminateAsync(4);
        Example recover = page.Find("Recover from a lost majority", "runuser")
            .With("runuser -u redis-raft -- ", "").With("/etc/redis-raft/redis-raft.conf", "node.conf");
        Assert.That(await machines.TypeAsync(4, recover.Command, "recover"), Does.Contain("one of several groups"));
        foreach (int node in (int[])[4, 5, 6])
            await StartAsync(machines, node);

        await machines.ExpectAsync(4, "redis-cli INFO raft", "raft_num_voting_nodes:3");
        await machines.FollowAsync(1, page.Find(Section, "redis-raft-server reshard"));

        Assert.That(page.NotFollowed(Section), Is.Empty);
        await machines.ExpectAsync(1, "redis-cli GET a", "paid");
        Assert.That(await machines.TypeAsync(4, "redis-cli ACL USERS"), Is.EqualTo("default\n"));
        await machines.ExpectAsync(4, "redis-cli ACL SETUSER later on", "OK");
        Assert.That(await machines.TypeAsync(1, "redis-raft-server status node1.example:6379"),
            Does.Match("(?s) 8192 .* 8192 ").And.Not.Contain("none answers"));
    }

    private static async Task StartAsync(Machines machines, int node)
    {
        string seeds = node == 1 ? "node1.example:6379" : "node4.example:6379,node5.example:6379,node6.example:6379";
        machines.Write(node, "node.conf", string.Join('\n',
        [
            "protected-mode no", "dir /var/lib/redis-raft", $"raft.addr node{node}.example:6379", "raft.sharding yes",
            "raft.follower-proxy yes", $"raft.bootstrap {seeds}", node == 1 ? "" : "raft.slot-config \"\"",
        ]));
        await machines.LeaveRunningAsync(node, new Example("redis-raft-server node.conf", ""));
    }
}
