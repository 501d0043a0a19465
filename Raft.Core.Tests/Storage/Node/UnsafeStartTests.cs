using System.Net;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A node neither opens its port to strangers, nor founds a second cluster.</summary>
internal sealed class UnsafeStartTests
{
    [TestCase("192.0.2.1:7001", null)]
    [TestCase("[2001:db8::1]:7001", null)]
    [TestCase("127.0.0.1:7001", "0.0.0.0:7001")]
    [TestCase("localhost:7001", "[::]:7001")]
    [Category("Threads")]
    public void BeyondLoopback_ANodeWithoutTls_NeedsATrustedNetwork(string address, string? listen)
    {
        using TemporaryDirectory directory = new();
        RaftNodeOptions options = new()
        {
            Directory = directory["node"],
            Address = address,
            Listen = listen is null ? null : IPEndPoint.Parse(listen),
        };
        Assert.That(() => RaftNode.StartAsync(options),
            Throws.ArgumentException.With.Message.Contains(nameof(options.TrustedNetwork)));
        Assert.That(options.Directory, Does.Not.Exist);
        Assert.That(new TcpNodeTransport(options with { TrustedNetwork = true }).EnsureProtected, Throws.Nothing);
    }

    [TestCase("localhost:7001", null)]
    [TestCase("127.0.0.2:7001", null)]
    [TestCase("[::1]:7001", null)]
    [TestCase("192.0.2.1:7001", "127.0.0.1:7001")]
    public void OnLoopback_ANodeNeedsNothing(string address, string? listen) => Assert.That(
        new TcpNodeTransport(
            new() { Directory = "node", Address = address, Listen = listen is null ? null : IPEndPoint.Parse(listen) })
            .EnsureProtected,
        Throws.Nothing);

    [Test]
    public void AWipedFounder_FoundsNoSecondCluster_AndJoinsOnceItListsTheOthers()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new TestCounters());
        SimulatedRaftNode<long> founder = cluster[1];
        founder.ConfigureNode = options => options with { Members = [] };
        founder.Stop();
        founder.Start();
        founder.Propose(TestCounters.Add(1, 5));
        Assert.That(HealthOf(founder).Status, Is.EqualTo(HealthStatus.Healthy));
        cluster.AddNode().Start();
        cluster.AddNode().Start();
        cluster.RunUntil(() => cluster.Nodes.All(node => node.SeesAllMembers));
        Assert.That(HealthOf(founder).Description, Does.Contain("Add the other nodes to Members"));

        founder.Crash();
        cluster.RunFor(30_000);
        founder.CopyDisk(new SimulatedRaftNode<long>(cluster, id: 9));
        founder.MayFail = true;
        founder.Start();
        cluster.RunFor(1000);
        Assert.That(founder.Node.Completion.Exception?.Message, Does.Contain("add their addresses to Members"));

        founder.Crash();
        founder.ConfigureNode = options => options;
        founder.Start();
        Assert.That(founder.Propose(TestCounters.Add(1, 1)), Is.EqualTo(6));
    }

    [Test]
    public void TheOnlyVoterWithData_NeedNotListTheOthers(
        [Values(MemberRole.Learner, MemberRole.Witness)] MemberRole role)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new TestCounters());
        SimulatedRaftNode<long> other = cluster.AddNode();
        other.ConfigureNode = options => options with { Role = role, Members = [options.Members[0]] };
        cluster[1].ConfigureNode = options => options with { Members = [] };
        cluster[1].Stop();
        cluster[1].Start();
        other.Start();
        cluster.RunFor(5000);

        Assert.That(cluster[1].Node.Members, Has.Count.EqualTo(2));
        Assert.That(HealthOf(cluster[1]).Status, Is.EqualTo(HealthStatus.Healthy));
    }

    [Test]
    public void ANewSoleNode_AnswersItsFirstCall_WithinAShortTimeout()
    {
        using SimulatedNodes<long> cluster =
            new(1, _ => new TestCounters(), options => options with { Timeout = TimeSpan.FromMilliseconds(400) });
        cluster[1].Start();
        Assert.That(cluster[1].Propose(TestCounters.Add(1, 5)), Is.EqualTo(5));
    }

    private static HealthCheckResult HealthOf(SimulatedRaftNode<long> machine) => machine.Call(node =>
    {
        RaftHealthCheck<long> check = new(node);
        return check.CheckHealthAsync(new() { Registration = new("raft", check, null, null) });
    });
}
