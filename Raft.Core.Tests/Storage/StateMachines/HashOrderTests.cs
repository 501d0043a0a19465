using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using NUnit.Framework;
using Raft.Core.Tests.Storage.Serialization;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Serialization;
using Names = System.Collections.Immutable.ImmutableHashSet<string>;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>
/// The hash tables of an initial state, a loaded state and a command have one order in all processes. The hash codes of
/// .NET change with each run of these tests, so only the library can produce the orders that are written down here.
/// </summary>
internal sealed class HashOrderTests
{
    private const string OrderOfLetters = "idjkblhfeacg";

    private static readonly string[] Letters = [.. "abcdefghijkl".Select(letter => $"{letter}")];

    private static IEnumerable<TestCaseData> Tables =>
    [
        Table("set", () => Letters.ToImmutableHashSet(), OrderOfLetters),
        Table("dictionary", () => Letters.ToImmutableDictionary(key => key), OrderOfLetters, all => all.Keys),
        Table("ordinal", () => Letters.ToImmutableHashSet(StringComparer.Ordinal), OrderOfLetters),
        Table("builder", () => Letters.ToImmutableHashSet().ToBuilder(), OrderOfLetters),
        Table("interface", () => (IReadOnlySet<string>)Letters.ToImmutableHashSet(), OrderOfLetters),
        Table("object", () => (object)Letters.ToImmutableHashSet(), OrderOfLetters, set => (Names)set),
        Table("in a list", () => new List<Names> { Letters.ToImmutableHashSet() }, OrderOfLetters, all => all[0]),
        Table("in an array", () => ImmutableArray.Create(Letters.ToImmutableHashSet()), OrderOfLetters, all => all[0]),
        Table("in a tuple", () => (1, Letters.ToImmutableHashSet()), OrderOfLetters, pair => pair.Item2),
        Table("in a table", () => ImmutableDictionary<string, Box<Names>>.Empty.Add("a", new([.. Letters])),
            OrderOfLetters, all => all["a"].Content),
        Table("any case", () => Letters.ToImmutableHashSet(StringComparer.OrdinalIgnoreCase), "ejfckbgadlhi"),
        Table("tuples", () => Letters.Select(key => (key, 1)).ToImmutableHashSet(), "bdkealghicfj",
            set => set.Select(key => key.key)),
        Table("records", () => Letters.Select(key => new Seat(key, 1)).ToImmutableHashSet(), "bcfhikajdleg", Rows),
        Table("derived records", () => Letters.Select(Place (key) => new Seat(key, 1)).ToImmutableHashSet(),
            "bcfhikajdleg", set => Rows(set.Cast<Seat>())),
        Table("frozen", () => Letters.Select(key => new Seat(key, 1)).ToFrozenSet(), "fagiljkcbdhe", Rows),
        Table("concurrent", () => new ConcurrentDictionary<Seat, int>(
            1, Letters.Select(key => KeyValuePair.Create(new Seat(key, 1), 0)), null),
            "akbchgeifdjl", all => Rows(all.Keys)),
    ];

    [TestCaseSource(nameof(Tables))]
    public void AnInitialAndALoadedTable_HaveOneOrder(Func<(string Initial, string Loaded)> orders, string expected) =>
        Assert.That(orders(), Is.EqualTo((expected, expected)));

    [Test]
    public void ATableThatWasEmptyAtFirst_HasThatOrderOnAllNodes([Values] bool hasCustomSerializer)
    {
        using SimulatedNodes<string> cluster = SimulatedNodes.Start(3, _ => NewQueue(hasCustomSerializer));
        foreach (string letter in Letters[..6])
            Run(cluster[1], letter);

        cluster[2].Read(() => 0);
        cluster[2].Call(node => node.TakeSnapshotAsync());
        cluster[2].Stop();
        cluster[2].Start();
        foreach (string letter in Letters[6..])
            Run(cluster[2], letter);

        string claimed = string.Concat(Letters.Select((_, i) => Run(cluster[1 + (i % 3)], "claim")));
        Assert.That(claimed, Is.EqualTo(OrderOfLetters));
    }

    [Test]
    public void KeysWithTheSameHashCode_KeepTheirOrderInASnapshot()
    {
        Dictionary<int, string> seen = [];
        string second = Enumerable.Range(0, int.MaxValue).Select(number => $"{number}")
            .First(key => !seen.TryAdd((int)StableStringHash.Ordinal(key), key));
        string first = seen[(int)StableStringHash.Ordinal(second)];
        foreach (string[] keys in new string[][] { [first, second], [second, first] })
        {
            TypedMachine<Names, int, int> saved = Started<Names>([]);
            saved.Current = saved.Current.Add(keys[0]).Add(keys[1]);
            Assert.That(Loaded<Names>(saved.Save(), []).ToArray(), Is.EqualTo(keys));
        }
    }

