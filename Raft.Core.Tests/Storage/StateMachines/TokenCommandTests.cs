using System.Collections.Immutable;
using System.Collections.Specialized;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Serialization;
using Raft.Storage.StateMachines;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>A token belongs to the first command that comes with it.</summary>
public sealed class TokenCommandTests
{
    private static readonly Guid Token = new("00000000-0000-0000-0000-000000000001");

    private static NUnit.Framework.Constraints.Constraint IsRefusedAsOther =>
        Throws.ArgumentException.With.Message.Contains($"{Token} has taken effect");

    [Test]
    public void AnotherCommand_IsRefused_OnAnyNodeAndAfterARestart([Values] bool hasSnapshot)
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(3, _ => Counter<Payment>());
        Assert.That(Propose(cluster[2], new Payment("ann", 10)), Is.EqualTo(1));
        Restart(cluster[3], hasSnapshot);

        foreach (SimulatedRaftNode<int> node in cluster.Nodes)
        {
            Assert.That(() => Propose(node, new Payment("bob", 10)), IsRefusedAsOther);
            Assert.That(Propose(node, new Payment("ann", 10)), Is.EqualTo(1));
            Assert.That(node.Read(() => MachineOf<Payment>(node).Current), Is.EqualTo(1));
        }
    }

    [Test]
    public void OtherBytes_AreRefused_AlsoAfterASnapshot()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new TestCounters());
        Assert.That(Add(5), Is.EqualTo(5));
        Restart(cluster[1], hasSnapshot: true);
        Assert.That(() => Add(6), IsRefusedAsOther);
        Assert.That(Add(5), Is.EqualTo(5));

        long Add(int amount) => cluster[1].Call(node => node.ProposeAsync(TestCounters.Add(1, amount), Token, default));
    }

    [Test]
    public void AnotherCommandAfterARefusal_IsToldThatTheFirstWasRefused()
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(1, _ => new TypedMachine<int, Payment, int>(
            0, (self, payment) => payment.Amount < 0 ? throw new FormatException() : ++self.Current));
        Assert.That(() => Propose(cluster[1], new Payment("ann", -1)), Throws.TypeOf<FormatException>());
        Assert.That(() => Propose(cluster[1], new Payment("ann", 1)),
            Throws.ArgumentException.With.Message.Contains($"{Token} was refused"));
        Restart(cluster[1], hasSnapshot: false);
        Assert.That(cluster[1].Read(() => MachineOf<Payment>(cluster[1]).Current), Is.Zero);
    }

    [Test]
    public void ARetry_IsRecognized_AlthoughApplyHasChangedTheCommand()
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(
            1, _ => new TypedMachine<int, HashSet<int>, int>(0, (_, numbers) => numbers.RemoveWhere(_ => true)));
        Assert.That(Propose<HashSet<int>>(cluster[1], [1, 2]), Is.EqualTo(2));
        Assert.That(Propose<HashSet<int>>(cluster[1], [2, 1]), Is.EqualTo(2));
    }

    [Test]
    public void ARetry_IsRecognized_ByTheNextBuild([Values] bool hasSnapshot)
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(1, _ => Counter<Payment>());
        Propose(cluster[1], new Payment("ann", 10));
        cluster[1].CreateStateMachine = _ => Counter<LaterPayment>();
        Restart(cluster[1], hasSnapshot);

        Assert.That(Propose(cluster[1], new LaterPayment(10, "ann")), Is.EqualTo(1));
        Assert.That(() => Propose(cluster[1], new LaterPayment(11, "ann")), IsRefusedAsOther);
        Assert.That(() => Propose(cluster[1], new LaterPayment(10, "bob")), IsRefusedAsOther);
    }

    [Test]
    public void AHeldCluster_KeepsTheCommandsOfItsTokens_InItsSnapshots()
    {
        using SimulatedNodes<int> cluster =
            SimulatedNodes.Start(1, _ => Counter<Payment>(), options => options with { AllowDowngrade = true });
        Propose(cluster[1], new Payment("ann", 10));
        Restart(cluster[1], hasSnapshot: true);

        Assert.That(Propose(cluster[1], new Payment("ann", 10)), Is.EqualTo(1));
        Assert.That(() => Propose(cluster[1], new Payment("bob", 10)), IsRefusedAsOther);
    }

    [Test]
    public void EqualCommands_AreTheSame_WhateverTheirBytes()
    {
        Payment payment = new("ann", 1);
        AssertSame(new Box<HashSet<string>>(["a", "b"]), new Box<HashSet<string>>(["b", "a"]));
        AssertSame(new Box<Dictionary<int, int>>(new() { [1] = 2, [3] = 4 }),
            new Box<Dictionary<int, int>>(new() { [3] = 4, [1] = 2 }));
        AssertSame(new Box<IReadOnlyList<Payment>>([payment, payment]),
            new Box<IReadOnlyList<Payment>>(new List<Payment> { payment, new("ann", 1) }));
        AssertSame(new Box<decimal>(1.50m), new Box<decimal>(1.5m));
        AssertSame(new Box<decimal>(0m), new Box<decimal>(decimal.Negate(0.0m)));
        AssertSame(new Box<double>(0.0), new Box<double>(-0.0));
        AssertSame(new Box<float>(0f), new Box<float>(-0f));
        AssertSame(new Box<DateTime>(DateTime.UnixEpoch), new Box<DateTime>(new(1970, 1, 1)));
        AssertSame(new Box<DateTimeOffset>(DateTimeOffset.UnixEpoch),
            new Box<DateTimeOffset>(DateTimeOffset.UnixEpoch.ToOffset(TimeSpan.FromHours(1))));
        AssertSame(new Box<JsonElement>(JsonElement.Parse("""{"a":1,"b":2}""")),
            new Box<JsonElement>(JsonElement.Parse("""{"b":2.0,"a":1}""")));
    }

    [Test]
    public void ACacheThatAReadHasFilled_DoesNotCount()
    {
        Ticket logged = new("A", 1);
        Assert.That((logged.Key, logged.Length), Is.EqualTo(("A1", 2)));
        AssertSame(new Ticket("A", 1), logged);
        AssertSame(new Box<Ticket[]>([new("A", 1)]), new Box<Ticket[]>([logged]));
    }

    /// <summary>A comparer stands in for the other hash codes of another process.</summary>
    [Test]
    public void TheOrderOfAHashTable_DoesNotCount([Values] bool hasOwnSerializer)
    {
        string[] tags = [.. Enumerable.Range(0, 20).Select(number => $"tag {number}")];
        ImmutableHashSet<string> first = [.. tags], second = tags.ToImmutableHashSet(new ByLength());
        Assert.That(first, Is.Not.EqualTo(second));
        IRaftSerializer? serializer = hasOwnSerializer ? new PlainJson() : null;

        Fingerprint known = FingerprintOf(new Box<ImmutableHashSet<string>>(first), serializer);
        Assert.That(known.DiffersFrom(FingerprintOf(new Box<ImmutableHashSet<string>>(second), serializer)), Is.False);
        Assert.That(known.DiffersFrom(FingerprintOf(new Box<ImmutableHashSet<string>>(second.Add("")), serializer)));
    }

    [Test]
    public void ACommand_StaysTheSame_WhenItsTypesChange()
    {
        AssertSame(new Box<Payment[]>([new("ann", 1)]), new Box<List<LaterPayment>>([new(1, "ann")]));
        AssertSame(new Box<List<int>>([2, 1]), new Box<SortedSet<int>>([1, 2]));
        AssertSame(new Box<int>(5), new Box<DayOfWeek>(DayOfWeek.Friday));
        AssertSame(new Box<DateTime>(DateTime.UnixEpoch), new Box<DateTimeOffset>(DateTimeOffset.UnixEpoch));
        AssertSame(new LaterPayment(1, "ann", Priority: 7), new Payment("ann", 1));
        AssertSame(new Box<Deposit>(new(1)), new Box<Order>(new Deposit(1)));
        AssertSame<Order, LaterOrder>(new Withdrawal(1), new Credit(1));
        AssertSame(new Box<Order>(new Withdrawal(1)), new Box<LaterOrder>(new Credit(1)));
    }

    [Test]
    public void Commands_DifferInAnyPart()
    {
        AssertOther(1, 2);
        AssertOther(new string('a', 999), new string('a', 998) + "b");
        AssertOther<Order>(new Deposit(1), new Withdrawal(1));
        AssertOther<Order>(new Deposit(1), new Deposit(2));
        AssertOther<Order>(new Deposit(1), new Other.Deposit(1));
        AssertOther<Order>(new Deposit(0), new Close());
        AssertOther<Order?>(new Close(), null);
        AssertOther<Order[]>([new Deposit(1), new Withdrawal(1)], [new Withdrawal(1), new Deposit(1)]);
        AssertOther<Choice>(new Deposit(1), new Withdrawal(1));
        AssertOther<Choice>(new Deposit(1), new Deposit(2));
        AssertOther<object>(1, "1");
        AssertOther<int?>(0, null);
        AssertOther<string?>("", null);
        AssertOther<List<int>>([1, 2], [2, 1]);
        AssertOther<List<int>?>([], null);
        AssertOther<int[][]>([[1], [2]], [[1, 2], []]);
        AssertOther<HashSet<string?>>([null], []);
        AssertOther<byte[]>([1, 2], [1, 3]);
        AssertOther<ImmutableArray<int>>([1, 2], [2, 1]);
        AssertOther<ImmutableQueue<int>>([1, 2], [2, 1]);
        AssertOther(new LinkedList<int>([1, 2]), new LinkedList<int>([2, 1]));
        AssertOther<Dictionary<int, int>>(new() { [1] = 2, [3] = 4 }, new() { [1] = 4, [3] = 2 });
        AssertOther(new PriorityQueue<int, int>([(1, 2)]), new PriorityQueue<int, int>([(2, 1)]));
        AssertOther(new Uri("http://a/"), new Uri("http://b/"));
        AssertOther(Door.Open, Door.Closed);
        AssertOther(DateTime.UnixEpoch, DateTime.UnixEpoch.AddTicks(1));
        AssertOther(DateTimeOffset.UnixEpoch, new DateTimeOffset(1970, 1, 1, 0, 0, 0, TimeSpan.FromHours(1)));
        AssertOther(JsonElement.Parse("[1,2]"), JsonElement.Parse("[2,1]"));
        AssertOther(new Ticket("A", 1), new Ticket("A", 2));
        AssertOther(new Ticket("A", 1), new Ticket("A", 1) { Note = "aisle" });
        AssertOther(new Ticket("A", 1), new Ticket("A", 1) { Guests = { "ann" } });
        AssertOther(new NameValueCollection { ["a"] = "1" }, new NameValueCollection { ["a"] = "2" });
        AssertOther(Link.Ring(1, 2), Link.Ring(1, 3));
        AssertOther(Link.Ring([.. new int[999], 1]), Link.Ring([.. new int[999], 2]));

        // Each pair is compared as whole commands, and as a member of one.
        static void AssertOther<T>(T first, T second)
        {
            Assert.That(FingerprintOf(new Box<T>(first)).DiffersFrom(FingerprintOf(new Box<T>(second))), $"{first}");
            if (first is not null && second is not null)
                Assert.That(FingerprintOf(first).DiffersFrom(FingerprintOf(second)), $"{first}");
        }
    }

    [Test]
    public void AFingerprint_KeepsItsStoredForm()
    {
        using MemoryStream stored = new();
        using BinaryWriter writer = new(stored);
        FingerprintOf(new Box<Payment[]>([new("ann", 10)])).Write(writer);
        Assert.That(Convert.ToHexString(stored.ToArray()),
            Is.EqualTo("E62DB5DBCEC7AE45027BBDCBF2FC5525A08D8C9CAFD2C35D5B"),
            "snapshots hold such fingerprints");
    }

    private static void AssertSame<TFirst, TSecond>(TFirst first, TSecond second)
    {
        (Fingerprint one, Fingerprint other) = (FingerprintOf(first), FingerprintOf(second));
        Assert.That(one.Bytes, Is.Not.EqualTo(other.Bytes), "the bytes would decide");
        Assert.That(one.DiffersFrom(other) || other.DiffersFrom(one), Is.False, $"{first}");
    }

    private static Fingerprint FingerprintOf<T>(T command, IRaftSerializer? serializer = null)
    {
        CommandCodec<T> codec = new(
            serializer ?? new JsonRaftSerializer(JsonSerializerOptions.Default), typeof(TokenCommandTests),
            () => NullLogger.Instance);
        return codec.FingerprintOf(codec.Encode(command));
    }

    private static TypedMachine<int, T, int> Counter<T>() => new(0, (self, _) => ++self.Current);

    private static TypedMachine<int, T, int> MachineOf<T>(SimulatedRaftNode<int> node) =>
        (TypedMachine<int, T, int>)node.StateMachine;

    private static int Propose<T>(SimulatedRaftNode<int> node, T command) =>
        node.Call(_ => MachineOf<T>(node).ProposeAsync(command, Token));

    private static void Restart<T>(SimulatedRaftNode<T> node, bool hasSnapshot)
    {
        node.Read(() => 0);
        if (hasSnapshot)
            node.Call(running => running.TakeSnapshotAsync());

        node.Stop();
        node.Start();
    }

    private sealed record Payment(string To, int Amount);

    private sealed record LaterPayment(long Amount, [property: JsonPropertyName("To")] string Payee, int Priority = 3);

    private sealed record Box<T>(T Content);

    private sealed record Ticket(string Row, int Number)
    {
        private int? _length;

        public string Key => field ??= $"{Row}{Number}";

        public int Length => _length ??= Key.Length;

        // Their getters fill these two as well, but they hold data.
        public string Note { get => field ??= ""; init; }

        public List<string> Guests => field ??= [];
    }

    private abstract record Order;

    private sealed record Deposit(int Amount) : Order;

    private sealed record Withdrawal(int Amount) : Order;

    private sealed record Close : Order;

    [JsonDerivedType(typeof(Credit), "Raft.Core.Tests.Storage.StateMachines.TokenCommandTests+Withdrawal")]
    private abstract record LaterOrder;

    private sealed record Credit(int Amount, int Priority = 3) : LaterOrder;

    private union Choice(Deposit, Withdrawal);

    private static class Other
    {
        public sealed record Deposit(int Amount) : Order;
    }

    private sealed class Door
    {
        public static readonly Door Open = new();
        public static readonly Door Closed = new();
    }

    private sealed class Link
    {
        public int Number { get; init; }

        public Link? Next { get; set; }

        public static Link Ring(params int[] numbers)
        {
            Link[] links = [.. numbers.Select(number => new Link { Number = number })];
            for (int i = 0; i < links.Length; i++)
                links[i].Next = links[(i + 1) % links.Length];

            return links[0];
        }
    }

    private sealed class ByLength : IEqualityComparer<string>
    {
        public bool Equals(string? x, string? y) => x == y;

        public int GetHashCode(string obj) => obj.Length;
    }

    private sealed class PlainJson : IRaftSerializer
    {
        public void Serialize<T>(Stream destination, T value) => JsonSerializer.Serialize(destination, value);

        public T Deserialize<T>(Stream source) => JsonSerializer.Deserialize<T>(source)!;
    }
}
