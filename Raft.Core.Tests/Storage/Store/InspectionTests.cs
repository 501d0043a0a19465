using System.IO.Pipelines;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>Rows that are read and repaired without their types, and backups that are read without a node.</summary>
internal sealed class InspectionTests
{
    private static readonly RaftIndex<Order> ByItem = new("item", order => order.Item, unique: true);
    private static readonly RaftTable<Order> Orders = new("orders", ByItem);

    private SimulatedNodes<long> _cluster = null!;

    private enum Stage
    {
        Open,
        Sent,
    }

    private SimulatedRaftNode<long> Node => _cluster[1];

    [SetUp]
    public void Start() => _cluster = SimulatedStores.Start(3);

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void ARow_HasItsJsonVersionAndExpiry_ButNotItsNotes()
    {
        Node.Write(tx => tx.Set(Orders, "a", new Order("bolt"), TimeSpan.FromHours(1)));

        RaftRow row = _cluster[2].Query(tx => tx.GetRow("orders", "a"))!;

        Assert.That(row.Json, Is.EqualTo("""{"Item":"bolt","Stage":"Open","Priority":3}"""));
        Assert.That(Encoding.UTF8.GetString(row.Bytes.Span), Does.Contain("$notes"));
        Assert.That(row.Version, Is.EqualTo(Node.Query(tx => tx.GetVersion(Orders, "a"))).And.Positive);
        Assert.That(row.ExpiresAt, Is.EqualTo(Node.Query(tx => tx.GetExpiry(Orders, "a"))).And.Not.Null);
        Assert.That(Node.Query(tx => tx.GetRow("orders", "b")), Is.Null);
    }

    [Test]
    public void AScan_HasTheRowsOfAPrefix_FromAKeyOn()
    {
        RaftTable<string?> texts = new("texts");
        Node.Write(tx => Array.ForEach(["a", "b1", "b2", "c"], key => tx.Set(texts, key, key)));
        Node.Write(tx => tx.Set(texts, "b3", null));

        Assert.That(Node.Query(tx => tx.ScanRows("texts", "b", from: "b2").Select(row => row.Json).ToList()),
            Is.EqualTo(["\"b2\"", "null"]));
    }

    [Test]
    public void AWrite_KeepsTheNotesAndTheExpiry_AndMovesTheRowInItsIndex([Values(1, 2)] int writer)
    {
        Node.Write(tx => tx.Set(Orders, "a", new Order("bolt"), TimeSpan.FromHours(1)));
        RaftRow before = Node.Query(tx => tx.GetRow("orders", "a"))!;

        // Node 2 has never used the table, so it knows neither its type nor its index.
        string json = """{ "Item": "nut", "Stage": "Open", "Priority": 3 }""";
        Assert.That(_cluster[writer].Transact(tx => tx.TrySetRow("orders", "a", json, before.Version)));

        RaftRow after = Node.Query(tx => tx.GetRow("orders", "a"))!;
        Assert.That(Encoding.UTF8.GetString(after.Bytes.Span),
            Is.EqualTo(Encoding.UTF8.GetString(before.Bytes.Span).Replace("bolt", "nut", StringComparison.Ordinal)));
        Assert.That(after.ExpiresAt, Is.EqualTo(before.ExpiresAt));
        Assert.That(Node.Query(tx => tx.Find(ByItem, "nut"))?.Value, Is.EqualTo(new Order("nut")));
        Assert.That(Node.Query(tx => tx.Find(ByItem, "bolt")), Is.Null);
    }

    [Test]
    public void AnEarlierBuild_ReadsAnEditedRow_UnlessTheEditHasSetAMemberThatItLacks([Values(3, 0, 5)] int priority)
    {
        Node.Write(tx => tx.Set(new RaftTable<Order>("plain"), "a", new Order("bolt")));
        string json = $$"""{"Item":"nut","Stage":"Sent","Priority":{{priority}}}""";
        Node.Write(tx => tx.TrySetRow("plain", "a", json, tx.GetRow("plain", "a")!.Version));

        RaftTable<Earlier.Order> earlier = new("plain");
        Assert.That(() => _cluster[2].Query(tx => tx.GetValueOrDefault(earlier, "a")),
            priority == 3 ? Is.EqualTo(new Earlier.Order("nut", Stage.Sent)) : Throws.TypeOf<SerializationException>());
    }