    [Test]
    public void ATableInACommand_HasThatOrder()
    {
        using SimulatedNodes<string> cluster = SimulatedNodes.Start(
            1, _ => new TypedMachine<int, Box<Names>, string>(0, (_, command) => string.Concat(command.Content)));
        var machine = (TypedMachine<int, Box<Names>, string>)cluster[1].StateMachine;
        Assert.That(cluster[1].Call(_ => machine.ProposeAsync(new([.. Letters]))), Is.EqualTo(OrderOfLetters));
    }

    [Test]
    public void AnAddedMemberAndARebuiltCache_HaveThatOrder()
    {
        Tagged loaded = Loaded(Started(new Earlier.Tagged { Content = 1 }).Save(), new Tagged());
        Assert.That(string.Concat(loaded.Added), Is.EqualTo(OrderOfLetters));
        Assert.That(string.Concat(loaded.Cache), Is.EqualTo(OrderOfLetters));

        // The added member still has its initial value, so the earlier build may drop it.
        Assert.That(Loaded(Started(loaded).Save(), new Earlier.Tagged()).Content, Is.EqualTo(1));
    }

    [Test]
    public void TheStoredForm_NamesOnlyTheProgramsComparers()
    {
        (Names, Names, Names) tables = ([], [], ImmutableHashSet.Create(StringComparer.OrdinalIgnoreCase, "a"));
        var machine = Started(tables);
        Assert.That(machine.Current.Item3.KeyComparer, Is.InstanceOf<StableComparer>());
        Assert.That(Text(Images.Write(machine.Current, tables.GetType())),
            Is.EqualTo(Text(Images.Write(tables, tables.GetType()))));

        // A program may pass the comparer on to another collection.
        HashSet<string> derived = new(machine.Current.Item3, machine.Current.Item3.KeyComparer);
        Assert.That(Images.Restore(derived).Comparer, Is.SameAs(StringComparer.OrdinalIgnoreCase));

        static string Text(MemoryStream image) => Encoding.UTF8.GetString(image.ToArray());
    }

    [TestCase("äöü", "ÄÖÜ")]
    [TestCase("привет", "ПРИВЕТ")]
    [TestCase("µ", "Μ")]
    [TestCase("ς", "σ")]
    [TestCase("\U00010428", "\U00010400")]
    [TestCase("ı", "I")]
    [TestCase("a\U0001F600", "A\U0001F600")]
    public void ASubstitute_FindsTheKeysThatItsOriginalFinds(string key, string other)
    {
        StringComparer[] comparers = [StringComparer.OrdinalIgnoreCase, StringComparer.InvariantCultureIgnoreCase];
        foreach (StringComparer comparer in comparers)
        {
            Names set = Started(ImmutableHashSet.Create(comparer, key)).Current;
            Assert.That(set.KeyComparer, Is.InstanceOf<StableComparer>());
            Assert.That(set.TryGetValue(other, out _), Is.EqualTo(comparer.Equals(key, other)));
        }
    }

    [Test]
    public void AKeyWithItsOwnEquality_IsStillFound()
    {
        ImmutableHashSet<(AnyCase, int)> set = Started(ImmutableHashSet.Create((new AnyCase("a"), 1))).Current;
        Assert.That(set.TryGetValue((new AnyCase("A"), 1), out _));
    }

    [Test]
    public void ATableOfNumbers_KeepsItsOrderAndItsComparer()
    {
        ImmutableHashSet<int> numbers = [3, 1, 2];
        Assert.That(Started(numbers).Current, Is.SameAs(numbers));
    }

    [Test]
    public void TheInitialState_KeepsItsMutableObjects_AndLeavesSharedOnesAlone()
    {
        Box<Names> shared = new([.. Letters]);
        Office office = new() { First = shared, Second = shared, Ranks = { [shared] = 1 } };
        Assert.That(Started(office).Current, Is.SameAs(office));
        Assert.That(string.Concat(office.First.Content), Is.EqualTo(OrderOfLetters));
        Assert.That(office.Second, Is.SameAs(office.First));
        Assert.That(office.Ranks[office.First], Is.EqualTo(1));
        Assert.That(shared.Content.KeyComparer, Is.SameAs(EqualityComparer<string>.Default));
    }

