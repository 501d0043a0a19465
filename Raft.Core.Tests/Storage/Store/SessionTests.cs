using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>A commit takes effect once, however often it is sent.</summary>
internal sealed class SessionTests
{
    private static readonly RaftTable<int> Numbers = new("numbers");

    private ReplicatedStore _store = null!;

    [SetUp]
    public void Reset() => _store = new ReplicatedStore();

    [Test]
    public void ACopy_GetsTheFirstVerdict_AlsoAfterASnapshot()
    {
        byte[] first = Entry(session: 1, sequence: 1), second = Entry(session: 1, sequence: 2, lowestAwaited: 1);
        Apply(first);
        Apply(second);
        using MemoryStream snapshot = new();
        StoreSnapshot.Capture(_store, isDigest: false)(snapshot);
        snapshot.Position = 0;
        _store = StoreSnapshot.Read(snapshot);

        Assert.That((Apply(first), Apply(second)), Is.EqualTo((CommitVerdict.Valid, CommitVerdict.Valid)));
        Assert.That(_store.State.Version, Is.EqualTo(2));
    }

    [Test]
    public void ACopyOfALostCommit_FailsEvenIfItsReadsAreTrueAgain()
    {
        Apply(Entry(session: 1, sequence: 1));
        byte[] lost = Entry(session: 2, sequence: 1, needsAbsentKey: true);
        Assert.That(Apply(lost), Is.Zero);
        Apply(Entry(session: 1, sequence: 2, removes: true));

        Assert.That(Apply(lost), Is.Zero);
        Assert.That(_store.State.Find("", "key"), Is.Null);
    }

    [Test]
    public void ACopyThatNobodyAwaits_HasNoEffect()
    {
        byte[] first = Entry(session: 1, sequence: 1);
        Apply(first);
        Apply(Entry(session: 1, sequence: 2, removes: true));

        Assert.That(Apply(first), Is.EqualTo(CommitVerdict.Forgotten));
        Assert.That(_store.State.Find("", "key"), Is.Null);
    }

    [Test]
    public void ACopyFromADroppedSession_HasNoEffect_ButTheSessionGoesOn([Values] bool isReopenedFirst)
    {
        byte[] first = Entry(session: 1, sequence: 1);
        Apply(first);
        _store.State.Time += SessionTable.MaxIdleMilliseconds;
        Apply(Entry(session: 2, sequence: 1, removes: true));
        Assert.That(_store.Sessions.Count, Is.EqualTo(1));
        if (isReopenedFirst)
            Apply(Entry(session: 1, sequence: 2, lowestAwaited: 1, removes: true));

        Assert.That(Apply(first), Is.EqualTo(CommitVerdict.Forgotten));
        Assert.That(_store.State.Find("", "key"), Is.Null);
        Assert.That(Apply(Entry(session: 1, sequence: 3)), Is.EqualTo(CommitVerdict.Valid));
    }

    [Test]
    public void ACommitWhoseReplyASnapshotHasCovered_TakesEffectOnce_WithoutAnotherRun()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3, options => options with
        {
            Raft = options.Raft with { KeptEntries = 0, KeptBytes = 0 },
        });
        cluster[2].Transact(tx => tx.Increment(Numbers, "a"));
        cluster.Network.Cut(1, 2);
        int runs = 0;
        Task<int> call = cluster[2].BeginTransaction(tx => (++runs * 100) + tx.Increment(Numbers, "a"));
        cluster.RunUntil(() => cluster[1].Store.Engine.Snapshot.Version == 2);
        cluster.Network.Isolate(2);
        cluster.RunFor(3000);
        cluster[1].Transact(tx => tx.Increment(Numbers, "a"));
        Array.ForEach([1, 3], id => cluster[id].Call(node => node.TakeSnapshotAsync()));
        cluster.Network.Reset(1, 2);
        cluster.Network.Heal();

        Assert.That(cluster.Await(call), Is.EqualTo(102));
        Assert.That(cluster[2].Node.Loop.Snapshots.HasLoaded, "the reply was lost");
        Assert.That(cluster[3].Query(tx => tx.GetValueOrDefault(Numbers, "a")), Is.EqualTo(3));
    }

    [Test]
    public void ACommitWhoseReplyIsLost_AndWhoseSessionIsDroppedBeforeTheResend_DoesNotRunAgain()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3, options => options with
        {
            Timeout = TimeSpan.FromDays(1),
            Raft = options.Raft with { KeptEntries = 0, KeptBytes = 0 },
        });
        cluster.Network.Cut(1, 2);
        Task<int> call = cluster[2].BeginTransaction(tx => tx.Increment(Numbers, "a"));
        cluster.RunUntil(() => cluster[1].Store.Engine.Snapshot.Version == 1);
        cluster.Network.Isolate(2);
        cluster.Nodes.ToList().ForEach(node => node.ClockSkew = TimeSpan.FromHours(2));
        cluster.RunFor(3000);
        cluster[1].Transact(tx => tx.Increment(Numbers, "b"));
        Array.ForEach([1, 3], id => cluster[id].Call(node => node.TakeSnapshotAsync()));
        cluster.Network.Reset(1, 2);
        cluster.Network.Heal();

        Assert.That(() => cluster.Await(call), Throws.InstanceOf<RaftOutcomeUnknownException>());
        Assert.That(cluster[3].Query(tx => tx.GetValueOrDefault(Numbers, "a")), Is.EqualTo(1));
    }

    [Test]
    public void ACancellation_MeansThatNothingWasWritten_UnlessItSaysThatTheOutcomeIsUnknown()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        using CancellationTokenSource cancellation = new();
        cluster.Network.Cut(1, 2);
        Task<int> sent = cluster[2].Launch(Increment);
        cluster.RunFor(50);
        cluster[2].Run(cancellation.Cancel);

        Assert.That(() => cluster.Await(sent), Throws.InstanceOf<RaftOutcomeUnknownException>());
        Assert.That(() => cluster.Await(cluster[1].Launch(Increment)), Throws.InstanceOf<OperationCanceledException>());
        Assert.That(cluster[1].Query(tx => tx.GetValueOrDefault(Numbers, "a")), Is.EqualTo(1));

        Task<int> Increment(RaftStore store) => store.RunAsync(tx => tx.Increment(Numbers, "a"), cancellation.Token);
    }

    private byte[] Entry(
        long session, long sequence, long? lowestAwaited = null, bool needsAbsentKey = false, bool removes = false)
    {
        OperationWriter writer = new(CommitHeader.Size);
        if (needsAbsentKey)
            writer.Read("", "key", stamp: 0);

        writer.Write("", "key", removes ? null : [1], lifetime: 0);
        byte[] entry = writer.Finish();
        long position = _store.Sessions.Position;
        new CommitHeader(session << 32, sequence, lowestAwaited ?? sequence, position).Write(entry);
        return entry;
    }

    private int Apply(byte[] entry) => (int)_store.Apply(entry, term: 1, time: 0);
}
