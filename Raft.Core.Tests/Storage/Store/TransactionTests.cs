using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Runtime.Serialization;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Serialization;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>What a function sees and may do, and the mistakes that show at once.</summary>
internal sealed partial class TransactionTests
{
    private static readonly RaftTable<int> Numbers = new("numbers");
    private static readonly RaftTable<string?> Texts = new("texts");

    private SimulatedNodes<long> _cluster = null!;

    private SimulatedRaftNode<long> Node => _cluster[1];

    [SetUp]
    public void Start() => _cluster = SimulatedStores.Start(1);

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void AFunction_SeesItsOwnWrites_AndTablesAreSeparate()
    {
        Node.Write(tx =>
        {
            Assert.That(tx.TryAdd(Numbers, "a", 1) && !tx.TryAdd(Numbers, "a", 2) && !tx.ContainsKey(Texts, "a"));
            tx.Set(Texts, "a", null);
            tx.Set(Numbers, "gone", 1);
            Assert.That(tx.Remove(Numbers, "gone") && !tx.Remove(Numbers, "gone"));
        });

        Assert.That(Node.Query(tx => tx.Scan(Numbers).ToList()), Is.EqualTo([new RaftItem<int>("a", 1)]));
        Assert.That(Node.Query(tx => tx.TryGet(Texts, "a", out string? text) && text is null));
    }

    [TestCase("", null, null, "|a|a/|a/1|a/2|a/\uffff|a0|b")]
    [TestCase("a/", null, null, "a/|a/1|a/2|a/\uffff")]
    [TestCase("a/", "a/1", null, "a/1|a/2|a/\uffff")]
    [TestCase("a/", "", "a/2", "a/|a/1")]
    [TestCase("a/\uffff", null, "z", "a/\uffff")]
    [TestCase("", "a0", "b", "a0")]
    [TestCase("", "b", "a", null)]
    [TestCase("\ud7ff", null, null, null)]
    public void AScan_HasTheKeysWithinItsBounds_InBothDirections(string prefix, string? from, string? to, string? keys)
    {
        Node.Write(tx =>
        {
            Array.ForEach(["", "a/1", "a/\uffff", "a/3", "b"], key => tx.Set(Numbers, key, 0));
            Array.ForEach(["number", "numbers2"], name => tx.Set(new RaftTable<int>(name), "a/1", 0));
        });
        string[] expected = keys?.Split('|') ?? [];

        Node.Write(tx =>
        {
            Array.ForEach(["a", "a/", "a/1", "a/2", "a0"], key => tx.Set(Numbers, key, 1));
            tx.Remove(Numbers, "a/3");
            Check(tx);
        });
        Node.Query(Check);

        bool Check(RaftTransaction tx)
        {
            Assert.That(tx.Scan(Numbers, prefix, from, to).Select(item => item.Key), Is.EqualTo(expected));
            Assert.That(tx.Scan(Numbers, prefix, from, to, descending: true).Select(item => item.Key).Reverse(),
                Is.EqualTo(expected));
            return true;
        }
    }

    [Test]
    public void ALoopThatWrites_SeesItsChanges_ButNotTheKeysThatItAdds()
    {
        Node.Write(tx => Array.ForEach(["a", "b", "c"], key => tx.Set(Numbers, key, 1)));

        List<string> seen = Node.Transact(tx => tx.Scan(Numbers).Select(item =>
        {
            tx.Set(Numbers, $"{item.Key}+", 0);
            tx.Increment(Numbers, "c");
            tx.Remove(Numbers, "b");
            return $"{item.Key}={item.Value}";
        }).ToList());

        Assert.That(seen, Is.EqualTo(["a=1", "c=2"]));
    }

    [Test]
    public void AFunctionThatThrows_WritesNothing_AndItsCallerGetsTheException()
    {
        TimeoutException thrown = new();

        Assert.That(() => Node.Write(tx =>
        {
            tx.Set(Numbers, "a", 1);
            throw thrown;
        }), Throws.Exception.SameAs(thrown));
        Assert.That(Node.Query(tx => tx.Version), Is.Zero);
    }

