using System.Diagnostics;
using System.Text.Json;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark.Records;

/// <summary>
/// Adds millions of rows with a unique index to a store of one node, and compares time and memory with those of the
/// first million. The longest of the small writes that run meanwhile includes every pause of the process.
/// </summary>
internal static class StoreGrowth
{
    private const int Million = 1_000_000;
    private const int WarmUpRows = 300_000;

    private static readonly RaftIndex<Ticket> ByEmail = new("email", ticket => ticket.Email, unique: true);
    private static readonly RaftTable<Ticket> Tickets = new("tickets", ByEmail);
    private static readonly RaftTable<long> Probes = new("probes");

    public static async Task<int> RunAsync(string directory, int millions)
    {
        RaftStore store = new(JsonSerializerOptions.Default);
        await using (await StartAsync(Path.Combine(directory, "warm-up"), store))
            await LongestWriteAsync(store, StoreRecords.AddAsync(store, Tickets, 0, WarmUpRows));

        store = new RaftStore(JsonSerializerOptions.Default);
        await using RaftNode<long> node = await StartAsync(Path.Combine(directory, "node"), store);
        await store.FillIndexesAsync(Tickets);
        Console.WriteLine("| rows | time so far, s | of that in collections, s | longest write, ms | live heap, MB |");
        Console.WriteLine("|---|---|---|---|---|");
        Stopwatch time = new();
        TimeSpan collecting = TimeSpan.Zero;
        for (int rows = Million; rows <= millions * Million; rows += Million)
        {
            collecting -= GC.GetTotalPauseDuration();
            time.Start();
            Task adding = StoreRecords.AddAsync(store, Tickets, rows - Million, rows);
            TimeSpan longest = await LongestWriteAsync(store, adding);
            time.Stop();
            collecting += GC.GetTotalPauseDuration();

            // A forced collection would relieve the next million, so only the two figures that are compared have one.
            string heap = rows == Million || rows == millions * Million ? $"{LiveBytes() / 1e6:N0}" : "";
            Console.WriteLine($"| {rows:N0} | {time.Elapsed.TotalSeconds:0.0} | {collecting.TotalSeconds:0.0} "
                + $"| {longest.TotalMilliseconds:N0} | {heap} |");
            await CheckAsync(store, rows);
        }

        return 0;
    }

    private static Task<RaftNode<long>> StartAsync(string directory, RaftStore store) =>
        RaftNode.StartAsync(new() { Directory = directory, Address = $"127.0.0.1:{Cluster.FreePorts(1)[0]}" }, store);

    private static long LiveBytes()
    {
        GC.Collect();
        return GC.GetTotalMemory(forceFullCollection: false);
    }

    private static async Task CheckAsync(RaftStore store, int rows)
    {
        if (await store.ReadAsync(tx => tx.Count(Tickets)) != rows)
            throw new InvalidDataException($"The table does not have {rows:N0} rows.");

        for (int number = 0; number < rows; number += rows / 100)
            Ticket.Check(await store.ReadAsync(tx => tx.Find(ByEmail, Ticket.EmailOf(number))?.Value), number);
    }

    /// <summary>Each write follows the last at once, so no pause falls between two of them.</summary>
    private static async Task<TimeSpan> LongestWriteAsync(RaftStore store, Task work)
    {
        long longestTicks = 0;
        for (long began = Stopwatch.GetTimestamp(); !work.IsCompleted;)
        {
            await store.RunAsync(tx => tx.Set(Probes, "probe", began));
            long ended = Stopwatch.GetTimestamp();
            longestTicks = Math.Max(longestTicks, Stopwatch.GetElapsedTime(began, ended).Ticks);
            began = ended;
        }

        await work;
        return TimeSpan.FromTicks(longestTicks);
    }
}
