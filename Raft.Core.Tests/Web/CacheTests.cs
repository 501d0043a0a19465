using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Web;

/// <summary>Entries are set at one node and read at another, in simulated time.</summary>
internal sealed class CacheTests
{
    private static readonly byte[] Value = [0, 5, 255];
    private static readonly TimeSpan Window = TimeSpan.FromSeconds(20);

    private SimulatedNodes<long> _cluster = null!;

    private long Version => _cluster[1].Query(tx => tx.Version);

    [SetUp]
    public void Start() => _cluster = SimulatedStores.Start(3);

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void AnEntry_IsSetReplacedAndRemoved_AndAnEmptyOneIsNotAMissingOne()
    {
        Assert.That(Get(), Is.Null);
        Set(new() { AbsoluteExpirationRelativeToNow = TimeSpan.FromSeconds(1) });
        Assert.That(Get(), Is.EqualTo(Value));

        _cluster[1].Call(_ => CacheAt(1).SetAsync("key", []));
        _cluster.RunFor(2000);
        Assert.That(Get(), Is.Empty);

        _cluster[3].Call(_ => CacheAt(3).RemoveAsync("key"));
        _cluster[3].Call(_ => CacheAt(3).RefreshAsync("key"));
        Assert.That(Get(), Is.Null);
    }

    [Test]
    public void AnAbsoluteExpiry_HoldsDespiteReads_AndFreesTheRow([Values] bool isRelative, [Values] bool slides)
    {
        TimeSpan life = 1.5 * Window;
        Set(new()
        {
            AbsoluteExpirationRelativeToNow = isRelative ? life : null,
            AbsoluteExpiration = isRelative ? null : _cluster[1].Query(tx => tx.Now) + life,
            SlidingExpiration = slides ? Window : null,
        });
        long version = Version;

        foreach (int milliseconds in (int[])[15_000, 10_000, 4_500])
        {
            _cluster.RunFor(milliseconds);
            Assert.That(Get(), Is.EqualTo(Value));
        }

        Assert.That(Version - version, Is.EqualTo(slides ? 1 : 0), "one renewal reaches the deadline");
        _cluster.RunFor(550);
        Assert.That(Get(), Is.Null);
        _cluster.RunFor(1000);
        Assert.That(_cluster[1].Store.Engine.Snapshot.Items, Is.Empty);
    }

    [Test]
    public void ASlidingEntry_LivesAWholeWindowAfterEachUse_AndLittleLonger([Values] bool refreshes)
    {
        Set(new() { SlidingExpiration = Window });

        // The first use renews nothing, and still counts.
        foreach (int milliseconds in (int[])[800, 19_900, 19_900])
        {
            _cluster.RunFor(milliseconds);
            if (refreshes)
                _cluster[2].Call(_ => CacheAt(2).RefreshAsync("key"));
            else
                Assert.That(Get(), Is.EqualTo(Value));
        }

        Assert.That(Get(), Is.EqualTo(Value));
        _cluster.RunFor(21_200);
        Assert.That(Get(), Is.Null);
    }

    [Test]
    public void ManyReads_RenewAnEntryRarely()
    {
        Set(new() { SlidingExpiration = Window });
        long version = Version;

        for (TimeSpan end = _cluster.Now + (Window / 4); _cluster.Now < end; _cluster.RunFor(50))
        {
            byte[]?[] values = _cluster.Await(Task.WhenAll(Enumerable.Range(0, 6).Select(read => 1 + (read % 3))
                .Select(node => _cluster[node].Begin(_ => CacheAt(node).GetAsync("key")))));
            Assert.That(values, Is.All.EqualTo(Value));
        }

        Assert.That(Version - version, Is.InRange(3, 5));
    }

    [Test]
    public void TheLongestTimes_AreAccepted_ButNotOneInThePast()
    {
        Set(new() { SlidingExpiration = TimeSpan.MaxValue, AbsoluteExpiration = DateTimeOffset.MaxValue });
        Set(new() { SlidingExpiration = TimeSpan.FromDays(1e6), AbsoluteExpirationRelativeToNow = TimeSpan.MaxValue });

        Assert.That(() => Set(new() { AbsoluteExpiration = DateTimeOffset.UnixEpoch }),
            Throws.TypeOf<ArgumentOutOfRangeException>());
        Assert.That(Get(), Is.EqualTo(Value));
    }

    private void Set(DistributedCacheEntryOptions options) =>
        _cluster[1].Call(_ => CacheAt(1).SetAsync("key", Value, options));

    private byte[]? Get() => _cluster[2].Call(_ => CacheAt(2).GetAsync("key"));

    /// <summary>Sessions and MVC add a cache in memory, before or after the program's line.</summary>
    private IDistributedCache CacheAt(int node)
    {
        using ServiceProvider services = new ServiceCollection().AddKeyedSingleton("eu", _cluster[node].Store)
            .AddDistributedMemoryCache().AddRaftCache("eu").AddDistributedMemoryCache().BuildServiceProvider();
        return services.GetRequiredService<IDistributedCache>();
    }
}
