using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>A user means the same in all groups.</summary>
internal sealed class SharedUserTests
{
    [Test]
    public void ALaterReleasesRule_AndInheritedPasswords_ReachAllGroups()
    {
        using SimulatedShards shards = SimulatedShards.Start(new ClusterSettings { Nodes = 1 });
        foreach ((string rules, string reply, bool inherits) in new[]
        {
            ("+@all -sentinel|failover", "no permissions", true), (">pw", "no permissions", false),
            ("+@all", "OK", false),
        })
        {
            Assert.That(shards[1].Call($"ACL SETUSER app {rules}"), Is.EqualTo("OK"));
            foreach (SimulatedShard group in shards.Groups)
            {
                Assert.That(group.Call("ACL DRYRUN app SENTINEL FAILOVER m"), Does.Contain(reply));
                Assert.That(ReplicatedUsers.Of(group.Leader!.Server.Context).InheritsPasswords("app"),
                    Is.EqualTo(inherits));
            }
        }
    }

    [Test]
    public void AnEarlierGroup_ReadsThePortableRules()
    {
        const string Portable = "on sanitize-payload ~a resetchannels +@all";
        string text = new SharedUser($"{Portable} -sentinel|failover", InheritsPasswords: true).Wrap(Portable);

        Assert.That(AclText.Rules(AclRules.ForSerialized(Workload.Table, GroupVersion.OrderedMetadata).Parse(text)),
            Is.EqualTo(Portable));
    }

    [Test]
    public void AClient_IsServed_WhileRequirePassChangesGroupByGroup([Values] bool isOwnGroupFirst)
    {
        using SimulatedShards shards =
            SimulatedShards.Start(new ClusterSettings { Nodes = 1, Options = "--raft.cluster-password nodes" });
        SimulatedClient[] admins = [.. shards.Groups.Select(group => group.Nodes[0].Connect())];
        Assert.That(admins.Select(admin => admin.Call("CONFIG SET requirepass old")).ToList(), Is.All.EqualTo("OK"));
        SimulatedClient client = shards[0].Nodes[0].Connect();
        string[] writes = ["SET a 1", "SET b 1", "SET c 1"];
        Assert.That(client.Pipeline(["AUTH old", .. writes]), Is.All.EqualTo("OK"));

        foreach (SimulatedClient admin in isOwnGroupFirst ? admins : Enumerable.Reverse(admins))
        {
            Assert.That(admin.Call("CONFIG SET requirepass new"), Is.EqualTo("OK"));
            Assert.That(client.Pipeline(writes), Is.All.EqualTo("OK"));
        }
    }

    [Test]
    public void AClient_OutlivesItsPassword_InAllGroups()
    {
        using SimulatedShards shards = SimulatedShards.Start(new ClusterSettings { Nodes = 1 });

        Assert.That(shards[0].Nodes[0].Connect().Pipeline("ACL SETUSER app on >old ~* +@all", "AUTH app old",
            "ACL SETUSER app resetpass >new", "SET a 1", "SET b 1", "SET c 1"), Is.All.EqualTo("OK"));
    }
}
