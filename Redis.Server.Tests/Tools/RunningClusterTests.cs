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
    private const string Runs = "The cluster runs without this node: ";

    private Metadata _survivor = null!;
    private ClusterConfiguration _members = null!;
    private RunningCluster _others = null!;
    private bool _couldServe;

    [SetUp]
    public void StopSurvivor()
    {
        _survivor = Cluster[3].OpenFiles!.Identity;
        _members = Cluster[3].Server.Host.Group.Status!.Configuration;
        _couldServe = true;
        Cluster[3].Crash();
    }

    [Test]
    public void ALeader_IsFound_EvenWithoutItsPassword([Values] bool hasPassword, [Values] bool couldServe)
    {
        _couldServe = couldServe;
        if (hasPassword)
            Cluster[1].Configure("requirepass", "secret");

        string doubt = hasPassword ? " (which needs a login to show its cluster)" : "";
        Assert.That(Ask(), Is.EqualTo($"{Runs}10.0.0.1:6379{doubt} is a ready leader."));
    }

    [Test]
    public void AMajorityWithoutALeader_IsFound([Values] bool couldServe)
    {
        _couldServe = couldServe;
        Cluster.Network.Delay(1, 2, TimeSpan.FromMinutes(5));
        Cluster.RunFor(10_000);
        Assert.That(Ask(), Does.StartWith($"{Runs}a majority"));
    }

    [Test]
    public void AMinority_CountsOnlyWithThisNode_EvenIfItWasJustReady([Values(1, 2)] int lost, [Values] bool couldServe)
    {
        _couldServe = couldServe;
        Cluster[lost].Crash();
        string other = Cluster[3 - lost].Address;
        Assert.That(Ask(), couldServe ? Does.Contain($"a majority with {other}, so start it") : Is.Null);
        Assert.That(_others.Failures.Single(), Does.Contain(Cluster[lost].Address));
        Assert.That(_others.Answers.Single(), Does.StartWith($"{other} is a follower of this cluster, but not ready"));
    }

    [Test]
    public void AnotherClusterAtTheAddresses_IsOnlyMentioned()
    {
        string id = _survivor.ClusterId;
        _survivor = _survivor with { ClusterId = "former" };
        Assert.That(Ask(), Is.Null);
        Assert.That(_others.Answers, Is.EqualTo((string[])
        [
            $"10.0.0.1:6379 is a ready leader of another cluster, {id}",
            $"10.0.0.2:6379 is a ready follower of another cluster, {id}",
        ]));
    }

    [Test]
    public void TheLoginOfNodes_TellsClustersApart()
    {
        string[] login = ["--raft.cluster-password", "peers"];
        Cluster[1].Configure("raft.cluster-password", "peers");
        Cluster[2].Configure("raft.cluster-password", "peers");
        Cluster[1].Configure("requirepass", "secret");
        Assert.That(Ask(login), Is.EqualTo($"{Runs}10.0.0.1:6379 is a ready leader."));

        _survivor = _survivor with { ClusterId = "former" };
        Assert.That(Ask(login), Is.Null);
    }

    [Test]
    public void AMemberThatOnlyTheSeedsName_IsFound()
    {
        _members = ClusterConfiguration.Empty;
        Assert.That(Ask("--raft.bootstrap", Cluster[2].Address), Does.EndWith("is a ready follower."));
    }

    /// <summary>The first line of the refusal, if there is one.</summary>
    private string? Ask(params string[] arguments)
    {
        ServerOptions options = CommandLine.Parse(ModuleList.All, arguments, TextReader.Null);
        using SimulatedTools tools = new(Cluster);
        string? refusal = null;
        _others = new RunningCluster(options, _survivor, _members, new Lazy<bool>(() => _couldServe));
        tools.Start(() => refusal = _others.FindRefusal());
        Assert.That(tools.Wait(), tools.Failure);
        return refusal?.ReplaceLineEndings("\n").Split('\n')[0];
    }
}
