using System.Text.Json;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Serialization;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>What a transaction gets from the indexes of one build.</summary>
internal sealed class IndexTests
{
    private static readonly RaftIndex<User> ByEmail =
        new("email", user => user.Email?.ToLowerInvariant(), unique: true);
    private static readonly RaftIndex<User> ByAge = new("age", user => RaftKey.Of(user.Tenant, user.Age));
    private static readonly RaftTable<User> Users = new("users", ByEmail, ByAge);

    private SimulatedNodes<long> _cluster = null!;

    private SimulatedRaftNode<long> Follower => _cluster[2];

    [SetUp]
    public void Start() => _cluster = SimulatedStores.Start(3);

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void AUniqueIndex_RefusesADuplicate_FromTheFirstWriteOn_AndFreesItsKeys()
    {
        Follower.Write(tx => tx.Set(Users, "ann", new User("Ann@x"), TimeSpan.FromSeconds(1)));

        RaftDuplicateException refusal =
            Assert.Throws<RaftDuplicateException>(
                () => _cluster[3].Write(tx => tx.Set(Users, "bob", new User("ann@x"))));
        Assert.That((refusal.Index, refusal.IndexKey, refusal.Keys.Single()), Is.EqualTo(("email", "ann@x", "ann")));
        Assert.That(refusal.Message, Does.Contain("'bob'").And.Contain("'ann'").And.Contain("'email'"));
        Assert.That(_cluster[1].Query(tx => tx.Find(ByEmail, "ann@x")),
            Is.EqualTo(new RaftItem<User>("ann", new("Ann@x"))));

        _cluster.RunFor(1100);
        Follower.Write(tx =>
        {
            tx.Set(Users, "bob", new User("ann@x"));
            tx.Set(Users, "bob", new User(null));
            tx.Set(Users, "cy", new User("ann@x"));
            tx.Set(Users, "di", new User(null));
            Assert.Throws<RaftDuplicateException>(() => tx.Set(Users, "bob", new User("ann@x")));
        });
        Assert.That(Follower.Query(tx => Keys(tx.Scan(ByEmail))), Is.EqualTo("cy"));
    }

    [Test]
    public void AStoredRow_CannotTakeTheKeyOfAnother_UntilThatIsRemoved()
    {
        Follower.Write(tx => tx.Set(Users, "ann", new User("ann@x")));
        Follower.Write(tx => tx.Set(Users, "bob", new User("bob@x")));
        Assert.Throws<RaftDuplicateException>(() => Follower.Write(tx => tx.Set(Users, "bob", new User("ann@x"))));

        Follower.Write(tx => tx.Remove(Users, "ann"));
        Assert.That(Follower.Query(tx => Keys(tx.Scan(ByAge))), Is.EqualTo("bob"));
        Follower.Write(tx => tx.Set(Users, "bob", new User("ann@x")));
    }

    [Test]
    public void OfManyCallersWithOneKey_OneSucceeds()
    {
        Task<bool>[] calls = [.. Enumerable.Range(0, 30).Select(caller =>
            _cluster[1 + (caller % 3)].BeginTransaction(tx => tx.TryAdd(Users, $"{caller}", new User("same"))))];
        _cluster.RunUntil(() => calls.All(call => call.IsCompleted));

        Assert.That(calls.Count(call => call.IsCompletedSuccessfully), Is.EqualTo(1));
        Assert.That(calls.Count(call => call.Exception?.InnerException is RaftDuplicateException), Is.EqualTo(29));
    }

    [Test]
    public void AFirstTransactionOfAnySize_IsFollowedByNoGapInTheChecks()
    {
        Follower.Write(tx =>
            Enumerable.Range(0, 3000).ToList().ForEach(n => tx.Set(Users, $"{n}", new User($"{n}@x"))));

        Assert.Throws<RaftDuplicateException>(() => Follower.Write(tx => tx.Set(Users, "late", new User("2999@x"))));
    }

    [Test]
    public void Pages_FollowEachOther_AlsoAmongEqualKeys([Values] bool descending)
    {
        User[] users =
            [.. Enumerable.Range(0, 200).Select(n => new User($"{n}", n % 2 == 0 ? "a" : "ab", (n % 7) - 3))];
        Follower.Write(tx => Array.ForEach(users, user => tx.Set(Users, user.Email!, user)));
        List<User> listed = [];

        for (string? cursor = ""; cursor is not null;)
        {
            List<RaftItem<User>> page = Follower.Query(tx => tx
                .Scan(ByAge, RaftKey.Of("a"), to: RaftKey.Of("a", 3), descending: descending, after: cursor)
                .Take(9).ToList());
            listed.AddRange(page.Select(item => item.Value));
            cursor = page.Count == 0 ? null : ByAge.CursorAfter(page[^1]);
        }

        IEnumerable<User> expected = users.Where(user => user is { Tenant: "a", Age: < 3 })
            .OrderBy(user => user.Age).ThenBy(user => user.Email, StringComparer.Ordinal);
        Assert.That(listed, Is.EqualTo(descending ? expected.Reverse() : expected));
        Assert.That(Follower.Query(tx => tx.FindAll(ByAge, RaftKey.Of("ab", -3)).Count()), Is.EqualTo(14));
    }

