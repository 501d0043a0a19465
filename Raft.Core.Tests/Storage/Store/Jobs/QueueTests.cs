using System.Diagnostics;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

internal sealed class QueueTests
{
    private static readonly RaftTable<int> Done = new("done");

    private static readonly RaftQueue<string> Mails = new("mails")
    {
        MaxAttempts = 3,
        RetryDelay = TimeSpan.FromSeconds(1),
        LeaseTime = TimeSpan.FromSeconds(4),
    };

    [Test]
    public void Jobs_RunInOrder_OnlyIfTheirTransactionCommits_AndLeaveNoRow()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        List<string> seen = [];
        Assert.Throws<FormatException>(() => cluster[1].Write(tx => throw new FormatException(tx.Enqueue(Mails, "x"))));
        List<string> ids = cluster[2].Transact(tx => "abc".Select(letter => tx.Enqueue(Mails, $"{letter}")).ToList());
        ids.Add(cluster[2].Transact(tx => tx.Enqueue(Mails, "d")));

        _ = cluster[3].Work(Mails, job => seen.Add($"{job.Value} {job.Attempt} {ids.IndexOf(job.Id)}"));
        cluster.RunFor(100);

        Assert.That(seen, Is.EqualTo(["a 1 0", "b 1 1", "c 1 2", "d 1 3"]));
        Assert.That(cluster[1].RowsOf(Mails), Is.Zero);
    }

    [TestCase(0, 0)]
    [TestCase(3600, 0)]
    [TestCase(0, 3600)]
    [TestCase(-3600, 0)]
    [TestCase(0, -3600)]
    public void ADelay_FollowsTheLeadersClock(int enqueuerSkew, int workerSkew)
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        cluster[2].ClockSkew = TimeSpan.FromSeconds(enqueuerSkew);
        cluster[3].ClockSkew = TimeSpan.FromSeconds(workerSkew);
        List<TimeSpan> starts = [];
        _ = cluster[3].Work(Mails, _ => starts.Add(cluster.Now));
        TimeSpan began = cluster.Now;

        cluster[2].Write(tx => tx.Enqueue(Mails, "later", TimeSpan.FromSeconds(12)));
        cluster[2].Write(tx => tx.Enqueue(Mails, "never", TimeSpan.MaxValue));
        cluster[2].Write(tx => tx.Enqueue(Mails, "now"));
        cluster.RunFor(13_000);

        Assert.That(starts.Select(start => (start - began).TotalSeconds), Is.EqualTo([0d, 12d]).Within(0.05));
    }

    [Test]
    public void AFailingJob_BacksOff_Dies_AndCanBeRetriedOrDiscarded()
    {
        using ClusterCounters counters = new();
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1, counters.Configure);
        List<double> starts = [];
        bool fails = true;
        _ = cluster[1].Work(Mails, job =>
        {
            starts.AddRange(job.Value == "a" ? [cluster.Now.TotalSeconds] : []);
            if (fails)
                throw new FormatException("No such address.");
        });

        string[] ids = cluster[1].Transact<string[]>(tx => [tx.Enqueue(Mails, "a"), tx.Enqueue(Mails, "b")]);
        cluster.RunFor(10_000);

        Assert.That(starts, Has.Count.EqualTo(3));
        Assert.That(starts[1] - starts[0], Is.InRange(1, 1.55));
        Assert.That(starts[2] - starts[1], Is.InRange(2, 3.05));
        RaftDeadJob<string> dead = cluster[1].Query(tx => tx.ScanDeadJobs(Mails).First());
        Assert.That(dead, Is.EqualTo(
            new RaftDeadJob<string>(ids[0], "a", 3, "FormatException: No such address.", dead.FailedAt)));
        Assert.That((dead.FailedAt - SimulatedTime.Start).TotalSeconds, Is.EqualTo(starts[2]).Within(0.1));
        Assert.That(cluster[1].Query(tx => tx.ScanDeadJobs(Mails, from: ids[1]).Single().Value), Is.EqualTo("b"));
        Assert.That(cluster[1].Query(QueueInspection.List), Is.EqualTo([new QueueSummary("mails", 0, 2)]));

        fails = false;
        Assert.That(cluster[1].Transact(tx => tx.RetryDeadJob(Mails, ids[0]) && tx.DiscardDeadJob(Mails, ids[1])));
        Assert.That(!cluster[1].Transact(tx => tx.DiscardDeadJob(Mails, ids[0]) || tx.RetryDeadJob(Mails, ids[1])));
        cluster.RunFor(100);
        Assert.That((starts.Count, cluster[1].RowsOf(Mails)), Is.EqualTo((4, 0)));
        string[] instruments = ["raft.jobs.completed", "raft.jobs.failed", "raft.jobs.dead", "raft.job.duration"];
        Assert.That(instruments.Select(name => counters[name]), Is.EqualTo([1, 6, 2, 7]));
    }

    [Test]
    public void IdleWorkers_WriteNothing_AndStartAJobWithinTwoRoundTrips([Values(1, 2)] int worker)
    {
        WorldSettings settings = new() { LinkDelay = TimeSpan.FromMilliseconds(20) };
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3, settings: settings);
        TimeSpan? started = null;
        _ = cluster[worker].Work(Mails, _ => started = cluster.Now);
        cluster[1].Write(tx => tx.Set(Done, "warm", 1));
        cluster.RunFor(1000);
        long applied = cluster[1].Applied;
        cluster.RunFor(20_000);
        Assert.That(cluster[1].Applied, Is.EqualTo(applied));

        cluster[worker].Write(tx => tx.Enqueue(Mails, "a"));
        TimeSpan committed = cluster.Now;
        cluster.RunUntil(() => started is not null);

        Assert.That((started - committed)?.TotalMilliseconds, Is.LessThan((2 * 40) + 10));
    }

    [Test]
    public void AWorker_SurvivesAnEndedWatch_AndEndsWithItsNode()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3, WithShortTimeout);
        List<string> seen = [];
        Task worker = cluster[3].Work(Mails, job => seen.Add(job.Value));
        cluster.RunFor(100);

        cluster.Network.Isolate(3);
        cluster[1].Write(tx => tx.Enqueue(Mails, "during"));
        cluster.RunFor(10_000);
        cluster.Network.Heal();
        cluster.RunUntil(() => seen.Count == 1);
        cluster.RunFor(3000);
        cluster[1].Write(tx => tx.Enqueue(Mails, "after"));
        cluster.RunFor(50);

        Assert.That(seen, Is.EqualTo(["during", "after"]));
        cluster[3].Call(node => node.DisposeAsync().AsTask());
        Assert.That(() => cluster.Await(worker), Throws.TypeOf<RaftUnavailableException>());
    }

    [Test]
    public void WorkersOnThreeNodes_LeaseInBatchesWithoutFighting([Values(0, 20)] int milliseconds)
    {
        const int jobs = 1500;
        using ClusterCounters counters = new();
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3, counters.Configure);
        int[] handled = new int[3];
        int enqueues = 0;
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
        {
            _ = node.Work(Mails, (_, lost) =>
            {
                handled[node.Id - 1]++;
                return Platform.Delay(TimeSpan.FromMilliseconds(milliseconds), lost);
            }, concurrency: 16);
        }

        for (int caller = 0; caller < 30; caller++)
            _ = cluster[(caller % 3) + 1].Launch(EnqueueAsync);

        cluster.RunUntil(() => counters["raft.jobs.completed"] == jobs);

        string figures = $"{string.Join(' ', handled)} jobs, {counters["raft.store.commits"]} commits, "
            + $"{counters["raft.store.conflicts"]} conflicts, {counters["raft.store.turn.waits"]} turns";
        Assert.That((handled.Sum(), enqueues), Is.EqualTo((jobs, jobs)), figures);

        // Alone, each job would need a lease and a completion. Slow handlers end one by one, in small batches.
        double commitsPerJob = (counters["raft.store.commits"] - jobs) / (double)jobs;
        Assert.That(commitsPerJob, Is.LessThan(milliseconds == 0 ? 0.5 : 1.5), figures);
        Assert.That(counters["raft.store.conflicts"], Is.LessThan(jobs / 15), figures);
        Assert.That(counters["raft.store.turn.waits"], Is.LessThan(5), figures);
        Assert.That(handled, Has.All.GreaterThanOrEqualTo(milliseconds == 0 ? 0 : jobs / 5), figures);

        async Task<bool> EnqueueAsync(RaftStore store)
        {
            for (int job = 0; job < jobs / 30; job++)
                await store.RunAsync(tx => tx.Enqueue(Mails, $"{enqueues++}")).ConfigureAwait(false);

            return true;
        }
    }

    [Test]
    public void ALongJob_StaysWithItsWorker_EvenIfAnotherIsCutOffFromTheRenewals()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        List<CancellationToken> attempts = [];
        _ = cluster[2].Work(Mails, HangAsync);
        cluster[1].Write(tx => tx.Enqueue(Mails, "a"));
        cluster.RunFor(100);
        _ = cluster[3].Work(Mails, HangAsync);
        cluster.RunFor(6000);

        cluster.Network.Isolate(3);
        cluster.RunFor(6000);
        cluster.Network.Heal();
        cluster.RunFor(6000);

        Assert.That(attempts.Select(lost => lost.IsCancellationRequested), Is.EqualTo([false]));

        Task HangAsync(RaftJob<string> job, CancellationToken lost)
        {
            attempts.Add(lost);
            return Platform.Delay(Timeout.InfiniteTimeSpan, lost);
        }
    }

    /// <summary>The job is returned and leased again, so both leases have the same key.</summary>
    [Test]
    public void ALeaseThatHasEnded_CannotCompleteTheNextOne()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        QueueTables tables = Mails.Tables;
        cluster[1].Write(tx => tx.Enqueue(Mails, "a"));
        RaftJob<string>? former = null;
        _ = cluster[1].Work(Mails, (job, lost) =>
        {
            former = job;
            return Platform.Delay(Timeout.InfiniteTimeSpan, lost);
        });
        cluster.RunFor(100);
        cluster[1].Write(tx =>
        {
            StoreItem lease = tx.ScanItems(new KeyRange(tables.Leased), descending: false).Single();
            tx.Write(tables.Leased, lease.Key, (JobRow.Read(lease.Value!) with { Claim = -1 }).ToBytes(), null);
        });

        Assert.That(() => cluster[1].Call(_ => former!.CompleteAsync(tx => tx.Increment(Done, "a"))),
            Throws.InstanceOf<OperationCanceledException>().With.Message.Contains("no longer holds"));
        Assert.That(cluster[1].Query(tx => tx.Count(Done)), Is.Zero);
    }

    [Test]
    public void AWorkerThatIsCutOff_IsCancelledBeforeTheNextAttempt_AndCannotComplete()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        List<string> events = [];
        _ = cluster[3].Work(Mails, async (job, lost) =>
        {
            lost.Register(() => events.Add("cancelled"));
            await Platform.Delay(TimeSpan.FromSeconds(12), CancellationToken.None).ConfigureAwait(false);
            Task completion = job.CompleteAsync(tx => tx.Increment(Done, "a"), CancellationToken.None);
            await completion.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            events.Add($"{completion.Status}");
        });
        cluster[1].Write(tx => tx.Enqueue(Mails, "a"));
        cluster.RunFor(100);

        cluster.Network.Isolate(3);
        _ = cluster[2].Work(Mails, (job, lost) =>
        {
            events.Add($"attempt {job.Attempt}");
            return job.CompleteAsync(tx => tx.Increment(Done, "a"), lost);
        });
        cluster.RunFor(8000);
        cluster.Network.Heal();
        cluster.RunUntil(() => events.Count == 3);

        Assert.That(events, Is.EqualTo(["cancelled", "attempt 2", "Canceled"]));
        Assert.That(cluster[1].Query(tx => tx.GetValueOrDefault(Done, "a")), Is.EqualTo(1));
    }

    [Test]
    public void ACompletionWithAnUnknownOutcome_CommitsOnce()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3, WithShortTimeout);
        List<Task> completions = [];
        _ = cluster[3].Work(Mails, (job, _) =>
        {
            cluster.Network.Cut(1, 3);
            completions.Add(job.CompleteAsync(tx => tx.Increment(Done, "a"), CancellationToken.None));
            return completions[^1];
        });

        cluster[1].Write(tx => tx.Enqueue(Mails, "a"));
        cluster.RunUntil(() => completions is [{ IsCompleted: true }]);
        cluster.Network.Heal();
        cluster.RunFor(10_000);

        Assert.That(completions.Single().Exception?.InnerException, Is.TypeOf<RaftOutcomeUnknownException>());
        Assert.That(cluster[3].Query(tx => tx.GetValueOrDefault(Done, "a")), Is.EqualTo(1));
        Assert.That(cluster[3].RowsOf(Mails), Is.Zero);
    }

    [Test]
    public void ACompletion_IsNotOvertaken_IfTheHandlerForgetsToAwaitIt([Values] bool throws)
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        _ = cluster[2].Work(Mails, job => _ = job.CompleteAsync(
            tx => _ = throws && job.Attempt == 1 ? throw new FormatException() : tx.Increment(Done, "a")));

        cluster[1].Write(tx => tx.Enqueue(Mails, "a"));
        cluster.RunFor(2000);

        Assert.That(cluster[1].Query(tx => tx.GetValueOrDefault(Done, "a")), Is.EqualTo(1));
    }

    [Test]
    public void AJobThatRanDuringABackup_IsCompletedOnceAfterTheRestore()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        _ = cluster[1].Work(Mails, HandleAsync);
        cluster[1].Write(tx => tx.Enqueue(Mails, "a"));
        cluster.RunFor(100);
        using MemoryStream backup = new();
        cluster[2].Call(node => node.BackupAsync(backup));
        cluster.RunUntil(() => cluster[2].RowsOf(Mails) == 0);

        cluster[2].RestoreAlone(cluster, backup);
        Assert.That(cluster[2].Query(tx => tx.Count(Done)), Is.Zero);
        _ = cluster[2].Work(Mails, HandleAsync);
        cluster.RunFor(15_000);

        Assert.That(cluster[2].Query(tx => tx.GetValueOrDefault(Done, "a")), Is.EqualTo(1));

        static async Task HandleAsync(RaftJob<string> job, CancellationToken lost)
        {
            await Platform.Delay(TimeSpan.FromSeconds(3), lost).ConfigureAwait(false);
            await job.CompleteAsync(tx => tx.Increment(Done, "a"), lost).ConfigureAwait(false);
        }
    }

    [Test]
    public void AJobThatKillsItsProcess_Dies_AndTheOthersOfItsBatchDoNot()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        SimulatedRaftNode<long> node = cluster[1];
        node.Write(tx => Array.ForEach(["poison", "a", "b", "c"], value => tx.Enqueue(Mails, value)));
        for (int start = 0; start < Mails.MaxAttempts; start++)
        {
            bool kills = false;
            _ = node.Work(Mails, (job, lost) =>
            {
                kills |= job.Value == "poison";
                return Platform.Delay(TimeSpan.FromMilliseconds(5), lost);
            }, concurrency: 4);
            cluster.RunUntil(() => kills);
            node.Restart();
        }

        _ = node.Work(Mails, _ => { });
        cluster.RunFor(15_000);

        RaftDeadJob<string> dead = node.Query(tx => tx.ScanDeadJobs(Mails).Single());
        Assert.That((dead.Value, dead.Attempts, node.RowsOf(Mails)), Is.EqualTo(("poison", 3, 2)));
        Assert.That(dead.Error, Does.Contain("process may have ended"));
    }

    [Test]
    public void AStop_ReturnsTheJobsAtOnce_WithoutCountingAnAttempt([Values(0, 2, 100)] int milliseconds)
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        using CancellationTokenSource stop = new();
        Task worker = cluster[2].Work(
            Mails, (_, lost) => Platform.Delay(Timeout.InfiniteTimeSpan, lost), concurrency: 2, stop.Token);
        cluster.RunFor(100);
        cluster[2].Write(tx => Array.ForEach(["a", "b", "c"], value => tx.Enqueue(Mails, value)));
        cluster.RunFor(milliseconds);

        cluster[2].Run(stop.Cancel);
        cluster.Await(worker);
        cluster[2].Crash();
        List<string> seen = [];
        _ = cluster[3].Work(Mails, job => seen.Add($"{job.Value}{job.Attempt}"));
        cluster.RunFor(100);

        Assert.That(seen, Is.EqualTo(["a1", "b1", "c1"]));
    }

    [Test]
    public void ABuildThatCannotReadAJob_PostponesIt_WithoutCountingAnAttempt()
    {
        using ClusterCounters counters = new();
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3, counters.Configure);
        List<string> seen = [];
        _ = cluster[1].Work(new RaftQueue<OldMail>("mails") { MaxAttempts = 1 }, job => seen.Add(job.Value.To));
        RaftQueue<NewMail> mails = new("mails");

        cluster[2].Write(tx => tx.Enqueue(mails, new NewMail("ann", "bob")));
        cluster.RunFor(11_000);
        Assert.That(counters["raft.jobs.postponed"], Is.EqualTo(4));
        cluster[1].Crash();
        _ = cluster[2].Work(mails, job => seen.Add($"{job.Value.Copy}{job.Attempt}"));
        cluster.RunUntil(() => seen.Count > 0);

        Assert.That(seen, Is.EqualTo(["bob1"]));
        Assert.That(cluster[1].Messages, Has.Some.Contains("this build cannot read it"));
    }

    [Test]
    public void AFullStore_IsDrained_AlsoIfItsJobsFail([Values] bool fails)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new RaftStore { MaxBytes = 128 * 1024 });
        SimulatedRaftNode<long> node = cluster[1];
        int jobs = 0;
        Assert.Throws<RaftUnavailableException>(() => Repeat(tx => tx.Enqueue(Mails, "a"), ref jobs));
        int tables = 0;
        Assert.Throws<RaftUnavailableException>(() => Repeat(
            tx => tx.Set(new RaftTable<int>($"{tables}"), "", 0, TimeSpan.FromDays(1)), ref tables)); // the reserve

        _ = node.Work(Mails, job => _ = fails ? throw new FormatException(new string('x', 5000)) : job, concurrency: 8);
        cluster.RunFor(10_000);

        Assert.That(jobs, Is.GreaterThan(200));
        Assert.That(node.Query(QueueInspection.List),
            Is.EqualTo(fails ? [new QueueSummary("mails", 0, jobs)] : Array.Empty<QueueSummary>()));

        void Repeat(Action<RaftTransaction> function, ref int count)
        {
            for (; count < 10_000; count++)
                node.Write(function);
        }
    }

    [Test]
    public void ACustomSerializer_GetsOnlyTheValues()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new RaftStore(new OnlyText()));
        SimulatedRaftNode<long> node = cluster[1];
        _ = node.Work(Mails, job => throw new FormatException(job.Value));
        _ = node.Begin(_ => node.Store.RunScheduleAsync("tick", "*/5 * * * * *", Mails, _ => "tick"));

        Assert.That(node.Call(_ => node.Store.LockAsync("door")).Fence, Is.Positive);
        cluster.RunFor(11_000);

        Assert.That(node.Query(tx => tx.ScanDeadJobs(Mails).First().Error), Is.EqualTo("FormatException: tick"));
    }

    [Test]
    public void AnAttempt_IsASpanInTheTraceThatEnqueued()
    {
        using ActivitySource source = new($"{Guid.NewGuid()}");
        ActivityTraceId trace = ActivityTraceId.CreateRandom();
        using ActivityListener listener = new()
        {
            ShouldListenTo = one => one == source || one.Name == "Raft.Storage",
            Sample = (ref options) => options.TraceId == trace
                ? ActivitySamplingResult.AllDataAndRecorded : ActivitySamplingResult.None,
            SampleUsingParentId = (ref options) => options.Parent?.Contains($"{trace}") == true
                ? ActivitySamplingResult.AllDataAndRecorded : ActivitySamplingResult.None,
        };
        ActivitySource.AddActivityListener(listener);
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        Activity? span = null;
        _ = cluster[1].Work(Mails, _ => span = Activity.Current);

        string id = cluster[1].Transact(tx =>
        {
            ActivityContext parent = new(trace, ActivitySpanId.CreateRandom(), ActivityTraceFlags.Recorded);
            using Activity? request = source.StartActivity("request", ActivityKind.Server, parent);
            return tx.Enqueue(Mails, "a");
        });
        cluster.RunFor(100);

        Assert.That((span?.OperationName, span?.TraceId), Is.EqualTo(("raft.job", trace)));
        Assert.That((span!.GetTagItem("raft.queue"), span.GetTagItem("raft.job.id")), Is.EqualTo(("mails", id)));
    }

    [Test]
    public void Mistakes_ThrowInTheCaller()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        SimulatedRaftNode<long> node = cluster[1];
        RaftJob<string>? kept = null;
        _ = node.Work(Mails, job => kept = job);
        node.Write(tx => tx.Enqueue(Mails, "a"));
        cluster.RunFor(100);

        Assert.Throws<ArgumentException>(() => _ = new RaftQueue<int>(""));
        Assert.Throws<ArgumentException>(() => _ = new RaftQueue<int>("a\0due"));
        Assert.Throws<ArgumentOutOfRangeException>(() => _ = new RaftQueue<int>("a") { MaxAttempts = 0 });
        Assert.Throws<ArgumentOutOfRangeException>(() => _ = new RaftQueue<int>("a") { LeaseTime = TimeSpan.Zero });
        Assert.Throws<ArgumentOutOfRangeException>(() => node.Store.RunWorkerAsync(Mails, (_, _) => null!, 0));
        Assert.That(() => { _ = new RaftStore().RunWorkerAsync(Mails, (_, _) => Task.CompletedTask); },
            Throws.InvalidOperationException.With.Message.Contains("has no node"));
        Assert.That(() => node.Query(tx => tx.Enqueue(Mails, "a")),
            Throws.InvalidOperationException.With.Message.Contains("cannot write"));
        Assert.That(() => node.Write(tx => { _ = node.Store.LockAsync("door"); }),
            Throws.InvalidOperationException.With.Message.Contains("cannot call the store"));
        Assert.That(() => node.Call(_ => kept!.CompleteAsync(tx => tx.Increment(Done, "a"))),
            Throws.InvalidOperationException.With.Message.Contains("within its handler"));
    }

    private static RaftNodeOptions WithShortTimeout(RaftNodeOptions options) =>
        options with { Timeout = TimeSpan.FromSeconds(2) };

    private sealed record OldMail(string To);

    private sealed record NewMail(string To, string Copy);

    private sealed class OnlyText : IRaftSerializer
    {
        public void Serialize<T>(Stream destination, T value) =>
            destination.Write(System.Text.Encoding.UTF8.GetBytes((string)(object)value!));

        public T Deserialize<T>(Stream source)
        {
            using StreamReader reader = new(source, leaveOpen: true);
            return (T)(object)reader.ReadToEnd();
        }
    }
}
