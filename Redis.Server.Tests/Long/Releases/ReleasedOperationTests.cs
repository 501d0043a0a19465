using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// A promotion by FAILOVER, edited user lines and skipped scripts of release 0.15.0 open with the results of that
/// release. make-operations.sh has stored them. Node 1 has them in its snapshot, and the other two in their logs.
/// </summary>
[Category("Long")]
internal sealed class ReleasedOperationTests()
    : FreshCluster(0, [.. TestCluster.ProductTiming, "--enable-debug-command", "yes", "--once-retention", "1000000000"])
{
    private const int FirstPort = 10_961; // members know each other by their addresses
    private const string Digest = "+e678fcc954dab5ca67c6710c68bbbd0c3c6108c6"; // as that release computes it

    // The hashes of the passwords "command", which ACL SETUSER gave to each user, and "new".
    private const string OfCommand = "#5d347fd948b66308f502c3f65c8f7e12ff1c5cf8c760bcdfb188ae1ec7b8b618";
    private const string OfEdit = "#11507a0e2f5e69d5dfa40a62a1bd7b6ee57e6bcd85c67c9b8431b36fff21c437";

    private const string Users = "[$user default on nopass sanitize-payload ~* &* +@all, "
        + $"$user early on sanitize-payload {OfEdit} ~* resetchannels -@all +get +set, "
        + $"$user late on sanitize-payload {OfCommand} ~* resetchannels -@all +strlen, "
        + $"$user pending on sanitize-payload {OfCommand} ~* resetchannels -@all +get +set]";

    private const string Promotion = "raft_promoted_from:127.0.0.1:10964\r\n"
        + "raft_promoted_replid:372b49b8f859bc947122c62eb4f052bdfadb0b07\r\n"
        + "raft_promoted_offset:57\r\nraft_promoted_writes:1\r\n";

    [SetUp]
    public Task UnpackAsync() => ReleasedData.UnpackAsync($"{Released.V0150}-operations", Cluster.Root);

    [Test]
    public async Task TheSnapshotsAndTheLog_HaveEachForm()
    {
        string SnapshotOf(string node) => File.ReadAllText(Path.Combine(Cluster.Root, node, "dump.rdb"));

        Assert.That(SnapshotOf("1"), Does.Contain("raft-users-lines").And.Contain("raft-promotion")
            .And.Contain("raft-replica-feed-predecessor"));
        Assert.That(SnapshotOf("2"), Does.Contain("raft-source-exact"));
        Assert.That(Path.Combine(Cluster.Root, "3", "dump.rdb"), Does.Not.Exist);
        Assert.That(await Tool.RunAsync(ExitCode.Success, "log", "show", Path.Combine(Cluster.Root, "3")),
            Does.Contain("(configured users)").And.Contain("(skip request 1 of entry 57)"));
    }

    [Test]
    public async Task EachNode_HasTheSameResults()
    {
        await StartAsync(GroupVersion.OldestPeer);

        Assert.That(await Cluster.AssertAlikeAsync(), Is.EqualTo(Digest));
        foreach (TestNode node in Cluster.Nodes)
        {
            Assert.That(await node.AskAsync("MGET", "copied", "streamed", "promoted", "snapshot", "log"),
                Is.EqualTo("[$1, $2, $3, $before+after, $before+after]"));
            Assert.That(await node.AskAsync("ACL", "LIST"), Is.EqualTo(Users));
            Assert.That(await node.AskAsync("INFO"), Does.Contain(Promotion));
            Assert.That(await node.AskAsync(
                    "RAFT.ONCE", "renamed", "EVAL", "return redis.call('secret', KEYS[1])", "1", "visits"),
                Is.EqualTo(":1"));
        }
    }

    /// <summary>Only the stored history of their lines shows that the other two members have made this edit.</summary>
    [Test]
    public async Task AnUnfinishedEdit_TakesEffect_OnceTheLastMemberHasMadeIt()
    {
        File.Copy(FileOf(1), FileOf(3), overwrite: true);

        await StartAsync(GroupVersion.OldestPeer);

        foreach (TestNode node in Cluster.Nodes)
        {
            await Eventually.TrueAsync($"the new password at {node.Address}",
                async () => await node.AskAsync("AUTH", "pending", "new") == "+OK");
            Assert.That(await node.AskAsync("AUTH", "pending", "command"), Does.StartWith("-WRONGPASS"));
        }
    }

    [Test]
    public async Task TheRaise_FinishesTheEditOfAMajority_AndChangesNoOtherUser()
    {
        string edited = Users.Replace(
            $"pending on sanitize-payload {OfCommand}", $"pending on sanitize-payload {OfEdit}",
            StringComparison.Ordinal);

        await StartAsync(GroupVersion.Newest);

        foreach (TestNode node in Cluster.Nodes)
        {
            await Eventually.TrueAsync(
                $"the edit at {node.Address}", async () => await node.AskAsync("ACL", "LIST") == edited);
        }

        Assert.That(await Cluster.AssertAlikeAsync(), Is.EqualTo(Digest));
    }

    private string FileOf(int id) => Path.Combine(Cluster.Root, $"{id}.conf");

    private async Task StartAsync(int version)
    {
        for (int id = 1; id <= 3; id++)
        {
            Cluster.Place($"{id}", FirstPort + id - 1)
                .Start("--include", FileOf(id), "--raft.max-group-version", $"{version}");
        }

        await Task.WhenAll(Cluster.Nodes.Select(node => node.ReadyAsync()));
        await Cluster.SettledAsync();
    }
}
