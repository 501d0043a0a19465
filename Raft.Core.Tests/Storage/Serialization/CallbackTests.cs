using System.Collections.Immutable;
using System.Diagnostics;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage.Node;
using Raft.Storage.Serialization;
using Raft.Storage.StateMachines;
using static Raft.Core.Tests.Storage.Serialization.Images;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>The callbacks and constructors that reading and writing an image run, and digests of graphs.</summary>
public sealed class CallbackTests
{
    [Test]
    public void ACallbackThatAddsToStoredValues_IsRefused()
    {
        Basket basket = new();
        basket.Items.Add(new Item(basket));
        AssertRefused(new Totaled(40), "Totaled changes");
        AssertRefused(new[] { new Sum(40) }, "Sum changes");
        AssertRefused(new Indexed("ann"), "Indexed throws");
        AssertRefused(new Deferred(), "Deferred changes");
        AssertRefused(basket, "Item changes");

        static void AssertRefused<T>(T value, string fault) => Assert.That(() => Reread<T, T>(value),
            Throws.TypeOf<SerializationException>().With.Message.Match($"{fault}.*JsonIgnore"));
    }

    [Test]
    public void AValueThatItsCallbackWouldChange_IsNotStored() => Assert.That(
        () => Of(typeof(Totaled)).ToBytes(new Totaled(40)), Throws.TypeOf<SerializationException>());

    [Test]
    public void CallbacksThatDoNoHarm_AreRun()
    {
        Assert.That(Reread<Rebuilt, Rebuilt>(new()).Positions.Keys, Is.EqualTo((string[])["a", "b"]));
        Assert.That(Reread<Packed, Packed>(new() { Number = 7 }).Number, Is.EqualTo(7));
        Assert.That(Reread<Untotaled, Totaled>(new([40])).Total, Is.EqualTo(40), "it fills a new member");
        Assert.That(Reread<Migrated, Migrated>(new()).Loads, Is.Positive, "the interface may change anything");
    }

    [Test]
    [NonParallelizable]
    public void AConstructorThatAsserts_EndsNoProcess()
    {
        using CountingListener listener = new();
        Trace.Listeners.Insert(0, listener);
        try
        {
            Assert.That(Reread<Asserting, Asserting>(new(2)).Count, Is.EqualTo(2));
            Guarded sold = new(2) { Count = 0 };
            Assert.That(Reread<Guarded, Guarded>(sold).Gate, Is.Not.Null);
            Assert.That(listener.Failures, Is.Zero);
        }
        finally
        {
            Trace.Listeners.Remove(listener);
        }
    }

    [Test]
    public void AConstructorThatFailsFastOrRecurses_EndsNoProcess()
    {
        Assert.That(Reread<Failing, Failing>(new(2)).Count, Is.EqualTo(2));
        Assert.That(Reread<Chain, Chain>(new(2)).Next, Is.Not.Null);
        Assert.That(Reread<Factorial, Factorial>(new(3)).Value, Is.EqualTo(6));
    }

    [Test]
    public void AnEmptyNewCollection_StopsNoOlderBuild()
    {
        Assert.That(ReadByOlder(new Validated("a")), Is.EqualTo("a"));
        Assert.That(ReadByOlder(new Supplied("a", [], [], [], [], [], new List<int>().AsReadOnly())), Is.EqualTo("a"));
        Assert.That(() => ReadByOlder(new Validated("a"), new Validated("b", ["new"])),
            Throws.TypeOf<SerializationException>().With.Message.Contains("Tags"));
        Assert.That(() => ReadByOlder(new Supplied("a", [], [], [], [1], [], [])),
            Throws.TypeOf<SerializationException>().With.Message.Contains("Days"));

        string ReadByOlder<T>(params T[] values)
        {
            string image = Encoding.UTF8.GetString(Of(typeof(T[])).ToBytes(values));
            byte[] renamed = Encoding.UTF8.GetBytes(image.Replace(typeof(T).Name, nameof(Plain)));
            return ((Plain[])Of(typeof(Plain[])).Read(renamed)!)[0].Id;
        }
    }

    [Test]
    public void ADigest_CoversAPrivateCache()
    {
        Cached read = new();
        _ = read.Total;
        Assert.That(Digest(read), Is.Not.EqualTo(Digest(new Cached())));
    }

    /// <summary>The same program may run on both releases of the library during an upgrade.</summary>
    [Test]
    public void Digests_HaveTheVersionOfThePreviousRelease() => Assert.That(Codec(0).DigestVersion, Is.EqualTo(6));

    [Test]
    public void AStateWithManyCycles_HasADigest_ThatSeesEveryObject()
    {
        UInt128? digest = Digest(Link());
        Assert.That(digest, Is.Not.Null);
        Assert.That(Digest(Restore(Link())), Is.EqualTo(digest));
        Assert.That(Digest(Link(users => users.Reverse())), Is.EqualTo(digest));
        Assert.That(Digest(Link(users => users[7].Friends[0].Score++)), Is.Not.EqualTo(digest));
        Assert.That(Digest(Link(users => users[7].Friends[0] = users[20])), Is.Not.EqualTo(digest));
        Assert.That(Digest(Link(users => users[7].Friends.RemoveAt(0))), Is.Not.EqualTo(digest));

        static List<User> Link(Action<List<User>>? change = null)
        {
            List<User> users = [.. Enumerable.Range(0, 30).Select(id => new User(id))];
            users.ForEach(user => user.Friends.AddRange([users[(user.Id + 1) % 30], users[(user.Id + 7) % 30]]));
            change?.Invoke(users);
            return users;
        }
    }

