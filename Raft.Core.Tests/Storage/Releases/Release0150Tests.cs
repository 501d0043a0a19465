using System.Collections.Immutable;
using System.Text;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>
/// A typed state with hash tables and tokens, as release 0.15.0 has stored it. The archive holds the program. A lone
/// node applied six commands and refused one, took a snapshot, and did the same again. The node "raffle" then stopped
/// cleanly. The node "held" set AllowDowngrade, and so had protocol 9. It wrote a backup, and did not stop cleanly.
/// </summary>
[Category("Threads")]
public sealed class Release0150Tests() : StoredRelease(Released.V0150)
{
    private const int RafflePort = 24064;
    private const int HeldPort = 24065;

    private static readonly string[] Names =
        ["ann", "bob", "cy", "dee", "eve", "fay", "gus", "hal", "ida", "jo", "kim", "lou"];

    private static readonly string[] Winners =
    [
        "ann ann ann ann", "bob ann ann ann", "bob ann ann ann", "dee ann ann ann", "dee ann ann ann",
        "dee ann ann fay", "dee ann ann fay", "dee ann ann fay", "dee ann ann ida", "dee ann ann ida",
        "dee ann kim ida", "dee ann kim ida",
    ];

    private static readonly string[] Orders =
    [
        "dee hal lou jo bob eve ann kim gus fay cy ida",
        "ann eve jo ida kim hal dee cy fay bob gus lou",
        "kim ann jo cy bob eve dee ida hal fay gus lou",
        "ida fay ann eve cy lou bob gus dee jo kim hal",
    ];

    private TemporaryDirectory _copy = null!;

    [SetUp]
    public void CreateDirectory() => _copy = new TemporaryDirectory();

    [TearDown]
    public void DeleteDirectory() => _copy.Dispose();

    [Test]
    public async Task TheTables_KeepTheirOrder_AndTheTokensTheirCommands()
    {
        RaftNodeOptions options = Copy("raffle", RafflePort, _copy.Path);
        Assert.That(TextOf("raft.snapshot"), Does.StartWith("RFTSNP51").And.Contain("fay").And.Not.Contain("gus"));
        Raffle raffle = new();
        await using RaftNode<string> node = await RaftNode.StartAsync(options, raffle);

        await AssertWholeAsync(raffle);
        foreach (int seat in (int[])[0, Names.Length - 1])
            Assert.That(() => raffle.ProposeAsync(new Draw("max", seat), Token(seat + 1)), Throws.ArgumentException);
    }

    [Test]
    public async Task TheStateAtTheStop_RefusesOtherRules_AndAcceptsTheSame()
    {
        RaftNodeOptions options = Copy("raffle", RafflePort, _copy.Path);
        Assert.That(() => RaftNode.StartAsync(options, new Raffle(seatOffset: 1)),
            Throws.InstanceOf<StorageException>().With.Message.Contains("another state than the node had"));

        using LogLines log = new();
        Raffle raffle = new();
        await using RaftNode<string> node = await RaftNode.StartAsync(options with { LoggerFactory = log }, raffle);

        await AssertWholeAsync(raffle);
        Assert.That(log.Lines, Has.None.Contains("replay"));
    }

    /// <summary>The second start loads a snapshot with fingerprints, which protocol 9 has left unknown.</summary>
    [Test]
    public async Task TheDataOfProtocol9_OpensWithItsTokens_AndIsRaised([Values] bool isRestored)
    {
        RaftNodeOptions options =
            isRestored ? await RestoreAsync("held", HeldPort, _copy.Path) : Copy("held", HeldPort, _copy.Path);
        foreach (string magic in (string[])["RFTSNP41", "RFTSNP51"])
        {
            Assert.That(TextOf("raft.snapshot"), Does.StartWith(magic));
            Raffle raffle = new();
            await using RaftNode<string> node = await RaftNode.StartAsync(options, raffle);

            await AssertWholeAsync(raffle);
            Assert.That(node.Member.Replica.Files!.Identity.RequiredProtocol, Is.GreaterThanOrEqualTo(10));
            Assert.That(_copy[ReplicaFiles.RuntimeMarkerName], Does.Not.Exist);
            await node.TakeSnapshotAsync();
        }
    }

    /// <summary>Release 0.14.0 deletes the marker when it starts, and does not know the record.</summary>
    [Test]
    public void ARunOfRelease0140_OutdatesTheRecordOfTheRuntime()
    {
        RaftNodeOptions options = Copy("held", HeldPort, _copy.Path);
        File.Delete(_copy[ReplicaFiles.RuntimeMarkerName]);

        Assert.That(() => RaftNode.StartAsync(options, new Raffle()),
            Throws.InstanceOf<StorageException>().With.Message.Contains("has changed from .NET 10"));
    }

    private static async Task AssertWholeAsync(Raffle raffle)
    {
        for (int seat = 0; seat < Names.Length; seat++)
        {
            Draw draw = new(Names[seat], seat);
            Assert.That(await raffle.ProposeAsync(draw, Token(seat + 1)), Is.EqualTo(Winners[seat]));
        }

        foreach (Draw refused in (Draw[])[new("ANN", 100), new("LOU", 101)])
        {
            Assert.That(() => raffle.ProposeAsync(refused, Token(refused.Seat + 1)),
                Throws.TypeOf<FormatException>().With.Message.EqualTo($"{refused.Name} has a ticket."));
        }

        Entrants state = await raffle.ReadAsync(entrants => entrants);
        IEnumerable<string>[] tables =
        [
            state.ByName.Keys, state.Pairs.Select(pair => pair.Item1), state.Seats.Select(seat => seat.Row),
            state.AnyCase,
        ];
        Assert.That(state.Winners, Is.EqualTo(Winners));
        Assert.That(tables.Select(table => string.Join(' ', table)), Is.EqualTo(Orders));
    }

    private string TextOf(string file) => Encoding.Latin1.GetString(File.ReadAllBytes(_copy[file]));

    private sealed record Seat(string Row, int Number);

    private sealed record Draw(string Name, int Seat);

    private sealed record Entrants(
        ImmutableDictionary<string, int> ByName, ImmutableHashSet<(string, int)> Pairs, ImmutableHashSet<Seat> Seats,
        ImmutableHashSet<string> AnyCase, ImmutableList<string> Winners);

    /// <summary>The order of each hash table decides what a command stores.</summary>
    private sealed class Raffle(int seatOffset = 0) : RaftStateMachine<Entrants, Draw, string>(
        new([], [], [], ImmutableHashSet.Create<string>(StringComparer.OrdinalIgnoreCase), []),
        JsonSerializerOptions.Default)
    {
        protected override string Apply(Draw command)
        {
            if (State.AnyCase.Contains(command.Name))
                throw new FormatException($"{command.Name} has a ticket.");

            Entrants next = State with
            {
                ByName = State.ByName.Add(command.Name, command.Seat + seatOffset),
                Pairs = State.Pairs.Add((command.Name, command.Seat)),
                Seats = State.Seats.Add(new(command.Name, command.Seat)),
                AnyCase = State.AnyCase.Add(command.Name),
            };
            string winners =
                $"{next.ByName.First().Key} {next.Pairs.First().Item1} {next.Seats.First().Row} {next.AnyCase.First()}";
            State = next with { Winners = next.Winners.Add(winners) };
            return winners;
        }
    }
}
