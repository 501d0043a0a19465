using System.Runtime.Versioning;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tests.Releases;
using static Redis.Server.Tests.Documents.Walks.Production.ProductionCluster;

namespace Redis.Server.Tests.Documents.Walks.Production;

/// <summary>
/// The procedures that begin with a variant of the production set-up, an older release or one without TLS, while
/// redis-py writes and pops through the balancer.
/// </summary>
[Category("Long")]
[Platform("Linux")]
[UnsupportedOSPlatform("windows")]
internal sealed class EarlierClusterWalkTests
{
    private const string Edit = "# edited by the operator";

    /// <summary>Only a release with a lower group version needs the steps that keep a rollback possible.</summary>
    [TestCase(Released.Previous, Released.PreviousGroupVersion)]
    public async Task AnEarlierRelease_IsUpgraded_WithARollback(string release, int version)
    {
        bool needsLimit = version < GroupVersion.Newest;
        const string section = "Upgrade the server", keeping = "Keep a rollback possible";
        Page page = Page.ReadAll("upgrades.md");
        using ProductionCluster cluster = await PrepareAsync(await ReleaseBuild.ServerAsync(release));
        await cluster.SetUpNodesAsync(Nodes);
        await cluster.SettleAsync();

        await cluster.RunAsync($"echo '{Edit}' | tee -a haproxy.cfg admin.sh redis-raft-production.conf");
        await cluster.FollowAsync(cluster.Page.Steps(BalancerSection, "ssh"));
        await cluster.Ledger.StartAsync(cluster.Sample);

        // Of two backups that begin in the same second, one fails, so the first scheduled one must be complete.
        await cluster.ExpectAsync("ls /mnt/backup/*.tar", "/mnt/backup/redis-raft-");
        await cluster.RunAsync("redis-raft-server backup node1.example:6379 --to /mnt/backup");
        await cluster.UnpackAsync(ServerProcess.Program);
        await cluster.FollowAsync(page.Steps(section, "cp /usr/local/bin"));
        await cluster.RunAsync(
            $"test -z \"$(grep -L '{Edit}' haproxy.cfg admin.sh redis-raft-production.conf)\"");
        int leader = await cluster.LeaderAsync();
        int[] order = [.. Nodes.OrderBy(node => node == leader)];
        HashSet<int> notUpgraded = [.. Nodes];
        foreach (int node in order)
            await InstallAsync(node, isRollback: false);

        await InstallAsync(leader, isRollback: true);
        await InstallAsync(leader, isRollback: false);
        await cluster.ExpectAsync("redis-cli -h node1.example INFO raft", $"raft_group_version:{version}");

        foreach (int node in needsLimit ? Nodes : [])
        {
            await cluster.ExpectAsync($"redis-cli -h node{node}.example {page.Inline(keeping, "CONFIG SET")}", "OK");
            await cluster.ExpectAsync($"redis-cli -h node{node}.example {page.Inline(keeping, "CONFIG REW")}", "OK");
        }

        await cluster.ExpectAsync("redis-cli -h node1.example INFO raft", page.Inline(section, "raft_group_version"));
        await cluster.FollowAsync(page.Steps(section, "mv haproxy"));
        await cluster.Ledger.ProgressAsync();
        await cluster.Ledger.CheckAsync("redis-cli -h redis.example", mayLoseJobsInTransit: false);
        Assert.That(page.NotFollowed(section), Is.Empty);

        async Task InstallAsync(int node, bool isRollback)
        {
            if (isRollback)
                notUpgraded.Add(node);
            else
                notUpgraded.Remove(node);

            if (needsLimit && !isRollback)
            {
                await cluster.RunOnAsync($"node{node}",
                    $"echo {page.Inline(keeping, "raft.max-group-version")} >> /etc/redis-raft/redis-raft.conf");
            }

            await cluster.FollowAsync(page.Steps(isRollback ? "Roll back" : section, "redis-raft-server status")
                .Select(step => step.With("node2", $"node{node}")));
            await cluster.SettleAsync(
                needsLimit && notUpgraded.Count == 0 ? "All members of the cluster could run a higher …" : null);
            await cluster.Ledger.ProgressAsync();
            Assert.That((await cluster.RunAsync($"redis-cli -h node{node}.example INFO server", isQuiet: true))
                .Contains($"redis_on_raft_version:{ServerVersion.Text}", StringComparison.Ordinal),
                Is.EqualTo(!isRollback));
        }
    }

    [Test]
    [Category("Nightly")]
    public async Task APlainCluster_TurnsOnTls()
    {
        const string section = "Turn on TLS in a running cluster";
        Page page = Page.ReadAll("tls.md");
        using ProductionCluster cluster = await PrepareAsync(ServerProcess.Program);
        await cluster.RunAsync("sed -i '/^tls-/d; /^port 0/d' redis-raft-production.conf; admin_tls=()");
        await cluster.SetUpNodesAsync(Nodes);
        await cluster.SettleAsync();
        await cluster.FollowAsync(cluster.Page.Steps(BalancerSection, "ssh"));
        await cluster.Ledger.StartAsync(cluster.Sample.Replace("ssl=True", "ssl=False", StringComparison.Ordinal));

        await cluster.RunAsync($"{page.Block("Create certificates", "openssl req")}\ncertify app DNS:app");
        foreach (int node in Nodes)
        {
            await cluster.RunAsync($"cp node{node}.crt node.crt; cp node{node}.key node.key; "
                + $"deliver node{node}.example ca.crt node.crt node.key");
            await cluster.RunOnAsync(
                $"node{node}", "mv /etc/redis-raft/{ca.crt,node.crt,node.key} /var/lib/redis-raft");
            await cluster.FollowAsync(page.Find(section, "redis-cli").With("node1", $"node{node}"));
        }

        await cluster.FollowAsync(page.Steps(section, "sed"));
        await cluster.Ledger.StopAsync();
        await cluster.Ledger.StartAsync(cluster.Sample.Replace("6379", "6380", StringComparison.Ordinal));
        await cluster.FollowAsync(page.Steps(section, "for node"));

        await cluster.Ledger.ProgressAsync();
        await cluster.ExpectAsync("redis-cli -h node1.example PING", "Connection refused");
        await cluster.RunAsync(". ./admin.sh");
        foreach (int node in Nodes)
        {
            await cluster.ExpectAsync($"redis-cli -h node{node}.example -p 6380 RAFT.HEALTH", " ready");
            await cluster.ExpectAsync("redis-raft-server status node1.example:6380", $"node{node}.example:6380");
        }

        await cluster.Ledger.CheckAsync("redis-cli -h redis.example -p 6380", mayLoseJobsInTransit: true);
        Assert.That(page.NotFollowed(section), Is.Empty);
    }
}
