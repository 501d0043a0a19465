using System.Collections.Immutable;
using System.Net.Sockets;
using MessagePack;
using Raft.Storage;

namespace Embedding;

/// <summary>A state machine whose data has a MessagePack schema. Each run adds to what the last one stored.</summary>
public static class ExplicitSchema
{
    /// <summary>Runs a single node, at the given address or on port 7001.</summary>
    public static async Task<int> Main(string[] arguments)
    {
        try
        {
            await RunAsync(arguments is [string given] ? given : "127.0.0.1:7001");
            return 0;
        }
        catch (Exception e) when (e is SocketException or StorageException or ArgumentException)
        {
            Console.Error.WriteLine(e.Message); // the port or the directory is in use, or a setting is wrong
            return 1;
        }
    }

    private static async Task RunAsync(string address)
    {
        Warehouse warehouse = new();
        await using RaftNode<long> node = await RaftNode.StartAsync(
            new RaftNodeOptions { Directory = "node-schema", Address = address, Members = [address] }, warehouse);

        Console.WriteLine($"{await warehouse.ProposeAsync(new Delivery("bolts", 5))} bolts");
        await node.TakeSnapshotAsync();
        Console.Error.WriteLine("Run it again to add five more.");
    }
}

public sealed class MessagePackFormat : IRaftSerializer
{
    public void Serialize<T>(Stream destination, T value) => MessagePackSerializer.Serialize(destination, value);

    public T Deserialize<T>(Stream source) => MessagePackSerializer.Deserialize<T>(source);
}

// Only the keys are stored, so you can rename anything. Give a new member the next key, and never reuse one.
[MessagePackObject]
public sealed record Delivery([property: Key(0)] string Article, [property: Key(1)] long Count);

[MessagePackObject]
public sealed class Inventory(IReadOnlyDictionary<string, long> stored)
{
    public static Inventory Empty => new(new Dictionary<string, long>());

    // A collection that is sorted ordinally has the same order on every node. MessagePack stores no comparer, so the
    // counts are stored as a plain map, and sorted again when they are read.
    [IgnoreMember]
    public ImmutableSortedDictionary<string, long> Counts { get; } =
        stored.ToImmutableSortedDictionary(StringComparer.Ordinal);

    [Key(0)]
    public IReadOnlyDictionary<string, long> Stored => Counts;
}

public sealed class Warehouse() : RaftStateMachine<Inventory, Delivery, long>(Inventory.Empty, new MessagePackFormat())
{
    protected override bool IsStateImmutable => true;

    protected override long Apply(Delivery command)
    {
        long count = State.Counts.GetValueOrDefault(command.Article) + command.Count;
        State = new Inventory(State.Counts.SetItem(command.Article, count));
        return count;
    }
}
