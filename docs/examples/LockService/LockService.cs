using System.Net.Sockets;
using System.Text.Json;
using Raft.Storage;

namespace Embedding;

/// <summary>
/// The holder of a lock. A holder that was paused may not know that its lock has expired. So it sends the fencing
/// number with each request to the guarded resource, which refuses a lower number than it has seen.
/// </summary>
public sealed record Holder(string Owner, long Fence);

/// <summary>Locks that expire. Each call returns the lock's holder afterwards.</summary>
public sealed class Locks(RaftStore store)
{
    private static readonly RaftTable<Holder> Holders = new("holders");
    private static readonly RaftTable<long> Counters = new("counters");

    /// <summary>Takes a free lock. For its owner, this renews the lock, so the call is safe to retry.</summary>
    public Task<Holder> AcquireAsync(string name, string owner, TimeSpan duration) => store.RunAsync(tx =>
    {
        Holder holder = tx.GetValueOrDefault(Holders, name) ?? new Holder(owner, NextFence(tx));
        if (holder.Owner == owner)
            tx.Set(Holders, name, holder, expiresAfter: duration);

        return holder;
    });

    /// <summary>Frees a lock, unless it has been granted again since it got this number.</summary>
    public Task<Holder?> ReleaseAsync(string name, long fence) => store.RunAsync(tx =>
    {
        Holder? holder = tx.GetValueOrDefault(Holders, name);
        if (holder?.Fence != fence)
            return holder;

        tx.Remove(Holders, name);
        return null;
    });

    public Task<Holder?> FindAsync(string name) => store.ReadAsync(tx => tx.GetValueOrDefault(Holders, name));

    /// <summary>Waits until the lock is released or expires.</summary>
    public async Task<Holder?> WaitAsync(string name)
    {
        (bool isHeld, long version) = await store.ReadAsync(tx => (tx.ContainsKey(Holders, name), tx.Version));
        if (!isHeld)
            return null;

        await foreach (RaftItemChange<Holder> change in store.WatchAsync(Holders, prefix: name, afterVersion: version))
        {
            if (change.Key == name && change.IsRemoved)
                break;
        }

        return await FindAsync(name);
    }

    private static long NextFence(RaftTransaction tx)
    {
        long fence = tx.GetValueOrDefault(Counters, "fence") + 1;
        tx.Set(Counters, "fence", fence);
        return fence;
    }
}

/// <summary>A lock service. Any node takes commands from its console.</summary>
public static class LockService
{
    private const string Usage =
        "Type 'acquire LOCK OWNER SECONDS', 'release LOCK NUMBER', 'show LOCK' or 'wait LOCK'.";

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
        RaftStore store = new(JsonSerializerOptions.Default);
        Locks locks = new(store);
        (string self, string directory) = (addresses[0], $"node-locks-{addresses[0].Split(':')[^1]}");
        await using RaftNode<long> node = await RaftNode.StartAsync(
            new() { ClusterName = "locks", Directory = directory, Address = self, Members = addresses }, store);
        Console.Error.WriteLine(Usage);
        while (await Console.In.ReadLineAsync() is { } line)
        {
            try
            {
                Console.WriteLine(line.Split(' ', StringSplitOptions.RemoveEmptyEntries) switch
                {
                    ["acquire", string name, string owner, string time]
                        when int.TryParse(time, out int seconds) && seconds > 0 =>
                        Describe(await locks.AcquireAsync(name, owner, TimeSpan.FromSeconds(seconds))),
                    ["release", string name, string number] when long.TryParse(number, out long fence) =>
                        Describe(await locks.ReleaseAsync(name, fence)),
                    ["show", string name] => Describe(await locks.FindAsync(name)),
                    ["wait", string name] => Describe(await locks.WaitAsync(name)),
                    _ => Usage,
                });
            }
            catch (Exception e)
                when (e is RaftUnavailableException or RaftOutcomeUnknownException or RaftWatchEndedException)
            {
                Console.WriteLine(e.Message);
            }
        }
    }

    private static string Describe(Holder? holder) =>
        holder is null ? "free" : $"held by {holder.Owner} with number {holder.Fence}";
}
