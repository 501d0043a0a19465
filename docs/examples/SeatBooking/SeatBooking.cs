using System.Text.Json;
using Raft.Storage;

string[] addresses = args is [] ? ["127.0.0.1:7001"] : args;   // this node's address comes first
string directory = $"node-seats-{addresses[0].Split(':')[^1]}";
RaftTable<string> guests = new("guests");   // the key is a seat, and the value is its guest
RaftStore store = new(JsonSerializerOptions.Default);
await using RaftNode<long> node = await RaftNode.StartAsync(
    new() { ClusterName = "seats", Directory = directory, Address = addresses[0], Members = addresses }, store);

Console.Error.WriteLine("Type 'SEAT GUEST' to book a seat, or 'SEAT' to see its guest.");
while (await Console.In.ReadLineAsync() is { } line)
{
    try
    {
        Console.WriteLine(line.Split(' ') is [string seat, string guest]
            ? await store.RunAsync(tx => Book(tx, seat, guest))
            : await store.ReadAsync(tx => tx.GetValueOrDefault(guests, line) ?? "free"));
    }
    catch (Exception e) when (e is RaftUnavailableException or RaftOutcomeUnknownException)
    {
        Console.WriteLine(e.Message);
    }
}

string Book(RaftTransaction tx, string seat, string guest)
{
    if (tx.Scan(guests).Count(booking => booking.Value == guest) >= 2)
        return $"{guest} has two seats already.";

    return tx.TryAdd(guests, seat, guest) ? $"{seat} is booked." : $"{seat} is taken.";
}
