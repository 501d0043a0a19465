using NUnit.Framework;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Tools;

/// <summary>What recover finds out about the other members of node 3, which is stopped.</summary>
internal sealed class RunningClusterTests() : FreshSimulation("")
{
    private Metadata _survivor = null!;
    private ClusterConfiguration _members = null!;
    private RunningCluster _others = null!;

    [SetUp]
    public void StopSurvivor()
    {
        _survivor = Cluster[3].OpenFiles!.Identity;
        _members = Cluster[3].Server.Host.Group.Status!.Configuration;
        Cluster[3].Crash();
    }

    [Test]
    public void ALeader_IsFound_EvenWithoutItsPassword([Values] bool hasPassword)
    {
        if (hasPassword)
            Cluster[1].Configure("requirepass", "secret");

        string doubt = hasPassword ? " (which needs a login to show its cluster)" : "";
        Assert.That(Ask(), Is.EqualTo($"10.0.0.1:6379{doubt} is a ready leader"));
    }

    [Test]
    public void AMajorityWithoutALeader_IsFound()
    {
        Cluster.Network.Delay(1, 2, TimeSpan.FromMinutes(5));
        Cluster.RunFor(10_000);
        Assert.That(Ask(), Does.StartWith("a majority"));
    }

    [Test]
    public void AMinority_DoesNotCount_EvenIfItWasJustReady([Values(1, 2)] int lost)
    {
        Cluster[lost].Crash();
        Assert.That(Ask(), Is.Null);
        Assert.That(_others.Failures.Single(), Does.Contain(Cluster[lost].Address));
    }

    [Test]
    public void AnotherClusterAtTheAddresses_DoesNotCount()
    {
        _survivor = _survivor with { ClusterId = "former" };
        Assert.That(Ask(), Is.Null);
    }

    [Test]
    public void TheLoginOfNodes_TellsClustersApart()
    {
        string[] login = ["--raft.cluster-password", "peers"];
        Cluster[1].Configure("raft.cluster-password", "peers");
        Cluster[2].Configure("raft.cluster-password", "peers");
        Cluster[1].Configure("requirepass", "secret");
        Assert.That(Ask(login), Is.EqualTo("10.0.0.1:6379 is a ready leader"));

        _survivor = _survivor with { ClusterId = "former" };
        Assert.That(Ask(login), Is.Null);
    }

    [Test]
    public void AMemberThatOnlyTheSeedsName_IsFound()
    {
        _members = ClusterConfiguration.Empty;
        Assert.That(Ask("--raft.bootstrap", Cluster[2].Address), Does.EndWith("is a ready follower"));
    }

    private string? Ask(params string[] arguments)
    {
        ServerOptions options = CommandLine.Parse(ModuleList.All, arguments, TextReader.Null);
        using SimulatedTools tools = new(Cluster);
        string? evidence = null;
        _others = new RunningCluster(options, _survivor, _members);
        tools.Start(() => evidence = _others.FindEvidence());
        Assert.That(tools.Wait(), tools.Failure);
        return evidence;
    }
}
