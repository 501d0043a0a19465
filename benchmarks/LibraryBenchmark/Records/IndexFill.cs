using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark.Records;

/// <summary>
/// Times a new unique index on a million rows, in three processes, while 64 callers replace rows. One follower stands
/// for the old build, and gives the rate without the index. The other declares the index, and fills it.
/// </summary>
internal sealed class IndexFill(RaftStore store) : KeyedPeer(store)
{
    public const string Name = "store-index-fill";

    private const int Rows = 1_000_000;
    private const int WarmUpRows = 100_000;
    private const int Callers = 64;

    private readonly Dictionary<int, Tickets> _tables = [];

    public IndexFill()
        : this(new RaftStore(JsonSerializerOptions.Default))
    {
    }

    public static async Task<int> RunAsync(string directory)
    {
        using Cluster cluster = new(Name, directory);
        int leader = await cluster.LeaderAsync();
        int oldBuild = (leader + 1) % Cluster.Nodes.Length;
        int newBuild = (leader + 2) % Cluster.Nodes.Length;
        foreach (int rows in new[] { WarmUpRows, Rows })
        {
            Console.WriteLine($"{rows:N0} rows{(rows == WarmUpRows ? ", to warm up" : "")}");
            await cluster.RequestAsync<bool>(oldBuild, $"add {rows}");
            Writes before = await cluster.RequestAsync<Writes>(oldBuild, $"write {rows}");
            Console.WriteLine($"  without the index: {before}");
            Writes during = await cluster.RequestAsync<Writes>(newBuild, $"fill {rows}");
            Console.WriteLine($"  during the fill: {during}, or {during.Rate / before.Rate:0.00} of that rate");
            Writes after = await cluster.RequestAsync<Writes>(newBuild, $"write {rows}");
            Console.WriteLine($"  with the index: {after}");
            if (!await cluster.RequestAsync<bool>(newBuild, $"check {rows}"))
                throw new InvalidDataException("The index does not have each row once.");
        }

        return 0;
    }

    public override ValueTask ProposeAsync(byte[] payload) => throw new NotSupportedException();

    public override ValueTask ReadAsync() => throw new NotSupportedException();

    public override Task<Func<ValueTask>?> PrepareAsync(Work work, byte[] payload) =>
        Task.FromResult<Func<ValueTask>?>(null);

    public override async Task<object> ExecuteAsync(string[] command)
    {
        int rows = int.Parse(command[1], CultureInfo.InvariantCulture);
        _tables.TryAdd(rows, new Tickets(rows, hasIndex: command[0] == "fill"));
        Tickets tickets = _tables[rows];
        using CancellationTokenSource deadline = new(TimeSpan.FromSeconds(80));
        switch (command[0])
        {
            case "add":
                await StoreRecords.AddAsync(store, tickets.Table, 0, rows);
                return true;
            case "write":
                return await WriteAsync(tickets, Task.Delay(TimeSpan.FromSeconds(4)));
            case "fill":
                return await WriteAsync(tickets, store.FillIndexesAsync(tickets.Table, deadline.Token));
            default:
                return await store.ReadAsync(tx => tx.Scan(tickets.ByEmail).Select(item => item.Value.Number)
                    .Order().SequenceEqual(Enumerable.Range(0, rows).Select(number => (long)number)));
        }
    }

    private async Task<Writes> WriteAsync(Tickets tickets, Task until)
    {
        Stopwatch watch = Stopwatch.StartNew();
        long count = 0;
        TimeSpan[] longest = await Task.WhenAll(Enumerable.Range(0, Callers).Select(_ => Task.Run(CallAsync)));
        await until;
        return new Writes(count / watch.Elapsed.TotalSeconds, watch.Elapsed.TotalSeconds, longest.Max());

        async Task<TimeSpan> CallAsync()
        {
            long longestTicks = 0;
            while (!until.IsCompleted)
            {
                long began = Stopwatch.GetTimestamp();
                int number = Random.Shared.Next(tickets.Count);
                await store.RunAsync(tx => tx.Set(tickets.Table, Ticket.KeyOf(number), Ticket.Of(number)));
                Interlocked.Increment(ref count);
                longestTicks = Math.Max(longestTicks, Stopwatch.GetElapsedTime(began).Ticks);
            }

            return TimeSpan.FromTicks(longestTicks);
        }
    }

    private sealed record Writes(double Rate, double Seconds, TimeSpan Longest)
    {
        public override string ToString() =>
            $"{Seconds:0.0} s, longest write {Longest.TotalMilliseconds:0} ms, {Rate:N0} writes/s";
    }

    private sealed class Tickets
    {
        public Tickets(int count, bool hasIndex)
        {
            Count = count;
            Table = hasIndex ? new($"tickets-{count}", ByEmail) : new($"tickets-{count}");
        }

        public int Count { get; }

        public RaftIndex<Ticket> ByEmail { get; } = new("email", ticket => ticket.Email, unique: true);

        public RaftTable<Ticket> Table { get; }
    }
}