    [Test]
    public void AWriteOrRemoval_NeedsTheRowsVersion()
    {
        const string json = """{"Item":"nut"}""";
        Node.Write(tx => tx.Set(Orders, "a", new Order("bolt")));
        long seen = Node.Query(tx => tx.GetRow("orders", "a"))!.Version;
        Node.Write(tx => tx.Set(Orders, "a", new Order("screw")));

        foreach (long wrong in (long[])[0, seen, seen + 100])
        {
            Assert.That(Node.Transact(tx => tx.TrySetRow("orders", "a", json, wrong)), Is.False);
            Assert.That(Node.Transact(tx => tx.TryRemoveRow("orders", "a", wrong)), Is.False);
        }

        Assert.That(Node.Query(tx => tx.GetValueOrDefault(Orders, "a")), Is.EqualTo(new Order("screw")));
        Assert.That(Node.Transact(tx => tx.TryRemoveRow("orders", "a", tx.GetRow("orders", "a")!.Version)));
        Assert.That(Node.Transact(tx => tx.TrySetRow("orders", "a", json, seen)), Is.False, "the row is gone");
        Assert.That(Node.Transact(tx => tx.TrySetRow("orders", "a", json, version: 0)));
        Assert.That(Node.Query(tx => tx.GetValueOrDefault(Orders, "a")), Is.EqualTo(new Order("nut")));
    }

    [Test]
    public void ARowThatTheFunctionHasSet_HasNoVersionYet()
    {
        Assert.That(() => Node.Transact(tx => tx.TrySetRow("t", "a", "1", 0) && tx.TrySetRow("t", "a", "2", 0)),
            Throws.InvalidOperationException.With.Message.Contains("only at the commit"));
        Assert.That(Node.Query(tx => tx.GetRow("t", "a")), Is.Null);
    }

    [Test]
    public void OfConcurrentWritesWithOneVersion_OneTakesEffect()
    {
        Node.Write(tx => tx.Set(new RaftTable<int>("numbers"), "a", 0));
        long seen = Node.Query(tx => tx.GetRow("numbers", "a"))!.Version;

        bool[] written = _cluster.Await(Task.WhenAll(Enumerable.Range(1, 12).Select(number =>
            _cluster[1 + (number % 3)].BeginTransaction(tx => tx.TrySetRow("numbers", "a", $"{number}", seen)))));

        Assert.That(written, Has.One.True);
        Assert.That(Node.Query(tx => tx.GetRow("numbers", "a"))!.Json, Is.EqualTo($"{written.IndexOf(true) + 1}"));
    }

    [TestCase("", typeof(SerializationException))]
    [TestCase("{\"Item\":", typeof(SerializationException))]
    [TestCase("{\"Item\":\"a\",\"Item\":\"b\"}", typeof(SerializationException))]
    [TestCase("{\"Item\":\"\\ud800\"}", typeof(SerializationException))]
    [TestCase("{\"$parts\":1}", typeof(SerializationException))]
    [TestCase("{\"Item\":\"a\",\"Priority\":\"high\"}", typeof(SerializationException))]
    [TestCase("{\"Item\":\"a\",\"Color\":\"red\"}", typeof(SerializationException))]
    [TestCase("{\"Item\":\"nut\"}", typeof(RaftDuplicateException))]
    public void AValueThatDoesNotFit_IsRefused(string json, Type exception)
    {
        Node.Write(tx => tx.Set(Orders, "a", new Order("bolt")));
        Node.Write(tx => tx.Set(Orders, "b", new Order("nut")));

        Assert.That(() => Node.Transact(tx => tx.TrySetRow("orders", "a", json, tx.GetRow("orders", "a")!.Version)),
            Throws.TypeOf(exception));
        Assert.That(Node.Query(tx => tx.GetValueOrDefault(Orders, "a")), Is.EqualTo(new Order("bolt")));
    }

    [Test]
    public void ADeepValue_IsWrittenBackWhole()
    {
        RaftTable<Link> chains = new("chains");
        Link chain = Enumerable.Range(0, 200).Aggregate(new Link(-1, null), (next, number) => new Link(number, next));
        Node.Write(tx => tx.Set(chains, "a", chain));
        RaftRow row = Node.Query(tx => tx.GetRow("chains", "a"))!;

        Assert.That(row.Json, Does.StartWith("{\"$parts\":["));
        Assert.That(Node.Transact(tx => tx.TrySetRow("chains", "a", row.Json!, row.Version)));
        Assert.That(Node.Query(tx => tx.GetRow("chains", "a"))!.Bytes.ToArray(), Is.EqualTo(row.Bytes.ToArray()));
    }

