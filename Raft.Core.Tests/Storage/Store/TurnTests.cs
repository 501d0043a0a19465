using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>Hot keys keep their rate, and nobody starves. A round trip takes 10 ms.</summary>
internal sealed class TurnTests
{
    private const int RoundTrip = 10;

    private static readonly RaftTable<int> Numbers = new("numbers");
    private static readonly RaftTable<int> Leases = new("leases");
    private static readonly RaftTable<int> Reports = new("reports");

    private SimulatedNodes<long> _cluster = null!;
    private List<Task> _callers = null!;
    private int[] _commits = null!;
    private TimeSpan _longestCall;
    private bool _isOver;

    [SetUp]
    public void Start()
    {
        _cluster = SimulatedStores.Start(3, settings: new() { LinkDelay = TimeSpan.FromMilliseconds(RoundTrip / 2) });
        _callers = [];
        _commits = new int[4];
        _longestCall = TimeSpan.Zero;
        _isOver = false;
    }

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [TestCase(new[] { 2 }, 0.7)]
    [TestCase(new[] { 1, 2, 3 }, 0.25)]
    public void OneKey_KeepsAShareOfTheRate_AndAllNodesGetTheSame(int[] nodes, double share)
    {
        const int callers = 24;
        Array.ForEach(nodes, node => KeepCalling(node, callers / nodes.Length, tx => tx.Increment(Numbers, "hot")));
        _cluster.RunFor(300);
        int before = _commits.Sum();
        _longestCall = TimeSpan.Zero;
        _cluster.RunFor(100 * RoundTrip);

        Assert.That(_commits.Sum() - before, Is.GreaterThan(share * callers * 100));
        Assert.That(nodes.Min(node => _commits[node]), Is.GreaterThan(0.8 * _commits.Max()));
        Assert.That(_longestCall.TotalMilliseconds, Is.LessThan(10 * RoundTrip));
        EndCalls();
        Assert.That(_cluster[1].Query(tx => tx.GetValueOrDefault(Numbers, "hot")), Is.EqualTo(_commits.Sum()));
    }

    [Test]
    public void WorkersThatLeaseTheFirstFreeJob_GetOneEach_AtAGoodRate()
    {
        _cluster[1].Write(tx => Enumerable.Range(0, 2000).ToList().ForEach(job => tx.Set(Numbers, $"{job:0000}", job)));
        for (int node = 1; node <= 3; node++)
            KeepCalling(node, 6, tx => tx.Scan(Numbers).First(job => tx.TryAdd(Leases, job.Key, 0)).Value);

        _cluster.RunFor(100 * RoundTrip);
        EndCalls();

        Assert.That(_cluster[1].Query(tx => tx.Scan(Leases).Count()), Is.EqualTo(_commits.Sum()).And.GreaterThan(300));
    }

    [Test]
    public void ASlowScan_CommitsBesideWritersOfItsKeys([Values(30, 1500)] int milliseconds)
    {
        KeepCalling(1, 2, tx => tx.Increment(Numbers, $"{_cluster.Random.Next(1000)}"));
        KeepCalling(3, 2, tx => tx.Increment(Numbers, $"{_cluster.Random.Next(1000)}"));
        int runs = 0;

        _cluster.Await(_cluster[2].BeginTransaction(tx =>
        {
            runs++;
            tx.Set(Leases, "sum", tx.Scan(Numbers).Sum(item => item.Value));
            Platform.Sleep(milliseconds);
            return true;
        }));

        Assert.That(runs, Is.InRange(2, 6));
        EndCalls();
    }

    /// <summary>Each conflict reveals only one of its keys, so it must claim them all at once.</summary>
    [Test]
    public void ASlowUpdateOfManyKeys_CommitsBesideTheirWriters()
    {
        const int keys = 500;
        KeepCalling(1, 1, tx => tx.Increment(Numbers, $"{_cluster.Random.Next(keys)}"));
        int runs = 0;

        _cluster.Await(_cluster[2].BeginTransaction(tx =>
        {
            runs++;
            for (int key = 0; key < keys; key++)
                tx.Increment(Numbers, $"{key}");

            Platform.Sleep(100);
            return true;
        }));

        Assert.That(runs, Is.InRange(2, 6));
        EndCalls();
        Assert.That(_cluster[1].Query(tx => tx.Scan(Numbers).Sum(item => item.Value)), Is.EqualTo(_commits[1] + keys));
    }

