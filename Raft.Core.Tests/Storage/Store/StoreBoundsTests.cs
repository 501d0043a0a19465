using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>Both edges of the store's limits, and the bounds of its tables.</summary>
internal sealed class StoreBoundsTests
{
    private static readonly RaftTable<int> Numbers = new("numbers");
    private static readonly RaftTable<string> Texts = new("texts");

    [Test]
    [LongInGate]
    public void ATransactionThatWrites_MayReadAHundredThousandItems()
    {
        const int most = TransactionRecord.MaxReads;
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        cluster[1].Write(tx => Enumerable.Range(0, most + 1).ToList().ForEach(key => tx.Set(Numbers, $"{key}", 1)));

        Assert.That(cluster[1].Transact(tx => tx.Scan(Numbers).Count()), Is.EqualTo(most + 1), "it only reads");
        Assert.That(() => cluster[1].Transact(tx => tx.Scan(Numbers).Count(item => tx.Remove(Numbers, item.Key))),
            Throws.ArgumentException.With.Message.Contains("may read 100000 items"));
        Assert.That(cluster[1].Transact(tx => tx.Scan(Numbers).Take(most).Count(item => tx.Remove(Numbers, item.Key))),
            Is.EqualTo(most));

        ReplicatedStore store = cluster[1].Store.Engine.Store;
        Assert.That((store.State.Items.Count(), store.History.Latest.Count()), Is.EqualTo((1, ChangeHistory.MaxCount)));
        Assert.That(store.History.ChangesAfter(Numbers.Name, most), Is.Null);
    }

    [Test]
    public void ATransaction_MayFillAnEntry_AndNoMore()
    {
        using SimulatedNodes<long> cluster =
            SimulatedStores.Start(1, options => options with { Raft = options.Raft with { MaxEntryBytes = 1000 } });
        const int overhead = CommitHeader.Size + 5 + 10 + 17 + 5; // version, table, operation and the value's format
        cluster[1].Write(tx =>
        {
            for (int times = 0; times < 3; times++)
                tx.Set(Texts, "", new string('a', 1000 - overhead));
        });

        Action<RaftTransaction>[] tooLarge =
        [
            tx => tx.Set(Texts, "", new string('b', 1001 - overhead)),
            tx => tx.Set(Texts, "", $"{tx.ContainsKey(Texts, new string('k', 1000))}"),
            tx => _ = Enumerable.InfiniteSequence(0L, 1).All(key => tx.TryAdd(Texts, $"{key}", "")),
        ];
        foreach (Action<RaftTransaction> function in tooLarge)
            Assert.That(() => cluster[1].Write(function), Throws.ArgumentException.With.Message.Contains("MaxEntry"));

        Assert.That(cluster[1].Query(tx => tx.Version), Is.EqualTo(1));
    }

    [Test]
    public void AHotKey_ThatDoesNotFitIntoAClaim_StillGetsItsTurns()
    {
        using SimulatedNodes<long> cluster =
            SimulatedStores.Start(3, options => options with { Raft = options.Raft with { MaxEntryBytes = 1000 } });
        string key = new('k', 400);

        Task<int>[] sums = [.. Enumerable.Range(0, 90)
            .Select(call => cluster[1 + (call % 3)].BeginTransaction(tx => tx.Increment(Numbers, key)))];

        Assert.That(sums.Select(cluster.Await).Order(), Is.EqualTo(Enumerable.Range(1, 90)));
    }

    [Test]
    public void SessionsVerdictsAndExpiries_DoNotGrowWithUse()
    {
        ReplicatedStore store = new();
        SessionTable sessions = store.Sessions;
        for (int session = 1; session <= SessionTable.MaxSessions + 100; session++)
            Commit(session, sequence: 1);

        long size = SizeOfSessions();
        for (int sequence = 2; sequence < 1000; sequence++)
            Commit(SessionTable.MaxSessions, sequence);

        Assert.That((sessions.Count, SizeOfSessions()), Is.EqualTo((SessionTable.MaxSessions, size)));
        Assert.That(store.State.FirstExpiry, Is.EqualTo(999), "a key has only its latest expiry");

        void Commit(long session, int sequence)
        {
            OperationWriter writer = new(CommitHeader.Size);
            writer.Write("", "key", [], lifetime: sequence);
            byte[] entry = writer.Finish();
            new CommitHeader(session << 32, sequence, sequence, sessions.Position).Write(entry);
            Assert.That(sessions.CommitOnce(entry, term: 1, store), Is.EqualTo(CommitVerdict.Valid));
        }

        long SizeOfSessions()
        {
            using BinaryWriter writer = new(new MemoryStream());
            sessions.Write(writer);
            return writer.BaseStream.Length;
        }
    }
}
