using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Collections.Specialized;
using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using System.Dynamic;
using System.Net;
using System.Net.Mail;
using System.Runtime.CompilerServices;
using System.Runtime.Serialization;
using System.Security.Claims;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using System.Xml.Linq;
using NUnit.Framework;
using NUnit.Framework.Constraints;
using Raft.Storage.Serialization;
using static Raft.Core.Tests.Storage.Serialization.Images;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>The rules of an image that <see cref="ImageProperties"/> does not generate.</summary>
public sealed class ImageTests
{
    private enum Before
    {
        Low,
        High,
    }

    private enum After
    {
        None,
        [JsonStringEnumMemberName("Low")]
        Lowest,
        High,
    }

    private static IEnumerable<object> Values() =>
    [
        new Version(1, 2, 3), IPAddress.IPv6Loopback, IPAddress.Parse("fe80::1%3"),
        new Regex("a+", RegexOptions.IgnoreCase), new BitArray(11, true),
        JsonElement.Parse("{ \"$id\": 1.0 }"), typeof(List<int>), Guid.NewGuid(),
        new ArrayList { 1, "a", DayOfWeek.Monday },
        Array.CreateInstance(typeof(int), [2, 1], [5, -1]), new Vector(1, 2), new Keyed { "a", "bb" }, new { A = 1 },
        new Dictionary<int, int> { [1] = 2 }.AsReadOnly(),
        new SortedSet<string>(StringComparer.InvariantCulture) { "b", "A" },
        Enumerable.Range(0, 99).Select(number => $"key{number * number}").ToFrozenSet(StringComparer.OrdinalIgnoreCase),
        Enumerable.Range(0, 99).Select(number => (long)number << 28).ToFrozenSet(),
        new[] { "b", "a", "cc" }.ToFrozenSet(),
        new HashSet<object>(ReferenceEqualityComparer.Instance) { new() }, 1..^2, new System.Numerics.Complex(1, -0.0),
        new string('x', 200_000), (default(ImmutableArray<int>), ImmutableArray<int>.Empty),
    ];

    [Test]
    public void FrameworkValues_AreRestored()
    {
        foreach (object value in Values())
        {
            Assert.That(RawGraph.FindDifference(value, Restore(value)), Is.Null, value.GetType().Name);
            object adapted = Reread<(decimal, object), (int, object)>((1.0m, value)).Item2;
            Assert.That(RawGraph.FindDifference(value, adapted), Is.Null, value.GetType().Name);
        }
    }

    [Test]
    public void UntypedCollections_KeepTheirOrderAfterRemovals()
    {
        IDictionary[] maps =
            [new Hashtable(), new SortedList(), new OrderedDictionary(), new ListDictionary(), new HybridDictionary()];
        foreach (IDictionary map in maps)
        {
            Change(map, 0);
            IDictionary restored = Restore<object>(map) as IDictionary ?? throw new InvalidCastException();
            Assert.That(Change(restored, 100), Is.EqualTo(Change(map, 100)), map.GetType().Name);
        }

        Assert.That(Restore(new NameValueCollection { { "a", "1" }, { "A", "2" } })["a"], Is.EqualTo("1,2"));
        Assert.That(Restore(new StringDictionary { ["a"] = "1" })["A"], Is.EqualTo("1"));

        static string Change(IDictionary map, int first)
        {
            for (int i = first; i < first + 40; i++)
            {
                map[i * i * 17] = i;
                map.Remove((i - (i % 3)) * (i - 2) * 17);
                map.Remove(i / 2 * (i / 2) * 17);
            }

            return Shapes.Join(map.Keys.Cast<int>().Select(key => (key, map[key])));
        }
    }

    [Test]
    public void AHashtableFromAnotherProcess_FindsItsKeys()
    {
        string image = Encoding.UTF8.GetString(Write(new Hashtable { ["old"] = 1 }, typeof(Hashtable)).ToArray());
        object? read = Of(typeof(Hashtable)).Read(Encoding.UTF8.GetBytes(image.Replace("old", "new")));
        Assert.That(((Hashtable)read!)["new"], Is.EqualTo(1));
    }

