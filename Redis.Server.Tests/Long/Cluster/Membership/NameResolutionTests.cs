using System.Runtime.Versioning;
using NUnit.Framework;
using Redis.Server.Tests.Documents.Walks;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>Names with several addresses, on machines that have a network and a hosts file of their own.</summary>
[Category("Long")]
[TestFixture]
[Platform("Linux")]
[SupportedOSPlatform("linux")]
internal sealed class NameResolutionTests
{
    private const string Server = "redis-raft-server --dir /var/lib/redis-raft --protected-mode no --bind 0.0.0.0";
    private const string Name = "tasks.server.test";

    [Test]
    public async Task NodesBehindOneName_FormDespiteAaaaRecords_AndFindEachOtherAfterAllHaveMoved()
    {
        using Machines machines = await Machines.StartAsync(6, machine => $"10.0.0.{machine}");
        Example server = new($"{Server} --raft.bootstrap {Name}:6379/3", "");
        int[] first = [1, 2, 3];
        machines.SetHosts(first.SelectMany(i => (string[])[$"10.0.0.{i} {Name}", $"fd00::{i} {Name}"]));
        foreach (int machine in first)
        {
            await machines.TypeAsync(machine, $"ip addr add fd00::{machine}/64 dev eth0 nodad");
            await machines.LeaveRunningAsync(machine, server);
        }

        foreach (int machine in first)
            await machines.ExpectAsync(machine, "redis-cli INFO raft", "raft_num_voting_nodes:3");
        await machines.ExpectAsync(1, "redis-cli SET k kept", "OK");

        foreach (int machine in first)
            await machines.CutPowerAsync(machine);
        machines.SetHosts(first.Select(i => $"10.0.0.{i + 3} {Name}"));
        foreach (int machine in first)
        {
            await machines.TypeAsync(machine + 3, $"cp -a $ROOT/{machine}/data/. /var/lib/redis-raft");
            await machines.LeaveRunningAsync(machine + 3, server);
        }

        foreach (int machine in first)
            await machines.ExpectAsync(machine + 3, "redis-cli GET k", "kept");
    }

    [Test]
    public async Task AnAddressThatNeverAnswers_DoesNotHideTheNextOneOfTheName()
    {
        using Machines machines = await Machines.StartAsync(2, machine => $"10.0.0.{machine}");
        machines.SetHosts([$"fd00::99 {Name}", $"10.0.0.1 {Name}"]);
        await machines.TypeAsync(2,
            "ip addr add fd00::2/64 dev eth0 nodad; ip neigh add fd00::99 lladdr 02:00:00:00:00:99 dev eth0");
        await machines.LeaveRunningAsync(1, new Example(Server, ""));
        await machines.ExpectAsync(1, "redis-cli RAFT.CLUSTER INIT", "OK");
        await machines.LeaveRunningAsync(2, new Example($"{Server} --raft.bootstrap {Name}:6379", ""));
        await machines.ExpectAsync(2, "redis-cli INFO raft", "raft_num_voting_nodes:2");
    }

    [Test]
    [Category("Nightly")]
    public async Task TwoClustersBehindOneName_AreReportedByStatus()
    {
        using Machines machines = await Machines.StartAsync(2, machine => $"10.0.0.{machine}");
        foreach (int machine in (int[])[1, 2])
        {
            machines.SetHosts([$"10.0.0.{machine} {Name}"]);
            await machines.LeaveRunningAsync(machine, new Example($"{Server} --raft.bootstrap {Name}:6379/1", ""));
            await machines.ExpectAsync(machine, "redis-cli RAFT.HEALTH", "leader ready");
        }

        machines.SetHosts([$"10.0.0.1 {Name}", $"10.0.0.2 {Name}"]);
        await machines.ExpectAsync(1, "redis-cli INFO raft | grep warning || sleep 1", "raft_cluster_warning");
        Assert.That(await machines.TypeAsync(1, "redis-raft-server status 10.0.0.1:6379"),
            Does.Contain("WARNING of node 1: The node at 10.0.0.2:6379 belongs to another cluster"));
    }
}
