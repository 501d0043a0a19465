using System.Text;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>
/// Application versions as release 0.7.0 has stored them. The archive holds the program. Its payments 1 to 10 were
/// applied under version 0, 11 to 20 under 1, and 21 to 30 under 3, and each node has its snapshot in another of these.
/// </summary>
public sealed class Release070Tests() : StoredRelease(Released.V070)
{
    [Test]
    public async Task EachEntry_IsReplayedUnderItsOwnVersion()
    {
        Gate[] gates = new Gate[3];
        await using RaftTestCluster<Booking?> cluster =
            await OpenAsync("gate", 24001, node => gates[node] = new(), version: 3);
        foreach (Gate gate in gates)
        {
            Assert.That(await gate.ReadAsync(ledger => ledger.Bookings.ToArray()), Is.EqualTo(BookingsUpTo(30)));
            foreach (int n in (int[])[2, 12, 22])
                Assert.That(await gate.ProposeAsync(new Pay(n), Token(n)), Is.EqualTo(Book(n, VersionOf(n))));
        }

        foreach (int timer in (int[])[104, 116])
            Assert.That((await gates[0].ProposeAsync(new Forget(timer)))!.Number, Is.EqualTo(1));

        // Release 0.7.0 has kept the entries before each snapshot. Only those of the snapshot's own version remain.
        long[] discarded = [.. Enumerable.Range(0, 3).Select(
            node => cluster[node].Member.Replica.Read(static (_, log) => log.Base.Index, 0L))];
        Assert.That(discarded[1], Is.GreaterThan(10));
        Assert.That(discarded[2], Is.GreaterThan(discarded[1] + 10));
    }

    [Test]
    public void ABuildBelowTheVersion_IsRefused() => Assert.That(
        () => OpenAsync("gate", 24001, _ => new Gate(), nodes: 1, version: 2),
        Throws.TypeOf<StorageException>().With.Message.Contains("version 3 is active"));

    [TestCase(1, 20)]
    [TestCase(3, 30)]
    public async Task ABackup_KeepsItsVersion(int version, int payments)
    {
        RaftNodeOptions options = new()
        {
            Directory = PathOf($"restored-{24020 + version}"),
            Address = $"127.0.0.1:{24020 + version}",
            ApplicationVersion = version,
        };
        await using (FileStream backup = File.OpenRead(PathOf($"gate-{version}.backup")))
            await RaftNode.RestoreAsync(options, backup);

        Gate gate = new();
        await using RaftTestCluster<Booking?> cluster =
            await OpenAsync("restored", 24020 + version, _ => gate, nodes: 1, version);
        Assert.That(await gate.ReadAsync(ledger => ledger.Bookings.ToArray()), Is.EqualTo(BookingsUpTo(payments)));
        Assert.That(gate.ActiveVersion, Is.EqualTo(version));
    }

    [Test]
    public async Task ADatabase_Opens_AndIsRebuiltAlike()
    {
        string path = PathOf("journal.db");
        foreach (int replayed in (int[])[0, 1])
        {
            Journal journal = new(path);
            await using (RaftTestCluster<int> cluster = await OpenAsync("journal", 24011, _ => journal, 1, version: 2))
            {
                Assert.That(await cluster[0].ReadAsync(() => (journal.Text, journal.ActiveVersion, journal.Applied)),
                    Is.EqualTo(("a0 b1 c2 ", 2, replayed)));
            }

            File.Delete(path);
        }
    }

    private static int VersionOf(int n) => n <= 10 ? 0 : n <= 20 ? 1 : 3;

    private static Booking Book(int n, int version) => new(n, version, (100L * n) + (version * version));

    /// <summary>Payments 3, 13 and 23 were followed by a negative one, which only version 3 refuses.</summary>
    private static IEnumerable<Booking> BookingsUpTo(int last) =>
        from n in Enumerable.Range(1, last)
        from number in n is 3 or 13 ? new[] { n, -n } : [n]
        select Book(number, VersionOf(n));

    private sealed record Booking(int Number, int Version, long Charged);

    private sealed class Ledger
    {
        public List<Booking> Bookings { get; } = [];
    }

    private abstract record Command;

    private sealed record Pay(int Number) : Command;

    private sealed record Remind(int Number, int Hours) : Command;

    private sealed record Forget(int Number) : Command;

    private sealed class Gate() : RaftStateMachine<Ledger, Command, Booking?>(new(), JsonSerializerOptions.Default)
    {
        protected override Booking? Apply(Command command)
        {
            switch (command)
            {
                case Pay { Number: < 0 } when ActiveVersion >= 2:
                    throw new ArgumentException("The number is negative.");
                case Pay(int n):
                    State.Bookings.Add(Book(n, ActiveVersion));
                    return State.Bookings[^1];
                case Remind(int n, int hours):
                    SetTimer($"t{n}", TimeSpan.FromHours(hours), new Pay(n));
                    return null;
                case Forget(int n):
                    return new(CancelTimer($"t{n}") ? 1 : 0, 0, 0);
                default:
                    throw new NotSupportedException();
            }
        }
    }

    /// <summary>One file with the checkpoint and the applied entries, each with its version.</summary>
    private sealed class Journal(string path) : IDurableStateMachine<int>
    {
        public int ActiveVersion { get; set; }

        public int Applied { get; private set; }

        public string Text { get; private set; } = File.Exists(path) ? File.ReadAllLines(path)[1] : "";

        public int Apply(in LogEntry entry)
        {
            Text += $"{Encoding.ASCII.GetString(entry.Payload.Span)}{ActiveVersion} ";
            return ++Applied;
        }

        public string? ReadCheckpoint() => File.Exists(path) ? File.ReadAllLines(path)[0] : null;

        public void Commit(string checkpoint) => File.WriteAllLines(path, [checkpoint, Text]);

        public void SaveFiles(string directory) => File.WriteAllText(Path.Combine(directory, "text"), Text);

        public void RestoreFiles(string directory) => Text = File.ReadAllText(Path.Combine(directory, "text"));
    }
}
