using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Globalization;
using System.Numerics;
using System.Security.Claims;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Xml.Linq;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Serialization;
using static Raft.Core.Tests.Storage.StateMachines.Deploys;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>
/// Which states the check of a deploy tells apart. In each case, one command makes the old build's state, and the new
/// build replays that command to its own.
/// </summary>
internal sealed class DeployedStateTests
{
    private static readonly string[] Names = [.. Enumerable.Range(0, 40).Select(number => $"name {number}")];

    private interface IBuild : IStateMachine<long>
    {
        Task RunAsync();
    }

    private enum Color
    {
        Red,
        Green,
    }

    private enum Hue
    {
        Blue,
        [JsonStringEnumMemberName("Green")]
        Lime,
        Red,
    }

    private static IEnumerable<TestCaseData> OtherData()
    {
        yield return Case("private field", () => new Till(5), () => new Till(6));
        yield return Case<Entry, Entry>("member of a derived record", () => new Credit(5), () => new Credit(6));
        yield return Case<Entry, Entry>("case of a closed hierarchy", () => new Credit(5), () => new Debit(5));
        yield return Case<Booking, Booking>("case of a union", () => new Credit(5), () => new Debit(5));
        yield return Case<Amount, Amount>("numeric case of a union", () => 5, () => 5m);
        yield return Case("typed key", () => Map(new Id(1), 5), () => Map(new Id(2), 5));
        yield return Case("value at a typed key", () => Map(new Id(1), 5), () => Map(new Id(1), 6));
        yield return Case("key and value", () => Map(1, 2), () => Map(2, 1));
        yield return Case<long[], long[]>("order of an array", () => [1, 2], () => [2, 1]);
        yield return Case<byte[], byte[]>("order of bytes", () => [1, 2], () => [2, 1]);
        yield return Case("order of a queue", () => new Queue<int>([1, 2]), () => new Queue<int>([2, 1]));
        yield return Case("order of links", () => new LinkedList<int>([1, 2]), () => new LinkedList<int>([2, 1]));
        yield return Case<List<int>, ImmutableArray<int>>("order of another list", () => [1, 2], () => [2, 1]);
        yield return Case<IReadOnlyList<int>, IReadOnlyList<int>>("order in a wrapper", () => [1, 2], () => [2, 1]);
        yield return Case("order in a tuple", () => (1, 2), () => (2, 1));
        yield return Case("shape of a grid", () => new int[2, 3], () => new int[3, 2]);
        yield return Case<int[][], int[][]>("nesting", () => [[1], []], () => [[], [1]]);
        yield return Case("null and empty", () => new Box<List<int>?>(null), () => new Box<List<int>?>([]));
        yield return Case("last digit", () => 1.33m, () => 1.3300000000000000055511151231m);
        yield return Case("last digit of Decimal128", () => Number<Decimal128>("1"),
            () => Number<Decimal128>("1.000000000000000000000000000000001"));
        yield return Case("BFloat16", () => BFloat16.One, () => BFloat16.BitIncrement(BFloat16.One));
        yield return Case("sign", () => 1.5, () => -1.5);
        yield return Case("magnitude", () => 10m, () => 100m);
        yield return Case("fraction", () => 0.1m, () => 0.01m);
        yield return Case("enum", () => Color.Red, () => Color.Green);
        yield return Case("seconds", () => new TimeOnly(1, 2, 3), () => new TimeOnly(1, 2, 4));
        yield return Case("constant without data", () => new Box<Phase>(Phase.Open), () => new Box<Phase>(Phase.Shut));
        yield return Case("converter", () => new Money(5), () => new Money(6));
        yield return Case("XML", () => new XElement("a", "x"), () => new XElement("a", "y"));
        yield return Case("claim", () => new Claim("role", "x"), () => new Claim("role", "y"));
        yield return Case("JSON", () => JsonNode.Parse("[1, 2]")!, () => JsonNode.Parse("[2, 1]")!);
        yield return Case("end of a chain", () => Chain(2000, last: 1), () => Chain(2000, last: 2));
        yield return Case("weight in a cycle", () => Graph(Names, weight: 1), () => Graph(Names, weight: 2));
        yield return Case("end of very many paths", () => Diamonds(leaf: 1), () => Diamonds(leaf: 2));
        yield return Case("beside an added member", () => new Order(5), () => new NotedOrder(6, "note"));
        yield return Case("renamed member", () => new Order(5), () => new RenamedOrder(6));
    }

