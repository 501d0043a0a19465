using NUnit.Framework;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>When an idle process compacts its heap. The clock, load and heap are simulated.</summary>
internal sealed class IdleCompactionTests
{
    private Heap _heap = null!;
    private TimeSpan _longestPause;
    private IdleCompaction _compaction = null!;

    [SetUp]
    public void Begin()
    {
        _heap = new Heap();
        _longestPause = TimeSpan.FromMilliseconds(250);
        _compaction = new IdleCompaction(_heap, () => _longestPause);
    }

    [TearDown]
    public void End() => _compaction.Dispose();

    [TestCase(10 << 20, GarbageLimit.MinGrowthBytes)]
    [TestCase(1000 << 20, 100 << 20)]
    public void ABusyNode_CollectsWhenItsGarbageReachesTheLimit(long data, long allowed)
    {
        Heap heap = new() { UsedBytes = data };
        using GarbageLimit limit = new(heap);
        for (long written = 0; written < 10 * allowed; written += 1 << 20)
        {
            heap.UsedBytes += 1 << 20;
            heap.Garbage += 1 << 20;
            limit.Check();
            Assert.That(heap.Garbage, Is.LessThanOrEqualTo(allowed + (1 << 20)));
        }

        Assert.That(heap.Collections, Is.EqualTo(9));
    }

    [Test]
    public void Nothing_IsCompacted_IfNothingWasAllocated()
    {
        Pass(seconds: 100);
        Assert.That(_heap.Compactions, Is.Zero);
    }

    [Test]
    public void GarbageFromALoad_IsCompactedAfterEnoughIdleTime()
    {
        Load();
        Assert.That(_heap.Compactions, Is.Zero, "during the load");
        Pass(IdleCompaction.IdleChecks - 1);
        Assert.That(_heap.Compactions, Is.Zero, "a moment of calm may be a gap in the load");
        Pass(seconds: 1);
        Assert.That((_heap.Collections, _heap.Compactions), Is.EqualTo((1, 0)), "garbage is collected first");
        Pass(seconds: 1);
        Assert.That(_heap.Compactions, Is.EqualTo(1));
        Pass(seconds: 100);
        Assert.That(_heap.Compactions, Is.EqualTo(1), "there is nothing more to gain");
    }

    [Test]
    public void ALargeHeapWithManyGaps_IsCompactedWithoutACollectionFirst()
    {
        _heap.UsedBytes = 190_000_000;
        Load();
        Pass(IdleCompaction.IdleChecks - 1);
        Assert.That(_heap.Compactions, Is.Zero);
        Pass(seconds: 1);
        Assert.That((_heap.Collections, _heap.Compactions), Is.EqualTo((0, 1)));
    }

    [Test]
    public void EachLoad_IsFollowedByACompaction()
    {
        for (int load = 1; load <= 3; load++)
        {
            Load();
            Pass(seconds: 10);
            Assert.That(_heap.Compactions, Is.EqualTo(load));
        }
    }

    [Test]
    public void ABusyProcess_IsNotPaused()
    {
        for (int second = 0; second < 20; second++)
            Load();
        Assert.That(_heap.Compactions, Is.Zero);
    }

    [Test]
    public void LateTimerTicks_IndicateABusyMachine()
    {
        Load();
        for (int second = 0; second < 20; second++)
            Pass(IdleCompaction.Interval + TimeSpan.FromMilliseconds(51), TimeSpan.Zero);
        Assert.That(_heap.Compactions, Is.Zero);
        Pass(IdleCompaction.IdleChecks + 1);
        Assert.That(_heap.Compactions, Is.EqualTo(1));
    }

    [Test]
    public void ACompactionThatWouldFreeLittle_IsSkipped()
    {
        _heap.UsedBytes = 115_000_000; // a million strings, and the gaps that a load of them leaves
        _heap.ReclaimableBytes = 12_000_000;
        Load();
        Pass(seconds: 100);
        Assert.That((_heap.Collections, _heap.Compactions), Is.EqualTo((1, 0)));
    }

    [Test]
    public void AHeapThatWouldTakeTooLong_IsLeftAsItIs()
    {
        _heap.UsedBytes = 251_000_000; // a millisecond a megabyte is assumed
        Load();
        Pass(seconds: 20);
        Assert.That(_heap.Compactions, Is.Zero);
        _longestPause = TimeSpan.FromMilliseconds(252);
        Pass(seconds: 1);
        Assert.That(_heap.Compactions, Is.EqualTo(1));
    }

    [Test]
    public void TheDurationOfACompaction_PredictsTheNextOne()
    {
        _heap.UsedBytes = 100_000_000;
        _heap.Pause = TimeSpan.FromMilliseconds(260); // slower than was assumed
        Load();
        Pass(seconds: 20);
        Load();
        Pass(seconds: 20);
        Assert.That(_heap.Compactions, Is.EqualTo(1), "the second would take as long");
        _heap.UsedBytes = 90_000_000;
        Pass(seconds: 1);
        Assert.That(_heap.Compactions, Is.EqualTo(2));
    }

    [Test]
    public void GarbageOfOneLargeValue_DoesNotKeepTheHeapFromBeingCompacted()
    {
        _heap.UsedBytes = 1_200_000_000;
        _heap.Garbage = 1_190_000_000;
        Load();
        Pass(seconds: 10);
        Assert.That((_heap.Collections, _heap.Compactions), Is.EqualTo((1, 1)));
    }

    [Test]
    public void ALargeHeapWithoutGarbage_IsCollectedOncePerLoad()
    {
        _heap.UsedBytes = 1_200_000_000;
        for (int load = 1; load <= 3; load++)
        {
            Load();
            Pass(seconds: 100);
            Assert.That((_heap.Collections, _heap.Compactions), Is.EqualTo((load, 0)));
        }
    }

    /// <summary>A second of work that leaves garbage.</summary>
    private void Load()
    {
        _heap.Allocated += IdleCompaction.MinAllocatedBytes + 1;
        Pass(IdleCompaction.Interval, work: TimeSpan.FromMilliseconds(200));
    }

    private void Pass(int seconds)
    {
        for (int second = 0; second < seconds; second++)
            Pass(IdleCompaction.Interval, work: TimeSpan.FromMilliseconds(1));
    }

    private void Pass(TimeSpan time, TimeSpan work)
    {
        _heap.Clock += time;
        _heap.ProcessorTime += work;
        _compaction.Check();
    }

    private sealed class Heap : IManagedHeap
    {
        public TimeSpan Clock { get; set; }

        public TimeSpan ProcessorTime { get; set; }

        public long Allocated { get; set; }

        public long UsedBytes { get; set; } = 1_000_000;

        public long ReclaimableBytes { get; set; } = 100_000_000;

        public TimeSpan Pause { get; set; } = TimeSpan.FromMilliseconds(1);

        /// <summary>What a collection frees.</summary>
        public long Garbage { get; set; }

        public int Collections { get; private set; }

        public int Compactions { get; private set; }

        public void StartBackgroundCollection()
        {
            Collections++;
            UsedBytes -= Garbage;
            Garbage = 0;
        }

        public TimeSpan Compact()
        {
            Compactions++;
            Clock += Pause;
            ProcessorTime += Pause;
            Allocated += 1000;
            return Pause;
        }
    }
}
