using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>
/// A store as release 0.15.0 has written it. The archive holds the program, and what that release then read. The same
/// transactions ran under the prefixes "snap" and "log". Between them, the first two of three nodes took a snapshot.
/// The third has everything in its log, and the backup has everything in a snapshot.
/// </summary>
/// <param name="isRestored">Whether one node starts from the backup, instead of three from their directories.</param>
[Category("Threads")]
[TestFixture(true)]
[TestFixture(false)]
public sealed class Release0150StoreTests(bool isRestored) : StoredRelease(Released.V0150)
{
    private const int FirstPort = 24061;
    private const long LastStoredVersion = 88;
    private const string OddKey = "gr\u00FCn\U0001F952";

    private static readonly RaftTable<Customer?> Customers = new("customers");
    private static readonly RaftTable<string> Leases = new("leases");
    private static readonly RaftTable<long> Counters = new("counters");
    private static readonly RaftOptions Quick = new()
    {
        ElectionTimeout = TimeSpan.FromMilliseconds(200),
        HeartbeatInterval = TimeSpan.FromMilliseconds(40),
    };

    private CancellationTokenSource _deadline = null!;
    private TemporaryDirectory _copy = null!;
    private RaftStore[] _stores = null!;
    private RaftNode<long>[] _nodes = null!;

    [SetUp]
    public async Task StartNodes()
    {
        _deadline = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        _copy = new TemporaryDirectory();
        RaftNodeOptions[] options = isRestored
            ? [await RestoreAsync("shop", FirstPort, _copy["restored"])]
            : [.. Enumerable.Range(FirstPort, 3).Select(port => Copy("shop", port, _copy[$"{port}"]))];
        _stores = [.. options.Select(_ => new RaftStore(JsonSerializerOptions.Default))];
        _nodes = await Task.WhenAll(
            options.Zip(_stores, (settings, store) => RaftNode.StartAsync(settings with { Raft = Quick }, store)));

        // The leases of a few minutes have expired since the data was written. Their removal is the last change.
        foreach (RaftStore store in _stores)
            await store.WatchAsync(Leases, "log/minutes", 0, _deadline.Token).FirstAsync(change => change.IsRemoved);
    }

    [TearDown]
    public async Task StopNodes()
    {
        await Task.WhenAll(_nodes.Select(node => node.DisposeAsync().AsTask()));
        _copy.Dispose();
        _deadline.Dispose();
    }

    [Test]
    public async Task EveryNode_HasTheRowsOfAllTables()
    {
        foreach (RaftStore store in _stores)
        {
            List<RaftItem<Customer?>> customers = await ListAsync(store, Customers);
            Assert.That(customers.Select(item => item.Key),
                Is.EqualTo(["log/ann", $"log/{OddKey}", "snap/ann", $"snap/{OddKey}"]));
            Assert.That(customers.Select(item => Describe(item.Value)),
                Is.EqualTo(["Ann 110 False VIP", "null", "Ann 110 False VIP", "null"]));
            Assert.That(customers[0].Value!.Tags.Comparer, Is.SameAs(StringComparer.OrdinalIgnoreCase));
            Assert.That(await ListAsync(store, Counters),
                Is.EqualTo((RaftItem<long>[])[new("hot", 60), new("log/orders", 3), new("snap/orders", 3)]));
        }
    }

    [Test]
    public async Task TheKeys_KeepTheirExpiries()
    {
        DateTimeOffset nextDay = new(2026, 1, 2, 0, 0, 0, TimeSpan.Zero);
        foreach (RaftStore store in _stores)
        {
            Assert.That((await ListAsync(store, Leases)).Select(item => $"{item.Key} {item.Value}"),
                Is.EqualTo(["log/day ann", "log/kept bob 2", "snap/day ann", "snap/kept bob 2"]));
            foreach (string stage in (string[])["snap", "log"])
            {
                Assert.That(ExpiryOf($"{stage}/kept"), Is.Zero);
                Assert.That(ExpiryOf($"{stage}/day") - nextDay.ToUnixTimeMilliseconds(), Is.InRange(0, 10_000));
            }

            long ExpiryOf(string key) => store.Engine.Snapshot.Find(Leases.Name, key)!.ExpiresAt;
        }
    }

    /// <summary>A semicolon marks the end of a transaction.</summary>
    [Test]
    public async Task AWatch_ResumesAtEveryVersion()
    {
        (long Version, string Text)[] leases =
        [
            (5, "snap/day ann"), (6, "snap/kept bob"), (7, "snap/moment cy;"), (8, "snap/moment removed;"),
            (10, "snap/kept bob 2"), (11, "snap/minutes dee;"),
            (49, "log/day ann"), (50, "log/kept bob"), (51, "log/moment cy;"), (52, "log/moment removed;"),
            (54, "log/kept bob 2"), (55, "log/minutes dee;"),
        ];
        foreach (RaftStore store in _stores)
        {
            for (long seen = 0; seen < LastStoredVersion; seen++)
            {
                (long Version, string Text)[] stored = [.. leases.Where(change => change.Version > seen)];
                List<RaftItemChange<string>> changes =
                    await store.WatchAsync(Leases, "", seen, _deadline.Token).Take(stored.Length + 2).ToListAsync();

                Assert.That(changes[..^2].Select(change => (change.Version, Describe(change))), Is.EqualTo(stored));
                Assert.That(changes[^2..].Select(Describe),
                    Is.EqualTo(["snap/minutes removed", "log/minutes removed;"]), "the time has passed both at once");
            }

            List<RaftItemChange<long>> counts =
                await store.WatchAsync(Counters, "hot", 0, _deadline.Token).Take(60).ToListAsync();
            Assert.That(counts.Select(change => change.Value), Is.EqualTo(Enumerable.Range(1, 60)));
            Assert.That(counts[^1].Version, Is.EqualTo(LastStoredVersion));
        }
    }