    [Test]
    public void AnExpandoObject_KeepsThePlaceOfARemovedMember()
    {
        IDictionary<string, object?> members = new ExpandoObject();
        (members["a"], members["b"]) = (1, 2L);
        members.Remove("a");
        IDictionary<string, object?> restored = Restore(members);
        Assert.That(restored.Values, Is.EqualTo(new[] { 2L }));
        (members["a"], restored["a"]) = (3, 3);
        Assert.That(restored.ToArray(), Is.EqualTo(members.ToArray()));
    }

    [Test]
    public void AnException_KeepsAllButItsStackTrace()
    {
        Exception thrown = Assert.Catch(() => ArgumentOutOfRangeException.ThrowIfNegative(-1, "amount"))!;
        thrown.Data["order"] = 7;
        Exception restored = Restore<Exception>(new AggregateException("failed", thrown)).InnerException!;
        Assert.That((restored.GetType(), restored.Message, restored.HResult, restored.Data["order"]),
            Is.EqualTo((thrown.GetType(), thrown.Message, thrown.HResult, 7)));
    }

    [Test]
    public void AComparerThatWrapsALambda_GetsItAgainOrIsRefused()
    {
        Descending restored = Restore(new Descending { Items = { 1 } });
        restored.Items.Add(2);
        Assert.That(restored.Items.ToArray(), Is.EqualTo(new[] { 2, 1 }));
        Assert.That(() => Restore(new SortedSet<int>(new ByKey(number => -number))), Refused("lambda"));
    }

    [Test]
    public void FrameworkClassesWithPlainFields_AreRestored()
    {
        Assert.That(Restore(ImmutableArray.Create(4).ToBuilder()).Single(), Is.EqualTo(4));
        Assert.That(Restore(new SortedDictionary<int, int> { [4] = 5 }.Keys).Single(), Is.EqualTo(4));
        Assert.That(Restore(new DnsEndPoint("host", 1)), Is.EqualTo(new DnsEndPoint("host", 1)));
    }

    [Test]
    public void ALookup_KeepsItsGroupsAndItsComparer()
    {
        string[] words = ["b", "A", "a", "B"];
        ILookup<string, string> lookup = words.ToLookup(word => word, StringComparer.OrdinalIgnoreCase);
        Assert.That(Restore(lookup)["B"], Is.EqualTo(lookup["b"]));
        Assert.That(Restore(new Holder<object>(lookup)).Item, Is.EqualTo(lookup).And.TypeOf(lookup.GetType()));
        Assert.That(Restore(Array.Empty<int>().ToLookup(number => number))[1], Is.Empty);
        Assert.That(
            Restore(words.GroupBy(word => word == "a" ? null : "x").ToList()).Select(Show),
            Is.EqualTo(["x:bAB", ":a"]));
        Assert.That(() => Restore(words.ToLookup(_ => new Counter())), Refused("keys that cannot change"));

        static string Show(IGrouping<string?, string> group) => $"{group.Key}:{string.Concat(group)}";
    }

    [Test]
    public void ABlockingCollection_KeepsItsOrderItsBoundAndItsEnd()
    {
        using BlockingCollection<int> stack = new(new ConcurrentStack<int>(), 2) { 1, 2 };
        using BlockingCollection<int> restored = Restore(stack);
        Assert.That((restored.TryAdd(3), restored.Take(), restored.TryAdd(3)), Is.EqualTo((false, 2, true)));
        using BlockingCollection<int> ended = [4];
        ended.CompleteAdding();
        Assert.That(Restore(ended) is { IsAddingCompleted: true, Count: 1, BoundedCapacity: -1 });
    }

