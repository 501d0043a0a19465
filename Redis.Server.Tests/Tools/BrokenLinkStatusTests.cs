using NUnit.Framework;
using Redis.Server.Tests.Frontend.Health;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Tools;

/// <summary>The subcommand status advises starting a node only if nobody reaches it.</summary>
internal sealed class BrokenLinkStatusTests : FreshSimulation
{
    private const string StartIt = "Start or replace it";
    private const string CheckTheLink = "Others still reach it";

    [Test]
    public void ASilentMemberThatAnotherReaches_IsNotToBeStarted([Values] bool answersTheTool)
    {
        using HealthViews views = new(Cluster);
        Cut(1, 3);
        if (!answersTheTool)
            Cut(Cluster.Outsiders[0].Id, 3);

        Cluster.RunFor(15_000);

        Assert.That(views.Status(Cluster[1]).Text,
            Does.Match($"Node 3 .* has not answered .*{CheckTheLink}").And.Not.Contain(StartIt));
    }

    [Test]
    public void OfTwoSilentMembers_OnlyTheStoppedOneIsToBeStarted()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 5 });
        using HealthViews views = new(Cluster);
        Cut(1, 3);
        Cluster[4].Crash();
        Cluster.RunFor(15_000);

        Assert.That(views.Status(Cluster[2]).Text,
            Does.Match($"Node 3 [^;]*{CheckTheLink}").And.Match($"Node 4 [^;]*{StartIt}"));
    }

    [Test]
    public void WithoutALeader_OnlyStoppedMembersAreToBeStarted([Values] bool areStopped)
    {
        using HealthViews views = new(Cluster);
        Cut(1, 2);
        Cut(1, 3);
        Cut(2, 3);
        if (areStopped)
            Cluster[3].Crash();

        Cluster.RunFor(15_000);

        Assert.That(views.Status(Cluster[1]).Text, Does.Contain(areStopped ? "Start the nodes" : "seem to run"));
    }

    [Test]
    public void AMachineThatVanishesWithoutClosingItsConnections_IsToBeStarted()
    {
        using HealthViews views = new(Cluster);
        Vanish(3);
        Cluster.RunFor(20_000);

        Assert.That(views.Status(Cluster[1]).Text, Does.Match($"Node 3 .* has not answered .*{StartIt}"));
    }

    [Test]
    public void AMajorityThatVanishes_IsToBeStarted([Values(1, 2)] int survivor)
    {
        using HealthViews views = new(Cluster);
        Vanish(3 - survivor);
        Vanish(3);
        Cluster.RunFor(20_000);

        Assert.That(views.Status(Cluster[survivor]).Text, Does.Contain("Start the nodes"));
    }

    private void Vanish(int node)
    {
        foreach (int other in (int[])[1, 2, 3, Cluster.Outsiders[0].Id])
            Cut(node, other);
    }

    private void Cut(int one, int other)
    {
        Cluster.Network.Cut(one, other);
        Cluster.Network.Cut(other, one);
    }
}
