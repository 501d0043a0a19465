using System.Collections.Immutable;
using System.Text.Json;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Typed;
using Jobs = Raft.Core.Tests.Harness.TypedMachine<System.Collections.Generic.List<string>, string, int>;

namespace Raft.Core.Tests.Storage.Typed;

/// <summary>A read hands out nothing that can change the state, and a change outside Apply is reported.</summary>
internal sealed class LiveStateTests
{
    private static IEnumerable<TestCaseData> ReadsOfAnOrder =>
    [
        Case("state", shop => shop, result => result.Orders["a"]),
        Case("field", shop => shop.Orders, result => result["a"]),
        Case("object", shop => shop.Orders["a"], result => result),
        Case("base type", shop => (object)shop.Orders["a"], result => (Order)result),
        Case("tuple", shop => (1, shop.Orders["a"]), result => result.Item2),
        Case("nullable tuple", shop => ((int, Order)?)(1, shop.Orders["a"]), result => result!.Value.Item2),
        Case("anonymous", shop => new { Inner = new { shop.Orders } }, result => result.Inner.Orders["a"]),
        Case("record", shop => new View(shop.Orders["a"]), result => result.Order),
        Case("pair", shop => shop.Orders.First(), result => result.Value),
        Case("new list", shop => shop.Orders.Values.ToList(), result => result[0]),
        Case("new array of views", shop => new[] { new View(shop.Orders["a"]) }, result => result[0].Order),
        Case("immutable list", shop => shop.Orders.Values.ToImmutableList(), result => result[0]),
        Case("values", shop => shop.Orders.Values, result => result.First()),
        Case("read-only view", shop => shop.Orders.AsReadOnly(), result => result["a"]),
        Case("query", shop => shop.Orders.Values.Where(order => order.Items.Count > 0), result => result.First()),
        Case("inner collection", shop => shop.Orders["a"].Items, result => new Order(result)),
    ];

    [TestCaseSource(nameof(ReadsOfAnOrder))]
    public void AResult_SharesNothingMutable(Func<Shop, ReadResults, Order> read)
    {
        Shop shop = new();
        Order order = read(shop, ResultsOf<Shop>());
        Assert.That(order.Items, Is.EqualTo([7]).And.Not.SameAs(shop.Orders["a"].Items));
    }

    [Test]
    public void AResultThatSharesNothing_IsNotCopied()
    {
        Shop shop = new();
        ReadResults results = ResultsOf<Shop>();
        object[] all =
        [
            shop.Names.ToList(), shop.Names.ToArray(), new { shop.Names.Count }, new Summary { Names = ["b"] },
            shop.Limits, Tuple.Create(1, "one"), Task.FromResult(1),
        ];
        foreach (object result in all)
            Assert.That(results.Detach(result, shop), Is.SameAs(result));

        Assert.That(results.Detach(shop.Names, shop), Is.EqualTo(["a"]).And.Not.SameAs(shop.Names));
    }

    [Test]
    public void AWatchBesideTheState_StaysConnected()
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(1, _ => NewJobs());
        Jobs jobs = (Jobs)cluster[1].StateMachine;
        var (copy, changes) = cluster[1].Call(_ => jobs.ReadLocalAsync(state => (state, jobs.WatchAsync())));
        GC.Collect();
        cluster[1].Call(_ => jobs.ProposeAsync("mail"));
        Assert.That(cluster[1].Call(_ => changes.FirstAsync().AsTask()).Command, Is.EqualTo("mail"));
        Assert.That(copy, Is.Empty);
    }

    [Test]
    public void AStateThatDiffers_IsReported_ButNotReplaced([Values(1, 3)] int changed)
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(3, _ => NewJobs());
        cluster.ComparesStatesAtEnd = false;
        Jobs jobs = (Jobs)cluster[changed].StateMachine;
        cluster[changed].Call(_ => jobs.ProposeAsync("mail"));
        cluster.RunFor(12_000);
        Assert.That(cluster.Nodes.Select(HealthOf), Is.All.EqualTo(HealthStatus.Healthy));

        cluster[changed].Call(_ => jobs.ReadAsync(state => state.Remove("mail")));
        cluster[changed].Call(_ => jobs.ProposeAsync("report"));
        cluster.RunFor(25_000);
        Assert.That(cluster.Nodes.Select(HealthOf), Is.All.EqualTo(HealthStatus.Degraded));
        int id = cluster[changed].Node.NodeId;
        Assert.That(cluster[2].Messages, Has.One.StartsWith($"The states of nodes {id} differ"));
        Assert.That(cluster[changed].Call(_ => jobs.ReadAsync(state => state)), Is.EqualTo(["report"]));
        Assert.That(cluster[1].IsLeader);

        static HealthStatus HealthOf(SimulatedRaftNode<int> machine) => machine.Call(node =>
        {
            RaftHealthCheck<int> check = new(node);
            return check.CheckHealthAsync(new() { Registration = new("raft", check, null, null) });
        }).Status;
    }

    private static Jobs NewJobs() => new([], (self, job) =>
    {
        self.Current.Add(job);
        return self.Current.Count;
    });

    private static ReadResults ResultsOf<TState>() => new(new StateTypes(
        new JsonRaftSerializer(JsonSerializerOptions.Default), typeof(TState), typeof(LiveStateTests),
        () => NullLogger.Instance));

    private static TestCaseData Case<T>(string name, Func<Shop, T> read, Func<T, Order> orderIn) =>
        new TestCaseData((Shop shop, ReadResults results) => orderIn(results.Detach(read(shop), shop)))
            .SetArgDisplayNames(name);

    internal sealed class Shop
    {
        public Dictionary<string, Order> Orders { get; } = new() { ["a"] = new Order([7]) };

        public List<string> Names { get; } = ["a"];

        public ImmutableDictionary<string, int> Limits { get; } = ImmutableDictionary<string, int>.Empty.Add("a", 1);
    }

    internal sealed record Order(List<int> Items);

    private sealed record View(Order Order);

    private sealed class Summary
    {
        public List<string> Names { get; set; } = [];
    }
}