    [Test]
    public void ABuilder_KeepsItsElementsAndItsComparer()
    {
        ImmutableDictionary<string, int>.Builder map =
            ImmutableDictionary.CreateBuilder<string, int>(StringComparer.OrdinalIgnoreCase);
        map["a"] = 1;
        (ImmutableDictionary<string, int>.Builder one, ImmutableDictionary<string, int>.Builder same) =
            Restore((map, map));
        one["A"]++;
        Assert.That(same["a"], Is.EqualTo(2));
        Assert.That(Restore(ImmutableList.Create(2, 1).ToBuilder()), Is.EqualTo([2, 1]));
        Assert.That(Restore(ImmutableSortedSet.Create(Known.Backwards, 1, 2).ToBuilder()).Min, Is.EqualTo(2));
        Assert.That(Restore(ImmutableHashSet.Create("a").ToBuilder()).Add("a"), Is.False);
    }

    [Test]
    public void AnXmlTree_KeepsItsNodesAndItsNames()
    {
        XDocument document = XDocument.Parse("""<?xml version="1.0"?><a xmlns="n" k="v"><b>x</b>y<!--c--></a>""");
        (XElement child, XDocument restored) = Restore((document.Root!.Elements().Single(), document));
        Assert.That(restored.Declaration + $"{restored}", Is.EqualTo(document.Declaration + $"{document}"));
        Assert.That(restored.Root!.Element("{n}b"), Is.SameAs(child));
    }

    [Test]
    public void AddressesClaimsAndBindingLists_AreRestored()
    {
        Assert.That($"{Restore(new MailAddress("ann@example.com", "Änn"))}", Is.EqualTo("\"Änn\" <ann@example.com>"));
        ClaimsPrincipal user = Restore(new ClaimsPrincipal(new ClaimsIdentity([new(ClaimTypes.Role, "a")], "test")));
        Assert.That(user.IsInRole("a") && user.Claims.Single().Subject == user.Identity);
        Assert.That(Restore(new BindingList<int>([1]) { AllowRemove = false }) is [1] and { AllowRemove: false });
        Assert.That(() => Restore(new BindingList<ObservableCollection<int>>()), Refused("BindingList"));
    }

    [Test]
    public void AConstructorThatChangesItsArguments_DoesNotDoSoAgain()
    {
        Opened opened = new(["earlier"], new Holder<Counter>(new()));
        Assert.That(Restore(opened).Show(), Is.EqualTo("earlier,opened 1"));
    }

    [Test]
    public void AnImage_IsReadableJson() => Assert.That(
        Encoding.UTF8.GetString(Write(new Vector(1, 2), typeof(Vector)).ToArray()), Is.EqualTo("""[{"X":1,"Y":2}]"""));

    [Test]
    public void ALongChain_NeedsNoDeepStack()
    {
        LinkedList<int> list = new(Enumerable.Range(0, 30_000));
        Assert.That(Restore(list).SequenceEqual(list));
    }

    [Test]
    public void ASet_ReusesItsFreeSlotsAlike()
    {
        HashSet<string> set = ["a", "b", "c", "d"];
        set.ExceptWith(["c", "a"]);
        HashSet<string> restored = Restore(set);
        set.UnionWith(["x", "y", "z"]);
        restored.UnionWith(["x", "y", "z"]);
        Assert.That(restored.ToArray(), Is.EqualTo(set.ToArray()));
    }

    [Test]
    public void AnInlineArray_KeepsAllElements()
    {
        Three three = default;
        three[2] = 7;
        Assert.That(Restore(three)[2], Is.EqualTo(7));
    }

    [Test]
    public void WhatCannotBeExact_IsRefusedByName()
    {
        Counter key = new();
        HashSet<Counter> misplaced = [key];
        key.Count++;
        List<object> nested = [];
        for (int depth = 0; depth < 1000; depth++)
            nested = [nested];

        object[] values =
        [
            misplaced, nested, new Hashtable { [key] = 1 }, new WeakReference(key), Random.Shared, Task.CompletedTask,
            misplaced.Select(one => one.Count), new Lazy<int>(() => key.Count), new List<Action> { () => { } },
            new SortedSet<int>(Comparer<int>.Create((a, b) => b - a)), new FsCheck.Rnd(1), Ranking.Outdated(),
        ];
        foreach (object value in values)
            Assert.That(() => Restore(new Holder<object>(value)), Refused(@"\[\]|\.Item"), value.GetType().Name);
    }