    [Test]
    public void AConstant_KeepsItsIdentity_UnlessItIsTheInitialState()
    {
        TypedMachine<Box<Role>, int, int> machine = Started(new Box<Role>(Role.Admin));
        Assert.That(machine.Current.Content, Is.SameAs(Role.Admin));
        Assert.That(Loaded(machine.Save(), new Box<Role>(null!)).Content, Is.SameAs(Role.Admin));
        Assert.That(string.Concat(Started(Role.Admin).Current.Rights), Is.EqualTo(OrderOfLetters));

        // Another process has stored the constant's content in another order.
        string stored = Encoding.UTF8.GetString(machine.Save());
        byte[] swapped = Encoding.UTF8.GetBytes(stored.Replace("\"a\"", "\"_\"").Replace("\"b\"", "\"a\"")
            .Replace("\"_\"", "\"b\""));
        Assert.That(Loaded(swapped, new Box<Role>(null!)).Content, Is.SameAs(Role.Admin));
    }

    [Test]
    public void RecordsWithEmptyTables_StayEqual()
    {
        TypedMachine<Box<Names>, int, int> machine = Started(new Box<Names>([]));
        Assert.That(Loaded(machine.Save(), new Box<Names>([])) == machine.Current);
    }

    [Test]
    public void ALongChain_DoesNotOverflowTheStack()
    {
        Chain chain = Enumerable.Range(0, 20_000).Aggregate(new Chain([], null), (next, _) => new Chain([], next));
        for (Chain? link = Started(chain).Current; link is not null; link = link.Next)
            Assert.That(link.Names.KeyComparer is StableComparer);
    }

    [Test]
    public void ASerializerThatStoresComparers_GetsTheProgramsOwn()
    {
        Names initial = ImmutableHashSet.Create<string>(StringComparer.OrdinalIgnoreCase);
        TypedMachine<Names, int, int> machine = Started(initial, new ComparerSerializer());
        Assert.That(machine.Current.KeyComparer, Is.SameAs(StringComparer.OrdinalIgnoreCase));
    }

    [Test]
    public void ASerializer_GetsTheProgramsOwnComparer_AlsoInATableThatWasLoaded()
    {
        TypedMachine<Names, int, int> machine = Started<Names>([.. Letters], new ComparerSerializer());
        Names anyCase = ImmutableHashSet.Create<string>(StringComparer.OrdinalIgnoreCase);

        ((IStateMachine<int>)machine).Restore(new MemoryStream(Started(anyCase, new ComparerSerializer()).Save()));

        Assert.That(machine.Current.KeyComparer, Is.SameAs(StringComparer.OrdinalIgnoreCase));
    }

    [Test]
    public void AnOrdinalTable_HasOneOrder_AlsoBehindASerializer() => Assert.That(
        string.Concat(Started(Letters.ToImmutableHashSet(StringComparer.Ordinal), new PlainJson()).Current),
        Is.EqualTo(OrderOfLetters));

    [Test]
    public void AConverter_GetsTheProgramsOwnComparer_AndItsOtherTablesHaveOneOrder()
    {
        Converted initial = new(Letters.ToImmutableHashSet(StringComparer.OrdinalIgnoreCase), [.. Letters]);

        Converted loaded = Loaded(Started(initial).Save(), initial);

        Assert.That(loaded.AnyCase.KeyComparer, Is.SameAs(StringComparer.OrdinalIgnoreCase));
        Assert.That(string.Concat(loaded.Exact), Is.EqualTo(OrderOfLetters));
        Assert.That(Started(new Converted([], [])).Current.Exact.KeyComparer, Is.InstanceOf<StableComparer>());
    }

    [Test]
    public void AnObjectThatItsConverterLooksUp_KeepsItsIdentity()
    {
        Plan gold = Plan.ByName["gold"];
        TypedMachine<(Plan, Plan), int, int> machine = Started((gold, gold));
        (Plan, Plan) loaded = Loaded(machine.Save(), (gold, gold));

        Assert.That(new[] { machine.Current.Item1, machine.Current.Item2, loaded.Item1 }, Is.All.SameAs(gold));
    }

    [Test]
    public void ASubstitute_LooksUpSpans()
    {
        Names names = Started(Letters.ToImmutableHashSet(StringComparer.OrdinalIgnoreCase)).Current;

        var spans = new HashSet<string>(names, names.KeyComparer).GetAlternateLookup<ReadOnlySpan<char>>();

        Assert.That((spans.Contains("A"), spans.Contains("z")), Is.EqualTo((true, false)));
    }

    private static TypedMachine<Names, string, string> NewQueue(bool hasCustomSerializer) => new([], (self, command) =>
    {
        string job = command == "claim" ? self.Current.First() : command;
        self.Current = command == "claim" ? self.Current.Remove(job) : self.Current.Add(job);
        return job;
    }, hasCustomSerializer ? new PlainJson() : null);

    private static string Run(SimulatedRaftNode<string> node, string command) =>
        node.Call(_ => ((TypedMachine<Names, string, string>)node.StateMachine).ProposeAsync(command));

