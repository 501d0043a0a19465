using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>The time, versions, expiries and counts that a transaction knows, under both protocols.</summary>
[TestFixture(false)]
[TestFixture(true)]
internal sealed class RowFactsTests(bool allowsDowngrade)
{
    private static readonly RaftTable<int> Numbers = new("numbers");
    private static readonly TimeSpan Minute = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan Tolerance = TimeSpan.FromMilliseconds(100);

    private SimulatedNodes<long> _cluster = null!;

    private SimulatedRaftNode<long> Follower => _cluster[2];

    [SetUp]
    public void Start() =>
        _cluster = SimulatedStores.Start(3, options => options with { AllowDowngrade = allowsDowngrade });

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void Now_AdvancesWithoutCommits_AndIsTheTimeByWhichKeysExpire([Values(0, 10, -10)] int skewSeconds)
    {
        Follower.ClockSkew = TimeSpan.FromSeconds(skewSeconds);
        DateTimeOffset before = Follower.Transact(tx => tx.TryAdd(Numbers, "a", 1, 2 * Minute) ? tx.Now : default);
        _cluster.RunFor(Minute);

        (DateTimeOffset now, DateTimeOffset? expiry) = Follower.Transact(tx => (tx.Now, tx.GetExpiry(Numbers, "a")));

        Assert.That(now, Is.EqualTo(before + Minute).Within(Tolerance));
        Assert.That(expiry, Is.EqualTo(now + Minute).Within(Tolerance));
    }

    [Test]
    public void Replace_KeepsTheExpiry_AndTouchKeepsTheValue()
    {
        Follower.Write(tx => tx.Set(Numbers, "a", 1, TimeSpan.FromSeconds(2)));
        Follower.Write(tx => tx.Set(Numbers, "b", 1, TimeSpan.FromSeconds(2)));
        long version = Follower.Query(tx => tx.GetVersion(Numbers, "b"));
        _cluster.RunFor(1000);

        Assert.That(Follower.Transact(tx => (
            tx.Replace(Numbers, "a", 2), tx.Touch(Numbers, "b", Minute), tx.GetExpiry(Numbers, "b") - tx.Now,
            tx.Replace(Numbers, "c", 2), tx.Touch(Numbers, "c", Minute))),
                Is.EqualTo((true, true, Minute, false, false)));
        Assert.That(Follower.Query(tx => tx.GetValueOrDefault(Numbers, "a")), Is.EqualTo(2));
        _cluster.RunFor(1200);

        Assert.That(Follower.Query(tx => tx.Scan(Numbers).ToList()), Is.EqualTo([new RaftItem<int>("b", 1)]));
        Assert.That(Follower.Query(tx => tx.GetVersion(Numbers, "b")), Is.GreaterThan(version));
        Assert.That(Follower.Query(tx => (tx.GetVersion(Numbers, "a"), tx.Count(Numbers))), Is.EqualTo((0L, 1L)));
    }

    [Test]
    public void Count_HasTheFunctionsOwnWrites_AndBoundsConcurrentOnes()
    {
        Task<long>[] calls = [.. Enumerable.Range(0, 20).Select(caller => _cluster[1 + (caller % 3)].BeginTransaction(
            tx => tx.Count(Numbers) < 5 && tx.TryAdd(Numbers, $"{caller}", 0) ? tx.Count(Numbers) : 0))];

        Assert.That(calls.Select(_cluster.Await).Where(count => count > 0), Is.EquivalentTo([1, 2, 3, 4, 5]));
    }

    [Test]
    public void InATurn_AFunctionSeesOnlyCommittedVersions_AndNoEarlierTime()
    {
        Task<(long Version, DateTimeOffset Now)>[] calls = [.. Enumerable.Range(0, 60).Select(caller =>
            _cluster[1 + (caller % 3)].BeginTransaction(tx =>
            {
                (long, DateTimeOffset) seen = (tx.GetVersion(Numbers, "hot"), tx.Now);
                tx.Increment(Numbers, "hot");
                return seen;
            }))];

        (long Version, DateTimeOffset Now)[] seen = [.. calls.Select(_cluster.Await).OrderBy(one => one.Version)];

        Assert.That(seen.Select(one => one.Version), Is.EqualTo(Enumerable.Range(0, 60)));
        Assert.That(seen.Select(one => one.Now), Is.Ordered);
    }

    [Test]
    public void TheVersionOfAnOwnWrite_IsRefused() => Assert.That(
        () => Follower.Transact(tx => tx.Increment(Numbers, "a") + tx.GetVersion(Numbers, "a")),
        Throws.InvalidOperationException.With.Message.Contains("only at the commit"));
}