    [TestCase("""[{"Item":{"$type":"System.Diagnostics.Process"}}]""")]
    [TestCase("""[{"Item":{"$type":"FsCheck.Rnd, FsCheck"}}]""")]
    [TestCase("""[{"Item":{"$type":"System.IO.FileStream"}}]""")]
    [TestCase("""[{"Item":{"$ref":7}}]""")]
    [TestCase("""[{"Item":{"$static":"Anything"}}]""")]
    public void Data_NamesNothingThatTheProgramDoesNotReach(string image) => Assert.That(
        () => Of(typeof(Holder<object>)).Read(Encoding.UTF8.GetBytes(image)),
            Throws.InstanceOf<SerializationException>());

    [Test]
    public void AChangedType_TakesOnlyValuesThatItCanHold()
    {
        Assert.That(Reread<Before[], List<After>>([Before.Low, Before.High]),
            Is.EqualTo(new[] { After.Lowest, After.High }));
        Assert.That(Reread<List<int>, IReadOnlyList<double>>([5]), Is.EqualTo(new[] { 5.0 }));
        Assert.That(() => Reread<After, Before>(After.None), Refused("None"));
        Assert.That(() => Reread<long, double>((1L << 53) + 1), Refused("cannot hold"));
        Assert.That(() => Reread<double, float>(Math.PI), Refused("cannot hold"));
        Assert.That(() => Reread<int?, int>(null), Refused("Int32"));
        Assert.That(() => Reread<List<int>, HashSet<int>>([1, 1]), Refused("equal"));
    }

    [Test]
    public void StaticInstances_StayThemselves()
    {
        (Money, Money, int[], IComparer<int>) values = (Money.Zero, Known.Limit, [], Known.Backwards);
        (Money zero, Money limit, int[] empty, IComparer<int> comparer) = Restore(values);
        Assert.That(zero, Is.SameAs(Money.Zero));
        Assert.That(limit, Is.SameAs(Known.Limit));
        Assert.That(empty, Is.SameAs(Array.Empty<int>()));
        Assert.That(comparer, Is.SameAs(Known.Backwards));
    }

    [Test]
    public void AStaticInstanceWithOtherContent_NeitherReplacesNorGetsTheData()
    {
        LogLines log = new();
        Known.Shared.Count = 5;
        MemoryStream image = Write(new Holder<Counter>(Known.Shared), typeof(Holder<Counter>));
        Known.Shared.Count = 0;
        Holder<Counter> restored = (Holder<Counter>)Of(typeof(Holder<Counter>), log: log).Read(image)!;
        Assert.That((restored.Item.Count, Known.Shared.Count), Is.EqualTo((5, 0)));
        Assert.That(log.Lines, Has.One.Contains("Known.Shared"));
    }

    [Test]
    public void WhatIsLeftOut_IsInitializedAndWiredAgain()
    {
        Wired wired = new("ann");
        wired.Add(3);
        Wired restored = Restore(wired);
        restored.Add(4);
        Assert.That(restored.Show(), Is.EqualTo("ANN: 2 changes, view 3,4, order 4,3, sum 7, 1 callback"));
    }

    [Test]
    public void AConstructor_GetsNoSharedObjectToChange()
    {
        Child parent = new(null);
        _ = new Child(parent);
        Assert.That(RawGraph.FindDifference(parent, Restore(parent)), Is.Null);
    }

    [Test]
    public void AKeyWhoseHashItsCallbackComputes_IsFound() =>
        Assert.That(Restore<HashSet<Folded>>([new("a"), new("b")]).Contains(new("B")));

