using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.FSharp.Collections;
using NUnit.Framework;
using Raft.Storage.Serialization;
using Raft.Storage.StateMachines;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>The ordinary changes between two builds, in snapshots and in commands.</summary>
[SuppressMessage("Design", "CA1069", Justification = "An alias that is declared first is under test.")]
[SuppressMessage("Performance", "CA1859", Justification = "The declared types are under test.")]
public sealed class ChangeTests
{
    private static readonly JsonSerializerOptions Shown =
        new() { IncludeFields = true, NumberHandling = JsonNumberHandling.AllowNamedFloatingPointLiterals };

    private static readonly ConcurrentDictionary<Type, ImageFormat> Readers = new();

    private static IEnumerable<TestCaseData> Changes()
    {
        List<int> shared = [1];
        Old.Line line = new(1);
        ImmutableArray<int> array = [1];
        return
        [
            Keeps<int, long?>("a wider number", 5, "5"),
            Keeps<long?, byte>("a narrower number", 5, "5"),
            Keeps<decimal, double>("decimal to double", 1.50m, "1.5"),
            Keeps<decimal, int>("decimal to int", 2.00m, "2"),
            Keeps<double, decimal>("double to decimal", 1e-7, "0.0000001"),
            Keeps<double, long>("double to long", 1e18, "1000000000000000000"),
            Keeps<float, double>("an infinite float", float.PositiveInfinity, "Infinity"),
            Refuses<Empty, Progress>("an empty record becomes a union", new(), "no case of the union"),
            Refuses<Renamed, Progress>("a record of zeros becomes a union", new(0), "no case of the union"),
            Keeps<object, long>("object to number", 5, "5"),
            Keeps<int, DayOfWeek>("number to enum", 5, "5"),
            Keeps<DayOfWeek[], long[]>("enum to number", [DayOfWeek.Friday, (DayOfWeek)(-9)], "[5,-9]"),
            Keeps<Old.Rights?, byte>("flags to number", Old.Rights.All, "3"),
            Refuses<(Old.Rights, Access), (int, int)>(
                "a name with two numbers", (Old.Rights.Read, Access.Read), "[JsonConverter]"),
            Refuses<Old.Rights, DayOfWeek>("a renamed enum member", Old.Rights.Read, "[JsonStringEnumMemberName]"),
            Keeps<Dictionary<int, int>, Dictionary<string, int>>("keys to strings", new() { [1] = 2 }, "{1:2}"),
            Keeps<Dictionary<string, int>, Dictionary<long, int>>("keys to numbers", new() { ["1"] = 2 }, "{1:2}"),
            Refuses<Dictionary<string, int>, Dictionary<int, int>>("a padded key", new() { ["01"] = 2 }, "Item"),
            Keeps<DateTime, DateTimeOffset>("a time that was never set", default, "0001-01-01T00:00:00+00:00"),
            Keeps<DateTimeOffset, DateTime>("a time in UTC", DateTimeOffset.UnixEpoch, "1970-01-01T00:00:00Z"),
            Keeps<DateTime, DateOnly>("midnight to date", new(2020, 1, 2), "2020-01-02"),
            Refuses<DateTime, DateOnly>("a lost time of day", new(2020, 1, 2, 3, 0, 0), "Item"),
            Refuses<DateTime, DateTimeOffset>("a time without a zone", new(2020, 1, 2), "Item"),
            Refuses<DateTimeOffset, DateTime>("a lost offset", new(2020, 1, 2, 0, 0, 0, new(1, 0, 0)), "Item"),
            Keeps<DayOfWeek, string>("enum to string", DayOfWeek.Friday, "Friday"),
            Keeps<string, DayOfWeek>("string to enum", "Friday", "5"),
            Keeps<char, string>("char to string", 'a', "a"),
            Keeps<string, Uri>("string to Uri", "http://a/b", "http://a/b"),
            Keeps<Uri, string>("Uri to string", new("http://a/b"), "http://a/b"),
            Keeps<string, IPAddress?>("null to another class", null!, "null"),
            Keeps<Old.Rights, New.Rights>("a new flag in All", Old.Rights.All, "3"),
            Keeps<New.Rights, Old.Rights>("a new flag rolled back", New.Rights.Read | New.Rights.Write, "3"),
            Refuses<New.Rights, Old.Rights>("a removed flag", New.Rights.All, "Delete"),
            Refuses<decimal, int>("a lost fraction", 2.5m, "Item"),
            Refuses<long, DayOfWeek>("a number too large for its enum", long.MaxValue, "Item"),
            Keeps<byte[], List<byte>>("bytes to list", [1, 2], "[1,2]"),
            Keeps<byte[], ReadOnlyMemory<byte>>("bytes to memory", [1, 2], "AQI="),
            Keeps<ReadOnlyMemory<byte>, byte[]>("memory to bytes", new byte[] { 0, 1, 2 }.AsMemory(1), "AQI="),
            Keeps<ImmutableArray<byte>, byte[]>("immutable bytes", [1, 2], "AQI="),
            Keeps<ImmutableArray<string>, List<string>>("a default ImmutableArray", default, "[]"),
            Keeps<ImmutableArray<int[]>, List<int[]>>("no nested sequences", [], "[]"),
            Keeps<List<int[]>, ImmutableArray<int[]>>("one nested sequence", [[1]], "[[1]]"),
            Keeps<List<int[]>, ImmutableArray<int[]>>("one empty nested sequence", [[]], "[[]]"),
            Keeps<List<string?>, ImmutableArray<string?>>("one null element", [null], "[null]"),
            Keeps<List<ImmutableArray<int>>, List<int[]>>("a changed inner sequence", [[1, 2]], "[[1,2]]"),
            Keeps<HashSet<string>, string[]>("a dropped comparer", new(StringComparer.Ordinal) { "a" }, "[a]"),
            Keeps<IReadOnlyList<Old.Line>, IReadOnlyList<Renamed>>("a renamed element", [line], "[{Count:1}]"),
            Keeps<IReadOnlyList<Pet>, List<Pet>>("a covariant array", new Beagle[] { new() }, "[{Kind:Beagle}]"),
            Keeps<(List<int>, List<int>), (long[], List<int>)>("sharing", (shared, shared), "{Item1:[1],Item2:[1]}"),
            Keeps<ImmutableArray<int>[], List<int>[]>("a shared ImmutableArray", [array, array], "[[1],[1]]"),
            Keeps<Old.Line[], Small[]>("class to struct", [line, line], "[{Count:1},{Count:1}]"),
            Keeps<Small, Renamed>("struct to class", new(1), "{Count:1}"),
            Keeps<Old.Line, Wrapped>("a property gets a field", line, "{Count:1}"),
            Keeps<Wrapped, Old.Line>("a field becomes a property", new(1), "{Count:1}"),
            Keeps<Old.Line, Optional>("an added parameter", line, "{Count:1,Limit:9}"),
            Keeps<New.Line, Old.Line>("members that were never set", new(1), "{Count:1}"),
            Keeps<New.Line[], Old.Line[]>("shared initial values", [new(1), new(2)], "[{Count:1},{Count:2}]"),
            Keeps<New.Line, Lenient>("a type that opts out", new(1) { Coupon = "a" }, "{Count:1}"),
            Refuses<New.Line, Old.Line>("a set string", new(1) { Coupon = "" }, "Coupon"),
            Refuses<New.Line, Old.Line>("a nullable set to zero", new(1) { Discount = 0 }, "Discount"),
            Refuses<New.Line, Old.Line>("a cleared switch", new(1) { Notifies = false }, "Notifies"),
            Refuses<New.Line, Old.Line>("a filled list", new(1) { Tags = { "a" } }, "Tags"),
            Refuses<New.Line[], Old.Line[]>("one set member of many", [new(1), new(1, 8), new(1)], "Limit"),
            Keeps<Old.Fee, New.Fee>("a changed constant", Old.Fee.Usual, "{Amount:5,IsKnown:false}"),
            Keeps<Old.Fee, New.Fee>("a renamed constant", Old.Fee.Free, "{Amount:0,IsKnown:true}"),
            Keeps<Old.Plan, New.Plan>("a changed nested constant", Old.Plan.Basic, "{Fee:{Amount:5,IsKnown:false}}"),
            Keeps<Checked.Line, Old.Line>("optional parameters that were never set", new(1), "{Count:1}"),
            Refuses<Checked.Line, Old.Line>("a cleared optional parameter", new(1, notifies: false), "Notifies"),
            Keeps<Configured.Line, Old.Line>("an initializer with a mutable static", new(1), "{Count:1}"),
            Refuses<Configured.Line, Old.Line>("a switch beside it", new(1) { Notifies = false }, "Notifies"),
            Keeps<Old.Line, Entity.Line>("a member that the public constructor sets", line, "{Count:1,Limit:9}"),
            Keeps<Entity.Line, Old.Line>("such a member rolled back", new(1), "{Count:1}"),
            Refuses<Entity.Line, Old.Line>("such a member set to zero", new(1) { Limit = 0 }, "Limit"),
            Keeps<Old.Tier, New.Tier>("a redefined alias that is declared first", Old.Tier.Basic, "1"),
            Keeps<New.Tier, Old.Tier>("an alias that is declared last", New.Tier.Gold, "2"),
            Keeps<Old.Tier, Shifted.Tier>("a shifted alias", Old.Tier.Basic, "2"),
            Keeps<Old.Order, New.Order>("a named property gets a field", new("a"), "{order_id:a}"),
            Keeps<New.Order, Old.Order>("a named property loses its field", new("a"), "{order_id:a}"),
            Keeps<Old.Price, New.Price>("a converted property gets a field", new(5), "{Cents:500}"),
            Keeps<New.Price, New.Price>("a field behind a converted property", new(5), "{Cents:500}"),
            Keeps<(int, int), (int, int, int)>("a longer tuple", (1, 2), "{Item1:1,Item2:2,Item3:0}"),
            Keeps<(int, int, int), (int, int)>("a longer tuple rolled back", (1, 2, 0), "{Item1:1,Item2:2}"),
            Refuses<(int, int, int), (int, int)>("a lost part of a tuple", (1, 2, 3), "Item3"),
            Keeps<Deposit, Command>("a class gets an abstract base", new(1, "a"), "{Kind:Deposit}"),
            Refuses<Close, Command>("a base with two classes that fit", new("a"), "abstract"),
        ];
    }

