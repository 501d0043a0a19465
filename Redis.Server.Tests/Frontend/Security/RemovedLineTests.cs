using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>In a group that is held at an earlier version, an edit that revokes nothing is reported.</summary>
internal sealed class RemovedLineTests : FreshSimulation
{
    private const string Line = "--user app on >old ~* +@all";

    [Test]
    public void AStoredUser_WhoseLineIsRemoved_IsReported_UntilItIsDeletedOrConfirmed(
        [Values("-flushall", ">new")] string change,
        [Values("DELUSER app", "SETUSER app resetpass >newer")] string cure)
    {
        Start(Line);
        Cluster[1].Call($"ACL SETUSER app {change}");
        Restart("");

        Assert.That(Warning(), Does.Contain("ACL DELUSER app"));
        Assert.That(Cluster[1].Warnings, Has.Some.Contains("ACL DELUSER app"));
        Cluster[1].Call($"ACL {cure}");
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

    [Test]
    public void ANewRequirePass_ThatAStoredPasswordOverrides_IsReportedAtTheStart()
    {
        Start("--requirepass old");
        Cluster[1].Connect().Pipeline("AUTH old", "ACL SETUSER default >other");
        Restart("--requirepass new");

        Assert.That(Cluster[1].Warnings, Has.Some.Contains("requirepass has no effect"));
    }

    private void Start(string options)
    {
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 1, VersionLimit = GroupVersion.EditedUsers - 1 });
        Cluster[1].Options = options;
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