    private static TypedMachine<T, int, int> Started<T>(T initial, IRaftSerializer? serializer = null)
    {
        TypedMachine<T, int, int> machine = new(initial, (_, _) => 0, serializer);
        ((INodeBound<int>)machine).Reset();
        return machine;
    }

    private static T Loaded<T>(byte[] snapshot, T initial)
    {
        TypedMachine<T, int, int> machine = Started(initial);
        ((IStateMachine<int>)machine).Restore(new MemoryStream(snapshot));
        return machine.Current;
    }

    private static IEnumerable<string> Rows(IEnumerable<Seat> seats) => seats.Select(seat => seat.Row);

    private static TestCaseData Table<T>(
        string name, Func<T> create, string expected, Func<T, IEnumerable<string>>? keysOf = null)
    {
        keysOf ??= table => (IEnumerable<string>)table!;
        return new TestCaseData((Func<(string, string)>)Orders, expected).SetArgDisplayNames(name);

        (string, string) Orders()
        {
            TypedMachine<Box<T>, int, int> machine = Started(new Box<T>(create()));
            Box<T> loaded = Loaded(machine.Save(), new Box<T>(create()));
            return (string.Concat(keysOf(machine.Current.Content)), string.Concat(keysOf(loaded.Content)));
        }
    }

    /// <summary>A custom serializer, which knows nothing of comparers.</summary>
    internal sealed class PlainJson : IRaftSerializer
    {
        public void Serialize<T>(Stream destination, T value) => JsonSerializer.Serialize(destination, value);

        public T Deserialize<T>(Stream source) => JsonSerializer.Deserialize<T>(source)!;
    }

    internal sealed record AnyCase(string Text)
    {
        public bool Equals(AnyCase? other) => StringComparer.OrdinalIgnoreCase.Equals(Text, other?.Text);

        public override int GetHashCode() => StringComparer.OrdinalIgnoreCase.GetHashCode(Text);
    }

    private sealed record Box<T>(T Content);

    private abstract record Place;

    private sealed record Seat(string Row, int Number) : Place;

    private sealed record Chain(Names Names, Chain? Next);

    private sealed record Role(Names Rights)
    {
        public static readonly Role Admin = new([.. Letters]);
    }

    private sealed class Office
    {
        public required Box<Names> First { get; set; }

        public required Box<Names> Second { get; set; }

        public Dictionary<Box<Names>, int> Ranks { get; } = [];
    }

    private static class Earlier
    {
        public sealed class Tagged
        {
            public int Content { get; init; }
        }
    }

    private sealed class Tagged : IJsonOnDeserialized
    {
        public int Content { get; init; }

        public Names Added { get; init; } = [.. Letters];

        [JsonIgnore]
        public Names Cache { get; private set; } = [];

        void IJsonOnDeserialized.OnDeserialized() => Cache = [.. Letters];
    }

    private sealed record Converted(
        [property: JsonConverter(typeof(NamesConverter))] Names AnyCase,
        [property: JsonConverter(typeof(NamesConverter))] Names Exact);

    private sealed class NamesConverter : JsonConverter<Names>
    {
        public override Names Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
        {
            string[] words = reader.GetString()!.Split(' ');
            return words[1..].ToImmutableHashSet(bool.Parse(words[0]) ? StringComparer.OrdinalIgnoreCase : null);
        }

        public override void Write(Utf8JsonWriter writer, Names value, JsonSerializerOptions options)
        {
            bool ignoresCase = ReferenceEquals(value.KeyComparer, StringComparer.OrdinalIgnoreCase);
            writer.WriteStringValue(string.Join(' ', value.Prepend($"{ignoresCase}")));
        }
    }

    [JsonConverter(typeof(PlanConverter))]
    private sealed record Plan(string Name, Names Features)
    {
        public static readonly Dictionary<string, Plan> ByName = new() { ["gold"] = new("gold", [.. Letters]) };
    }

    private sealed class PlanConverter : JsonConverter<Plan>
    {
        public override Plan Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            Plan.ByName[reader.GetString()!];

        public override void Write(Utf8JsonWriter writer, Plan value, JsonSerializerOptions options) =>
            writer.WriteStringValue(value.Name);
    }

    private sealed class ComparerSerializer : IRaftSerializer
    {
        public void Serialize<T>(Stream destination, T value) => destination.WriteByte(
            value is Names names && ReferenceEquals(names.KeyComparer, StringComparer.OrdinalIgnoreCase)
                ? (byte)1 : (byte)0);

        public T Deserialize<T>(Stream source) => (T)(object)ImmutableHashSet.Create<string>(
            source.ReadByte() == 1 ? StringComparer.OrdinalIgnoreCase : null);
    }
}
