using System.Text.Json;
using Raft.Storage;

namespace Embedding;

/// <summary>A replicated counter. Its state, commands and results are numbers, and it starts at 0.</summary>
public sealed class NetworkCounter() : RaftStateMachine<long, long, long>(0, JsonSerializerOptions.Default)
{
    protected override long Apply(long command) => State += command;

    /// <summary>Runs one node; its own address comes first. A number is added, and an empty line reads.</summary>
    public static async Task Main(string[] arguments)
    {
        string[] addresses = arguments is [] ? ["127.0.0.1:7001"] : arguments;
        NetworkCounter counter = new();
        (string self, string directory) = (addresses[0], $"node-{addresses[0].Split(':')[1]}");
        await using RaftNode<long> node = await RaftNode.StartAsync(
            new() { ClusterName = "counter", Directory = directory, Address = self, Members = addresses }, counter);
        while (await Console.In.ReadLineAsync() is { } line)
        {
            try
            {
                Console.WriteLine(long.TryParse(line, out long amount)
                    ? await counter.ProposeAsync(amount)
                    : await counter.ReadAsync(sum => sum));
            }
            catch (Exception e) when (e is RaftUnavailableException or RaftOutcomeUnknownException)
            {
                Console.WriteLine(e.Message);
            }
        }
    }
}