    [Test]
    public async Task ARetriedRequest_GetsItsFirstResult_AndAnotherIsRefused([Values("snap", "log")] string stage)
    {
        Purchase purchase = new("ann", 12.5m, new DateTime(2026, 1, 1, 12, 0, 0, DateTimeKind.Local), ["fast", "gift"]);
        foreach (RaftStore store in _stores)
        {
            Assert.That(await store.RunOnceAsync($"{stage}/purchase", purchase, Fail<Receipt>),
                Is.EqualTo(new Receipt(1, 12.50m)));
            Assert.That(await store.RunOnceAsync($"{stage}/anonymous", new { from = "ann", amount = 5 }, Fail<long>),
                Is.EqualTo(2));
            await store.RunOnceAsync($"{stage}/nothing", null, tx => { Fail<bool>(tx); });

            Assert.That(() => store.RunOnceAsync($"{stage}/purchase", purchase with { Price = 13 }, Fail<Receipt>),
                Throws.ArgumentException.With.Message.Contains("Another request"));
        }

        static T Fail<T>(RaftTransaction transaction) => throw new InvalidOperationException("It ran again.");
    }

    /// <summary>Only their sessions stop the two transactions that have read nothing.</summary>
    [Test]
    public async Task TheStoredCommits_HaveNoEffect_IfTheyArriveAgain()
    {
        long version = await _stores[0].ReadAsync(tx => tx.Version);
        List<byte[]> entries = ReadWholeLog();
        Assert.That(entries.Select(entry => (StoreEntryKind)entry[0]).Distinct(),
            Is.EquivalentTo([StoreEntryKind.Commit, StoreEntryKind.Expire, StoreEntryKind.Claim]));

        foreach (byte[] commit in entries.Where(entry => entry[0] == (byte)StoreEntryKind.Commit))
            await _nodes[0].Requests.ProposeAsync<long>(commit, token: null, CancellationToken.None);

        foreach (RaftStore store in _stores)
        {
            Assert.That(await store.ReadAsync(tx => tx.Version), Is.EqualTo(version));
            Assert.That(store.Engine.Store.Sessions.Count, Is.EqualTo(3));
        }
    }

    /// <summary>A transaction repeats the stamps that it has read, so all nodes must have the same.</summary>
    [Test]
    public async Task ANewTransaction_CommitsOnEveryNode_AndTheirStatesAreEqual()
    {
        Assert.That(Encoding.Latin1.GetString(File.ReadAllBytes(PathOf($"shop-{FirstPort}/raft.snapshot"))),
            Does.Contain("snap/purchase").And.Not.Contain("log/"));
        Assert.That(PathOf($"shop-{FirstPort + 2}/raft.snapshot"), Does.Not.Exist);

        await _stores[^1].RunAsync(tx => tx.Set(Counters, "sum", tx.Scan(Counters).Sum(item => item.Value)));

        List<byte[]> states = [];
        foreach (RaftStore store in _stores)
        {
            Assert.That(await store.ReadAsync(tx => tx.GetValueOrDefault(Counters, "sum")), Is.EqualTo(66));
            using MemoryStream state = new();
            ((IStateMachine<long>)store).CaptureDigest()!(state);
            states.Add(state.ToArray());
        }

        Assert.That(states, Is.All.EqualTo(states[0]));
    }

    private static Task<List<RaftItem<T>>> ListAsync<T>(RaftStore store, RaftTable<T> table) =>
        store.ReadAsync(tx => tx.Scan(table).ToList());

    private static string Describe(Customer? customer) => customer is null ? "null"
        : $"{customer.Name} {((Phone)customer.Contact!).Number} {customer.IsActive} {customer.Tags.Single()}";

    private static string Describe(RaftItemChange<string> change) =>
        $"{change.Key} {(change.IsRemoved ? "removed" : change.Value)}{(change.EndsTransaction ? ";" : "")}";

    private List<byte[]> ReadWholeLog()
    {
        RaftNodeOptions options = Copy("shop", FirstPort + 2, _copy["whole"]);
        using ReplicaFiles files = options.OpenFiles();
        long last = files.OpenLog(static defaults => defaults, NullLogger.Instance).Last.Index;
        return [.. new ReplayTail(files, snapshot: null, options).Read(after: 0, last)
            .Where(entry => entry.Type == EntryType.Application).Select(entry => entry.Payload.ToArray())];
    }

    private sealed record Customer(string Name, HashSet<string> Tags, Contact? Contact, bool IsActive = true);

    private sealed record Purchase(string Customer, decimal Price, DateTime Ordered, HashSet<string> Wishes);

    private sealed record Receipt(long Number, decimal Price);

    [JsonDerivedType(typeof(Phone), "phone")]
    private abstract record Contact;

    private sealed record Phone(string Number) : Contact;
}