    [Test]
    public void ATransaction_CannotBeUsedAfterItsFunction()
    {
        Node.Write(tx => Array.ForEach(["a", "b"], key => tx.Set(Numbers, key, 1)));
        RaftTransaction kept = Node.Transact(tx => tx);
        IEnumerable<RaftItem<int>> lazy = Node.Query(tx => tx.Scan(Numbers));
        IEnumerator<RaftItem<int>> begun = null!;
        Node.Transact(tx => (begun = tx.Scan(Numbers).GetEnumerator()).MoveNext());

        Action[] uses = [() => kept.Set(Numbers, "c", 1), () => _ = lazy.Count(), () => begun.MoveNext()];
        foreach (Action use in uses)
            Assert.That(use, Throws.InvalidOperationException.With.Message.Contains("has ended with its function"));
    }

    private static readonly Dictionary<string, Func<RaftTransaction, object>> LazyWrites = new()
    {
        ["a query"] = tx => Seats.Select(seat => tx.TryAdd(Numbers, seat, 1)),
        ["a query of a scan"] = tx => tx.Scan(Numbers).Where(item => tx.Remove(Numbers, item.Key)),
        ["a sorted query"] = tx => Seats.OrderBy(seat => tx.Increment(Numbers, seat)),
        ["an iterator"] = Book,
        ["a member"] = tx => new { Count = 2, Booked = Book(tx) },
        ["a tuple"] = tx => (2, Book(tx)),
        ["a list"] = tx => Seats.Select(_ => Book(tx)).ToList(),
        ["a dictionary"] = tx => Seats.ToDictionary(seat => seat, _ => Book(tx)),
        ["a query of queries"] = tx => Seats.Select(_ => Book(tx)),
        ["a method of another object"] = tx => Seats.Select(new Clerk(tx).Book),
        ["an expression"] = tx => Seats.AsQueryable().Select(seat => tx.TryAdd(Numbers, seat, 1, null)),
        ["a parallel query"] = tx => Seats.AsParallel().Select(seat => tx.TryAdd(Numbers, seat, 1)),
        ["an inner lambda"] = tx => Seats.Select(seat => Seats.Count(other => tx.TryAdd(Numbers, seat + other, 1))),
        ["an async lambda"] = tx => Seats.Select(async seat => await Task.FromResult(tx.TryAdd(Numbers, seat, 1))),
        ["a local iterator"] = tx =>
        {
            return Seats.SelectMany(seat => Add(seat));

            IEnumerable<bool> Add(string seat)
            {
                yield return tx.TryAdd(Numbers, seat, 1);
            }
        },
        ["an asynchronous query"] = tx => Seats.ToAsyncEnumerable().Select(seat => tx.TryAdd(Numbers, seat, 1)),
    };

    private static string[] Seats => ["a", "b"];

    private static IEnumerable<string> LazyWriteNames => LazyWrites.Keys;

    [TestCaseSource(nameof(LazyWriteNames))]
    public void ALazyQueryThatUsesTheTransaction_FailsItsFunction(string name)
    {
        Assert.That(() => Node.Transact(tx =>
        {
            tx.Set(Numbers, "before", 1);
            return LazyWrites[name](tx);
        }), Throws.InvalidOperationException.With.Message.Contains("lazy query"));

        Assert.That(Node.Query(tx => tx.Version), Is.Zero);
    }