    [Test]
    public void ALongChain_HasADigest_ThatSeesItsEnd()
    {
        Assert.That(Digest(Link(0)), Is.Not.Null.And.EqualTo(Digest(Restore(Link(0)))));
        Assert.That(Digest(Link(1)), Is.Not.EqualTo(Digest(Link(0))));

        static User Link(int score) => Enumerable.Range(1, 1000)
            .Aggregate(new User(0) { Score = score }, (next, id) => new User(id) { Friends = { next } });
    }

    private static StateCodec<T> Codec<T>(T state) => new(
        new JsonRaftSerializer(JsonSerializerOptions.Default), typeof(CallbackTests), () => state,
        () => NullLogger.Instance);

    private static UInt128? Digest<T>(T state) =>
        Codec(state).TryCaptureDigest(state, 1 << 20) is { } write ? StateMachineDigests<int>.Hash(write) : null;

    private sealed class CountingListener : DefaultTraceListener
    {
        public int Failures { get; private set; }

        public override void Fail(string? message, string? detailMessage) => Failures++;
    }

    private sealed record Untotaled(List<int> Sales);

    private sealed class Totaled
    {
        public Totaled(int sale) => (Sales, Total) = ([sale], sale);

        private Totaled() => Sales = [];

        public List<int> Sales { get; }
        public int Total { get; private set; }

        [OnDeserialized]
        public void Add(StreamingContext _) => Total += Sales.Sum();
    }

    private struct Sum(int sale)
    {
        private int _total = sale;

        [OnDeserialized]
        public void Add(StreamingContext _) => _total += _total;
    }

    private sealed class Indexed(string name)
    {
        private readonly Dictionary<string, int> _positions = new() { [name] = 0 };
        public string Name { get; } = name;
        public int Count => _positions.Count;

        [OnDeserialized]
        public void Index(StreamingContext _) => _positions.Add(Name, 0);
    }

    private sealed class Deferred
    {
        public Lazy<int> Limit { get; } = new(() => 9);
        public int Loads { get; private set; }

        [OnDeserialized]
        public void Count(StreamingContext _) => Loads++;
    }

    private sealed class Basket
    {
        public List<Item> Items { get; } = [];
    }

    private sealed class Item(Basket basket)
    {
        [OnDeserialized]
        public void Register(StreamingContext _) => basket.Items.Add(this);
    }

    private sealed class Rebuilt
    {
        public Dictionary<string, int> Positions { get; private set; } = new() { ["b"] = 1, ["a"] = 0 };

        [OnDeserialized]
        public void Index(StreamingContext _) => Positions = new() { ["a"] = 0, ["b"] = 1 };
    }

    private sealed class Packed
    {
        private int? _packed;

        [JsonIgnore]
        public int Number { get; set; }

        [OnSerializing]
        public void Pack(StreamingContext _) => _packed = Number;

        [OnSerialized]
        public void Clear(StreamingContext _) => _packed = null;

        [OnDeserialized]
        public void Unpack(StreamingContext _) => (Number, _packed) = (_packed!.Value, null);
    }

    private sealed class Migrated : IJsonOnDeserialized
    {
        public int Loads { get; private set; }

        public void OnDeserialized() => Loads++;
    }

    private sealed class Asserting
    {
        public Asserting(int count)
        {
            Trace.Assert(count > 0);
            Count = count;
        }

        public int Count { get; }
    }

    private sealed class Guarded
    {
        public Guarded(int count)
        {
            Trace.Assert(count > 0);
            Count = count;
        }

        public int Count { get; set; }
        public Lock Gate { get; } = new();
    }

    private sealed class Failing
    {
        public Failing(int count)
        {
            if (count <= 0)
                Environment.FailFast("The count must be positive.");

            Count = count;
        }

        public int Count { get; }
    }

    private sealed class Chain(int length)
    {
        public Chain? Next { get; } = length == 1 ? null : new Chain(length - 1);
    }

    private sealed class Factorial(int n)
    {
        public long Value { get; } = Of(n);

        private static long Of(int n) => n == 1 ? 1 : n * Of(n - 1);
    }

    private sealed record Plain(string Id);

    private sealed class Validated
    {
        public Validated(string id, IEnumerable<string>? tags = null)
        {
            ArgumentException.ThrowIfNullOrEmpty(id);
            (Id, Tags) = (id, tags?.ToList() ?? []);
        }

        public string Id { get; }
        public List<string> Tags { get; }
    }

    private sealed record Supplied(
        string Id, string[] Labels, HashSet<int> Ports, Dictionary<int, int> Sizes, ImmutableArray<int> Days,
        IReadOnlyList<int> Hours, IList<int> Minutes);

    private sealed class Cached
    {
        private int? _total;
        public List<int> Sales { get; } = [40];
        [JsonIgnore]
        public int Total => _total ??= Sales.Sum();
    }

    private sealed class User(int id)
    {
        public int Id { get; } = id;
        public int Score { get; set; }
        public List<User> Friends { get; } = [];
    }
}
