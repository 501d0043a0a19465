using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Hosting;

/// <summary>The readiness and liveness checks of a hosted node.</summary>
[Category("Long")]
public sealed class HealthCheckTests
{
    [Test]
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