    [Test]
    public void AnyOtherLazyQuery_RunsOnlyForItsCaller_AlsoIfItSharesTheTransactionsClosure()
    {
        int sent = 0;
        (IEnumerable<string> mails, IAsyncEnumerable<int> numbers) = Node.Transact(tx =>
        {
            List<string> won = [.. Seats.Where(seat => tx.TryAdd(Numbers, seat, 1))];
            int left = 10 - won.Count;
            return (won.Select(seat => $"{++sent}{seat}{left}"), won.ToAsyncEnumerable().Select(_ => left));
        });

        Assert.That(sent, Is.Zero);
        Assert.That(mails.ToList(), Is.EqualTo(["1a8", "2b8"]));
        Assert.That(numbers.ToBlockingEnumerable(), Is.EqualTo([8, 8]));
        Assert.That(Node.Query(tx => tx.Scan(Numbers).Count()), Is.EqualTo(2));
    }

    [Test]
    public void ARequestThatReturnsALazyQuery_DoesItsWrites_AndReturnsTheirResults()
    {
        for (int attempt = 0; attempt < 2; attempt++)
            Assert.That(Node.Call(_ => Node.Store.RunOnceAsync("id", null, Book)), Is.EqualTo([true, true]));

        Assert.That(Node.Query(tx => tx.Scan(Numbers).Count()), Is.EqualTo(2));
    }

    private static IEnumerable<bool> Book(RaftTransaction transaction)
    {
        foreach (string seat in Seats)
            yield return transaction.TryAdd(Numbers, seat, 1);
    }

    private static IEnumerable<TestCaseData> Mistakes()
    {
        yield return Mistake<InvalidOperationException>("a nested transaction", (store, _) => store.RunAsync(_ => 1));
        yield return Mistake<InvalidOperationException>("a nested read", (store, _) => store.ReadAsync(_ => 1));
        yield return Mistake<InvalidOperationException>(
            "a nested call on another thread", (store, _) => OnThread(() => store.RunOnceAsync("id", null, _ => 1)));
        yield return Mistake<InvalidOperationException>(
            "another thread", (_, tx) => OnThread(() => tx.ContainsKey(Numbers, "a")));
        yield return Mistake<InvalidOperationException>("a version", (_, tx) => tx.Set(Texts, "a", $"{tx.Version}"));
        yield return Mistake<SerializationException>(
            "a value that cannot be stored", (_, tx) => tx.Set(new RaftTable<Thread>("a"), "", Thread.CurrentThread));
        yield return Mistake<ArgumentException>("half a character", (_, tx) => tx.ContainsKey(Numbers, "\ud800"));
        yield return Mistake<ArgumentException>("no key", (_, tx) => tx.Set(Numbers, null!, 1));
        yield return Mistake<ArgumentException>("no lifetime", (_, tx) => tx.Set(Numbers, "a", 1, TimeSpan.Zero));
        yield return Mistake<ArgumentException>("a reserved table", (_, tx) => tx.Set(new RaftTable<int>("\0"), "", 1));

        static TestCaseData Mistake<TException>(string name, Action<RaftStore, RaftTransaction> make) =>
            new TestCaseData(make, typeof(TException)).SetArgDisplayNames(name);

        static void OnThread(Action work) => Task.Factory.StartNew(
            work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default)
            .GetAwaiter().GetResult();
    }

    [TestCaseSource(nameof(Mistakes))]
    public void AMistake_ThrowsInTheCaller_AndWritesNothing(Action<RaftStore, RaftTransaction> make, Type exception)
    {
        Assert.That(() => Node.Write(tx =>
        {
            tx.Set(Numbers, "before", 1);
            make(Node.Store, tx);
        }), Throws.InstanceOf(exception));

        Assert.That(Node.Query(tx => tx.Version), Is.Zero);
        Assert.That(Node.Transact(tx => tx.Increment(Numbers, "a")), Is.EqualTo(1));
    }

    [Test]
    public void ARead_CannotWrite_AndNoFunctionCanBeAsynchronous()
    {
        Assert.That(() => Node.Query(tx => tx.Remove(Numbers, "absent")), Throws.InvalidOperationException);
        Assert.That(() => Node.Transact(_ => ValueTask.FromResult(1)), Throws.ArgumentException);
        Assert.That(() => Node.Transact(_ => Task.CompletedTask), Throws.ArgumentException);
        Assert.That(() => Node.Propose(16), Throws.InstanceOf<InvalidDataException>());
    }

