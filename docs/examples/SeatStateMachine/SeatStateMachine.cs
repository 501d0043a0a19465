using System.Collections.Immutable;
using System.Text.Json;
using Raft.Storage;

string[] addresses = args is [] ? ["127.0.0.1:7001"] : args;   // this node's address comes first
string directory = $"node-hall-{addresses[0].Split(':')[^1]}";
Seats seats = new();
await using RaftNode<int> node = await RaftNode.StartAsync(
    new() { ClusterName = "hall", Directory = directory, Address = addresses[0], Members = addresses }, seats);

Console.Error.WriteLine("Type 'SEAT GUEST' to book a seat, or 'SEAT' to see its guest.");
while (await Console.In.ReadLineAsync() is { } line)
{
    try
    {
        Console.WriteLine(line.Split(' ') is [string seat, string guest]
            ? $"{await seats.ProposeAsync(new Booking(seat, guest))} booked"
            : await seats.ReadAsync(hall => hall.Guests.GetValueOrDefault(line, "free")));
    }
    catch (Exception e) when (e is ArgumentException or RaftUnavailableException or RaftOutcomeUnknownException)
    {
        Console.WriteLine(e.Message);
    }
}

// Unlike a hash table, a collection that is sorted ordinally has the same order on every node.
internal sealed record Hall(ImmutableSortedDictionary<string, string> Guests)
{
    public static Hall Empty => new(ImmutableSortedDictionary.Create<string, string>(StringComparer.Ordinal));
}

internal sealed record Booking(string Seat, string Guest);

// The type arguments are the state, the command and its result.
internal sealed class Seats() : RaftStateMachine<Hall, Booking, int>(Hall.Empty, JsonSerializerOptions.Default)
{
    protected override bool IsStateImmutable => true;

    protected override int Apply(Booking command)
    {
        if (State.Guests.ContainsKey(command.Seat))
            throw new ArgumentException($"{command.Seat} is taken.");

        State = State with { Guests = State.Guests.Add(command.Seat, command.Guest) };
        return State.Guests.Count;
    }
}