    [Test]
    public void TheLibrarysTables_CannotBeNamed() =>
        Assert.That(() => Node.Query(tx => tx.ScanRows("\0").Count()), Throws.ArgumentException);

    [Test]
    public void ARowOfACustomSerializer_HasOnlyBytes_AndCanBeRemovedButNotWrittenAsJson()
    {
        using SimulatedNodes<long> other = SimulatedNodes.Start(1, _ => new RaftStore(new PlainSerializer()));
        other[1].Write(tx => tx.Set(new RaftTable<int>(""), "a", 7));
        RaftRow row = other[1].Query(tx => tx.GetRow("", "a"))!;

        Assert.That((row.Json, Encoding.UTF8.GetString(row.Bytes.Span)), Is.EqualTo(((string?)null, "7")));
        Assert.That(() => other[1].Transact(tx => tx.TrySetRow("", "a", "8", row.Version)),
            Throws.TypeOf<NotSupportedException>());
        Assert.That(other[1].Transact(tx => tx.TryRemoveRow("", "a", row.Version)));
    }

    [Test]
    public void ABackup_IsReadAsOfItsMoment_ByKeyAndByIndex([Values] bool canSeek)
    {
        Node.Write(tx => tx.Set(Orders, "a", new Order("bolt"), TimeSpan.FromSeconds(5)));
        Node.Write(tx => tx.Set(Orders, "b", new Order("nut")));
        DateTimeOffset taken = Node.Query(tx => tx.Now);
        using MemoryStream backup = TakeBackup();
        Node.Write(tx => tx.Remove(Orders, "b"));
        _cluster.RunFor(10_000);

        using Stream stream = canSeek ? backup : PipeReader.Create(backup).AsStream();
        var found = Read(stream, tx => new
        {
            Rows = tx.ScanRows("orders").Count(),
            First = tx.GetValueOrDefault(Orders, "a"),
            tx.Find(ByItem, "nut")?.Key,
            Table = tx.GetTables().Single().Name,
            tx.Now,
        });

        Assert.That((found.Rows, found.First, found.Key, found.Table),
            Is.EqualTo((2, new Order("bolt"), "b", "orders")));
        Assert.That(found.Now, Is.EqualTo(taken).Within(TimeSpan.FromSeconds(1)));
    }

    [Test]
    public void ABackup_CannotBeWritten_AndADamagedOrForeignOneIsRefused()
    {
        Node.Write(tx => tx.Set(Orders, "a", new Order("bolt")));
        using MemoryStream backup = TakeBackup();
        Assert.That(() => Read(backup, tx => tx.Remove(Orders, "a")), Throws.InvalidOperationException);

        backup.GetBuffer()[backup.Length / 2] ^= 1;
        Assert.That(() => Read(backup, tx => 0), Throws.InstanceOf<StorageException>());

        using SimulatedNodes<NoState> other = SimulatedNodes.Start(1, _ => new NoState());
        using MemoryStream foreign = new();
        other[1].Call(node => node.BackupAsync(foreign));
        Assert.That(() => Read(foreign, tx => 0),
            Throws.TypeOf<StorageException>().With.Message.Contains("not that of a store"));
    }

    private static T Read<T>(Stream backup, Func<RaftTransaction, T> function) =>
        Task.Run(() => new RaftStore().ReadBackupAsync(backup, function)).GetAwaiter().GetResult();

    private MemoryStream TakeBackup()
    {
        MemoryStream backup = new();
        Node.Call(node => node.BackupAsync(backup));
        backup.Position = 0;
        return backup;
    }

    private sealed record Order(string Item, Stage Stage = Stage.Open, int Priority = 3);

    private sealed record Link(int Number, Link? Next);

    private static class Earlier
    {
        public sealed record Order(string Item, Stage Stage = Stage.Open);
    }

    private sealed class PlainSerializer : IRaftSerializer
    {
        public void Serialize<T>(Stream destination, T value) => JsonSerializer.Serialize(destination, value);

        public T Deserialize<T>(Stream source) => JsonSerializer.Deserialize<T>(source)!;
    }
}