    private static IEnumerable<TestCaseData> SameData()
    {
        yield return Case("scale", () => 100.00m, () => 100m);
        yield return Case("negative zero", () => 0.0, () => -0.0);
        yield return Case("negative decimal zero", () => 0m, () => -0.00m);
        yield return Case("scale of Decimal32", () => Number<Decimal32>("19.90"), () => Number<Decimal32>("19.9"));
        yield return Case("scale of Decimal64", () => Number<Decimal64>("100.00"), () => Number<Decimal64>("1E+2"));
        yield return Case("zero of Decimal128", () => Number<Decimal128>("0"), () => Number<Decimal128>("-0.00"));
        yield return Case("scale of Decimal128", () => Number<Decimal128>("1E-40"), () => Number<Decimal128>("10E-41"));
        yield return Case("zero of BFloat16", () => BFloat16.Zero, () => BFloat16.NegativeZero);
        yield return Case("not a number", () => double.NaN, () => -double.NaN);
        yield return Case("scale in a key", () => Map(1.0m, 5), () => Map(1.00m, 5));
        yield return Case("scale in a converter", () => new Money(5.0m), () => new Money(5m));
        yield return Case("scale in JSON", () => JsonNode.Parse("[1.50]")!, () => JsonNode.Parse("[ 1.5 ]")!);
        yield return Case("order of a set", () => Names.ToHashSet(), () => Names.Reverse().ToHashSet());
        yield return Case("sharing", () => Enumerable.Repeat(Chain(99, 1), 2).ToArray(),
            () => new[] { Chain(99, 1), Chain(99, 1) });
        yield return Case("cycles in hash tables", () => Graph(Names, 1), () => Graph([.. Names.Reverse()], 1));
        yield return Case("very many paths", () => Diamonds(leaf: 1), () => Diamonds(leaf: 1));
        yield return Case("XML that was read", () => Read(new XElement("a", "x"), xml => xml.FirstNode),
            () => new XElement("a", "x"));
        yield return Case("claim that was read", () => Read(new Claim("role", "x"), claim => claim.Properties),
            () => new Claim("role", "x"));
        yield return Case("exception that was read", () => Read(new FormatException("x"), error => error.Data),
            () => new FormatException("x"));
        yield return Case("view that was read", () => Read(Map(1, 2).AsReadOnly(), map => map.Keys),
            () => Map(1, 2).AsReadOnly());
        yield return Case("part of a buffer", () => new Box<Memory<int>>(new[] { 1, 2 }.AsMemory(1)),
            () => new Box<Memory<int>>(new[] { 2 }));
    }

    /// <summary>The changes that docs/library/serialization.md allows.</summary>
    private static IEnumerable<TestCaseData> ChangedTypes()
    {
        yield return Case("added member", () => new Order(5), () => new NotedOrder(5, "set in the replay"));
        yield return Case("removed member", () => new NotedOrder(5, "note"), () => new SkippingOrder(5));
        yield return Case("renamed member", () => new Order(5), () => new RenamedOrder(5));
        yield return Case("property to field", () => new Order(5), () => new Till(5));
        yield return Case("wider number", () => 5, () => 5.0m);
        yield return Case("number to enum", () => 1, () => Color.Green);
        yield return Case("enum to number", () => Color.Green, () => 1);
        yield return Case("reordered and renamed enum", () => Color.Green, () => Hue.Lime);
        yield return Case("time", () => DateTime.UnixEpoch, () => DateTimeOffset.UnixEpoch);
        yield return Case("longer tuple", () => (1, 2), () => (1, 2, 3));
        yield return Case<List<int>, ImmutableArray<int>>("other list", () => [1, 2], () => [1, 2]);
        yield return Case<byte[], IReadOnlyList<byte>>("bytes to interface", () => [1, 2], () => [1, 2]);
        yield return Case<int[], Collection<int>>("array to wrapper", () => [1, 2], () => [1, 2]);
        yield return Case("set to list", () => Names.ToImmutableHashSet(), () => Names.ToList());
        yield return Case("set to list in a member", () => new Box<ImmutableHashSet<string>>([.. Names]),
            () => new Box<List<string>>([.. Names]));
        yield return Case("stack to list in a dictionary", () => Map(1, new Stack<int>([1, 2])),
            () => Map(1, new List<int> { 1, 2 }));
        yield return Case("other dictionary", () => Names.ToImmutableDictionary(name => name, _ => 1),
            () => new OrderedDictionary<string, int>(Names.ToDictionary(name => name, _ => 1)));
        yield return Case("new comparer", () => Names.ToHashSet(),
            () => Names.ToHashSet(StringComparer.OrdinalIgnoreCase));
        yield return Case<Credit, Payment>("abstract base", () => new Credit(5), () => new Transfer(5));
        yield return Case<Entry, Payment>("renamed class", () => new Credit(5), () => new Transfer(5));
        yield return Case("added converter", () => new PlainMoney(5), () => new Money(5));
        yield return Case("migration in a callback", () => new Order(-5), () => new ClampedOrder { Total = -5 });
    }