    [Test]
    public void AParameterWithoutStoredValue_GetsItsDefault() =>
        Assert.That(Reread<Holder<int>, Extended>(new(1)), Is.EqualTo(new Extended(1, 0, null, "new")));

    [Test]
    public void AnInitializerThatCannotRun_StopsTheRestore() =>
        Assert.That(() => Reread<Holder<int>, Strict>(new(1)), Refused("Strict.Added needs its initializer"));

    [Test]
    public void AnIgnoredMemberBehindASetter_IsStored() =>
        Assert.That(Restore(new Surrogate { Text = "10.0.0.1" }).Address, Is.EqualTo(IPAddress.Parse("10.0.0.1")));

    [Test]
    public void TheProgramsConverters_AreTrusted()
    {
        JsonSerializerOptions json = new(JsonSerializerOptions.Default) { Converters = { new MessageConverter() } };
        ImageFormat format = Of(typeof(Holder<Exception>), json: json);
        byte[] image = format.ToBytes(new Holder<Exception>(new InvalidOperationException("why")));
        Assert.That(((Holder<Exception>)format.Read(image)!).Item.Message, Is.EqualTo("why"));
        string large = new('x', 300_000);
        Assert.That(Restore(new Failure(new InvalidOperationException(large))).Cause.Message, Is.EqualTo(large));
    }

    [Test]
    public void AValue_HoldsTheResultOfAQueryAndOnlyItsSliceOfABuffer()
    {
        ImageFormat format = Of(typeof((IEnumerable<int>, Memory<byte>)), ImagePurpose.Value);
        byte[] image = format.ToBytes((Enumerable.Range(1, 2), new byte[1000].AsMemory(5, 3)));
        Assert.That(Encoding.UTF8.GetString(image), Is.EqualTo("""[{"Item1":[1,2],"Item2":["AAAA"]}]"""));
    }

    [Test]
    public void ACopy_SharesOnlyWhatCannotChange()
    {
        ImageFormat format = Of(typeof(object), ImagePurpose.Copy);
        Holder<object> immutable = new(new Money(3));
        Assert.That(format.Copy(immutable), Is.SameAs(immutable));
        Assert.That(format.Copy(Known.Shared), Is.SameAs(Known.Shared));

        Surrogate mutable = new() { Text = "10.0.0.1", Note = "ignored" };
        Surrogate copy = ((Holder<Surrogate>)format.Copy(new Holder<Surrogate>(mutable))!).Item;
        Assert.That(copy, Is.Not.SameAs(mutable));
        Assert.That((copy.Text, copy.Note), Is.EqualTo(("10.0.0.1", "ignored")));
    }

    [SuppressMessage("Performance", "CA1859", Justification = "NUnit2024 would take it for a constraint on strings.")]
    private static Constraint Refused(string pattern) =>
        Throws.InstanceOf<SerializationException>().With.Message.Match(pattern);

    private readonly record struct Vector(int X, int Y);

    [InlineArray(3)]
    private struct Three
    {
        private int _element;
    }

    private static class Known
    {
        public static readonly Money Limit = new(100);
        public static readonly Counter Shared = new();
        public static readonly IComparer<int> Backwards = Comparer<int>.Create((a, b) => b - a);
    }

    private sealed record Holder<T>(T Item);

    private sealed class Opened
    {
        private readonly Lock _gate = new();
        private readonly List<string> _history;
        private readonly Holder<Counter> _owner;

        public Opened(List<string> history, Holder<Counter> owner)
        {
            (_history, _owner) = (history, owner);
            history.Add("opened");
            owner.Item.Count++;
        }

        public string Show()
        {
            lock (_gate)
                return $"{string.Join(',', _history)} {_owner.Item.Count}";
        }
    }

    private sealed record Extended(int Item, [property: JsonIgnore] int Ignored, string? Added, string Label = "new");

