using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark;

/// <summary>Writes and restores a large typed state, through the public API that older releases have too.</summary>
internal static class TypedSnapshot
{
    private const int AccountsPerMegabyte = 5200;

    public static int Run(string directory, int megabytes)
    {
        string path = Path.Combine(Directory.CreateDirectory(directory).FullName, "state");
        IStateMachine<int> machine = new Bank(megabytes * AccountsPerMegabyte);
        double before = PeakMegabytes();
        Stopwatch watch = Stopwatch.StartNew();
        using (FileStream file = File.Create(path))
            machine.Save(file);

        TimeSpan writing = watch.Elapsed;
        double growth = PeakMegabytes() - before;
        watch.Restart();
        using (FileStream file = File.OpenRead(path))
            ((IStateMachine<int>)new Bank(0)).Restore(file);

        Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"snapshot {new FileInfo(path).Length / 1e6:0} MB, written in {writing.TotalSeconds:0.00} s, restored in "
            + $"{watch.Elapsed.TotalSeconds:0.00} s; "
            + $"writing raised peak memory from {before:0} MB by {growth:0} MB"));
        return 0;
    }

    private static double PeakMegabytes()
    {
        using Process process = Process.GetCurrentProcess();
        return process.PeakWorkingSet64 / 1e6;
    }

    private sealed record Booking(int Day, decimal Amount);

    private sealed class Account
    {
        public string Owner { get; set; } = "";

        public long Balance { get; set; }

        public DateTime Opened { get; set; }

        public List<Booking> Bookings { get; set; } = [];
    }

    private sealed class Bank : RaftStateMachine<Dictionary<string, Account>, int, int>
    {
        public Bank(int accounts)
            : base([], JsonSerializerOptions.Default)
        {
            State = Enumerable.Range(0, accounts).ToDictionary(number => $"account-{number}", number => new Account
            {
                Owner = $"owner {number}",
                Balance = number,
                Opened = DateTime.UnixEpoch.AddSeconds(number),
                Bookings = [new(1, 10.50m), new(2, number), new(3, 0.25m)],
            });
        }

        protected override int Apply(int command) => command;
    }
}
