using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.Serialization;
using System.Text.Json;
using Harbour;
using Microsoft.FSharp.Collections;
using NUnit.Framework;
using Raft.Core.Tests.Storage.Serialization;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>
/// Images that release 0.6.0 has written, compared with objects that were never stored. The archive holds the program.
/// These types are a later build of it, which reads the same values only by the notes of the images: it lacks three
/// members that were never set, has a number for an enum and a new comparer, and redefines a flag, an alias and a fee.
/// </summary>
[SuppressMessage("Design", "CA1069", Justification = "A redefined alias is under test.")]
[Category("Threads")]
public sealed class Release060Tests() : StoredRelease(Released.V060)
{
    [Flags]
    private enum Care { None = 0, Cold = 1, Fragile = 2, Upright = 4, All = 7 }

    private enum Speed { Usual = Fast, Slow = 1, Fast = 2 }

    [Test]
    public async Task AStateMachine_OpensWhole()
    {
        Stock plain = new();
        for (int n = 1; n <= 50; n++)
            plain.Add(new Crate(n));

        plain.Noted.AddRange([new Crate(13), new Crate(43)]);
        Yard[] yards = new Yard[3];
        await using RaftTestCluster<Receipt?> cluster = await OpenAsync("yard", 23971, node => yards[node] = new());
        foreach (Yard yard in yards)
        {
            Assert.That(await yard.ReadAsync(stock => stock.Describe()), Is.EqualTo(plain.Describe()));
            foreach (int n in (int[])[5, 45])
            {
                Assert.That($"{await yard.ProposeAsync(new Accept(new Crate(n)), Token(n))}",
                    Is.EqualTo($"{new Receipt(n, new Crate(n))}"));
            }
        }

        foreach (int timer in (int[])[11, 12, 41, 42])
            Assert.That(await yards[0].ProposeAsync(new Forget(timer)), Is.EqualTo(new Receipt(1, null)));
    }

    [Test]
    public async Task ADictionary_OpensWhole()
    {
        RaftDictionary<Crate>[] maps = new RaftDictionary<Crate>[3];
        await using RaftTestCluster<long> cluster = await OpenAsync("crates", 23981, node => maps[node] = new());
        foreach (RaftDictionary<Crate> map in maps)
        {
            Assert.That((await map.ListAsync()).Select(item => $"{item.Key} {item.Version} {item.Value}"),
                Is.EqualTo(Enumerable.Range(2, 19).Select(n => $"key/{n:00} {n} {new Crate(n)}")));
        }
    }

    [Test]
    public async Task AStateMachineWithItsOwnSerializer_OpensWhole()
    {
        Tally tally = new();
        await using RaftTestCluster<long> cluster = await OpenAsync("tally", 23991, _ => tally, nodes: 1);
        Assert.That(await tally.ProposeAsync(3, Token(3)), Is.EqualTo(3));
        Assert.That(await tally.ProposeAsync(4, Token(4)), Is.EqualTo(7));
        Assert.That(await tally.ReadAsync(sum => sum), Is.EqualTo(7));
    }

    private sealed class Fee(int amount)
    {
        public static readonly Fee None = new(0), Usual = new(7);
        public int Amount { get; } = amount;
    }

    private sealed record Tariff(string Name, Fee Fee)
    {
        public static readonly Tariff Free = new("free", Fee.None), Paid = new("paid", Fee.Usual);
    }

    private sealed record Sender(string Remark);

    // These two came from a package. The first is stored as its JSON, and the second as its field.
    private sealed class Weight(long grams)
    {
        public long Grams => grams;
    }

    private sealed class Seal(int number)
    {
        private readonly int _number = number;
        public override string ToString() => $"seal {_number}";
    }

