using System.Runtime.Serialization;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>Indexes among builds that lack them, or have other selectors. Node 1 runs the build without any.</summary>
internal sealed class IndexDeployTests
{
    private const int Many = 3 * LocalIndex.MaxUnindexedRows;

    private static readonly RaftTable<string> Plain = new("users");
    private static readonly RaftIndex<string> ByName = new("name", name => name.Trim(), unique: true);
    private static readonly RaftTable<string> Indexed = new("users", ByName);

    private SimulatedNodes<long> _cluster = null!;

    private SimulatedRaftNode<long> Old => _cluster[1];

    private SimulatedRaftNode<long> New => _cluster[2];

    [SetUp]
    public void Start() => _cluster = SimulatedStores.Start(3);

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void AQuery_WaitsForTheFill_WhichChangesNoVersion_AndDelaysNoWrite()
    {
        Seed(0, Many);
        long version = Old.Query(tx => tx.Version);

        Task<string?> query = New.Launch(store => store.ReadAsync(tx => tx.Find(ByName, "n7")?.Key));
        Task<bool> write = New.BeginTransaction(tx => tx.TryAdd(Indexed, "late", "late"));
        _cluster.Await(write);
        Assert.That(query.IsCompleted, Is.False);
        Assert.That(New.Node.StateMachineWarning, Does.Contain("is not enforced, because it is still being filled"));

        Assert.That(_cluster.Await(query), Is.EqualTo("7"));
        Assert.That(Old.Query(tx => tx.Version), Is.EqualTo(version + 1));
        Assert.That(State(), Is.EqualTo(new RaftIndexInfo("name", true, Many + 1, 0, null)));
        Assert.That(New.Node.StateMachineWarning, Is.Null);
    }

    [Test]
    public void RowsThatChangeDuringTheFill_EndWithTheirLatestKeys()
    {
        Seed(0, Many);
        Task<bool> fill = New.Launch(async store =>
        {
            await store.FillIndexesAsync(Indexed).ConfigureAwait(false);
            return true;
        });

        for (int round = 0; !fill.IsCompleted; round++)
        {
            int parity = round % 50;
            _ = Old.BeginTransaction(tx => Enumerable.Range(0, Many / 50).Select(row => $"{(50 * row) + parity}")
                .Count(key => parity % 2 == 0 ? tx.Touch(Plain, key, null) : tx.Replace(Plain, key, $"m{key}")));
            _cluster.RunFor(2);
        }

        _cluster.RunFor(1000);
        AssertExact(New);
        Assert.That(State(), Is.EqualTo(new RaftIndexInfo("name", true, Many, 0, null)));
    }

    [TestCase(5)]
    [TestCase(Many)]
    [TestCase(LocalIndex.MaxBacklog + 1)]
    public void AfterARollback_ASecondDeployIsExact(int written)
    {
        Seed(0, 10);
        Fill(New, Indexed);
        New.Restart();
        Old.Write(tx => tx.Remove(Plain, "0"));
        Seed(5, written, prefix: "other");
        Assert.That(State().DirtyRows, Is.EqualTo(written));
        New.Call(node => node.TakeSnapshotAsync());
        New.Restart();

        AssertExact(New);
        Assert.Throws<RaftDuplicateException>(() => New.Write(tx => tx.Set(Indexed, "late", "other5")));
        _cluster.RunFor(500);
        Assert.That(State(), Is.EqualTo(new RaftIndexInfo("name", true, 4 + written, 0, null)));
    }

    [TestCase(Many)]
    [TestCase(2 * LocalIndex.MaxBacklog)]
    public void AUniqueWrite_WaitsForABurstOfTheOldBuild_InsteadOfMissingADuplicate(int written)
    {
        Fill(New, Indexed);
        Seed(0, written);

        Assert.Throws<RaftDuplicateException>(() => New.Write(tx => tx.Set(Indexed, "late", "n999")));
    }