    [TestCaseSource(nameof(OtherData))]
    public void OtherData_IsRefused(Func<IStateMachine<long>> old, Func<IStateMachine<long>> build) =>
        Assert.That(TryDeploy(old, build), Does.Contain(Rewrites));

    [TestCaseSource(nameof(SameData))]
    public void TheSameData_PassesByItsSummaryAlone(Func<IStateMachine<long>> old, Func<IStateMachine<long>> build) =>
        Assert.That(TryDeploy(old, build, keepsState: false), Is.Null);

    [TestCaseSource(nameof(ChangedTypes))]
    public void AChangeOfTypes_Passes(Func<IStateMachine<long>> old, Func<IStateMachine<long>> build) =>
        Assert.That(TryDeploy(old, build), Is.Null);

    [Test]
    public void TheJsonDigest_NeitherHidesAnOrder_NorRefusesEqualNumbers()
    {
        Assert.That(TryDeploy(Old<decimal[]>([1.0m, 2]), New<decimal[]>([2, 1.0m])), Does.Contain(Rewrites));
        Assert.That(TryDeploy(Old<decimal[]>([1.0m, 2]), New<decimal[]>([1, 2.0m])), Is.Null);

        // The nodes that load a snapshot would differ from those that replay.
        Assert.That(TryDeploy(Old(new Order(5)), New(new NotedOrder(5, "note"))), Does.Contain(Rewrites));
        Assert.That(TryDeploy(Old(new Order(5)), New(new NotedOrder(5, null))), Is.Null);

        static Func<IBuild> Old<T>(T state) => () => new Build<First, T>(() => state) { HasJsonDigest = true };

        static Func<IBuild> New<T>(T state) => () => new Build<Second, T>(() => state) { HasJsonDigest = true };
    }

    [Test]
    public void TheProgramsOwnDigest_DecidesAlone([Values(5, 6)] int total)
    {
        string? failure = TryDeploy(
            () => new Build<First, NotedOrder>(() => new(5, "local")) { OwnDigest = order => [(byte)order.Total] },
            () => new Build<Second, NotedOrder>(() => new(total, "")) { OwnDigest = order => [1, (byte)order.Total] });
        Assert.That(failure, total == 5 ? Is.Null : Does.Contain(Rewrites));
    }

    [Test]
    public void WithASchema_AnAddedMemberPasses_ButHidesNoOtherData([Values(5, 6)] int total)
    {
        string? failure = TryDeploy(
            () => new Build<First, Order>(() => new(5), new Schema()),
            () => new Build<Second, NotedOrder>(() => new(total, "note"), new Schema()));
        Assert.That(failure, total == 5 ? Is.Null : Does.Contain(Rewrites));
    }

    [Test]
    public void WithASchema_TheOrderOfAListCounts_ButNeitherThatOfASetNorAScale()
    {
        Assert.That(Try<List<decimal>>([1, 2], [2, 1]), Does.Contain(Rewrites));
        Assert.That(Try<HashSet<decimal>>([1, 2], [2.0m, 1]), Is.Null);

        static string? Try<T>(T old, T now) => TryDeploy(
            () => new Build<First, T>(() => old, new Schema()), () => new Build<Second, T>(() => now, new Schema()));
    }

    [Test]
    public void InATimer_NumbersCountByValue([Values(1, 2)] int amount)
    {
        string? failure = TryDeploy(
            () => new Build<First, int>(() => 0) { Timer = 1.00m },
            () => new Build<Second, int>(() => 0) { Timer = amount });
        Assert.That(failure, amount == 1 ? Is.Null : Does.Contain(Rewrites));
    }

    [Test]
    [LongInGate]
    public void AStateAbove16MiB_IsChecked([Values(5, 6)] int total)
    {
        string[] documents = [.. Enumerable.Range(0, 20).Select(number => $"{number}".PadRight(1024 * 1024))];
        string? failure = TryDeploy(
            () => new Build<First, (string[], Order)>(() => (documents, new(5))),
            () => new Build<Second, (string[], RenamedOrder)>(() => (documents, new(total))));
        Assert.That(failure, total == 5 ? Is.Null : Does.Contain(Rewrites).And.Contain("RenamedOrder.Sum"));
    }

    private static T Number<T>(string text)
        where T : INumber<T> => T.Parse(text, NumberStyles.Float, CultureInfo.InvariantCulture);

