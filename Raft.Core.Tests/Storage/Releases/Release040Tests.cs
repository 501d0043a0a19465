using System.Collections.Immutable;
using System.Text.Json;
using System.Text.Json.Serialization;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>Typed data that release 0.4.0 has written. The archive's README.txt describes it.</summary>
[SetCulture("")]
[Category("Threads")]
public sealed class Release040Tests() : StoredRelease(Released.V040)
{
    private static readonly string[] Expected =
    [
        "commands 68, finds USER7 True, accounts 20, sum 1836.00",
        "days 60..1, undo 60..1, trail 60..1, range (NaN, Infinity), opened 2026-01-02T03:04:05.0000060Z",
        "notes now12/1,now56/1",
        "user1 Basic 63.30 Voucher { Amount = 1.50 } (1, 1.10)(21, 21.10)(41, 41.10)",
        "user2 Gold 66.30 Card { Number = №42 } (2, 2.10)(22, 22.10)(42, 42.10)",
    ];

    private enum Tier
    {
        Basic,
        Gold,
    }

    [Test]
    public async Task AStateMachine_OpensWholeAndGoesOnWithImages()
    {
        Bank[] banks = new Bank[3];
        await using RaftTestCluster<(long, string)> cluster =
            await OpenAsync("bank", 23911, node => banks[node] = new());
        await TestCluster.UntilAsync(() => cluster[0].Member.Protocol.Required == NodeCodec.NewestProtocol);
        for (int start = 0; start < 2; start++)
        {
            foreach (Bank bank in banks)
                Assert.That(await bank.ReadAsync(books => books.Describe()), Is.EqualTo(Expected));

            Guid token = new("00000000-0000-0000-0000-000000000005");
            Assert.That(await banks[0].ProposeAsync(new Forget(""), token), Is.EqualTo((5L, "done")));
            await cluster[0].TakeSnapshotAsync();
            await cluster.StopAsync(0);
            await cluster.StartAsync(0);
        }

        foreach (string timer in (string[])["hour10", "hour55", "far11", "far54"])
            Assert.That((await banks[0].ProposeAsync(new Forget(timer))).Text, Is.EqualTo("was set"));
    }

    [Test]
    public async Task ADictionary_OpensWhole()
    {
        RaftDictionary<Account?>[] maps = new RaftDictionary<Account?>[3];
        await using RaftTestCluster<long> cluster = await OpenAsync("accounts", 23921, node => maps[node] = new());
        foreach (RaftDictionary<Account?> map in maps)
        {
            Assert.That(await map.ListAsync(), Has.Count.EqualTo(92));
            Assert.That((await map.GetAsync("key/020"))!.Value!.Describe(),
                Is.EqualTo("user20 Gold 2.50 Voucher { Amount = 20 } (20, 2.50)"));
        }
    }

    [JsonDerivedType(typeof(Card), "card")]
    [JsonDerivedType(typeof(Voucher), "voucher")]
    private abstract record Payment;

    private sealed record Card(string Number) : Payment;

    private sealed record Voucher(decimal Amount) : Payment;

    private sealed class Account(string owner)
    {
        public Tier Tier;
        private readonly List<(int Day, decimal Amount)> _bookings = [];
        public string Name { get; } = owner;
        public decimal Balance { get; private set; }
        public Payment? Payment { get; set; }
        public string Describe() => $"{Name} {Tier} {Balance} {Payment} {string.Concat(_bookings)}";

        public void Book(int day, decimal amount)
        {
            _bookings.Add((day, amount));
            Balance += amount;
        }
    }

    private sealed class Books
    {
        private long _commands;
        public Dictionary<string, Account> Accounts { get; } = new(StringComparer.OrdinalIgnoreCase);
        public SortedSet<int> Days { get; } = new(Comparer<int>.Create((a, b) => b.CompareTo(a)));
        public Stack<int> Undo { get; } = [];
        public Queue<string> Notes { get; } = [];
        public ImmutableStack<int> Trail { get; set; } = [];
        public (double Low, double High) Range { get; set; } = (double.NaN, double.PositiveInfinity);
        public DateTime Opened { get; set; }
        public long Count() => ++_commands;

        public string[] Describe() =>
        [
            $"commands {_commands}, finds USER7 {Accounts.ContainsKey("USER7")}, accounts {Accounts.Count}, "
                + $"sum {Accounts.Values.Sum(account => account.Balance)}",
            $"days {Days.First()}..{Days.Last()}, undo {Undo.First()}..{Undo.Last()}, "
                + $"trail {Trail.First()}..{Trail.Last()}, range {Range}, opened {Opened:o}",
            $"notes {string.Join(",", Notes)}", Accounts["user1"].Describe(), Accounts["user2"].Describe(),
        ];
    }

    [JsonDerivedType(typeof(Book), "book")]
    [JsonDerivedType(typeof(Remind), "remind")]
    [JsonDerivedType(typeof(Note), "note")]
    [JsonDerivedType(typeof(Forget), "forget")]
    private abstract record Command;

    private sealed record Book(string Account, (int Day, decimal Amount) Booking, Payment Payment) : Command;

    private sealed record Remind(string Name, int Hours) : Command;

    private sealed record Note((string Text, int Number) Content) : Command;

    private sealed record Forget(string Name) : Command;

    private sealed class Bank()
        : RaftStateMachine<Books, Command, (long Number, string Text)>(new(), JsonSerializerOptions.Default)
    {
        protected override (long Number, string Text) Apply(Command command)
        {
            switch (command)
            {
                case Book { Booking.Amount: < 0 }:
                    throw new ArgumentException("The amount is negative.");
                case Book(string name, (int day, decimal amount), Payment payment):
                    Account account = State.Accounts.GetValueOrDefault(name) ?? (State.Accounts[name] = new(name));
                    account.Book(day, amount);
                    (account.Payment, account.Tier) = (payment, day % 2 == 0 ? Tier.Gold : Tier.Basic);
                    State.Days.Add(day);
                    State.Undo.Push(day);
                    State.Trail = State.Trail.Push(day);
                    State.Opened = new DateTime(2026, 1, 2, 3, 4, 5, DateTimeKind.Utc).AddTicks(day);
                    break;
                case Remind(string name, int hours):
                    SetTimer(name, TimeSpan.FromHours(hours), new Note((name, hours + 1)));
                    break;
                case Note note:
                    State.Notes.Enqueue($"{note.Content.Text}/{note.Content.Number}");
                    break;
                case Forget(string name):
                    return (State.Count(), CancelTimer(name) ? "was set" : "was not set");
            }

            return (State.Count(), "done");
        }
    }
}
