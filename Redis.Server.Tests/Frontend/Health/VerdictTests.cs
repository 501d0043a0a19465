using NUnit.Framework;
using Redis.Server.Frontend.Hosting;
using Redis.Server.Modules.Monitoring;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Health;

/// <summary>The page and status come to the same verdict, and claim only what their node can know.</summary>
internal sealed class VerdictTests : FreshSimulation
{
    private const string MajorityLost = "The majority is lost, or this node is cut off from it";

    [Test]
    public void AHealthyCluster_IsHealthy()
    {
        using HealthViews views = new(Cluster);
        Cluster.RunFor(2000);

        Assert.That(views.Report(Cluster[2]).Headline, Is.EqualTo(new Headline("The cluster is healthy", Tone.Good)));
        Assert.That(views.Status(Cluster[2]).Text.TrimEnd().Split('\n'), Has.Length.EqualTo(5), "only the table");
    }

    [Test]
    public void OneDeadNode_IsNamed()
    {
        Cluster.RunFor(2000);
        Cluster[3].Crash();
        Cluster.RunFor(2000);

        AssertVerdict(Cluster[2], "Node 3 does not answer");
    }

    [Test]
    public void TwoDeadNodes_AreALostMajority([Values(1, 2)] int survivor, [Values] bool closeTheirLinks)
    {
        foreach (SimulatedNode node in Cluster.Nodes.Where(node => node.Id != survivor))
        {
            if (closeTheirLinks)
                node.Crash();
            else
                node.Pause();
        }

        Cluster.RunFor(5000);

        (ClusterReport report, string status) = AssertVerdict(Cluster[survivor], MajorityLost);
        Assert.That(report.IsMajorityLost);
        Assert.That(report.Warnings[0].Summary, Does.EndWith("only 1 of 3 voters can be reached"));
        Assert.That(status, Does.Contain($"WARNING: {report.Warnings[0].Summary}. {report.Warnings[0].Action}"));
        Cluster.Nodes.ToList().ForEach(node => node.Pause(false));
    }

    [Test]
    public void ANodeThatLoads_SaysOnlyThat_AndIsNotTakenForDead()
    {
        Cluster[1].Call("SET k v");
        Cluster.Converge();
        Cluster[3].Compact();
        Cluster[3].Crash();
        Cluster[3].Arguments = ["--key-load-delay", "60000000"];
        Cluster[3].Start();
        Cluster.RunFor(2000);

        (ClusterReport report, string status) = AssertVerdict(Cluster[3], "This node is loading its data");
        Assert.That(report.Warnings, Is.Empty);
        Assert.That(report.Members.Single().Address, Is.EqualTo(Cluster[3].Address));
        Assert.That(status, Does.Not.Contain("WARNING"));
        AssertVerdict(Cluster[1], "Node 3 is loading its data");

        Cluster[2].Crash();
        Cluster.RunFor(3000);
        Assert.That(AssertVerdict(Cluster[1], "The cluster has no leader").Report.Warnings[0].Action,
            Does.StartWith("Wait"));
    }

    [Test]
    public void APauseOfAllCommands_IsNamed_AndHidesNoMember()
    {
        using HealthViews views = new(Cluster);
        Cluster.RunFor(2000);
        Cluster[1].Call("CLIENT PAUSE 600000");

        ClusterReport report = views.Report(Cluster[2]);

        Assert.That(report.Warnings.Single().Summary, Does.StartWith("CLIENT PAUSE holds back all commands"));
        Assert.That(report.Members.Select(member => member.State.Text), Is.All.EqualTo("is up to date"));
    }

    [TestCase(3, "none of its nodes answers")]
    [TestCase(2, "1 of its 3 nodes can be reached, and none knows a leader")]
    [TestCase(1, "")]
    [LongInGate(DefaultCases = 1)]
    public void AnotherGroup_IsMarked_IfItHasNoLeader(int dead, string trouble)
    {
        using SimulatedShards shards = new(new ClusterSettings(), "0:8191", "8192:16383");
        using HealthViews views = new(shards.Cluster);
        shards.LinkAll();
        shards.Cluster.RunFor(3000);
        shards[1].Nodes.Take(dead).ToList().ForEach(node => node.Crash());
        shards.Cluster.RunFor(5000);

        ClusterReport report = views.Report(shards[0].Nodes[1]);

        Assert.That(report.Groups.Single(group => !group.IsOwn).Trouble, Is.EqualTo(trouble));
        Assert.That(report.Headline.Text, Is.EqualTo(dead > 1 ? "Another group is down" : "The cluster is healthy"));
        Assert.That(views.Status(shards[0].Nodes[1]).Text,
            dead > 1 ? Does.Match($"WARNING: .*{shards[1].Id}.*{trouble}") : Does.Not.Contain("WARNING"));
    }

    private (ClusterReport Report, string Status) AssertVerdict(SimulatedNode asked, string headline)
    {
        using HealthViews views = new(Cluster);
        ClusterReport report = views.Report(asked);
        string status = views.Status(asked).Text;
        Assert.That(report.Headline.Text, Is.EqualTo(headline));
        Assert.That(status, Does.Contain($"\n{headline}."));
        return (report, status);
    }
}
