using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Serialization;
using Raft.Storage.StateMachines;
using Jobs = Raft.Core.Tests.Harness.TypedMachine<System.Collections.Generic.List<string>, string, int>;

namespace Raft.Core.Tests.Storage.StateMachines;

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
        Case("web result", shop => Results.Ok(shop.Orders["a"]), ValueOf),
        Case("web result of a view", shop => TypedResults.Ok(new View(shop.Orders["a"])), ok => ok.Value!.Order),
        Case("MVC result", shop => new OkObjectResult(shop.Orders["a"]), result => (Order)result.Value!),
        Case("list of web results", shop => new List<IResult> { Results.Ok(shop.Orders["a"]) }, all => ValueOf(all[0])),
        Case("sorted query", shop => shop.Orders.Values.OrderBy(order => order.Items.Count), result => result.First()),
        Case("query as object", shop => (object)shop.Orders.Select(pair => pair.Value),
            result => ((IEnumerable<Order>)result).First()),
        Case("sorted query in a copy", shop => new[] { (shop.Orders["a"], shop.Orders.OrderBy(pair => pair.Key)) },
            result => result[0].Item2.First().Value),
        Case("queryable", shop => shop.Orders.Values.AsQueryable().Where(order => true), result => result.First()),
        Case("async stream", shop => shop.Orders.Values.ToAsyncEnumerable(), all => all.ToBlockingEnumerable().First()),
        Case("task", shop => Task.FromResult(shop.Orders["a"]), result => result.Result),
        Case("task in a tuple", shop => (1, Task.FromResult(shop.Orders["a"])), result => result.Item2.Result),
        Case<Func<Order>>("function", shop => () => shop.Orders["a"], result => result()),
        Case("lazy", shop => new Lazy<Order>(() => shop.Orders["a"]), result => result.Value),
        Case("deep chain", shop => Enumerable.Range(0, 9).Aggregate(new Link(null, shop.Orders["a"]), Prepend), Last),
    ];

    private static IEnumerable<TestCaseData> Views =>
    [
        ViewCase(books => books.Seen.GetViewBetween(0, 99), result => result.Count),
        ViewCase(books => (IReadOnlySet<int>)books.Seen.GetViewBetween(0, 99), result => result.Count),
        ViewCase(books => books.Bytes.AsMemory(), result => result.Span[0]),
        ViewCase(books => new MemoryStream(books.Bytes), result => result.ToArray()[0]),
        ViewCase(books => new List<ReadOnlyMemory<byte>> { books.Bytes }, result => result[0].Span[0]),
        ViewCase(books => books.Ordered.Values, result => result.Count),
        ViewCase(books => new List<IEnumerable<string>> { books.Seen.Select(n => $"{n}") }, all => all[0].Count()),
        ViewCase(books => Enumerable.Range(0, 2).OrderBy(books.Seen.Contains), result => result.First()),
        ViewCase(books => Enumerable.Range(0, 2).OrderBy(n => books.Seen.Contains(n)), result => result.First()),
        ViewCase(books => CountLater(books.Groups[0]), result => result.ToBlockingEnumerable().First()),
    ];

    private static IEnumerable<TestCaseData> HoldersOfASubclass =>
    [
        Holder("base class", savings => new Dictionary<string, Account> { ["a"] = savings }),
        Holder("interface", savings => new List<IAccount> { savings }),
        Holder("object", savings => new List<object> { savings }),
        Holder("immutable interface", savings => new Box<IImmutableList<Account>>([savings])),
        Holder("converter", savings => new List<Converted> { new(savings) }),
        Holder("field of a base class", savings => new Box<Account>(savings)),
    ];

    [TestCaseSource(nameof(ReadsOfAnOrder))]
    public void AResult_SharesNothingMutable(Func<Shop, ReadResults, Order> read)
    {
        Shop shop = new();
        Order order = read(shop, ResultsOf<Shop>());
        Assert.That(order.Items, Is.EqualTo([7]).And.Not.SameAs(shop.Orders["a"].Items));
    }

    [TestCaseSource(nameof(Views))]
    public void AView_DoesNotShowALaterCommand(Func<Books, Func<long>> read)
    {
        Books books = new();
        Func<long> look = read(books);
        long before = look();
        books.Change();
        Assert.That(look(), Is.EqualTo(before));
    }

    [TestCaseSource(nameof(HoldersOfASubclass))]
    public void AnObjectThatTheStateHoldsUnderAnotherType_IsCopied(Func<Savings, Savings> read)
    {
        Savings held = new() { Balance = 7, Rates = [3] };
        Savings result = read(held);
        result.Balance = 99;
        result.Rates.Clear();
        Assert.That((held.Balance, held.Rates.Count), Is.EqualTo((7, 1)));
    }

    [Test]
    public void AShallowCloneOfASubclass_SharesNothingWithTheStatesField()
    {
        Savings held = new() { Rates = [3] };
        Box<IAccount> state = new(held);
        Savings clone = new() { Balance = 1, Rates = held.Rates };
        Assert.That(ResultsOf<Box<IAccount>>().Detach(clone, state).Rates, Is.EqualTo([3]).And.Not.SameAs(held.Rates));
    }

    [Test]
    public void ASortedQuery_CanBeSortedFurther()
    {
        List<Account> state = [new() { Balance = 3 }, new() { Balance = 2 }, new() { Balance = 1 }, new()];
        var sorted = ResultsOf<List<Account>>().Detach(state.OrderBy(account => account.Balance % 2), state);
        state.Clear();
        Assert.That(sorted.ThenBy(one => one.Balance).Select(one => one.Balance), Is.EqualTo([0, 2, 1, 3]));
    }

    [Test]
    public void AStreamThatHasCapturedTheCallersObjects_KeepsThem()
    {
        Books books = new();
        List<int> own = [];
        IAsyncEnumerable<int> stream = Enumerable.InfiniteSequence(0, 1).ToAsyncEnumerable().Where(own.Contains);
        Assert.That(ResultsOf<Books>().Detach(stream, books), Is.SameAs(stream));
    }

    [Test]
    public void AnUnfinishedTaskThatMayReturnALiveObject_IsRefused()
    {
        Shop shop = new();
        TaskCompletionSource<Order> later = new();
        ReadResults results = ResultsOf<Shop>();
        Assert.That(() => (object)results.Detach(ReadLaterAsync(state => state.Orders["a"]), shop),
            Throws.InvalidOperationException.With.Message.Match("has not finished.*plain data"));
        foreach (Task harmless in new Task[] { later.Task, ReadLaterAsync(_ => 1) })
            Assert.That(ReferenceEquals(results.Detach(harmless, shop), harmless));

        async Task<T> ReadLaterAsync<T>(Func<Shop, T> read)
        {
            await later.Task;
            return read(shop);
        }
    }

    [Test]
    public void AResultThatCannotBeCopied_FailsOnlyItsRead()
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(1, _ => NewJobs());
        Jobs jobs = (Jobs)cluster[1].StateMachine;
        cluster[1].Call(_ => jobs.ProposeAsync("mail"));
        Assert.That(() => cluster[1].Call(_ => jobs.ReadAsync(state => state.Select(job => job[99]))),
            Throws.InvalidOperationException.With.Message.Contains("cannot be copied"));
        Assert.That(cluster[1].Call(_ => jobs.ReadAsync(state => state.Count)), Is.EqualTo(1));
    }

    [Test]
    public void ASortedQueryThatACommandReturns_IsDetachedToo()
    {
        using SimulatedNodes<IOrderedEnumerable<int>> cluster = SimulatedNodes.Start(
            1, _ => new TypedMachine<List<int>, int, IOrderedEnumerable<int>>([], (self, number) =>
            {
                self.Current.Add(number);
                return self.Current.Order();
            }));
        var numbers = (TypedMachine<List<int>, int, IOrderedEnumerable<int>>)cluster[1].StateMachine;
        IOrderedEnumerable<int> first = cluster[1].Call(_ => numbers.ProposeAsync(2));
        cluster[1].Call(_ => numbers.ProposeAsync(1));
        Assert.That(first.ToArray(), Is.EqualTo([2]));
    }

    [Test]
    public void AResultThatSharesNothing_IsNotCopied()
    {
        Shop shop = new();
        ReadResults results = ResultsOf<Shop>();
        object[] all =
        [
            shop.Names.ToList(), shop.Names.ToArray(), new { shop.Names.Count }, new Summary { Names = ["b"] },
            shop.Limits, Tuple.Create(1, "one"), Task.FromResult(1), Results.Ok(shop.Names.Count), Results.NotFound(),
            Results.Ok(new Summary { Names = ["b"] }), shop.Limits.OrderBy(pair => pair.Value), new byte[1].AsMemory(),
            new List<IResult> { Results.Ok(1) }, System.Threading.Channels.Channel.CreateUnbounded<Order>().Reader,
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

    private static TestCaseData ViewCase<T>(
        Func<Books, T> read, Func<T, long> look, [CallerArgumentExpression(nameof(read))] string name = "") =>
        new TestCaseData((Books books) =>
        {
            T result = ResultsOf<Books>().Detach(read(books), books);
            return (Func<long>)(() => look(result));
        }).SetArgDisplayNames(name);

    private static TestCaseData Holder<TState>(string name, Func<Savings, TState> hold) =>
        new TestCaseData((Savings held) => ResultsOf<TState>().Detach(held, hold(held))).SetArgDisplayNames(name);

    private static Order ValueOf(IResult result) => (Order)((IValueHttpResult)result).Value!;

    private static Link Prepend(Link next, int _) => new(next, null);

    private static Order Last(Link link) => link.Order ?? Last(link.Next!);

    private static async IAsyncEnumerable<int> CountLater(List<int> numbers)
    {
        await Task.CompletedTask;
        yield return numbers.Count;
    }

    internal interface IAccount;

    internal class Account : IAccount
    {
        public int Balance { get; set; }
    }

    internal sealed class Savings : Account
    {
        public List<int> Rates { get; init; } = [];
    }

    internal sealed class Books
    {
        public SortedSet<int> Seen { get; } = [];

        public byte[] Bytes { get; } = [0];

        public OrderedDictionary<int, int> Ordered { get; } = [];

        public List<List<int>> Groups { get; } = [[]];

        public void Change()
        {
            Seen.Add(0);
            Bytes[0]++;
            Ordered[0] = 0;
            Groups[0].Add(0);
        }
    }

    private sealed record Box<T>(T Content);

    private sealed record Link(Link? Next, Order? Order);

    [JsonConverter(typeof(Converter))]
    private sealed record Converted(Account Account)
    {
        private sealed class Converter : JsonConverter<Converted>
        {
            public override Converted Read(ref Utf8JsonReader reader, Type type, JsonSerializerOptions options) =>
                new(new Account { Balance = reader.GetInt32() });

            public override void Write(Utf8JsonWriter writer, Converted value, JsonSerializerOptions options) =>
                writer.WriteNumberValue(value.Account.Balance);
        }
    }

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
