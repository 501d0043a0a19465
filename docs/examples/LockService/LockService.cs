using System.Net.Sockets;
using Raft.Storage;

namespace Embedding;

/// <summary>The locks that this process holds. If it dies, the others get them after five seconds.</summary>
public sealed class Locks(RaftStore store)
{
    private static readonly TimeSpan LeaseTime = TimeSpan.FromSeconds(5);

    private readonly Dictionary<string, RaftLock> _held = [];

    /// <summary>
    /// A holder that was paused may not know that it has lost its lock. So it sends the fence with each request to the
    /// guarded resource, which refuses a lower number than it has seen.
    /// </summary>
    public async Task<string> LockAsync(string name, TimeSpan maxWait)
    {
        using CancellationTokenSource timeout = new(maxWait);
        try
        {
            RaftLock held = _held[name] = await store.LockAsync(name, LeaseTime, timeout.Token);
            held.Lost.Register(() => Console.WriteLine($"{name} is no longer held"));
            return $"held with the fence {held.Fence}";
        }
        catch (OperationCanceledException)
        {
            return "busy";
        }
    }

    public async Task<string> UnlockAsync(string name)
    {
        if (!_held.Remove(name, out RaftLock? held))
            return "not held";

        await held.DisposeAsync();
        return "released";
    }
}

/// <summary>Processes that share locks. Each takes commands from its console.</summary>
public static class LockService
{
    private const string Usage = "Type 'lock NAME SECONDS' to wait so long for a lock, or 'unlock NAME'.";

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
            Console.Error.WriteLine(e.Message); // the port or the directory is in use, or a setting is wrong
            return 1;
        }
    }

    private static async Task RunAsync(string[] addresses)
    {
        RaftStore store = new();
        Locks locks = new(store);
        (string self, string directory) = (addresses[0], $"node-locks-{addresses[0].Split(':')[^1]}");
        await using RaftNode<long> node = await RaftNode.StartAsync(
            new() { ClusterName = "locks", Directory = directory, Address = self, Members = addresses }, store);
        Console.Error.WriteLine(Usage);
        while (await Console.In.ReadLineAsync() is { } line)
        {
            Console.WriteLine(line.Split(' ', StringSplitOptions.RemoveEmptyEntries) switch
            {
                ["lock", string name, string time] when ushort.TryParse(time, out ushort seconds) =>
                    await locks.LockAsync(name, TimeSpan.FromSeconds(seconds)),
                ["unlock", string name] => await locks.UnlockAsync(name),
                _ => Usage,
            });
        }
    }
}
