using System.Net.Sockets;
using System.Text.Json;
using Raft.Storage;

namespace Embedding;

/// <summary>A replicated counter. Its state, commands and results are numbers, and it starts at 0.</summary>
public sealed class NetworkCounter() : RaftStateMachine<long, long, long>(0, JsonSerializerOptions.Default)
{
    protected override long Apply(long command) => State += command;

    /// <summary>Runs one node; its own address comes first.</summary>
    public static async Task<int> Main(string[] arguments)
    {
        try
        {
            await RunAsync(arguments is [] ? ["127.0.0.1:7001"] : arguments);
            return 0;
        }
        catch (Exception e) when (e is SocketException or StorageException or ArgumentException)
        {
            Console.Error.WriteLine(e.Message); // the port or the directory is in use, or an address is wrong
            return 1;
        }
    }

    private static async Task RunAsync(string[] addresses)
    {
        NetworkCounter counter = new();
        (string self, string directory) = (addresses[0], $"node-{addresses[0].Split(':')[^1]}");
        await using RaftNode<long> node = await RaftNode.StartAsync(
            new() { ClusterName = "counter", Directory = directory, Address = self, Members = addresses }, counter);
        Console.Error.WriteLine("Type a number to add it, or an empty line to read the sum.");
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