    [TestCaseSource(nameof(Changes))]
    public void AChange(Action check) => check();

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AnySequence_ReadsIntoAnyOther([Values(0, 1, 2, 60)] int count)
    {
        foreach ((Type from, object value) in SequencesOf([.. Enumerable.Range(0, count)]))
            AssertReadByAll(from, value, SequencesOf<long>([]));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AnyDictionary_ReadsIntoAnyOther([Values(1, 2, 6)] int count)
    {
        Dictionary<int, int> map = Enumerable.Range(0, count).ToDictionary(key => key);
        map.Remove(0);
        foreach ((Type from, object value) in DictionariesOf(map))
            AssertReadByAll(from, value, DictionariesOf<long>([]));
    }

    [Test]
    public void AMovedClass_IsFoundUnlessItsWriterHadTwoOfThatName()
    {
        Assert.That(ReadMoved<Pet>(new Beagle(), "ChangeTests+Beagle", "Animals.Beagle"), Is.TypeOf<Beagle>());
        Assert.That(ReadMoved<object>(new List<Beagle>(), "ChangeTests+Beagle", "Animals.Beagle"),
            Is.TypeOf<List<Beagle>>());
        Assert.That(() => ReadMoved<Pet>(new New.Cat(), "New+Cat", "New+Beagle"),
            Throws.TypeOf<SerializationException>());

        static object? ReadMoved<T>(T value, string name, string stored) => Images.Of(typeof(T)).Read(
            Encoding.UTF8.GetBytes(Encoding.UTF8.GetString(Images.Of(typeof(T)).ToBytes(value)).Replace(name, stored)));
    }

    [Test]
    public void ARenamedComparer_IsTakenFromTheInitializer_WithAWarning()
    {
        using LogLines log = new();
        ImageFormat format = Images.Of(typeof(Tags), log: log);
        string image = Encoding.UTF8.GetString(format.ToBytes(new Tags { Names = { "a" } }));
        Tags read = (Tags)format.Read(Encoding.UTF8.GetBytes(image.Replace(nameof(ByLength), "BySize")))!;
        Assert.That(read.Names.Remove("b"), Is.True);
        Assert.That(log.Lines, Has.One.Contains("BySize"));
    }

    [Test]
    public void ARenamedClass_MayAddMembersThatWereNeverSet()
    {
        Assert.That(Reread(null), Is.EqualTo((new Renamed(1), (Small?)null)));
        Assert.That(() => Reread(new(2, ["a"])),
            Throws.TypeOf<SerializationException>().With.Message.Contains("Labels"));

        static object? Reread(Labeled? other) => Images.Of(typeof((Renamed, Small?))).Read(
            Encoding.UTF8.GetBytes(Encoding.UTF8.GetString(Images.Of(typeof((Position, Labeled)))
                .ToBytes((new Position(1), other))).Replace(nameof(Position), "Unknown")));
    }

    [Test]
    public void ACollection_GetsTheKindOfItsInitializer()
    {
        New.Board read = Images.Reread<Old.Board, New.Board>(new() { Names = { "a" }, Jobs = { new(1), new(2) } });
        read.Days.Add(3);
        read.Hours.Add(3);
        Assert.That(read.Names.Add("A"), Is.False);
        Assert.That(read.Jobs.Select(job => job.Count), Is.EqualTo((int[])[2, 1]));
        Assert.That(read.Days.Concat(read.Hours), Is.EqualTo((int[])[3, 1, 2, 3]));
    }

    [Test]
    public void ACollectionOfAnotherKindThanItsInitializer_StaysSo([Values] bool isState)
    {
        using LogLines log = new();
        ImageFormat format = Images.Of(typeof(New.Board), isState ? ImagePurpose.State : ImagePurpose.Value, log: log);
        New.Board read = (New.Board)format.Read(format.ToBytes(new New.Board { Names = ["a"], Days = new int[1] }))!;
        Assert.That(read.Names.Add("A"), Is.True);
        Assert.That(read.Days, Is.TypeOf<int[]>());
        Assert.That(log.Lines, Is.Empty);
    }

    [Test]
    public void DataOfRelease050_KeepsADefaultComparerThatWorks_WithAWarning()
    {
        using LogLines log = new();
        New.Board read = (New.Board)Images.Of(typeof(New.Board), log: log)
            .Read("""[{"Names":["a"],"Jobs":[{"Count":1}],"Days":[],"Hours":[]}]"""u8)!;
        Assert.That(read.Names.Add("A") && read.Jobs.Add(new(2)), Is.True);
        Assert.That(log.Lines, Has.One.Items.And.One.Contains("Board.Names"));
    }

    [Test]
    public void AConstantThatGainsAMember_KeepsItsIdentity_WithAWarningIfThatHoldsData()
    {
        using LogLines log = new();
        object? read = Images.Of(typeof(New.Rate[]), log: log)
            .Read(Images.Write(new[] { Old.Rate.Usual, Old.Rate.Free }, typeof(Old.Rate[])));
        Assert.That(((New.Rate[])read!)[0], Is.SameAs(New.Rate.Usual));
        Assert.That(log.Lines, Has.One.Items.And.One.Contains("Usual"));
    }

    [TestCase("""{"Count":1,"Kind":"computed","Unset":0}""", 0)]
    [TestCase("""{"Count":1,"Amount":5}""", 1)]
    public void AValueOfRelease040_OpensWithAWarningIfItLosesData(string stored, int warnings)
    {
        using LogLines log = new();
        JsonRaftSerializer json = new(JsonSerializerOptions.Default);
        byte[] bytes = Encoding.UTF8.GetBytes(stored), entry = [TypedEntry.PlainCommand, .. bytes];
        Assert.That(new ValueCodec<Litter>(json, GetType(), () => log).Decode(bytes).Count, Is.EqualTo(1));
        Assert.That(new CommandCodec<Litter>(json, GetType(), () => log).Decode(entry).Count, Is.EqualTo(1));
        Assert.That(log.Lines, Has.Exactly(2 * warnings).Items.And.All.Contains("Amount"));
    }

    private static void AssertReadByAll(Type from, object value, (Type, object)[] targets)
    {
        using IDisposable all = Assert.EnterMultipleScope();
        byte[] image = Images.Of(from).ToBytes(value);
        foreach ((Type to, _) in targets)
        {
            string change = $"{from.Name} to {to.Name}", read = "";
            Assert.That(() => read = Show(Readers.GetOrAdd(to, type => Images.Of(type)).Read(image)!),
                Throws.Nothing, change);
            Assert.That(read, Is.EqualTo(Show(value)), change);
        }

        static string Show(object items) => Shapes.Join(((IEnumerable)items).Cast<object>());
    }

    private static (Type, object)[] SequencesOf<T>(T[] items) =>
    [
        As(items), As<List<T>>([.. items]), As<HashSet<T>>([.. items]), As<SortedSet<T>>([.. items]),
        As(new Queue<T>(items)), As(new LinkedList<T>(items)), As<ImmutableArray<T>>([.. items]),
        As<IImmutableList<T>>(ImmutableList.Create(items)), As<IReadOnlyList<T>>(items is [T one] ? [one] : [.. items]),
        As<IEnumerable<T>>(items.ToImmutableArray()), As<Collection<T>>([.. items]), As(items.AsReadOnly()),
        As<ObservableCollection<T>>([.. items]), As<Derived<T>>([.. items]), As(new FSharpSet<T>(items)),
        As(ListModule.OfSeq(items)), As(new ArraySegment<T>(items)),
    ];

    private static (Type, object)[] DictionariesOf<T>(Dictionary<int, T> map) =>
    [
        As(map), As(new ConcurrentDictionary<int, T>(map)), As<IDictionary<int, T>>(new SortedList<int, T>(map)),
        As(map.ToImmutableSortedDictionary()), As(map.ToFrozenDictionary()), As(map.AsReadOnly()),
        As(new FSharpMap<int, T>(map.Select(pair => Tuple.Create(pair.Key, pair.Value)))),
    ];

    private static (Type, object) As<T>(T value) => (typeof(T), value!);

    private static TestCaseData Keeps<TOld, TNew>(string name, TOld value, string expected) => Case<TOld, TNew>(
        name, value,
        read => Assert.That(JsonSerializer.Serialize(read(), Shown).Replace("\"", ""), Is.EqualTo(expected)));

    private static TestCaseData Refuses<TOld, TNew>(string name, TOld value, string member) => Case<TOld, TNew>(
        name, value,
        read => Assert.That(Assert.Throws<SerializationException>(() => read())!.Message, Does.Contain(member)));

    private static TestCaseData Case<TOld, TNew>(string name, TOld value, Action<Func<TNew>> check) =>
        new TestCaseData(() =>
        {
            check(() => Images.Reread<Tuple<TOld>, Tuple<TNew>>(new(value)).Item1);
            check(() => ((Tuple<TNew>)Images.Of(typeof(Tuple<TNew>), ImagePurpose.Value)
                .Read(Images.Of(typeof(Tuple<TOld>), ImagePurpose.Value).ToBytes(Tuple.Create(value)))!).Item1);
        }).SetArgDisplayNames(name);

    private enum Access { Read = 7 }

    private sealed class Tags
    {
        public SortedSet<string> Names { get; } = new(new ByLength());
    }

    private sealed class ByLength : IComparer<string>
    {
        public int Compare(string? x, string? y) => x!.Length - y!.Length;
    }

    private readonly record struct Small(int Count);

    private sealed record Renamed(int Count);

    private sealed record Empty;

    private union Progress(Empty, Renamed);

    private sealed record Optional(int Count, int Limit = 9);

    [JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Skip)]
    private sealed record Lenient(int Count);

