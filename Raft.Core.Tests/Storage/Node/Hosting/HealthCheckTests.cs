using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node.Hosting;

/// <summary>The readiness and liveness checks of a hosted node.</summary>
public sealed class HealthCheckTests
{
    [Test]
    [Category("Long")]
    public async Task ANode_IsReady_WhenALeaderAnswersIt()
    {
        await using TestCluster cluster = new(3);
        await cluster.StartAsync(0, 1);
        Assert.That(await HealthOf(cluster[0]), Is.EqualTo((HealthStatus.Unhealthy, HealthStatus.Degraded)),
            "one is missing");
        await cluster.StartAsync(2);
        await cluster[2].ReadAsync(() => 0);
        Assert.That(() => HealthOf(cluster[2]),
            Is.EqualTo((HealthStatus.Healthy, HealthStatus.Healthy)).After(20_000, 10));

        await cluster.StopAsync(0);
        await cluster.StopAsync(1);
        Assert.That(await HealthOf(cluster[2]), Is.EqualTo((HealthStatus.Unhealthy, HealthStatus.Degraded)));
        await cluster[2].DisposeAsync();
        Assert.That(await HealthOf(cluster[2]), Is.EqualTo((HealthStatus.Unhealthy, HealthStatus.Unhealthy)));
    }

    [TestCase("slow")]
    [TestCase("nearly full")]
    [Category("Long")]
    public async Task ANodeThatServes_IsDegradedByItsDisk(string fault)
    {
        using TemporaryDirectory directory = new();
        LimitedSpaceDisk disk = new(1L << 30);
        RaftNodeOptions options =
            new() { Directory = directory["node"], Address = TestCluster.FreeAddresses(1)[0], Disk = disk };
        await using RaftNode<long> node = await RaftNode.StartAsync(options, new TestCounters());
        Assert.That(() => HealthOf(node), Is.EqualTo((HealthStatus.Healthy, HealthStatus.Healthy)).After(20_000, 10));

        if (fault == "slow")
            node.Member.Replica.Files!.Log!.Statistics.Count(TimeSpan.FromMinutes(1));
        else
            disk.Resize(0);

        HealthCheckContext context = new() { Registration = new("raft", _ => null!, null, null) };
        Assert.That(async () => await new RaftHealthCheck<long>(node).CheckHealthAsync(context),
            Has.Property("Status").EqualTo(HealthStatus.Degraded)
                .And.Property("Description").Contains($"The disk is {fault}").After(5000, 10));
    }

    [Test]
    public async Task ATestDoubleThatServes_IsHealthy()
    {
        RaftHealthCheck<long> check = new(new FakeNode { ConfirmsReads = true });
        HealthCheckResult health = await check.CheckHealthAsync(new HealthCheckContext());
        Assert.That(health.Status, Is.EqualTo(HealthStatus.Healthy));
    }

    [Test]
    public void ANodeWithoutACluster_NamesTheMemberThatItAwaits()
    {
        using SimulatedNodes<long> cluster = new(2, _ => new TestCounters());
        cluster[1].Start();
        cluster.RunUntil(() => cluster[1].Node.Membership.WaitReason is not null);

        Assert.That(DescriptionOf(cluster[1]), Does.Contain("no cluster yet").And.Contain(cluster[2].Address));
    }

    [Test]
    public void ADamagedFile_IsReportedUntilItIsReplaced()
    {
        ScriptedMachine machine = new() { Captures = true, OnSave = _ => Platform.Sleep(2000) };
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(1, _ => machine);
        cluster[1].Propose(1);
        cluster[1].Call(node => node.TakeSnapshotAsync());
        cluster[1].Disk["/data/raft.snapshot"].Corrupt(40);
        cluster.RunUntil(() => cluster[1].Node.Member.Replica.Scrubber.DamagedFiles > 0);
        Assert.That(DescriptionOf(cluster[1]), Does.Contain("A damaged file"));

        cluster.RunUntil(() => cluster[1].Node.Member.Replica.Scrubber.DamagedFiles == 0);
        Assert.That(DescriptionOf(cluster[1]), Is.Null);
    }

    [Test]
    [LongInGate]
    public void AClockThatWasSetBack_IsReportedByTheLeader()
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(1, _ => new ScriptedMachine());
        cluster[1].Propose(1);
        cluster[1].ClockSkew = TimeSpan.FromHours(-1);
        cluster.RunFor(1000);

        Assert.That(DescriptionOf(cluster[1]), Does.Match(@"Cluster time is 3\d{3} s ahead"));
    }

    [Test]
    public void AForeignCluster_IsReported()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new TestCounters());
        cluster[1].Run(() => cluster[1].Node.Membership.ReportForeignCluster("x", "other:1"));

        Assert.That(DescriptionOf(cluster[1]), Does.Contain("other:1 belongs to another cluster"));
    }

    [Test]
    [LongInGate]
    public void ARemovedNode_SaysSo_UntilItHasJoinedAgain()
    {
        using TemporaryDirectory directory = new();
        Directory.CreateDirectory(directory["removed-node-2"]);
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new TestCounters());
        SimulatedRaftNode<long> removed = cluster.AddNode();
        removed.ConfigureNode = options => options with { Directory = directory.Path };
        removed.Start();
        cluster.RunFor(1000);
        Assert.That(DescriptionOf(removed), Does.Contain("was removed from its cluster"));

        Assert.That(removed.Call(node => node.Membership.JoinAsync([cluster[1].Address])), Is.Null);
        Assert.That(removed.Node.Membership.WaitReason, Is.Null);
    }

    [Test]
    public void ATestDoubleWithoutACluster_GetsAGeneralReason()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new TestCounters());
        HealthCheckContext context = new() { Registration = new("raft", _ => null!, null, null) };
        RaftHealthCheck<long> check = new(new FakeNode());
        HealthCheckResult health = cluster[1].Call(_ => check.CheckHealthAsync(context));
        Assert.That(health.Description, Does.Contain("not all first members are up"));
    }

    private static string? DescriptionOf<TResult>(SimulatedRaftNode<TResult> machine)
    {
        HealthCheckContext context = new() { Registration = new("raft", _ => null!, null, null) };
        return machine.Call(node => new RaftHealthCheck<TResult>(node).CheckHealthAsync(context)).Description;
    }

    /// <summary>Runs the readiness check and the liveness check.</summary>
    private static async Task<(HealthStatus Ready, HealthStatus Alive)> HealthOf(IRaftNode<long> node)
    {
        ServiceCollection services = new();
        services.AddLogging().AddSingleton(node).AddHealthChecks()
            .AddCheck<RaftHealthCheck<long>>("ready")
            .AddCheck<RaftHealthCheck<long>>("alive", HealthStatus.Degraded);
        await using ServiceProvider provider = services.BuildServiceProvider();
        HealthReport report = await provider.GetRequiredService<HealthCheckService>().CheckHealthAsync();
        foreach ((string name, HealthReportEntry entry) in report.Entries)
            TestContext.Out.WriteLine($"{name}: {entry.Status} {entry.Description}");

        return (report.Entries["ready"].Status, report.Entries["alive"].Status);
    }
}