    /// <summary>Both kinds of function also read one setting, and write to one more table.</summary>
    [Test]
    public void SlowFunctionsOnAHotKey_DelayNoWriterOfAnotherTable()
    {
        KeepCalling(1, 4, Count);
        KeepCalling(2, 4, Count);
        Task<int>[] slow = [.. Enumerable.Range(0, 10).Select(_ => _cluster[1].BeginTransaction(tx =>
        {
            Platform.Sleep(300);
            return Touch(tx) + tx.Increment(Reports, "all");
        }))];

        Assert.That(slow.Select(_cluster.Await).Order(), Is.EqualTo(Enumerable.Range(1, 10)));
        Assert.That(_longestCall.TotalMilliseconds, Is.LessThan(15 * RoundTrip));
        EndCalls();

        int Count(RaftTransaction tx) => Touch(tx) + tx.Increment(Numbers, "hot");

        int Touch(RaftTransaction tx)
        {
            tx.Set(Leases, $"audit/{_cluster.Random.Next(1000)}", 0);
            return tx.GetValueOrDefault(Leases, "setting");
        }
    }

    [Test]
    public void ASlowFunctionThatReadsManyKeys_DelaysNoWriterOfAnotherTable()
    {
        Task<bool> writer = _cluster[3].Launch(async store =>
        {
            while (!_isOver)
                await store.RunAsync(tx => tx.Increment(Reports, "7")).ConfigureAwait(false);

            return true;
        });
        KeepCalling(1, 2, tx => tx.Increment(Numbers, $"{_cluster.Random.Next()}"));

        _cluster.Await(_cluster[2].BeginTransaction(tx =>
        {
            tx.Set(Leases, "sum", Enumerable.Range(0, 2000).Sum(key => tx.GetValueOrDefault(Reports, $"{key}")));
            Platform.Sleep(1100);
            return true;
        }));

        Assert.That(_longestCall.TotalMilliseconds, Is.LessThan(3 * RoundTrip));
        EndCalls();
        _cluster.Await(writer);
    }

    /// <summary>Each node needs another pair of the three tables, so their waits could form a circle.</summary>
    [Test]
    public void TransactionsAcrossHotTables_AllGetThrough_BesideThoseOfOneTable()
    {
        RaftTable<int>[] tables = [Numbers, Leases, Reports];
        for (int node = 1; node <= 3; node++)
        {
            RaftTable<int> own = tables[node - 1], next = tables[node % 3];
            KeepCalling(node, 3, tx => tx.Increment(own, "hot") + tx.Increment(next, "hot"));
            KeepCalling(node, 3, tx => tx.Increment(own, "hot") + tx.Increment(own, "hot"));
        }

        _cluster.RunFor(500);
        _longestCall = TimeSpan.Zero;
        int before = _commits.Sum();
        _cluster.RunFor(100 * RoundTrip);

        Assert.That(_longestCall.TotalMilliseconds, Is.LessThan(15 * RoundTrip));
        Assert.That(_commits.Sum() - before, Is.GreaterThan(0.25 * 18 * 100), "as much as on one key");
        EndCalls();
        Assert.That(_cluster[1].Query(tx => tables.Sum(table => tx.GetValueOrDefault(table, "hot"))),
            Is.EqualTo(2 * _commits.Sum()));
    }

    [Test]
    public void MoreHotTablesThanANodeHasLanes_AllCommit_AndTheLanesEnd()
    {
        const int tables = TurnLanes.MaxLanes + 20;
        Task<int[]> sums = _cluster[2].Launch(store => Task.WhenAll(Enumerable.Range(0, 5 * tables)
            .Select(call => store.RunAsync(tx => tx.Increment(new RaftTable<int>($"{call % tables}"), "hot")))));

        Assert.That(_cluster.Await(sums).Sum(), Is.EqualTo(15 * tables));
        TimeSpan began = _cluster.Now;
        _cluster[2].Stop();
        Assert.That((_cluster.Now - began).TotalMilliseconds, Is.LessThan(1000), "a stop waits for the lanes");
    }

    [Test]
    public void AFunctionThatIsTooSlow_FailsWithTheKey_AndTheOthersGoOn()
    {
        KeepCalling(1, 1, tx => tx.Increment(Numbers, "busy"));
        Task<bool> slow = _cluster[2].BeginTransaction(tx =>
        {
            tx.Set(Leases, "sum", tx.Scan(Numbers).Sum(item => item.Value));
            Platform.Sleep(6000);
            return true;
        });

        Assert.That(() => _cluster.Await(slow), Throws.InstanceOf<RaftUnavailableException>()
            .With.Message.Contains("the key 'busy' in the table 'numbers'"));
        EndCalls();
        Assert.That(_cluster[1].Query(tx => tx.ContainsKey(Leases, "sum")), Is.False);
    }

    [TestCase(true, 1300)]
    [TestCase(false, 200)]
    public void TheLossOfTheHolder_StallsTheKeyBriefly(bool isKilled, int milliseconds)
    {
        KeepCalling(2, 8, tx => tx.Increment(Numbers, "hot"));
        _cluster.RunFor(500);
        if (isKilled)
            _cluster[2].Crash();
        else
            _cluster[2].Stop();

        TimeSpan began = _cluster.Now;
        _cluster[1].Call(_ => _cluster[1].Store.RunAsync(tx => tx.Increment(Numbers, "hot")));
        Assert.That((_cluster.Now - began).TotalMilliseconds, Is.LessThan(milliseconds));
        Assert.That(_callers.Count(caller => caller.Exception?.InnerException is ObjectDisposedException),
            Is.EqualTo(isKilled ? 0 : 8), "a stop refuses only new calls");
    }