    /// <summary>Returns why the new build does not start. If it starts, it must have compared everything.</summary>
    private static string? TryDeploy(
        Func<IStateMachine<long>> old, Func<IStateMachine<long>> build, bool keepsState = true)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => old());
        cluster.ComparesStatesAtEnd = false; // there is one node
        cluster[1].Call(_ => ((IBuild)cluster[1].StateMachine).RunAsync());
        cluster[1].Stop();
        if (!keepsState)
            cluster[1].Disk.Put("/data/raft.laststate", null);

        string? failure = Deploy(cluster, cluster[1], _ => build());
        Assert.That(cluster[1].Messages, Has.None.Contains("replay the log").And.None.Contains("not saved"));
        return failure;
    }

    private static TestCaseData Case<TOld, TNew>(string name, Func<TOld> old, Func<TNew> now) => new TestCaseData(
        new Func<IStateMachine<long>>(() => new Build<First, TOld>(old)),
        new Func<IStateMachine<long>>(() => new Build<Second, TNew>(now))).SetArgDisplayNames(name);

    private static Dictionary<TKey, TValue> Map<TKey, TValue>(TKey key, TValue value)
        where TKey : notnull => new() { [key] = value };

    private static T Read<T>(T value, Func<T, object?> read)
    {
        read(value);
        return value;
    }

    private static Vertex Chain(int length, int last) => Enumerable.Range(0, length)
        .Aggregate(new Vertex("end", last), (next, _) => new Vertex("link", 0) { Next = [next] });

    // There are 2^60 paths to the leaf.
    private static Vertex Diamonds(int leaf) => Enumerable.Range(0, 60)
        .Aggregate(new Vertex("leaf", leaf), (next, _) => new Vertex("fork", 0) { Next = [next, next] });

    // Each vertex has all as its neighbors.
    private static Dictionary<string, Vertex> Graph(string[] names, int weight)
    {
        Dictionary<string, Vertex> all = names.ToDictionary(name => name, name => new Vertex(name, weight));
        foreach (Vertex vertex in all.Values)
            vertex.Next = all.Values.ToImmutableHashSet();

        return all;
    }

    private readonly record struct Id(long Value);

    private sealed record Box<T>(T Content);

    private closed record Entry;

    private sealed record Credit(int Amount) : Entry;

    private sealed record Debit(int Amount) : Entry;

    private union Booking(Credit, Debit);

    private union Amount(int, decimal);

    [JsonDerivedType(typeof(Transfer), "Raft.Core.Tests.Storage.StateMachines.DeployedStateTests+Credit")]
    private abstract record Payment;

    private sealed record Transfer(int Amount) : Payment;

    private sealed record Order(int Total);

    private sealed record NotedOrder(int Total, string? Note);

    private sealed record RenamedOrder([property: JsonPropertyName("Total")] int Sum);

    [JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Skip)]
    private sealed record SkippingOrder(int Total);

    private sealed class ClampedOrder : IJsonOnDeserialized
    {
        public int Total { get; set; }

        public void OnDeserialized() => Total = Math.Max(0, Total);
    }

    private sealed class Till(int total)
    {
        private readonly int _total = total;

        public override string ToString() => $"{_total}";
    }

    private sealed class Phase
    {
        public static readonly Phase Open = new(), Shut = new();
    }

    private sealed class Vertex(string name, int weight)
    {
        public string Name { get; } = name;

        public int Weight { get; } = weight;

        public IEnumerable<Vertex> Next { get; set; } = [];
    }

    private sealed record PlainMoney(decimal Value);

    [JsonConverter(typeof(MoneyConverter))]
    private sealed record Money(decimal Value);

    private sealed class MoneyConverter : JsonConverter<Money>
    {
        public override Money Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            new(reader.GetDecimal());

        public override void Write(Utf8JsonWriter writer, Money value, JsonSerializerOptions options) =>
            writer.WriteNumberValue(value.Value);
    }

    private sealed class Schema : IRaftSerializer
    {
        public void Serialize<T>(Stream destination, T value) => JsonSerializer.Serialize(destination, value);

        public T Deserialize<T>(Stream source) => JsonSerializer.Deserialize<T>(source)!;
    }

    private sealed class Build<TBuild, TState>(Func<TState> create, IRaftSerializer? serializer = null)
        : RaftStateMachine<TState, decimal, long>(
            default!, serializer ?? new JsonRaftSerializer(JsonSerializerOptions.Default)), IBuild
    {
        public bool HasJsonDigest { get; init; }

        public Func<TState, byte[]>? OwnDigest { get; init; }

        public decimal? Timer { get; init; }

        public Task RunAsync() => ProposeAsync(0);

        protected override long Apply(decimal command)
        {
            State = create();
            if (Timer is { } later)
                SetTimer("later", TimeSpan.FromDays(1), later);

            return 0;
        }

        protected override Action<Stream>? CaptureDigest()
        {
            if (State is not null && OwnDigest?.Invoke(State) is { } bytes)
                return digest => digest.Write(bytes);

            return HasJsonDigest ? CaptureJsonDigest() : null;
        }
    }
}
