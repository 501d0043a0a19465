using System.Runtime.Versioning;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>The restores in docs/restore.md that the production set-up lacks: unformed nodes, and two groups.</summary>
[Category("Long")]
[Platform("Linux")]
[UnsupportedOSPlatform("windows")]
internal sealed class PointInTimeWalkTests
{
    /// <summary>The second cluster is lost before its first backup, so it leaves only an archive.</summary>
    [Test]
    [Category("Nightly")]
    public async Task AllMachinesAreLostTwice_AndEveryArchivedWriteIsBack([Values] bool isSharded)
    {
        const string section = "All machines are gone";
        Page page = Page.ReadAll("backups.md", "restore.md");
        Example oneGroup = page.Find(section, "redis-raft-server restore node1.example:6379 --from")
            .With("node1.example:6379", "node1.example:6379,node2.example:6379,node3.example:6379");
        Example twoGroups = page.Find(section, "redis-raft-server restore node1.example:6379 node4");
        int[] nodes = isSharded ? [1, 4] : [1, 2, 3];
        using Machines machines = await Machines.StartAsync(4, machine => $"10.0.0.{machine}");
        foreach (int node in nodes)
        {
            machines.Write(node, "node.conf", page.Block("Set up backups", "backup-every"));
            await machines.TypeAsync(node, "mkdir -p $ROOT/store; rmdir /mnt/backup; ln -s $ROOT/store /mnt/backup");
        }

        await StartAsync();
        if (isSharded)
            await machines.ExpectAsync(1, "redis-raft-server rebalance node1.example:6379 node4.example:6379", "done");
        else
            await machines.ExpectAsync(1, "redis-cli RAFT.CLUSTER INIT", "OK");

        await WriteAsync(0);
        await machines.ExpectAsync(1, "redis-raft-server backup node1.example:6379 --to /mnt/backup", "written");
        for (int loss = 1; loss <= 2; loss++)
        {
            await WriteAsync(loss);
            foreach (int node in isSharded || loss > 1 ? nodes : [1])
                await ArchivedAsync(node);

            foreach (int node in nodes)
            {
                await machines.CutPowerAsync(node);
                machines.Wipe(node);
            }

            await StartAsync();
            string output = await machines.TypeAsync(1, (isSharded ? twoGroups : oneGroup).Command);
            Assert.That(output, Does.Contain("restored in "));
            Assert.That(output.Contains("has bootstrapped a group", StringComparison.Ordinal), Is.EqualTo(!isSharded));

            string rounds = string.Concat(Enumerable.Range(0, loss + 1).Select(round => $"round{round}\n"));
            Assert.That(await machines.TypeAsync(1, "redis-cli -c LRANGE a 0 -1; redis-cli -c LRANGE b 0 -1"),
                Is.EqualTo(rounds + rounds));
        }

        // With two groups, the keys are in different ones.
        async Task WriteAsync(int round)
        {
            foreach (string key in (string[])["a", "b"])
                await machines.FollowAsync(1, new Example($"redis-cli -c RPUSH {key} round{round}", "1"));
        }

        async Task ArchivedAsync(int node)
        {
            long now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
            await Eventually.TrueAsync("the archive", async () =>
                long.TryParse(await machines.TypeAsync(node, "redis-cli INFO raft | sed -n s/raft_archived_time://p"),
                    out long archived) && archived > now);
        }

        // The two groups form by themselves, and archive their empty state beside the lost cluster's files.
        async Task StartAsync()
        {
            foreach (int node in nodes)
            {
                await machines.LeaveRunningAsync(node, new Example("redis-raft-server node.conf --protected-mode no "
                    + $"--dir /var/lib/redis-raft --raft.addr node{node}.example:6379 "
                    + "--backup-every 0 --backup-archive-every 1"
                    + (isSharded ? $" --raft.sharding yes --raft.bootstrap node{node}.example:6379" : "")
                    + (isSharded ? " --raft.slot-config \"\"" : ""), ""));
            }

            foreach (int node in nodes)
                await (isSharded ? ArchivedAsync(node) : machines.ExpectAsync(node, "redis-cli INFO raft", "raft_"));
        }
    }
}
