using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using NUnit.Framework;
using Raft.Core.Tests.Storage.Serialization;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>
/// Images that release 0.5.0 has written, compared with objects that were never stored. The archive holds the program,
/// whose classes were in another namespace.
/// </summary>
[Category("Threads")]
public sealed class Release050Tests() : StoredRelease(Released.V050)
{
    [Flags]
    private enum Care { None = 0, Cold = 1, Fragile = 2, Both = 3, Upright = 4 }

    [Test]
    public async Task AStateMachine_OpensWhole()
    {
        Stock plain = new();
        for (int n = 1; n <= 90; n++)
            plain.Add(new Parcel(n));

        Store[] stores = new Store[3];
        await using RaftTestCluster<Receipt> cluster = await OpenAsync("store", 23941, node => stores[node] = new());
        foreach (Store store in stores)
        {
            Assert.That(await store.ReadAsync(stock => stock.Describe()), Is.EqualTo(plain.Describe()));
            Assert.That(await store.ReadAsync(stock => stock.Notes.Count), Is.EqualTo(2));
            Assert.That(await store.ProposeAsync(new Forget(0), new Guid("00000000-0000-0000-0000-000000000005")),
                Is.EqualTo(new Receipt(5, Stage.Waiting)));
        }

        foreach (int timer in (int[])[11, 12, 81, 82])
            Assert.That(await stores[0].ProposeAsync(new Forget(timer)), Is.EqualTo(new Receipt(1)));
    }

    [Test]
    public async Task ADictionary_OpensWhole()
    {
        RaftDictionary<Parcel?>[] maps = new RaftDictionary<Parcel?>[3];
        await using RaftTestCluster<long> cluster = await OpenAsync("parcels", 23951, node => maps[node] = new());
        foreach (RaftDictionary<Parcel?> map in maps)
        {
            Assert.That((await map.ListAsync()).Select(item => $"{item.Value}"),
                Is.EqualTo(Enumerable.Range(3, 38).Prepend(42).Select(n => $"{new Parcel(n)}").Append("")));
        }
    }

    private sealed class Stage
    {
        public static readonly Stage Waiting = new("waiting"), Sent = new("sent");
        private Stage(string name) => Name = name;
        public string Name { get; }
    }

    private sealed record Rate(decimal Price)
    {
        public static readonly Rate Usual = new(4.90m);
    }

    private sealed class CodeConverter : JsonConverter<int>
    {
        public override int Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            int.Parse(reader.ValueSpan[1..], CultureInfo.InvariantCulture);

        public override void Write(Utf8JsonWriter writer, int value, JsonSerializerOptions options) =>
            writer.WriteStringValue($"P{value}");
    }

    private record Item(string Name);

    private sealed record Liquid(string Name, float Litres) : Item(Name);

    private sealed record Label(string Text, Parcel On);

    private sealed class Parcel
    {
        private readonly long _weight;
        private readonly Care _care;
        private readonly Rate _rate;
        private readonly Label _front, _back;
        private readonly IReadOnlyList<Item> _items;
        private readonly object? _extra;

        public Parcel(int n)
        {
            (_weight, Number, _care) = (long.MaxValue - n, n, (Care)(n % 8));
            (Stage, _rate) = (n % 2 == 0 ? Stage.Sent : Stage.Waiting, n % 3 == 0 ? new(4.90m) : Rate.Usual);
            _extra = (n % 3) switch { 0 => (short)n, 1 => new Item("gift"), _ => null };
            _items = n % 4 == 0 ? [] : n % 4 == 2 ? [new("日本"), new Liquid("oil", 0.1f)]
                : [new(n % 4 == 1 ? "größe" : "cut \ud83d")];
            _front = _back = new($"to {n}", this);
        }

        [JsonConverter(typeof(CodeConverter))]
        public int Number { get; }
        public Stage Stage { get; }
        public Parcel? Previous { get; set; }

        public override string ToString() =>
            $"{Number} {_weight} {_care} {Stage == Stage.Sent} {_rate} {ReferenceEquals(_rate, Rate.Usual)} "
            + $"{_front.Text} {_back.On == this} {Shapes.Join(_items)} {_extra?.GetType()} {_extra}\n{Previous}";
    }

    private sealed class Stock
    {
        private readonly Dictionary<string, Parcel> _byName = new(StringComparer.OrdinalIgnoreCase);
        private readonly SortedSet<int> _numbers = new(Comparer<int>.Create((a, b) => b.CompareTo(a)));
        private readonly ConcurrentDictionary<int, DateOnly> _days = [];
        private readonly LinkedList<int> _draws = [];
        private readonly PriorityQueue<int, int> _urgent = new();
        private readonly Stack<byte[]> _scans = [];
        private readonly Random _random = new(7);
        private readonly JsonObject _json = [];
        private readonly int[,] _grid = new int[2, 3];
        private Parcel? _latest;
        private ImmutableArray<int> _tens = [];
        private (double, double, Guid, DateTimeOffset, DateTime, TimeSpan, Uri) _values;

        public List<string> Notes { get; } = [];

        public Receipt Add(Parcel parcel)
        {
            int n = parcel.Number;
            (parcel.Previous, _latest, _byName[$"p{n}"]) = (_latest, parcel, parcel);
            if (n % 10 == 0 && _byName.Remove($"P{n - 7}") && _byName.Remove($"P{n - 3}"))
                _tens = _tens.Add(n);

            _numbers.Add(n);
            _draws.AddFirst(_random.Next(1000));
            _urgent.Enqueue(n, n % 7);
            _scans.Push([(byte)n, 255]);
            (_days[n], _json[$"k{n % 15}"]) = (new DateOnly(2026, 1, 1).AddDays(n), n);
            _grid[n % 2, n % 3] += n;
            _values = n > 1 ? _values : (double.NaN, -0.0, Guid.AllBitsSet, new(2026, 1, 2, 3, 4, 5, new(5, 30, 0)),
                new(1234567, DateTimeKind.Local), new(-1), new("a/b", UriKind.Relative));
            return new(_numbers.Count, parcel.Stage);
        }

        public string[] Describe() =>
        [
            $"{_byName["P90"] == _latest} {_values} {_json} {_latest}", Shapes.Join(_byName.Keys),
            Shapes.Join(_numbers),
            Shapes.Join(_days.OrderBy(day => day.Key)), Shapes.Join(_draws), Shapes.Join(_urgent.UnorderedItems),
            Shapes.Join(_scans.Select(Convert.ToHexString)), Shapes.Join(_grid.Cast<int>()), Shapes.Join(_tens),
        ];
    }

    private sealed record Receipt(int Count, Stage? Stage = null);

    [JsonDerivedType(typeof(Accept), "accept")]
    private abstract record Command;

    private sealed record Accept(Parcel? Parcel) : Command;

    private sealed record Remind(int Number, int Hours) : Command;

    private sealed record Note(Parcel Parcel) : Command;

    private sealed record Forget(int Number) : Command;

    private sealed class Store() : RaftStateMachine<Stock, Command, Receipt>(new(), JsonSerializerOptions.Default)
    {
        protected override Receipt Apply(Command command)
        {
            if (command is Remind(int n, int hours))
                SetTimer($"t{n}", TimeSpan.FromHours(hours), new Note(new Parcel(n)));
            else if (command is Note note)
                State.Notes.Add($"{note.Parcel}");

            return command is Accept accept ? State.Add(accept.Parcel ?? throw new ArgumentException("No parcel."))
                : new(command is Forget forget && CancelTimer($"t{forget.Number}") ? 1 : 0);
        }
    }
}
