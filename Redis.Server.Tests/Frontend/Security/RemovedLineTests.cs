using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>An edit that only some members have made revokes nothing, and is reported.</summary>
[TestFixture(GroupVersion.OldestPeer)]
[TestFixture(GroupVersion.Newest)]
internal sealed class RemovedLineTests(int version) : FreshSimulation
{
    private const string Line = "--user app on >old ~* +@all";

    [Test]
    public void AStoredUser_WhoseLineIsRemoved_IsReported_UntilItIsDeleted([Values("-flushall", ">new")] string change)
    {
        Start(Line);
        Cluster[1].Call($"ACL SETUSER app {change}");
        Restart("");

        Assert.That(Warning(), Does.Contain("'app'"));
        Assert.That(Cluster[1].Warnings, Has.Some.Contains("'app'"));
        Cluster[1].Call("ACL DELUSER app");
        Cluster.RunFor(2000);
        Assert.That(Warning(), Is.Empty);
    }

    [Test]
    public void UsersThatAreOnlyConfiguredOrOnlyStored_AreNotReported()
    {
        Start(Line);
        Cluster[1].Connect().Pipeline("ACL SETUSER stored on >pw", "ACL SETUSER unfinished on");
        Restart("");

        Assert.That(Warning(), Is.Empty);
    }

    private void Start(string options)
    {
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 2, VersionLimit = version });
        Cluster[1].Options = options;
        Cluster[2].Options = options;
        Cluster.Form();
    }

    private void Restart(string options)
    {
        Cluster.RunFor(200);
        Cluster[1].Options = options;
        Cluster[1].Restart();
        Cluster.RunFor(3000);
    }

    private string Warning() => new RaftInfo(Cluster[1].Call("INFO raft")).Field("raft_password_warning");
}