    private sealed class Wrapped(int count)
    {
        private readonly int _count = count;
        public int Count => Math.Max(_count, 0);
    }

    private sealed class Derived<T> : List<T>;

    private record Pet
    {
        public string Kind => GetType().Name;
    }

    private sealed record Beagle : Pet;

    private sealed record Litter(int Count) : Pet;

    private abstract record Command
    {
        public string Kind => GetType().Name;
    }

    private sealed record Deposit(int Amount, string Account) : Command;

    private sealed record Close(string Account) : Command;

    private sealed record Position(int Count, DayOfWeek Day = default, Guid Id = default)
    {
        public List<string> Labels { get; } = [];
    }

    private sealed record Labeled(int Count, List<string> Labels);

    private static class Checked
    {
        public sealed class Line
        {
            public Line(int count, int limit = 9, bool notifies = true, DayOfWeek? day = DayOfWeek.Friday)
            {
                ArgumentOutOfRangeException.ThrowIfNegativeOrZero(count);
                (Count, Limit, Notifies, Day) = (count, limit, notifies, day);
            }

            public int Count { get; }
            public int Limit { get; }
            public bool Notifies { get; }
            public DayOfWeek? Day { get; }
        }
    }

    private sealed class Settings
    {
        public static readonly Settings Default = new();
        public int Size { get; set; }
    }