    [Test]
    public void QueriesAndUniqueWrites_GetThrough_WhileTheOldBuildImportsInBatches()
    {
        Fill(New, Indexed);
        bool isOver = false;
        Task<bool> import = Old.Launch(async store =>
        {
            for (int first = 0; !isOver; first += 1200)
                await store.RunAsync(tx => Write(tx, first, 1200, "n")).ConfigureAwait(false);

            return true;
        });
        _cluster.RunUntil(() => Old.Store.Engine.Store.State.Version > Many);

        Assert.That(New.Query(tx => tx.Find(ByName, "n1")?.Key), Is.EqualTo("1"));
        New.Write(tx => tx.Set(Indexed, "late", "late"));
        isOver = true;
        _cluster.Await(import);
    }

    [Test]
    public void Duplicates_AreReported_AndCanBeMended()
    {
        Old.Write(tx => Array.ForEach(["a", "b", "c"], key => tx.Set(Plain, key, "same")));
        Fill(New, Indexed);
        _cluster.RunFor(500);

        Assert.That(Assert.Throws<RaftDuplicateException>(() => New.Query(tx => tx.Find(ByName, "same"))).Keys,
            Is.EqualTo(["a", "b", "c"]));
        Assert.That(New.Node.StateMachineWarning, Does.Contain("'a' and 'b' have the same key"));
        New.Write(tx => tx.Set(Indexed, "a", "same "));
        Assert.Throws<RaftDuplicateException>(() => New.Write(tx => tx.Set(Indexed, "d", "same")));

        New.Write(tx => tx.Set(Indexed, "a", "own"));
        New.Write(tx => tx.Remove(Indexed, "b"));
        _cluster.RunFor(1500);
        Assert.That(New.Node.StateMachineWarning, Is.Null);
    }

    [Test]
    public void ASelectorThatThrows_StopsNothing_AndCanBeMendedUnderItsName()
    {
        Seed(0, 3);
        Old.Write(tx => tx.Set(Plain, "1", null!));
        Fill(New, Indexed);

        New.Write(tx => tx.Set(Indexed, "3", "n3"));
        Assert.That(New.Query(tx => tx.Scan(ByName).Count()), Is.EqualTo(3));
        Assert.That(New.Node.StateMachineWarning, Does.Contain("lacks the row '1', because its selector throws"));

        RaftIndex<string> mended = new("name", name => name?.Trim() ?? "?", unique: true);
        Fill(_cluster[3], new RaftTable<string>("users", mended));
        _cluster.RunFor(500);
        Assert.That(_cluster[3].Query(tx => tx.Find(mended, "?")?.Key), Is.EqualTo("1"));
        Assert.That(New.Node.StateMachineWarning, Is.Null);
    }

    [Test]
    public void ARowThatCannotBeRead_FailsQueries_ButNoWrite()
    {
        Seed(0, 3);
        Old.Write(tx => tx.Set(new RaftTable<int[]>("users"), "1", [1]));
        Fill(New, Indexed);

        Assert.That(() => New.Query(tx => tx.Find(ByName, "n0")),
            Throws.InstanceOf<SerializationException>().With.Message.Contains("the key '1'"));
        Assert.That(New.Node.StateMachineWarning, Does.Contain("the key '1'"));
        New.Write(tx => tx.Set(Indexed, "3", "n3"));
        New.Write(tx => tx.Set(Indexed, "1", "n1"));
        AssertExact(New);
    }

    [TestCase("", false)]
    [TestCase("n1234", true)]
    public void AChangedSelector_IsNoticed_AndDoesNotHarmTheOtherBuild(string changed, bool isRare)
    {
        Seed(0, Many);
        Fill(New, Indexed);
        RaftIndex<string> other = new("name", name => name.StartsWith(changed, StringComparison.Ordinal) ? null : name);
        RaftTable<string> table = new("users", other);

        _cluster[3].Query(tx => tx.Count(table));
        _cluster.RunFor(isRare ? 1000 : 0);

        Assert.That(() => _cluster[3].Query(tx => tx.FindAll(other, "n5").Count()),
            Throws.InvalidOperationException.With.Message.Contains("give the index a new name"));
        Assert.That(_cluster[3].Node.StateMachineWarning, Does.Contain("new name"));
        _cluster[3].Write(tx => tx.Set(table, "late", "n12345"));
        AssertExact(New);
    }

