using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Node.Hosting;

/// <summary>The health checks and the recovery of hosted nodes that have service keys.</summary>
[Category("Threads")]
internal sealed class NamedNodeTests
{
    [Test]
    public async Task AHealthCheck_CoversTheNodeOfItsName_OrElseAll()
    {
        using IHost host = Build(new MemoryDisk(), "orders", "customers");
        await host.StartAsync();
        await NodeOf(host, "orders").ReadAsync(() => 0);
        ((RaftNode<long>)NodeOf(host, "customers")).Member.Fail(exception: null);

        HealthReport report = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();

        Assert.That(report.Entries["orders"].Description ?? "", Does.Not.Contain("customers"));
        Assert.That(report.Entries["orders"].Status, Is.Not.EqualTo(HealthStatus.Unhealthy));
        Assert.That(report.Entries["all"].Status, Is.EqualTo(HealthStatus.Unhealthy));
        Assert.That(report.Entries["all"].Description, Does.Contain("customers: The node has stopped"));
    }

    [TestCase("orders", "orders", "all")]
    [TestCase(null, "all", "orders")]
    public async Task BesideANodeWithoutAKey_AHealthCheck_CoversTheNodeOfItsName_OrElseThatNode(
        string? stopped, string failing, string passing)
    {
        using IHost host = Build(new MemoryDisk(), null, "orders");
        await host.StartAsync();
        ((RaftNode<long>)NodeOf(host, stopped)).Member.Fail(exception: null);

        HealthReport report = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();

        Assert.That(report.Entries[failing].Status, Is.EqualTo(HealthStatus.Unhealthy));
        Assert.That(report.Entries[passing].Status, Is.Not.EqualTo(HealthStatus.Unhealthy));
    }

    [Test]
    public async Task AHostedSurvivor_IsRecoveredAsItsRefusalSays()
    {
        MemoryDisk disk = new();
        using (IHost host = Build(disk, "orders"))
        {
            await host.StartAsync();
            await NodeOf(host, "orders").ProposeAsync(TestCounters.Add(1, 7));
            await host.StopAsync();
        }

        disk.Delete(Path.GetFullPath("/orders/raft.meta"));
        using (IHost host = Build(disk, "orders"))
            Assert.That(() => host.StartAsync(), Throws.Exception.With.Message.Contains("AcceptRaftNodeLossAsync"));

        using IHost recovered = Build(disk, "orders");
        Assert.That(await recovered.Services.AcceptRaftNodeLossAsync("orders"), Does.Contain("raft.meta"));
        await recovered.StartAsync();
        await NodeOf(recovered, "orders").RecoverAloneAsync();
        Assert.That(await NodeOf(recovered, "orders").ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(8));
    }

    private static IRaftNode<long> NodeOf(IHost host, string? name) =>
        host.Services.GetRequiredKeyedService<IRaftNode<long>>(name);

    private static IHost Build(MemoryDisk disk, params string?[] names)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.Services.AddHealthChecks()
            .AddCheck<RaftHealthCheck<long>>("orders", HealthStatus.Degraded)
            .AddCheck<RaftHealthCheck<long>>("all", HealthStatus.Degraded);
        foreach (string? name in names)
        {
            builder.Services.AddRaftNode<TestCounters, long>(name).Configure(options =>
            {
                options.Directory = $"/{name ?? "plain"}";
                options.Address = "node:1";
                options.Members = [options.Address];
                options.Adjust(node => node with { Disk = disk, Transport = new MemoryNetwork().At(node.Address) });
            });
        }

        return builder.Build();
    }
}