    private sealed class Crate(int n)
    {
        public int Number { get; } = n;
        public Care Care { get; } = (Care)(n % 4);
        public Speed Speed { get; } = (Speed)(1 + (n % 2));
        public int Deck { get; } = 10 + (n % 2 * 10);
        public bool IsInsured { get; }
        public Fee Fee { get; } = n % 3 == 0 ? Fee.None : new(5);
        public Tariff Tariff { get; } = n % 2 == 0 ? Tariff.Free : new("paid", new(5));
        public Leg Leg { get; } = n % 2 == 0 ? new Sea.Route(n) : new Rail.Route(n);
        public Sender Sender { get; } = new($"größe {n}");
        public Weight Weight { get; } = new(long.MaxValue - n);
        public Seal Seal { get; } = new(n);
        public FSharpMap<string, int> Goods { get; } = new([Tuple.Create("tea", n), Tuple.Create("米", -n)]);
        public FSharpSet<int> Ports { get; } = new(Enumerable.Range(n, n % 3));
        public Dictionary<string, int> Marks { get; } = new() { ["a"] = 1, ["A"] = n };
        public List<List<int>> Layers { get; } = [[]];
        public string?[] Owners { get; } = [null];
        public ImmutableArray<int> Scans { get; } = n % 2 == 0 ? default : [n];

        public override string ToString() =>
            $"{Number} {(int)Care} {(int)Speed} {Deck} {IsInsured} {Fee.Amount} {Fee == Fee.None} {Fee == Fee.Usual} "
            + $"{Tariff.Name} {Tariff.Fee.Amount} {ReferenceEquals(Tariff, Tariff.Free)} "
            + $"{ReferenceEquals(Tariff, Tariff.Paid)} {Leg.GetType()} {Leg} {Sender} {Weight.Grams} {Seal} {Goods} "
            + $"{Ports} {Shapes.Join(Marks)} "
            + JsonSerializer.Serialize<object?[]>([Layers, Owners, Scans.IsDefault ? null : Scans]);
    }

    private sealed class Stock
    {
        private readonly Dictionary<string, Crate> _byName = new(StringComparer.OrdinalIgnoreCase);
        private FSharpMap<int, Crate> _tens = new([]);
        [NonSerialized]
        private int _count;

        public List<Crate> Noted { get; } = [];

        public Receipt Add(Crate crate)
        {
            _byName[$"c{crate.Number}"] = crate;
            _tens = crate.Number % 10 == 0 ? _tens.Add(crate.Number, crate) : _tens;
            return new(++_count, crate);
        }

        public string[] Describe() =>
        [
            $"{_count} {_byName.ContainsKey("C1")} {_tens.Count(ten => ten.Value == _byName[$"c{ten.Key}"])}",
            .. Noted.Select(crate => $"{crate}"), .. _byName.Select(pair => $"{pair}"),
        ];

        [OnDeserialized]
        public void Count(StreamingContext _) => _count += _byName.Count;
    }

    private sealed record Receipt(int Count, Crate? Crate);

    private abstract record Command;

    private sealed record Accept(Crate? Crate) : Command;

    private sealed record Remind(int Number, int Hours) : Command;

    private sealed record Note(Crate Crate) : Command;

    private sealed record Forget(int Number) : Command;

    private sealed class Yard() : RaftStateMachine<Stock, Command, Receipt?>(new(), JsonSerializerOptions.Default)
    {
        protected override Receipt? Apply(Command command)
        {
            if (command is Remind(int n, int hours))
                SetTimer($"t{n}", TimeSpan.FromHours(hours), new Note(new Crate(n)));
            else if (command is Note note)
                State.Noted.Add(note.Crate);

            return command is Accept accept ? State.Add(accept.Crate ?? throw new ArgumentException("No crate."))
                : command is Forget forget ? new(CancelTimer($"t{forget.Number}") ? 1 : 0, null) : null;
        }
    }

    /// <summary>Its values begin with the byte that otherwise marks an image.</summary>
    private sealed class OwnFormat : IRaftSerializer
    {
        public void Serialize<T>(Stream destination, T value)
        {
            destination.WriteByte(5);
            JsonSerializer.Serialize(destination, value);
        }

        public T Deserialize<T>(Stream source) =>
            source.ReadByte() == 5 ? JsonSerializer.Deserialize<T>(source)! : throw new FormatException();
    }

    private sealed class Tally() : RaftStateMachine<long, long, long>(0, new OwnFormat())
    {
        protected override long Apply(long command) => State += command;
    }
}
