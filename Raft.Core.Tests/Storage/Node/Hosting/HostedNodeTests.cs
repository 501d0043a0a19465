using System.IO.Pipelines;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node.Hosting;

/// <summary>Nodes that start and stop with an application's host.</summary>
[Category("Threads")]
public sealed class HostedNodeTests
{
    [Test]
    public async Task ANode_RunsAsLongAsItsHost()
    {
        using TemporaryDirectory directory = new();
        using IHost host = Build(directory.Path, TestCluster.FreeAddresses(1));
        IRaftNode<long> node = host.Services.GetRequiredService<IRaftNode<long>>();
        Task<long> early = node.ProposeAsync(TestCounters.Add(1, 5));
        await Task.Delay(50);
        Assert.That(early.IsCompleted, Is.False, "the host has not started");

        await host.StartAsync();
        Assert.That(await early, Is.EqualTo(5));
        TestCounters counters = host.Services.GetRequiredService<TestCounters>();
        Assert.That(await node.ReadAsync(() => counters[1]), Is.EqualTo(5));

        await host.StopAsync();
        Assert.That(node.Completion.IsCompletedSuccessfully);
        Assert.That(() => node.ProposeAsync(TestCounters.Add(1, 1)), Throws.InstanceOf<ObjectDisposedException>());
    }

    [Test]
    public async Task AHost_CanHaveSeveralNamedNodes()
    {
        using TemporaryDirectory directory = new();
        string[] addresses = TestCluster.FreeAddresses(2);
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        for (int i = 0; i < 2; i++)
        {
            (string name, string address) = ($"node{i}", addresses[i]);
            builder.Services.AddRaftNode<TestCounters, long>(name).Configure(
                raft => (raft.Directory, raft.Address, raft.Members) = (directory[name], address, [address]));
        }

        Assert.That(() => builder.Services.AddRaftNode<TestCounters, long>("node1"),
            Throws.InvalidOperationException.With.Message.Contains("a name of its own"));
        using IHost host = builder.Build();
        await host.StartAsync();
        for (int i = 0; i < 2; i++)
        {
            IRaftNode<long> node = host.Services.GetRequiredKeyedService<IRaftNode<long>>($"node{i}");
            TestCounters counters = host.Services.GetRequiredKeyedService<TestCounters>($"node{i}");
            Assert.That(await node.ProposeAsync(TestCounters.Add(1, i + 1)), Is.EqualTo(i + 1));
            Assert.That(await node.ReadAsync(() => counters[1]), Is.EqualTo(i + 1));
        }

        await host.StopAsync();
    }

    [Test]
    public async Task TheLeader_TransfersLeadership_WhenItsHostStops()
    {
        using TemporaryDirectory directory = new();
        using LogLines log = new();
        string[] addresses = TestCluster.FreeAddresses(3);
        IHost[] hosts = [.. addresses.Select((_, own) => Build(directory[$"{own}"], addresses, own, log: log))];
        IRaftNode<long>[] nodes = [.. hosts.Select(host => host.Services.GetRequiredService<IRaftNode<long>>())];
        await Task.WhenAll(hosts.Select(host => host.StartAsync()));
        await nodes[0].ProposeAsync(TestCounters.Add(1, 1));
        int leader = Array.FindIndex(nodes, node => node.IsLeader);
        int other = (leader + 1) % 3;

        using CancellationTokenSource enough = new();
        Task<int>[] clients = [.. Enumerable.Range(0, 20).Select(_ => Task.Run(async () =>
        {
            int done = 0;
            for (; !enough.IsCancellationRequested; done++)
                await nodes[other].ProposeAsync(TestCounters.Add(1, 1));

            return done;
        }))];
        await TestCluster.UntilAsync(() => nodes[other].Status!.Cursors.Applied > 500);
        await hosts[leader].StopAsync();
        long applied = nodes[other].Status!.Cursors.Applied;
        await TestCluster.UntilAsync(() => nodes[other].Status!.Cursors.Applied > applied + 500);
        await enough.CancelAsync();
        int sum = (await Task.WhenAll(clients)).Sum();
        Assert.That(await nodes[other].ProposeAsync(TestCounters.Add(1, 0)), Is.EqualTo(1 + sum));
        Assert.That(log.Lines, Has.Some.Contains("leadership was handed over"));
        Array.ForEach(hosts, host => host.Dispose());
    }