    private sealed record Money(int Cents)
    {
        public static Money Zero { get; } = new(0);
    }

    private sealed record Counter
    {
        public int Count { get; set; }
    }

    private sealed class ByKey(Func<int, int> key) : IComparer<int>
    {
        public int Compare(int x, int y) => key(x).CompareTo(key(y));
    }

    private sealed class Descending
    {
        public SortedSet<int> Items { get; } = new(new ByKey(number => -number));
    }

    private sealed class Keyed : KeyedCollection<int, string>
    {
        protected override int GetKeyForItem(string item) => item.Length;
    }

    private sealed class Wired : IJsonOnDeserialized
    {
        private readonly ObservableCollection<int> _observed = [];
        private readonly List<int> _items = [];
        private readonly SortedSet<int> _order = new(Comparer<int>.Create((a, b) => b - a));
        private readonly Lazy<int> _sum;
        private readonly string _name;
        [JsonIgnore]
        private readonly ReadOnlyCollection<int> _view;
        [JsonIgnore]
        private readonly string _upper;
        [JsonIgnore]
        private int _callbacks;
        private int _changes;

        public Wired(string name)
        {
            (_name, _upper, _view) = (name, name.ToUpperInvariant(), _items.AsReadOnly());
            _sum = new Lazy<int>(() => _items.Sum());
            _observed.CollectionChanged += (_, _) => _changes++;
        }

        public void Add(int number)
        {
            _observed.Add(number);
            _items.Add(number);
            _order.Add(number);
        }

        public void OnDeserialized() => _callbacks += _order.Count;

        public override string ToString() => _name;

        public string Show() =>
            $"{_upper}: {_changes} changes, view {Shapes.Join(_view)}, order {Shapes.Join(_order)}, "
            + $"sum {_sum.Value}, {_callbacks} callback";
    }

    private sealed class Ranking
    {
        private readonly int[] _scores = [1, 2, 3];
        private readonly SortedSet<int> _players;

        private Ranking() => _players = new(Comparer<int>.Create((a, b) => _scores[a] - _scores[b])) { 0, 1, 2 };

        public static Ranking Outdated()
        {
            Ranking ranking = new();
            ranking._scores[ranking._players.Min] = 9;
            return ranking;
        }
    }

    private sealed class Child
    {
        private readonly Lock _lock = new();

        public Child(Child? parent)
        {
            lock (_lock)
                (Parent = parent)?.Children.Add(this);
        }

        public Child? Parent { get; }

        public List<Child> Children { get; } = [];
    }

    private sealed class Folded : IJsonOnDeserialized
    {
        private readonly string _text = "";
        [JsonIgnore]
        private string _key = "";

        public Folded(string text) => (_text, _key) = (text, text.ToUpperInvariant());

        private Folded()
        {
        }

        public void OnDeserialized() => _key = _text.ToUpperInvariant();

        public override int GetHashCode() => _key.GetHashCode(StringComparison.Ordinal);

        public override bool Equals(object? obj) => (obj as Folded)?._key == _key;
    }

    private sealed class Strict(Counter source)
    {
        public int Item { get; } = source.Count;

        public int Added { get; } = 7;
    }

    private sealed class Surrogate
    {
        [JsonIgnore]
        public IPAddress? Address { get; private set; }

        [JsonIgnore]
        public string? Note { get; set; }

        public string? Text
        {
            get => Address?.ToString();
            set => Address = IPAddress.Parse(value!);
        }
    }

    private sealed record Failure([property: JsonConverter(typeof(MessageConverter))] Exception Cause);

    private sealed class MessageConverter : JsonConverter<Exception>
    {
        public override Exception Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            new InvalidOperationException(JsonElement.ParseValue(ref reader).GetProperty("$type").GetString());

        public override void Write(Utf8JsonWriter writer, Exception value, JsonSerializerOptions options)
        {
            writer.WriteStartObject();
            writer.WriteString("$type", value.Message);
            writer.WriteEndObject();
        }
    }
}