    private static class Configured
    {
        public sealed record Line(int Count)
        {
            public Settings Settings { get; set; } = Settings.Default;
            public bool Notifies { get; init; } = true;
        }
    }

    private static class Entity
    {
        public sealed class Line
        {
            public Line(int count) => (Count, Limit) = (count, 9);

            private Line()
            {
            }

            public int Count { get; }
            public int Limit { get; init; }
        }
    }

    private sealed class Hundredfold : JsonConverter<int>
    {
        public override int Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            reader.GetInt32() / 100;

        public override void Write(Utf8JsonWriter writer, int value, JsonSerializerOptions options) =>
            writer.WriteNumberValue(100 * value);
    }

    private static class Shifted
    {
        public enum Tier { Trial = 1, Default = Basic, Basic = 2, Gold = 3 }
    }

    private static class Old
    {
        public enum Tier { Default = Basic, Basic = 1, Gold = 2 }

        public sealed record Order([property: JsonPropertyName("order_id")] string OrderId);

        public sealed record Price([property: JsonConverter(typeof(Hundredfold))] int Cents);

        public sealed record Rate(int Amount)
        {
            public static readonly Rate Usual = new(5), Free = new(0);
        }

        public sealed class Board
        {
            public List<string> Names { get; } = [];
            public List<Renamed> Jobs { get; } = [];
            public IReadOnlyList<int> Days { get; } = [];
            public IReadOnlyList<int> Hours { get; } = [1, 2];
        }