    [Test]
    public void AnAsyncVoidMethod_FailsItsFunction_AndNothingIsWritten()
    {
        SynchronizationContext? context = SynchronizationContext.Current;
        Action<RaftTransaction> half = async tx =>
        {
            tx.Set(Numbers, "half", 1);
            await new TaskCompletionSource().Task;
        };

        Assert.That(() => Node.Write(half), Throws.InvalidOperationException.With.Message.Contains("async void"));
        Assert.That(() => Node.Write(tx =>
        {
            tx.Set(Numbers, "before", 1);
            half(tx);
        }), Throws.InvalidOperationException.With.Message.Contains("async void"));
        Assert.That(Node.Query(tx => tx.Scan(Numbers).Count()), Is.Zero);
        Assert.That(SynchronizationContext.Current, Is.SameAs(context));
    }

    [Test]
    public void AValueThatThisBuildCannotRead_FailsOnlyTheCallsThatReadIt()
    {
        RaftTable<Order> orders = new("orders");
        Node.Write(tx =>
        {
            tx.Set(new RaftTable<LaterOrder>("orders"), "new", new LaterOrder("bolts", "urgent"));
            tx.Set(orders, "old", new Order("nuts"));
        });

        Action[] reads =
        [
            () => Node.Query(tx => tx.GetValueOrDefault(orders, "new")),
            () => Node.Query(tx => tx.Scan(orders).Count()),
            () => Node.Call(_ => Node.Store.WatchAsync(orders).CountAsync().AsTask()),
        ];
        foreach (Action read in reads)
        {
            Assert.That(read, Throws.InstanceOf<SerializationException>()
                .With.Message.Contains("the key 'new' in the table 'orders'").And.Message.Contains("'Note'"));
        }

        Assert.That(Node.Query(tx => tx.GetValueOrDefault(orders, "old")), Is.EqualTo(new Order("nuts")));
        Assert.That(Node.Transact(tx => tx.Remove(orders, "new")));
    }

    [Test]
    public void AContext_NeedsOnlyTheProgramsOwnTypesOfValues()
    {
        Node.CreateStateMachine = _ => new RaftStore(OrderJson.Default.Options);
        Node.Restart();

        Node.Call(_ => Node.Store.RunOnceAsync("id", new { Item = "nuts" }, tx =>
        {
            tx.Set(new RaftTable<decimal>("prices"), "nuts", 1.5m);
            tx.Set(new RaftTable<Order>("orders"), "a", new Order("nuts"));
        }));
        Assert.That(() => Node.Write(tx => tx.Set(new RaftTable<LaterOrder>("orders"), "a", new("", ""))),
            Throws.ArgumentException.With.Message.Contains("[JsonSerializable]"));
    }

    [Test]
    public void ARequest_RunsOnce_AndItsIdFitsNoOther()
    {
        Assert.That(() => RunOnce<int>(new Order("a"), _ => throw new FormatException()),
            Throws.InstanceOf<FormatException>());
        Assert.That(RunOnce(new Order("a"), tx => tx.Increment(Numbers, "a")), Is.EqualTo(1), "no exception is kept");
        Node.Restart(CrashKind.Lost);

        Assert.That(RunOnce(new Order("a"), tx => tx.Increment(Numbers, "a")), Is.EqualTo(1));
        foreach (object? other in (object?[])[new Order("b"), new { Item = "a" }, ("a", 1), null])
        {
            Assert.That(() => RunOnce(other, tx => tx.Increment(Numbers, "a")),
                Throws.ArgumentException.With.Message.Contains("has taken effect"));
        }

        Node.ClockSkew = Node.Store.RequestLifetime - TimeSpan.FromMinutes(1);
        Assert.That(RunOnce(new Order("a"), tx => tx.Increment(Numbers, "a")), Is.EqualTo(1));
        Node.ClockSkew += TimeSpan.FromMinutes(2);
        Assert.That(RunOnce(new Order("b"), tx => tx.Increment(Numbers, "a")), Is.EqualTo(2));

        T RunOnce<T>(object? request, Func<RaftTransaction, T> function) =>
            Node.Call(_ => Node.Store.RunOnceAsync("id", request, function));
    }

