using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using System.Reflection;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;
using Counter = Raft.Core.Tests.Harness.TypedMachine<long, long, long>;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>
/// No task, stream or token of the stable API continues the program on a thread of a node, where blocking would make
/// that node deaf. The members are found by reflection, so a new one fails until it has a row here.
/// </summary>
[Category("Threads")]
public sealed class ContinuationTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(60);
    private static readonly RaftTable<int> Numbers = new("numbers");
    private static readonly RaftTable<int> Indexed = new("indexed", new RaftIndex<int>("value", value => $"{value}"));
    private static readonly RaftQueue<DateTimeOffset> Ticks = new("ticks");

    /// <summary>Calls that wait for a leader. They run in this order on one cluster.</summary>
    private static readonly OrderedDictionary<string, Func<Member, CancellationToken, Task>> ClusterCalls = new()
    {
        ["RaftNode.ProposeAsync(payload)"] = (m, c) => m.Node.ProposeAsync(TestCounters.Add(1, 1), c),
        ["RaftNode.ProposeAsync(payload, token)"] =
            (m, c) => m.Node.ProposeAsync(TestCounters.Add(1, 1), Guid.NewGuid(), c),
        ["RaftNode.ReadAsync(read)"] = (m, c) => m.Node.ReadAsync(() => 0, c),
        ["RaftNode.ReadValueAsync(read, argument)"] = (m, c) => m.Node.ReadValueAsync(one => one, 1, c).AsTask(),
        ["RaftNode.ReadLocalAsync(read)"] = (m, c) => m.Node.ReadLocalAsync(() => 0, c),
        ["RaftNode.Watch()"] = (m, c) => NextAsync(m.Node.Watch(c), () => m.Node.ProposeAsync(TestCounters.Add(1, 1))),
        ["RaftNode.BackupAsync(destination)"] = (m, c) => m.Node.BackupAsync(Stream.Null, c),
        ["RaftNode.TakeSnapshotAsync()"] = (m, c) => m.Node.TakeSnapshotAsync(c),
        ["RaftNode.RetireVersionsBeforeAsync(version)"] = (m, c) => m.Node.RetireVersionsBeforeAsync(0, c),
        ["RaftNode.CompareStatesAsync()"] = (m, c) => m.Node.CompareStatesAsync(c),
        ["RaftHealthCheck.CheckHealthAsync(context)"] = (m, c) => CheckHealthAsync(m.Node, c),
        ["RaftStateMachine.ProposeAsync(command)"] = (m, c) => m.Typed.ProposeAsync(1, c),
        ["RaftStateMachine.ProposeAsync(command, token)"] = (m, c) => m.Typed.ProposeAsync(1, Guid.NewGuid(), c),
        ["RaftStateMachine.ReadAsync(read)"] = (m, c) => m.Typed.ReadAsync(sum => sum, c),
        ["RaftStateMachine.ReadLocalAsync(read)"] = (m, c) => m.Typed.ReadLocalAsync(sum => sum, c),
        ["RaftStateMachine.WatchAsync()"] = (m, c) => NextAsync(m.Typed.WatchAsync(c), () => m.Typed.ProposeAsync(1)),
        ["RaftDictionary.WatchAsync(prefix, afterVersion)"] = (m, c) => NextAsync(
            m.Map.WatchAsync("w", null, c), () => m.Map.ListAsync().ContinueWith(_ => m.Map.SetAsync("w", 1))),
        ["RaftDictionary.SetAsync(key, value)"] = (m, c) => m.Map.SetAsync("a", 1, c),
        ["RaftDictionary.TrySetAsync(key, value, expectedVersion)"] = (m, c) => m.Map.TrySetAsync("b", 1, 0, c),
        ["RaftDictionary.GetAsync(key)"] = (m, c) => m.Map.GetAsync("a", c),
        ["RaftDictionary.ListAsync(prefix)"] = (m, c) => m.Map.ListAsync("", c),
        ["RaftDictionary.ViewAsync(prefix, local)"] = (m, c) => m.Map.ViewAsync("", local: true, c),
        ["RaftDictionary.RemoveAsync(key, expectedVersion)"] = (m, c) => m.Map.RemoveAsync("a", null, c),
        ["RaftStore.WatchAsync(table, prefix, afterVersion)"] = (m, c) => NextAsync(
            m.Store.WatchAsync(Numbers, "w", null, c), () => m.Store.RunAsync(tx => tx.Increment(Numbers, "w"))),
        ["RaftStore.RunAsync(function)"] = (m, c) => m.Store.RunAsync(tx => tx.Increment(Numbers, "a"), c),
        ["RaftStore.RunOnceAsync(requestId, request, function)"] = (m, c) => m.Store.RunOnceAsync("id", 1, _ => 1, c),
        ["RaftStore.ReadAsync(function)"] = (m, c) => m.Store.ReadAsync(tx => tx.Version, c),
        ["RaftStore.FillIndexesAsync(table)"] = (m, c) => m.Store.FillIndexesAsync(Indexed, c),
        ["RaftStore.DropIndexAsync(table, indexName)"] = (m, c) => m.Store.DropIndexAsync(Indexed, "former", c),
        ["RaftJobExtensions.LockAsync(store, name)"] = (m, c) => m.Store.LockAsync("a", c),
        ["RaftJobExtensions.LockAsync(store, name, leaseTime)"] = (m, c) => m.Store.LockAsync("b", Limit, c),
        ["RaftNode.LeadAsync()"] = (m, c) => After(m.Node.LeadAsync(c), () => m.Node.HandOverToAsync(m.Node.NodeId)),
        ["RaftNode.HandOverAsync()"] = (m, c) => m.Node.HandOverAsync(c),
        ["RaftNode.HandOverToAsync(nodeId)"] = (m, c) => m.Node.HandOverToAsync(m.Other, c),
        ["RaftNode.WatchClusterAsync()"] = (m, c) => NextAsync(
            m.Node.WatchClusterAsync(c).Skip(1), () => m.Node.HandOverToAsync(m.Node.NodeId)),
        ["RaftNode.ChangeRoleAsync(nodeId, role)"] = (m, c) => m.Node.ChangeRoleAsync(m.Other, MemberRole.Learner, c),
        ["RaftNode.RemoveAsync(nodeId)"] = (m, c) => m.Node.RemoveAsync(m.Other, c),
        ["RaftNode.LeaveAsync()"] = (m, c) => m.Node.LeaveAsync(c),
    };

    /// <summary>Calls that make their own nodes. Each passes what it observes to the probe.</summary>
    private static readonly Dictionary<string, Func<Probe, Task>> OtherCalls = new()
    {
        ["RaftNode.StartAsync(options)"] = async p => await (await p.Await(RaftNode.StartAsync(Lone()))).DisposeAsync(),
        ["RaftNode.StartAsync(options, stateMachine)"] =
            async p => await (await p.Await(RaftNode.StartAsync(Lone(), new TestCounters()))).DisposeAsync(),
        ["RaftNode.DisposeAsync()"] = p => WithNodeAsync(node => p.Await(node.DisposeAsync().AsTask())),
        ["RaftNode.Completion"] = p => WithNodeAsync(node => After(p.Await(node.Completion), () => FailAsync(node))),
        ["RaftNodeExtensions.ProposeAsync(node, payload, token)"] =
            p => WithNodeAsync(node => p.Await(node.ProposeAsync(TestCounters.Add(1, 1), Guid.NewGuid()))),
        ["RaftNode.RecoverAloneAsync()"] = p => WithNodeAsync(node => p.Await(node.RecoverAloneAsync())),
        ["RaftLeadership.Ended"] = p => WithNodeAsync(
            async node => await After(p.Await((await node.LeadAsync()).Ended), () => FailAsync(node))),
        ["RaftNode.AcceptLossAsync(options)"] = p => p.Await(RaftNode.AcceptLossAsync(Lone())),
        ["RaftNode.RestoreAsync(options, backup)"] =
            async p => await p.Await(RaftNode.RestoreAsync(Lone(), await BackUpAsync())),
        ["RaftServiceCollectionExtensions.RestoreRaftNodeAsync(services, backup, name)"] =
            p => WithServicesAsync(async services => await p.Await(services.RestoreRaftNodeAsync(await BackUpAsync()))),
        ["RaftServiceCollectionExtensions.AcceptRaftNodeLossAsync(services, name)"] =
            p => WithServicesAsync(services => p.Await(services.AcceptRaftNodeLossAsync())),
        ["RaftLeaderService.LeadAsync(term)"] = p => WithNodeAsync(node => LeadAsync(node, p)),
        ["RaftInspectionExtensions.ReadBackupAsync(store, backup, function)"] = p => WithStoreAsync(async store =>
        {
            MemoryStream backup = new();
            await store.Engine.Node.BackupAsync(backup);
            await p.Await(store.ReadBackupAsync(backup, tx => tx.Version));
        }),
        ["RaftJobExtensions.RunWorkerAsync(store, queue, handler, concurrency)"] =
            p => StopAsNodeAsync(p, (store, stop) => store.RunWorkerAsync(Ticks, (_, _) => Task.CompletedTask, 1, stop)),
        ["RaftJobExtensions.RunScheduleAsync(store, name, cron, queue, timeZone)"] =
            p => StopAsNodeAsync(p, (store, stop) => store.RunScheduleAsync("s", "* * * * *", Ticks, null, stop)),
        ["RaftJobExtensions.RunScheduleAsync(store, name, cron, queue, value, timeZone)"] = p => StopAsNodeAsync(
            p, (store, stop) => store.RunScheduleAsync("s", "* * * * *", Ticks, at => at, null, stop)),
        ["RaftJob.CompleteAsync(function)"] = p => WithStoreAsync(store => CompleteJobAsync(store, p)),
        ["RaftLock.DisposeAsync()"] =
            p => WithStoreAsync(async store => await p.Await((await store.LockAsync("a")).DisposeAsync().AsTask())),
        ["RaftLock.Lost"] = p => WithStoreAsync(async store => await After(
            p.Await((await store.LockAsync("a", TimeSpan.FromSeconds(2))).Lost), () => FailAsync(store.Engine.Node))),
        ["RaftTransport.ConnectAsync(address)"] = ConnectAsync,
        ["RaftTransport.AcceptAsync(connection)"] = AcceptAsync,
        ["RaftTestCluster.StartAsync(nodes, stateMachine, settings)"] =
            async p => await (await p.Await(RaftTestCluster.StartAsync(1, _ => new TestCounters()))).DisposeAsync(),
        ["RaftTestCluster.StopAsync(node)"] = p => WithTestClusterAsync(cluster => p.Await(cluster.StopAsync(0))),
        ["RaftTestCluster.StartAsync(node)"] = p => WithTestClusterAsync(async cluster =>
        {
            await cluster.StopAsync(0);
            await p.Await(cluster.StartAsync(0));
        }),
        ["RaftTestCluster.RestartAsync(node, stateMachine, settings)"] =
            p => WithTestClusterAsync(cluster => p.Await(cluster.RestartAsync(0, _ => new TestCounters()))),
        ["RaftTestCluster.LeaderAsync()"] = p => WithTestClusterAsync(async cluster =>
        {
            await cluster.StopAsync(0);
            await After(p.Await(cluster.LeaderAsync()), () => cluster.StartAsync(0));
        }),
        ["RaftTestCluster.DisposeAsync()"] =
            p => WithTestClusterAsync(cluster => p.Await(cluster.DisposeAsync().AsTask())),
    };

    /// <summary>Functions that are called and waited for, and continue nothing.</summary>
    private static readonly string[] Synchronous =
    [
        "IStateMachine.Capture()", "IStateMachine.CaptureDigest()", "RaftStateMachine.CaptureDigest()",
        "RaftStateMachine.CaptureJsonDigest()", "RaftHostOptions.Adjust(change)",

        // These only register calls of RunWorkerAsync and RunScheduleAsync, which have rows.
        "RaftJobExtensions.AddRaftWorker(services, queue, handler, concurrency, storeName)",
        "RaftJobExtensions.AddRaftSchedule(services, name, cron, queue, value, timeZone, storeName)",

        // The log of a host of Raft.Core reports from its own thread, as its documentation says.
        "RaftLog.Synced", "RaftLog.Failed",
    ];

    private static IEnumerable<string> OtherNames => OtherCalls.Keys;

    [Test]
    public void EveryTaskStreamTokenAndCallbackOfTheAPI_HasARow()
    {
        const BindingFlags declared = BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance
            | BindingFlags.Static | BindingFlags.DeclaredOnly;
        IEnumerable<string> members =
            from type in typeof(RaftNode).Assembly.GetExportedTypes()
            where !IsExperimental(type)
            from method in type.GetMethods(declared)
            where method.IsPublic || ((method.IsFamily || method.IsFamilyOrAssembly) && !method.IsFinal)
            where !method.IsDefined(typeof(ExperimentalAttribute))
            where method.GetCustomAttribute<ObsoleteAttribute>() is not { IsError: true } // no program can call it
            where MayContinue(method.ReturnType) || method.GetParameters().Any(one => IsDelegate(one.ParameterType))
            select NameOf(method);

        Assert.That(members.Distinct(), Is.EquivalentTo(ClusterCalls.Keys.Concat(OtherNames).Concat(Synchronous)));
    }

    [Test]
    [Category("Long")]
    public async Task ACallThatSucceeds_ContinuesOnTheThreadPool()
    {
        await using Clusters clusters = new();
        Member[] members = [await clusters.StartAsync(0), await clusters.StartAsync(1), await clusters.StartAsync(2)];
        await TestCluster.UntilAsync(() => members[1].Node.Members.Count(member => member.IsVoter) == 3, seconds: 60);
        Member caller = members[1] with { Other = members[2].Node.NodeId };
        foreach ((string name, Func<Member, CancellationToken, Task> call) in ClusterCalls)
            await Task.Run(() => new Probe(name).Await(call(caller, CancellationToken.None)));
    }

    [Test]
    [Category("Long")]
    public async Task ACallThatIsCutShort_ContinuesOnTheThreadPool([Values] bool isCancelled)
    {
        await using Clusters clusters = new();
        Member waiting = await clusters.StartAsync(0); // for the other two members
        using CancellationTokenSource cancellation = new();
        Task<string?>[] threads = await Task.Run(() => ClusterCalls.Values
            .Select(call => Probe.ThreadAfter(call(waiting, cancellation.Token))).ToArray());

        // As if the state machine cancelled the token, or the log's thread stopped the nodes.
        RunAsNode(isCancelled ? cancellation.Cancel : clusters.Fail);
        string?[] names = await Task.WhenAll(threads);
        Assert.That(ClusterCalls.Keys.Zip(names).Where(call => call.Second is not null), Is.Empty);
    }

    [TestCaseSource(nameof(OtherNames))]
    [Category("Long")]
    public Task AnotherMember_ContinuesOnTheThreadPool(string name) =>
        Task.Run(() => OtherCalls[name](new Probe(name)));

    [Test]
    [Category("Long")]
    public async Task TheStateMachine_RunsOnNoThreadThatCarriesHeartbeats()
    {
        ConcurrentDictionary<string, bool> threads = [];
        await using TestCluster cluster = new(3);
        await cluster.StartAsync(1, 2);
        ScriptedMachine machine = new() { OnApply = _ => Note(), OnSave = _ => Note() };
        await using RaftNode<byte[]> node = await RaftNode.StartAsync(cluster.OptionsOf(0), machine);
        foreach (bool captures in (bool[])[false, true])
        {
            machine.Captures = captures;
            await node.ProposeAsync(TestCounters.Add(1, 1));
            await node.ReadAsync(Note);
            await node.ReadLocalAsync(Note);
            await node.TakeSnapshotAsync();
        }

        Assert.That(threads.Keys, Has.Member("raft state machine").And.None.AnyOf("sockets", "raft clock", "raft log"));

        byte[] Note()
        {
            threads[Thread.CurrentThread.Name ?? ""] = true;
            return [];
        }
    }

    private static bool IsExperimental(Type? type) =>
        type is not null && (type.IsDefined(typeof(ExperimentalAttribute)) || IsExperimental(type.DeclaringType));

    private static bool IsDelegate(Type type) => type.IsAssignableTo(typeof(Delegate));

    private static bool MayContinue(Type type) => IsDelegate(type) || type == typeof(CancellationToken)
        || type.GetMethod("GetAwaiter") is not null || type.GetMethod("GetAsyncEnumerator") is not null
        || (type.HasElementType && MayContinue(type.GetElementType()!)) || type.GenericTypeArguments.Any(MayContinue);

    /// <summary>A member of IRaftNode is named like its implementation.</summary>
    private static string NameOf(MethodInfo method)
    {
        string type = method.DeclaringType!.Name.Split('`')[0].Replace("IRaftNode", "RaftNode");
        IEnumerable<string?> parameters = method.GetParameters()
            .Where(parameter => parameter.ParameterType != typeof(CancellationToken)).Select(one => one.Name);
        return method.IsSpecialName
            ? $"{type}.{method.Name.Split('_')[1]}" : $"{type}.{method.Name}({string.Join(", ", parameters)})";
    }

    private static void RunAsNode(Action action)
    {
        Thread thread = new(() => action()) { Name = "node" };
        thread.Start();
        thread.Join();
    }

    /// <summary>Starts what completes a task. A failure of the trigger shows as a timeout of that task.</summary>
    private static Task After(Task task, Func<Task> trigger)
    {
        _ = Task.Run(trigger);
        return task;
    }

    private static Task NextAsync<T>(IAsyncEnumerable<T> stream, Func<Task> trigger) =>
        After(stream.GetAsyncEnumerator().MoveNextAsync().AsTask(), trigger);

    private static Task<HealthCheckResult> CheckHealthAsync(RaftNode<long> node, CancellationToken cancellation)
    {
        RaftHealthCheck<long> check = new(node);
        return check.CheckHealthAsync(new() { Registration = new("ready", check, null, null) }, cancellation);
    }

    private static RaftNodeOptions Lone() => new()
    {
        Directory = "/raft",
        Address = "node:1",
        Disk = new MemoryDisk(),
        Transport = new MemoryNetwork().At("node:1"),
    };

    private static async Task WithNodeAsync(Func<RaftNode<long>, Task> use)
    {
        await using RaftNode<long> node = await RaftNode.StartAsync(Lone(), new TestCounters());
        await node.ProposeAsync(TestCounters.Add(1, 1));
        await use(node);
    }

    private static async Task WithStoreAsync(Func<RaftStore, Task> use)
    {
        RaftStore store = new();
        await using RaftNode<long> node = await RaftNode.StartAsync(Lone(), store);
        await store.RunAsync(tx => tx.Enqueue(Ticks, DateTimeOffset.UnixEpoch));
        await use(store);
    }

    private static Task StopAsNodeAsync(Probe probe, Func<RaftStore, CancellationToken, Task> run) =>
        WithStoreAsync(async store =>
        {
            using CancellationTokenSource stop = new();
            Task observed = probe.Await(run(store, stop.Token));
            RunAsNode(stop.Cancel);
            await observed;
        });

    private static async Task CompleteJobAsync(RaftStore store, Probe probe)
    {
        using CancellationTokenSource stop = new();
        TaskCompletionSource<Task> completing = new();
        Task worker = store.RunWorkerAsync(Ticks, Handle, 1, stop.Token);
        await await probe.Await(completing.Task); // which continues on the handler's thread
        await stop.CancelAsync();
        await worker;

        Task Handle(RaftJob<DateTimeOffset> job, CancellationToken cancellation)
        {
            Task observed = probe.Await(job.CompleteAsync(_ => { }, cancellation));
            completing.SetResult(observed);
            return observed;
        }
    }

    private static async Task WithTestClusterAsync(Func<RaftTestCluster<long>, Task> use)
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => new TestCounters());
        await use(cluster);
    }

    /// <summary>Stops the node from the thread of its state machine.</summary>
    private static Task FailAsync(RaftNode<long> node)
    {
        node.Member.Replica.Loop.Post(() => node.Member.Fail(null));
        return Task.CompletedTask;
    }

    private static async Task<Stream> BackUpAsync()
    {
        MemoryStream backup = new();
        await WithNodeAsync(node => node.BackupAsync(backup));
        return backup;
    }

    private static async Task WithServicesAsync(Func<IServiceProvider, Task> use)
    {
        ServiceCollection services = new();
        services.AddLogging().AddRaftNode<TestCounters, long>().Configure(options =>
        {
            (options.Directory, options.Address, options.Members) = ("/raft", "node:1", ["node:1"]);
            options.Adjust(_ => Lone());
        });
        await using ServiceProvider provider = services.BuildServiceProvider();
        await use(provider);
    }

    private static async Task LeadAsync(RaftNode<long> node, Probe probe)
    {
        using Service service = new(node);
        Task<CancellationToken> called = probe.Await(service.Called.Task);
        await service.StartAsync(CancellationToken.None);
        await After(probe.Await(await called), () => FailAsync(node));
    }

    private static async Task ConnectAsync(Probe probe)
    {
        SilentTransport transport = new();
        using CancellationTokenSource attempt = new();
        Task<CancellationToken> called = probe.Await(transport.Called.Task);
        RunAsNode(() => _ = transport.ForNode().ConnectAsync("other:1", attempt.Token));
        Task cancelled = probe.Await(await called);
        RunAsNode(attempt.Cancel);
        await cancelled;
    }

    private static async Task AcceptAsync(Probe probe)
    {
        SilentTransport transport = new();
        await using RaftNode<long> node =
            await RaftNode.StartAsync(Lone() with { Transport = transport }, new TestCounters());
        await After(probe.Await(transport.AcceptAsync(MemoryTransport.CreatePair().Far)), () => FailAsync(node));
    }

    /// <summary>One process of four clusters, which differ in their state machines.</summary>
    private sealed record Member(
        RaftNode<long> Node, Counter Typed, RaftDictionary<int> Map, RaftStore Store, int Other = 2);

    /// <summary>Fails if a task or a token continues anywhere but on the thread pool.</summary>
    private sealed class Probe(string name)
    {
        /// <summary>The name of the thread that continues the task; null for the thread pool.</summary>
        public static Task<string?> ThreadAfter(Task task) => task.ContinueWith(
            _ => Thread.CurrentThread.IsThreadPoolThread ? null : Thread.CurrentThread.Name ?? "unnamed",
            CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default)
            .WaitAsync(Limit);

        public async Task Await(Task task)
        {
            Assert.That(await ThreadAfter(task), Is.Null, name);
            await task;
        }

        public async Task<T> Await<T>(Task<T> task)
        {
            await Await((Task)task);
            return await task;
        }

        public Task Await(CancellationToken token)
        {
            TaskCompletionSource cancelled = new();
            Task observed = Await(cancelled.Task);
            token.Register(cancelled.SetResult);
            return observed;
        }
    }

    /// <summary>Uses real sockets, whose replies arrive on the socket loop.</summary>
    private sealed class Clusters : IAsyncDisposable
    {
        private readonly string[][] _addresses = [.. TestCluster.FreeAddresses(12).Chunk(3)];
        private readonly List<RaftNode<long>> _nodes = [];

        public async Task<Member> StartAsync(int node)
        {
            Counter typed = new(0, (machine, amount) => machine.Current += amount);
            RaftDictionary<int> map = new(JsonSerializerOptions.Default);
            RaftStore store = new();
            IStateMachine<long>[] machines = [new TestCounters(), typed, map, store];
            foreach ((string[] members, IStateMachine<long> machine) in _addresses.Zip(machines))
            {
                RaftNodeOptions options =
                    Lone() with { Transport = null, Address = members[node], Members = members, Timeout = Limit };
                _nodes.Add(await RaftNode.StartAsync(options, machine));
            }

            return new Member(_nodes[^4], typed, map, store);
        }

        public void Fail() => _nodes.ForEach(node => node.Member.Fail(null));

        public async ValueTask DisposeAsync()
        {
            foreach (RaftNode<long> node in _nodes)
                await node.DisposeAsync();
        }
    }

    private sealed class Service(RaftNode<long> node) : RaftLeaderService<long>(node)
    {
        /// <summary>Completes on the thread of the call, with its token.</summary>
        public TaskCompletionSource<CancellationToken> Called { get; } = new();

        protected override Task LeadAsync(long term, CancellationToken cancellationToken)
        {
            Called.SetResult(cancellationToken);
            return Task.Delay(Timeout.Infinite, cancellationToken);
        }
    }

    private sealed class SilentTransport : RaftTransport
    {
        /// <inheritdoc cref="Service.Called"/>
        public TaskCompletionSource<CancellationToken> Called { get; } = new();

        public override async ValueTask<IDuplexPipe> ConnectAsync(string address, CancellationToken cancellationToken)
        {
            Called.SetResult(cancellationToken);
            await Task.Delay(Timeout.Infinite, cancellationToken);
            throw new OperationCanceledException();
        }
    }
}
