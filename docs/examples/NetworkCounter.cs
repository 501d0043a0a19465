using Raft.Core;
using Raft.Storage;

namespace Embedding;

/// <summary>A replicated counter. An acknowledged addition survives the loss of any one node.</summary>
public sealed class NetworkCounter : IStateMachine<long>
{
    private long _value;

    public long Apply(in LogEntry entry) => _value += BitConverter.ToInt64(entry.Payload.Span);

    public void Save(Stream snapshot) => snapshot.Write(BitConverter.GetBytes(_value));

    public void Restore(Stream snapshot) => _value = new BinaryReader(snapshot).ReadInt64();

    /// <summary>Runs one node; its own address comes first. A number is added, and an empty line reads.</summary>
    public static async Task Main(string[] addresses)
    {
        NetworkCounter counter = new();
        RaftNodeOptions options = new()
        {
            ClusterName = "counter",
            Directory = $"node-{addresses[0].Split(':')[1]}",
            Address = addresses[0],
            Members = addresses,
        };
        await using RaftNode<long> node = await RaftNode.StartAsync(options, counter);
        while (await Console.In.ReadLineAsync() is { } line)
        {
            try
            {
                Console.WriteLine(long.TryParse(line, out long amount)
                    ? await node.ProposeAsync(BitConverter.GetBytes(amount))
                    : await node.ReadAsync(() => counter._value));
            }
            catch (Exception e) when (e is RaftUnavailableException or RaftOutcomeUnknownException)
            {
                Console.WriteLine(e.Message);
            }
        }
    }
}