    [Test]
    public async Task AFailedNode_StopsItsHost()
    {
        using TemporaryDirectory directory = new();
        using IHost host = Build(directory.Path, TestCluster.FreeAddresses(1));
        Task running = host.RunAsync();
        await FailAsync(host.Services.GetRequiredService<IRaftNode<long>>());
        Assert.That(() => running.WaitAsync(TimeSpan.FromSeconds(20)), Throws.InstanceOf<RaftEntryFailedException>());
    }

    [Test]
    public async Task AHost_CanBeConfiguredToOutliveItsFailedNode()
    {
        using TemporaryDirectory directory = new();
        using IHost host = Build(directory.Path, TestCluster.FreeAddresses(1), stopsHost: false);
        await host.StartAsync();
        IRaftNode<long> node = host.Services.GetRequiredService<IRaftNode<long>>();
        await FailAsync(node);
        Assert.That(() => node.Completion, Throws.InstanceOf<RaftEntryFailedException>());
        Assert.That(() => host.StopAsync(), Throws.Nothing);
    }

    [Test]
    public async Task ATestDoubleRegisteredForTheNode_IsNotReplaced()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => new TestCounters());
        foreach (IRaftNode<long> node in new IRaftNode<long>[] { new FakeNode(), cluster[0] })
        {
            HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
            builder.Services.AddRaftNode<TestCounters, long>().BindConfiguration("there is none");
            builder.Services.AddSingleton(node);
            using IHost host = builder.Build();
            await host.StartAsync();
            Assert.That(host.Services.GetRequiredService<IRaftNode<long>>(), Is.SameAs(node));
            await host.StopAsync();
        }

        Assert.That(await cluster[0].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1));
    }

    [Test]
    public async Task AHost_DoesNotStartWithoutItsNode()
    {
        using TemporaryDirectory directory = new();
        string[] addresses = TestCluster.FreeAddresses(2);
        using IHost host = Build(directory.Path, addresses[..1]);
        await host.StartAsync();
        using IHost other = Build(directory.Path, addresses[1..]);
        Assert.That(() => other.StartAsync(), Throws.InstanceOf<DataDirectoryLockedException>());
        await host.StopAsync();
    }

    [Test]
    public async Task AServiceRegisteredBeforeTheNode_CanPrepareItsDirectoryAndUseIt()
    {
        using MemoryStream backup = await BackUpAsync(10);
        using TemporaryDirectory directory = new();
        RaftNodeOptions options = new() { Directory = directory.Path, Address = TestCluster.FreeAddresses(1)[0] };
        List<long> results = [];
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddHostedService(provider => new EarlyService(
            () => RaftNode.RestoreAsync(options, backup),
            async () => results.Add(
                await provider.GetRequiredService<IRaftNode<long>>().ProposeAsync(TestCounters.Add(1, 1)))));
        builder.Services.AddRaftNode<TestCounters, long>().Configure(raft =>
            (raft.Directory, raft.Address, raft.Members) = (options.Directory, options.Address, [options.Address]));
        using IHost host = builder.Build();
        await host.StartAsync();
        await host.StopAsync();
        Assert.That(results, Is.EqualTo(new[] { 11, 12 }));
    }

    [Test]
    public async Task AStoppingHost_FinishesTheCallsInFlight([Values] bool isLeader)
    {
        using TemporaryDirectory directory = new();
        string[] addresses = TestCluster.FreeAddresses(3);
        IHost[] hosts = [.. addresses.Select((_, own) => Build(directory[$"{own}"], addresses, own))];
        IRaftNode<long>[] nodes = [.. hosts.Select(host => host.Services.GetRequiredService<IRaftNode<long>>())];
        await Task.WhenAll(hosts.Select(host => host.StartAsync()));
        await Task.WhenAll(nodes.Select(node => node.ProposeAsync(TestCounters.Add(1, 0))));
        int stopped = Math.Max(0, Array.FindIndex(nodes, node => node.IsLeader == isLeader));
        Task<long>[] calls =
            nodes[stopped].ProposeEach(Enumerable.Repeat<ReadOnlyMemory<byte>>(TestCounters.Add(1, 1), 600));

        await hosts[stopped].StopAsync();

        Assert.That(await Task.WhenAll(calls), Is.EqualTo(Enumerable.Range(1, 600)));
        Array.ForEach(hosts, host => host.Dispose());
    }

    [Test]
    public async Task TheShutdownTimeoutOfTheHost_EndsTheWaitForCalls()
    {
        using TemporaryDirectory directory = new();
        using IHost host = Build(directory.Path, TestCluster.FreeAddresses(1));
        await host.StartAsync();
        Pipe stalled = new(new PipeOptions(pauseWriterThreshold: 1, resumeWriterThreshold: 1));
        Task backup = host.Services.GetRequiredService<IRaftNode<long>>().BackupAsync(stalled.Writer.AsStream());
        await stalled.Reader.ReadAsync();
        using CancellationTokenSource timeout = new(TimeSpan.FromMilliseconds(50));

        await host.StopAsync(timeout.Token).WaitAsync(TimeSpan.FromSeconds(8));

        Assert.That(() => backup, Throws.InstanceOf<RaftOutcomeUnknownException>());
    }

    /// <summary>The node with the lowest address is the one that would bootstrap an empty cluster.</summary>
    [Test]
    public async Task ABackup_IsRestoredWithTheSettingsOfTheHost([Values(0, 2)] int first)
    {
        using MemoryStream backup = await BackUpAsync(10);
        using TemporaryDirectory directory = new();
        string[] addresses = TestCluster.FreeAddresses(3);
        IHost[] hosts = [.. addresses.Select((_, own) => Build(directory[$"{own}"], addresses, own))];
        Assert.That(() => hosts[first].Services.RestoreRaftNodeAsync(backup, "misspelled"), Throws.ArgumentException);

        await hosts[first].Services.RestoreRaftNodeAsync(backup);
        Assert.That(() => hosts[first].Services.RestoreRaftNodeAsync(backup), Throws.InvalidOperationException);
        await Task.WhenAll(hosts.Select(host => host.StartAsync()));

        for (int i = 0; i < 3; i++)
        {
            IRaftNode<long> node = hosts[i].Services.GetRequiredService<IRaftNode<long>>();
            Assert.That(await node.ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(11 + i));
        }

        Array.ForEach(hosts, host => host.Dispose());
    }

    private static async Task<MemoryStream> BackUpAsync(long value)
    {
        MemoryStream backup = new();
        await using RaftTestCluster<long> lost = await RaftTestCluster.StartAsync(1, _ => new TestCounters());
        await lost[0].ProposeAsync(TestCounters.Add(1, value));
        await lost[0].BackupAsync(backup);
        return backup;
    }

    private static async Task FailAsync(IRaftNode<long> node)
    {
        await node.ProposeAsync(TestCounters.Add(1, long.MaxValue));
        Assert.That(() => node.ProposeAsync(TestCounters.Add(1, 1)), Throws.InstanceOf<RaftOutcomeUnknownException>());
    }

    private static IHost Build(
        string directory, string[] addresses, int own = 0, bool stopsHost = true, ILoggerProvider? log = null)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        if (log is not null)
            builder.Logging.AddProvider(log);

        builder.Services.AddRaftNode<TestCounters, long>()
            .Configure(raft => (raft.Directory, raft.Address, raft.Members) = (directory, addresses[own], addresses))
            .Configure(raft => raft.StopsHost = stopsHost);
        return builder.Build();
    }

    private sealed class EarlyService(Func<Task> prepare, Func<Task> use) : IHostedService
    {
        public async Task StartAsync(CancellationToken cancellationToken)
        {
            await prepare();
            await use();
        }

        public Task StopAsync(CancellationToken cancellationToken) => use();
    }
}
