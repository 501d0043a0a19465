using System.Diagnostics;
using System.Text.Json;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark;

/// <summary>Times a store of one node with a million keys: its snapshot, its restart, and a mass expiry.</summary>
internal static class StoreData
{
    private const int Keys = 1_000_000;
    private const int ExpiringKeys = 100_000;
    private const int Requests = 100_000;
    private const int KeysPerTransaction = 1000;

    private static readonly RaftTable<string> Values = new("values");
    private static readonly RaftTable<int> Brief = new("brief");

    public static async Task<int> RunAsync(string directory)
    {
        string address = $"127.0.0.1:{Cluster.FreePorts(1)[0]}";
        RaftNodeOptions options = new() { Directory = directory, Address = address };
        RaftStore store = new(JsonSerializerOptions.Default);
        await using (RaftNode<long> node = await RaftNode.StartAsync(options, store))
        {
            await TimeAsync($"adding {Keys:N0} keys", () => FillAsync(store));
            await TimeAsync("a snapshot", () => BesideWritesAsync(store, node.TakeSnapshotAsync()));
        }

        store = new RaftStore(JsonSerializerOptions.Default);
        long empty = GC.GetTotalMemory(forceFullCollection: true);
        Stopwatch restart = Stopwatch.StartNew();
        await using RaftNode<long> restarted = await RaftNode.StartAsync(options, store);
        await store.ReadAsync(tx => tx.Version);
        Console.WriteLine($"a restart: {restart.ElapsedMilliseconds} ms");
        long full = GC.GetTotalMemory(forceFullCollection: true);
        Console.WriteLine($"memory for each item: {(full - empty) / Keys} B");

        await store.RunAsync(tx => Enumerable.Range(0, ExpiringKeys).ToList()
            .ForEach(key => tx.Set(Brief, $"{key}", key, TimeSpan.FromSeconds(2))));
        long version = await store.ReadAsync(tx => tx.Version);
        await using IAsyncEnumerator<RaftItemChange<int>> removals =
            store.WatchAsync(Brief, afterVersion: version).GetAsyncEnumerator();
        await removals.MoveNextAsync();
        await TimeAsync($"removing {ExpiringKeys:N0} expired keys", () => BesideWritesAsync(store, SkipAsync(removals)));

        long before = await HeapAfterSnapshotAsync(restarted);
        foreach (int[] batch in Enumerable.Range(0, Requests).Chunk(KeysPerTransaction))
            await Task.WhenAll(batch.Select(number => store.RunOnceAsync($"{Guid.NewGuid()}", number, _ => number)));

        Console.WriteLine($"memory for each request: {(await HeapAfterSnapshotAsync(restarted) - before) / Requests} B");
        return 0;
    }

    private static async Task FillAsync(RaftStore store)
    {
        string value = new('v', 35); // 40 bytes when stored
        for (int added = 0; added < Keys; added += KeysPerTransaction)
        {
            await store.RunAsync(tx =>
            {
                for (int key = 0; key < KeysPerTransaction; key++)
                    tx.Set(Values, Random.Shared.GetHexString(16), value);
            });
        }
    }

    private static async Task SkipAsync(IAsyncEnumerator<RaftItemChange<int>> removals)
    {
        for (int seen = 1; seen < ExpiringKeys; seen++)
            await removals.MoveNextAsync();
    }

    private static async Task<long> HeapAfterSnapshotAsync(RaftNode<long> node)
    {
        await node.TakeSnapshotAsync(); // or the log's cache would count too
        return GC.GetTotalMemory(forceFullCollection: true);
    }

    private static async Task BesideWritesAsync(RaftStore store, Task work)
    {
        TimeSpan longest = TimeSpan.Zero;
        while (!work.IsCompleted)
        {
            long began = Stopwatch.GetTimestamp();
            await store.RunAsync(tx => tx.Set(Values, "probe", ""));
            longest = TimeSpan.FromTicks(Math.Max(longest.Ticks, Stopwatch.GetElapsedTime(began).Ticks));
        }

        await work;
        Console.Write($"with writes of at most {longest.TotalMilliseconds:0} ms, ");
    }

    private static async Task TimeAsync(string name, Func<Task> work)
    {
        Stopwatch watch = Stopwatch.StartNew();
        await work();
        Console.WriteLine($"{name}: {watch.ElapsedMilliseconds} ms");
    }
}
