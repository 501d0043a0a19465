using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// Two shard groups of a release, which make-groups.sh has stored, open intact in this build. They keep their users,
/// agree on a coordinator, and move slots.
/// </summary>
[Category("Long")]
internal sealed class ReleasedGroupTests
{
    private const int FirstPort = 10_981; // members know each other by their addresses

    // The second group has the same keys in all samples, and two more where a slot is in migration.
    private const string Stable = "d474ccffc2324a4ec8c62e2624503ba0e66271ee";
    private const string Importing = "3bfc5bba883c466adcc9e140843a16180c065072";

    private static readonly string[] Options =
    [
        .. TestCluster.ProductTiming, "--enable-debug-command", "yes", "--once-retention", "1000000000",
        "--raft.sharding", "yes", "--raft.follower-proxy", "yes", "--raft.shardgroup-update-interval", "200",
    ];

    // The names that were written before the snapshots, and after them.
    private static readonly string[] Stages = ["snapshot", "log"];

    private TestCluster[] _groups = [];

    [TearDown]
    public void Stop()
    {
        Array.ForEach(_groups, group => group.ReportIfFailed());
        Array.ForEach(_groups, group => group.Dispose());
    }

    [TestCase(Released.V020, "f1e42b28bed37b2248c737cee5bb3fed5b6844cf", Stable)]
    [TestCase(Released.V070, "da3aea30ebebaaf560d0cffbdfe107b1340aad44", Importing)]
    [TestCase(Released.V0100, "41a73346ee329acdfd26e43c67e5d97b89d743b6", Stable)]
    [TestCase(Released.V0110, "6d0861e187f70c6096d9bcb40e41972689b69b46", Importing)]
    [TestCase(Released.V0120, "fe93c00e8f23bb10c9391fe997117b341832c024", Importing)]
    [TestCase(Released.V0140, "58a15b15e4340a7c842ef2cd9f9540087ba14a74", Importing)]
    [TestCase(Released.V0150, "6695ee0d2a616f163da7fdebb16538769b045760", Importing)]
    public async Task TheGroupsOfARelease_OpenWhole_AndMoveSlots(string commit, string firstDigest, string secondDigest)
    {
        await OpenAsync(commit);
        foreach ((TestCluster group, string digest) in _groups.Zip([firstDigest, secondDigest]))
        {
            await Eventually.TrueAsync("the new version",
                async () => await RollingUpgrade.VersionAsync(group.Nodes[0]) == GroupVersion.Newest);
            Assert.That(await group.AssertAlikeAsync(), Is.EqualTo($"+{digest}"));
        }

        await AssertMetadataIsSharedAsync(_groups[0], _groups[1]);
        await AssertMetadataIsSharedAsync(_groups[1], _groups[0]);

        // The tool first finishes the move that was interrupted.
        await Tool.RunAsync(ExitCode.Success, "rebalance", _groups[0].Nodes[0].Address, _groups[1].Nodes[0].Address,
            "--weight", $"{TestGroups.IdOf(0)[..8]}=0");

        TestNode owner = await TestGroups.LeaderAsync(_groups[1]);
        Assert.That(await owner.AskAsync("DBSIZE"), Is.EqualTo(":10"));
        foreach (string stage in Stages)
        {
            Assert.That(await owner.AskAsync("MGET", $"{{b}}{stage}", $"{{b}}{stage}-too"),
                Is.EqualTo($"[${stage} of a, $second]"));
            Assert.That(await owner.AskAsync("LRANGE", $"{{a}}{stage}", "0", "-1"), Is.EqualTo("[$1, $2, $3]"));
            Assert.That(await owner.AskAsync("RAFT.ONCE", stage, "INCR", $"{{c}}{stage}-visits"), Is.EqualTo(":1"));
        }
    }

    private static async Task AssertMetadataIsSharedAsync(TestCluster group, TestCluster other)
    {
        TestNode leader = await TestGroups.LeaderAsync(group);
        await Eventually.TrueAsync("a coordinator",
            async () => await leader.AskAsync("RAFT.SHARDGROUP", "COORDINATOR") is ['[', '$', ..]);
        foreach (string stage in Stages)
        {
            Assert.That(await leader.AskAsync("ACL", "USERS"),
                Does.Contain($"{stage}-a").And.Contain($"{stage}-b").And.Not.Contain("deleted"));
            Assert.That(await leader.AskAsync("FCALL", stage, "0"), Is.EqualTo(":42"));
        }

        string user = $"new-{leader.Port}";
        await TestGroups.DoAsync(group, "ACL", "SETUSER", user, "on");
        await Eventually.TrueAsync("the other group to have the user",
            async () => await other.Nodes[0].AskAsync("ACL", "GETUSER", user) is ['[', ..]);
    }

    private async Task OpenAsync(string commit)
    {
        _groups = [new TestCluster(Options), new TestCluster(Options)];
        foreach ((int index, TestCluster group) in _groups.Index())
        {
            await ReleasedData.UnpackAsync($"{commit}-groups", group.Root);
            foreach (int node in Enumerable.Range(3 * index, 3))
                group.Open($"{node + 1}", FirstPort + node);
        }

        await Task.WhenAll(_groups.SelectMany(group => group.Nodes).Select(node => node.ReadyAsync()));
    }
}
