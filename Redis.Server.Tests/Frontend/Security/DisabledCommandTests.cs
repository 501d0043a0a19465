using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Only node 2 disables commands, and all members decide alike what its clients' scripts may call.</summary>
internal sealed class DisabledCommandTests : FreshSimulation
{
    private const string Flush = "EVAL \"return redis.call('FlushAll')\" 0";
    private const string Unknown = "Unknown Redis command called from script";

    [Test]
    public void AScript_CannotCallADisabledCommand([Values("default", "app")] string user)
    {
        Start(GroupVersion.Newest);
        Cluster[1].Connect().Pipeline("SET k v", "ACL SETUSER app on nopass ~k* +@all",
            "FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() redis.call('flushall') end)\"");
        SimulatedClient client = Cluster[2].Connect();
        client.Call($"AUTH {user} any");

        Assert.That(
            client.Pipeline(Flush, $"RAFT.ONCE t {Flush}", "FCALL f 0", "EVAL_RO \"return redis.call('keys', '*')\" 0"),
            Is.All.Contains(Unknown));
        Assert.That(client.Pipeline("MULTI", Flush, "EXEC")[2], Does.Contain(Unknown));
        Assert.That(client.Call("EVAL \"return redis.call('append', 'k', 'w')\" 0"), Is.EqualTo("2"));
        AssertAlike();
    }

    [Test]
    public void AChangeOfTheUser_WhileTheScriptIsOnItsWay_EnablesNothing()
    {
        Start(GroupVersion.Newest);
        Cluster[2].WithholdEntries();
        Cluster[1].Call("ACL SETUSER default +@all");
        SimulatedClient client = Cluster[2].Connect();
        client.Send(Flush);
        Cluster.RunFor(100);
        Cluster[2].WithholdEntries(false);

        Assert.That(client.Read(), Does.Contain(Unknown));
    }

    [Test]
    public void ARetry_AtANodeThatDisablesNothing_GetsTheStoredReply()
    {
        Start(GroupVersion.OldestPeer);
        const string Count = "RAFT.ONCE t EVAL \"return redis.call('incr', 'n')\" 0";

        Assert.That((Cluster[2].Call(Count), Cluster[3].Call(Count)), Is.EqualTo(("1", "1")));
    }

    private void Start(int version)
    {
        Cluster = new SimulatedCluster(new ClusterSettings { VersionLimit = version });
        Cluster[2].Arguments = ["--rename-command", "FLUSHALL", "", "--rename-command", "KEYS", ""];
        Cluster.Form();
        Cluster.Converge();
    }
}