    [Test]
    public void ALoopThatMovesRows_GetsToEachOnce_WithItsCurrentValue()
    {
        Follower.Write(tx =>
            Enumerable.Range(1, 4).ToList().ForEach(n => tx.Set(Users, $"{n}", new User(null, Age: n))));

        string seen = Follower.Transact(tx => string.Join(' ', tx.Scan(ByAge).Select(item =>
        {
            tx.Set(Users, item.Key, item.Value with { Age = item.Value.Age + 10 });
            if (item.Key == "1" && tx.Remove(Users, "2"))
                tx.Set(Users, "3", new User(null, Age: 7));

            return item.Value.Age;
        })) + $"; {Keys(tx.Scan(ByAge))}");

        Assert.That(seen, Is.EqualTo("1 7 4; 1 4 3"));
    }

    [Test]
    public void Indexes_AreCounted_AndSurviveSnapshotsAndBackups()
    {
        Follower.Write(tx => Enumerable.Range(0, 50).ToList().ForEach(n => tx.Set(Users, $"{n}", new User($"{n}@x"))));
        Follower.Write(tx => tx.Set(Users, "0", new User("new@x")));
        RaftTableInfo before = Follower.Query(tx => tx.GetTables().Single());
        Follower.Call(node => node.TakeSnapshotAsync());
        Follower.Restart();

        RaftTableInfo after = Follower.Query(tx => tx.GetTables().Single());
        Assert.That((after.Name, after.Rows, after.Bytes), Is.EqualTo(("users", 50L, before.Bytes)));
        Assert.That(after.Indexes, Is.EquivalentTo([
            new RaftIndexInfo("email", true, 50, 0, null), new RaftIndexInfo("age", true, 50, 0, null)]));
        Assert.That(Follower.Query(tx => (tx.Find(ByEmail, "0@x"), tx.Find(ByEmail, "new@x")?.Key)),
            Is.EqualTo(((RaftItem<User>?)null, "0")));

        Follower.Write(tx => tx.Scan(Users).ToList().ForEach(item => tx.Remove(Users, item.Key)));
        Assert.That(Follower.Store.Engine.Store.State.Bytes, Is.Zero);
    }

    [Test]
    public void Mistakes_NameTheirCause()
    {
        RaftIndex<User> loose = new("loose", user => user.Email);
        Follower.Write(tx => tx.Set(Users, "ann", new User("ann@x")));

        AssertThrows(() => _ = new RaftTable<User>("users", ByEmail, null!), "Declare its field before");
        AssertThrows(() => _ = new RaftTable<User>("others", ByEmail), "belongs to the table 'users'");
        AssertThrows(() => _ = new RaftTable<User>("users", ByEmail, ByEmail), "its own name");
        AssertThrows(() => Follower.Query(tx => tx.FindAll(loose, "").Count()), "belongs to no table");
        AssertThrows(() => Follower.Query(tx => tx.Find(ByAge, "")), "Use FindAll");
        AssertThrows(() => Follower.Query(tx => tx.Scan(ByAge, after: "not a cursor").Count()), "not a cursor");
        AssertThrows(() => Follower.Write(tx => tx.Set(new RaftTable<User>("users"), "a", new(null))),
            "different indexes");
        AssertThrows(() => Follower.Write(tx => tx.Set(Users, "a", new User(new string('x', 4097)))),
            "4096 characters");
        AssertThrows(() => Follower.Call(_ => Follower.Store.DropIndexAsync(Users, "age")), "still declares");
        Follower.Write(tx => tx.Set(Users, "a", new User(new string('x', 4096))));
    }

    [Test]
    public async Task TheTestCluster_NoticesASelectorThatIsNotRepeatable()
    {
        int runs = 0;
        RaftTable<int> table = new("numbers", new RaftIndex<int>("run", _ => $"{runs++}"));
        RaftStore store = null!;
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => store = new());

        Assert.That(() => store.RunAsync(tx => tx.Set(table, "a", 1)),
            Throws.InvalidOperationException.With.Message.Contains("another key when the value is read back"));
    }

    [Test]
    public void ATableWithoutIndexes_SendsNothingMore()
    {
        TransactionRecord record = new(new StoreState(), maxEntryBytes: 1000) { HasAllOperations = true };
        ValueCodecs codecs = new(new JsonRaftSerializer(JsonSerializerOptions.Default), () => NullLogger.Instance);
        new RaftTransaction(new StoreState(), new KnownTables(codecs), record).Set(new RaftTable<int>("t"), "k", 1);

        OperationReader operations = new(record.Encode(includesWrites: true, applicationVersion: 0));
        Assert.That((operations.MoveNext(), operations.IsWrite, operations.Keys.Length, operations.MoveNext()),
            Is.EqualTo((true, true, 0, false)));
    }

    private static string Keys(IEnumerable<RaftItem<User>> items) => string.Join(' ', items.Select(item => item.Key));

    private static void AssertThrows(Action call, string cause) =>
        Assert.That(() => call(), Throws.Exception.With.Message.Contains(cause));

    private sealed record User(string? Email, string Tenant = "a", int Age = 0);
}