    [Test]
    public void AFunctionThatHangsInItsTurn_StallsTheOthersOnlyBriefly()
    {
        KeepCalling(2, 4, tx => tx.Increment(Numbers, "hot"));
        KeepCalling(3, 4, tx => tx.Increment(Numbers, "hot"));
        _cluster.RunFor(500);
        int runs = 0;
        Task<int> hanging = _cluster[2].BeginTransaction(tx =>
        {
            int sum = tx.Increment(Numbers, "hot");
            Platform.Sleep(++runs == 2 ? 3000 : 0);
            return sum;
        });
        _cluster.RunFor(2500);
        Assert.That((runs, hanging.IsCompleted), Is.EqualTo((2, false)));
        Assert.That(_longestCall.TotalMilliseconds, Is.InRange(900, 1500));

        _cluster.Await(hanging);
        EndCalls();
        Assert.That(_cluster[1].Query(tx => tx.GetValueOrDefault(Numbers, "hot")), Is.EqualTo(_commits.Sum() + 1));
    }

    [Test]
    public void OtherKeys_AndAKeyThatHasCooled_TakeOneRoundTrip()
    {
        KeepCalling(2, 8, tx => tx.Increment(Numbers, "hot"));
        _cluster.RunFor(500);
        Assert.That(Milliseconds("cold"), Is.LessThan(1.5 * RoundTrip));

        EndCalls();
        KeepCalling(2, 1, tx => tx.Increment(Leases, "other"));
        _cluster.RunFor(200);
        Assert.That(Milliseconds("hot"), Is.LessThan(1.5 * RoundTrip));

        double Milliseconds(string key)
        {
            TimeSpan began = _cluster.Now;
            _cluster[1].Transact(tx => tx.Increment(Numbers, key));
            return (_cluster.Now - began).TotalMilliseconds;
        }
    }

    [Test]
    public void AFunctionInItsTurn_HasItsCallersAmbientValues()
    {
        AsyncLocal<int> tenant = new();
        Task<int[]> sums = _cluster[2].Launch(store => Task.WhenAll(Enumerable.Range(1, 40).Select(number =>
        {
            tenant.Value = number;
            return store.RunAsync(tx =>
            {
                tx.Increment(Numbers, "hot");
                return tenant.Value;
            });
        })));

        Assert.That(_cluster.Await(sums), Is.EqualTo(Enumerable.Range(1, 40)));
    }

    [Test]
    public void ABurstOnOneKey_CommitsWhole_WithFewRuns()
    {
        const int calls = 3000;
        int runs = 0;
        Task<int[]> sums = _cluster[2].Launch(store => Task.WhenAll(Enumerable.Range(0, calls).Select(_ =>
            store.RunAsync(tx =>
            {
                runs++;
                return tx.Increment(Numbers, "hot");
            }))));

        Assert.That(_cluster.Await(sums).Order(), Is.EqualTo(Enumerable.Range(1, calls)));
        Assert.That(runs, Is.LessThan(3 * calls));
    }

    [Test]
    public void FullDisks_AreReportedAtOnce_AlsoToCallsThatWaitForATurn()
    {
        KeepCalling(2, 8, tx => tx.Increment(Numbers, "hot"));
        KeepCalling(3, 8, tx => tx.Increment(Numbers, "hot"));
        _cluster.RunFor(500);
        _cluster.Nodes.ToList().ForEach(node => node.FillDisk(200_000));

        _cluster.RunUntil(() => _callers.TrueForAll(caller => caller.IsCompleted), TimeSpan.FromSeconds(5));
        Assert.That(_callers.Select(caller => caller.Exception!.InnerException!.Message),
            Has.All.Contains("nearly full"));
    }

    private void KeepCalling(int node, int callers, Func<RaftTransaction, int> function)
    {
        _isOver = false;
        for (int caller = 0; caller < callers; caller++)
            _callers.Add(_cluster[node].Launch(CallAsync));

        async Task<bool> CallAsync(RaftStore store)
        {
            while (!_isOver)
            {
                TimeSpan began = _cluster.Now;
                await store.RunAsync(function).ConfigureAwait(false);
                _longestCall = TimeSpan.FromTicks(Math.Max(_longestCall.Ticks, (_cluster.Now - began).Ticks));
                _commits[node]++;
            }

            return true;
        }
    }

    /// <summary>Throws if any call has failed.</summary>
    private void EndCalls()
    {
        _isOver = true;
        _callers.ForEach(_cluster.Await);
    }
}