    [Test]
    public void ADifference_EndsWithItsRow()
    {
        Seed(0, 5);
        Fill(New, Indexed);
        RaftIndex<string> other = new("name", name => name.Replace("n3", "x"), unique: true);
        RaftTable<string> table = new("users", other);
        Assert.That(() => _cluster[3].Write(tx => tx.Set(table, "late", "late")), Throws.InvalidOperationException);

        _cluster[3].Write(tx => tx.Remove(table, "3"));
        _cluster.RunFor(1500);

        _cluster[3].Write(tx => tx.Set(table, "late", "late"));
        Assert.That(_cluster[3].Query(tx => tx.Scan(other).Count()), Is.EqualTo(5));
    }

    [Test]
    public void ADroppedIndex_FreesItsSpace_AndReturnsOnlyIfItIsUsed()
    {
        Seed(0, 10);
        long bytes = Old.Query(tx => tx.GetTables()[0].Bytes);
        Fill(New, Indexed);

        Old.Call(_ => Old.Store.DropIndexAsync(Plain, "name"));
        Seed(0, 5, prefix: "m");
        _cluster.RunFor(1000);

        RaftTableInfo table = Old.Query(tx => tx.GetTables()[0]);
        Assert.That((table.Bytes, table.Indexes.Count), Is.EqualTo((bytes, 0)));
        Assert.That(LoneStore.Save(Old.Store.Engine.Store, isDigest: false)[0], Is.EqualTo(2), "the format");
        Fill(New, Indexed);
        AssertExact(New);
    }

    [Test]
    public void AUniqueWriter_IsNotStarvedByTheOldBuild()
    {
        Fill(New, Indexed);
        Task<int>[] writers = [.. Enumerable.Range(0, 8).Select(writer => Old.Launch(async store =>
        {
            for (int row = 0; row < 400; row++)
                await store.RunAsync(tx => tx.Set(Plain, $"{writer}/{row}", $"{writer}/{row}")).ConfigureAwait(false);

            return writer;
        }))];

        for (int row = 0; row < 5; row++)
            New.Write(tx => tx.Set(Indexed, $"{row}", $"n{row}"));

        Assert.That(writers.Any(writer => writer.IsCompleted), Is.False);
        Array.ForEach(writers, writer => _cluster.Await(writer));
        AssertExact(New);
    }

    [Test]
    public void WithAllowDowngrade_NothingIsStored_AndASmallTableIsStillServed()
    {
        _cluster.Dispose();
        _cluster = SimulatedStores.Start(3, options => options with { AllowDowngrade = true });
        New.Write(tx => tx.Set(Indexed, "a", "same"));

        Assert.Throws<RaftDuplicateException>(() => New.Write(tx => tx.Set(Indexed, "b", "same")));
        AssertExact(New);
        Seed(0, Many);
        Assert.That(() => New.Query(tx => tx.Find(ByName, "same")),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("AllowDowngrade"));
        Assert.That(New.Node.StateMachineWarning, Does.Contain("is not enforced"));
        Assert.That(() => Fill(New, Indexed), Throws.InvalidOperationException);
        Assert.That(LoneStore.Save(New.Store.Engine.Store, isDigest: false)[0], Is.EqualTo(2), "the format");
    }

    private static void Fill(SimulatedRaftNode<long> node, RaftTable<string> table) =>
        node.Call(_ => node.Store.FillIndexesAsync(table));

    private static void AssertExact(SimulatedRaftNode<long> node)
    {
        (RaftItem<string>[] byIndex, RaftItem<string>[] all) =
            node.Query(tx => (tx.Scan(ByName).ToArray(), tx.Scan(Indexed).ToArray()));
        Assert.That(byIndex.SequenceEqual(all.OrderBy(item => item.Value, StringComparer.Ordinal)));
    }

    private static void Write(RaftTransaction tx, int first, int count, string prefix) =>
        Enumerable.Range(first, count).ToList().ForEach(row => tx.Set(Plain, $"{row}", $"{prefix}{row}"));

    private void Seed(int first, int count, string prefix = "n") => Old.Write(tx => Write(tx, first, count, prefix));

    private RaftIndexInfo State() => Old.Query(tx => tx.GetTables().Single().Indexes.Single());
}