    [Test]
    public void Requests_DifferInAnyField_AndInTheOrderOfTheirItems()
    {
        (object First, object Second)[] pairs =
        [
            ((1, 2), (1, 3)), (new { From = "a", To = "b" }, new { From = "b", To = "a" }),
            (new List<int> { 1, 2 }, new List<int> { 2, 1 }), ("ab", "a"),
            (JsonSerializer.SerializeToElement(1), JsonSerializer.SerializeToElement(2)),
            (new { Items = new[] { 1, 2 }, Tags = ImmutableHashSet.Create(1) },
                new { Items = new[] { 2, 1 }, Tags = ImmutableHashSet.Create(1) }),
            (new { Limit = (int?)0 }, new { Limit = (int?)null }), (new[] { new Order("a") }, new[] { new Gift("a") }),
        ];
        foreach ((int index, (object first, object second)) in pairs.Index())
        {
            Assert.That(RunOnce(first), Is.EqualTo(index + 1));
            Assert.That(RunOnce(first), Is.EqualTo(index + 1));
            Assert.That(() => RunOnce(second), Throws.ArgumentException);

            int RunOnce(object request) =>
                Node.Call(_ => Node.Store.RunOnceAsync($"{index}", request, tx => tx.Increment(Numbers, "a")));
        }
    }

    [Test]
    public void ARetry_IsRecognized_ByAnotherBuildOrProcess()
    {
        ValueCodecs codecs = new(new JsonRaftSerializer(JsonSerializerOptions.Default), () => NullLogger.Instance);
        KeyValuePair<int, int>[] items =
            [new(1, 2), new(40, 3), .. Enumerable.Range(2, 9).Select(key => KeyValuePair.Create(key * 100, 4))];
        ConcurrentDictionary<int, int> small = new(items), large = new(concurrencyLevel: 1, capacity: 1000);
        Array.ForEach(items, item => large[item.Key] = item.Value);
        Assert.That(small.Select(item => item.Key), Is.Not.EqualTo(large.Select(item => item.Key)));

        Assert.That(HashOf(new { Items = small }), Is.EqualTo(HashOf(new { Items = large })));
        large[1] = 3;
        large[40] = 2;
        Assert.That(HashOf(new { Items = small }), Is.Not.EqualTo(HashOf(new { Items = large })));
        Order order = new("a");
        Assert.That(HashOf(new[] { order, order }), Is.EqualTo(HashOf(new List<Order> { order, new("a") })));
        Assert.That(HashOf(new { Items = (IEnumerable<int>)[1, 2], Bytes = new byte[] { 3 }, Sum = 1.50m }),
            Is.EqualTo(HashOf(new { Items = ImmutableArray.Create(1, 2), Bytes = new List<byte> { 3 }, Sum = 1.5 })));
        Assert.That(HashOf(new { B = 1, Note = (string?)null, A = "a", IsUrgent = false }),
            Is.EqualTo(HashOf(new { A = "a", B = 1 })).And.EqualTo("B53D60FB6B401E38FC29BA10CE3C7728"),
            "stored hashes must stay valid");

        string HashOf(object request) => Convert.ToHexString(codecs.Identify("id", request).Hash);
    }

    private sealed class Clerk(RaftTransaction transaction)
    {
        public bool Book(string seat) => transaction.TryAdd(Numbers, seat, 1);
    }

    internal sealed record Order(string Item);

    internal sealed record Gift(string Item);

    internal sealed record LaterOrder(string Item, string Note);

    [JsonSerializable(typeof(Order))]
    internal sealed partial class OrderJson : JsonSerializerContext;
}