        [Flags]
        public enum Rights { Read = 1, Write = 2, All = 3 }

        public sealed record Line(int Count);

        public sealed record Cat : Pet;

        public sealed class Fee
        {
            public static readonly Fee Usual = new(5), Free = new(0);
            private Fee(int amount) => Amount = amount;
            public int Amount { get; }
        }

        public sealed record Plan(Fee Fee)
        {
            public static readonly Plan Basic = new(Fee.Usual);
        }
    }

    private static class New
    {
        public enum Tier { Basic = 1, Gold = 2, Default = Gold }

        public sealed class Order(string id)
        {
            private readonly string _orderId = id;
            [JsonPropertyName("order_id")]
            public string OrderId => _orderId.Trim();
        }

        public sealed class Price(int cents)
        {
            private readonly int _cents = cents;
            [JsonConverter(typeof(Hundredfold))]
            public int Cents => Math.Max(_cents, 0);
        }

        public sealed record Rate(int Amount, int Surcharge = 0)
        {
            public static readonly Rate Usual = new(5, 2), Free = new(0);
        }

        public sealed class Board
        {
            public HashSet<string> Names { get; init; } = new(StringComparer.OrdinalIgnoreCase);
            public SortedSet<Renamed> Jobs { get; } = new(Comparer<Renamed>.Create((a, b) => b.Count - a.Count));
            public IList<int> Days { get; init; } = [];
            public ICollection<int> Hours { get; } = [];
        }

        [Flags]
        public enum Rights { Read = 1, Write = 2, Delete = 4, All = 7 }

        public sealed record Line(int Count, int Limit = 9)
        {
            public string? Coupon { get; init; }
            public int? Discount { get; init; }
            public bool Notifies { get; init; } = true;
            public List<string> Tags { get; } = [];
            public ImmutableArray<int> Days { get; } = [1];
            public (Guid, DateTime) Origin { get; init; }
            public DayOfWeek Day { get; init; }
            public TimeSpan Timeout { get; } = TimeSpan.FromMinutes(5);
            public Fee Fee { get; } = Fee.Usual;
            public Renamed Part { get; } = new(3);
        }

        public sealed record Cat : Pet;

        public sealed class Fee
        {
            public static readonly Fee Usual = new(7), None = new(0);
            private Fee(int amount) => Amount = amount;
            public int Amount { get; }
            public bool IsKnown => this == Usual || this == None;
        }

        public sealed record Plan(Fee Fee)
        {
            public static readonly Plan Basic = new(Fee.Usual);
        }
    }
}
