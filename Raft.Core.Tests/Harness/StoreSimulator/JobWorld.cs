using Raft.Storage;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Runs the product's workers, schedules and locks on every node, with generated faults and skewed clocks. It checks
/// each job, occurrence and fence. One seed determines everything.
/// </summary>
internal sealed class JobWorld : IDisposable
{
    private const int FaultyMilliseconds = 6000;
    private const int Poison = 20; // the job that kills its process

    // What a process needs after a pause to notice that its leases are over.
    private static readonly TimeSpan WakeUpTime = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan LeaseTime = TimeSpan.FromMilliseconds(800);
    private static readonly RaftTable<string> Enqueued = new("enqueued");
    private static readonly RaftTable<int> Done = new("done");
    private static readonly RaftTable<int> Ticked = new("ticked");

    private static readonly RaftQueue<int> Work = new("work")
    {
        MaxAttempts = 4,
        RetryDelay = TimeSpan.FromMilliseconds(50),
        LeaseTime = LeaseTime,
    };

    private static readonly RaftQueue<DateTimeOffset> Ticks = new("ticks")
    {
        MaxAttempts = 100,
        RetryDelay = TimeSpan.FromMilliseconds(10),
        LeaseTime = LeaseTime,
    };

    // Each start of a node may deploy another expression. All mean the same, so no second may be missed or repeated.
    private static readonly string[] EverySecond = ["* * * * * *", "*/1 * * * * *", "0-59 * * * * *"];

    private readonly SimulatedNodes<long> _cluster;
    private readonly Dictionary<RaftStore, Run> _runs = [];
    private readonly Dictionary<SimulatedProcess, TimeSpan> _pausedUntil = [];
    private readonly List<Job> _jobs = [];
    private readonly List<Holder> _lockHolders = [];
    private readonly int _faultInterval;
    private readonly int _enqueueInterval;
    private readonly TimeSpan _maxSkew;
    private Exception? _failure; // of a task that nobody awaits
    private long _fence;
    private bool _isHealed;

    private JobWorld(int seed, TextWriter? trace)
    {
        Random random = new(seed * 37);
        int snapshotInterval = Pick(3000, 20_000, 1_000_000);
        bool allowsDowngrade = Pick(false, false, false, true);
        _faultInterval = Pick(300, 700, 1500);
        _enqueueInterval = Pick(15, 60);
        _maxSkew = TimeSpan.FromMilliseconds(Pick(0, 0, 2000));
        WorldSettings settings = new()
        {
            Seed = seed,
            ElectionTimeout = TimeSpan.FromMilliseconds(300),
            NetworkLatency = TimeSpan.FromMilliseconds(Pick(1, 5, 20)),
            ThreadLatency = TimeSpan.FromMilliseconds(Pick(0.1, 0.1, 2)),
            Trace = trace is null ? null : trace.WriteLine,
        };
        _cluster = SimulatedStores.Start(Pick(3, 3, 3, 5, 1), Configure, settings);
        foreach (SimulatedRaftNode<long> node in _cluster.Nodes)
            node.ClockSkew = _cluster.RandomTime(_maxSkew);

        T Pick<T>(params T[] choices) => choices[random.Next(choices.Length)];

        RaftNodeOptions Configure(RaftNodeOptions options) => options with
        {
            Timeout = TimeSpan.FromSeconds(1),
            AllowDowngrade = allowsDowngrade,
            SnapshotInterval = snapshotInterval,
            Raft = options.Raft with { KeptEntries = 5, KeptBytes = 2000 },
        };
    }

    private enum Kind
    {
        Returns,
        Completes,
        FailsTwice,
        AlwaysFails,

        /// <summary>Takes longer than its lease, and ignores its token.</summary>
        Stubborn,
    }

    private Random Random => _cluster.Random;

    /// <returns>The failure, or null.</returns>
    public static Exception? Play(int seed, TextWriter? trace = null)
    {
        try
        {
            using JobWorld world = new(seed, trace);
            world.Play();
            return null;
        }
        catch (Exception exception)
        {
            return exception;
        }
    }

    public void Dispose() => _cluster.Dispose();

    private void Play()
    {
        _cluster.ComparesStatesAtEnd = false; // after a failure, that would hide it
        After(0, KeepProgramsRunning);
        After(0, KeepEnqueuing);
        After(Random.Next(_faultInterval), KeepInjecting);
        _cluster.RunFor(FaultyMilliseconds);
        _isHealed = true;
        _cluster.Network.Heal();
        _cluster.RunFor(3000);
        _cluster.RunUntil(() => _failure is not null || _cluster.Nodes.All(IsDrained));

        // Nobody starves, not even at a follower.
        _runs.Values.ToList().ForEach(run => run.HasLocked = false);
        _cluster.RunUntil(() => _failure is not null || _cluster.Nodes.All(HasLocked));
        _cluster.RunFor(2000);
        if (_failure is not null)
            throw _failure;

        _cluster[1].Query(tx => CheckJobs(tx) + CheckOccurrences(tx));
        _cluster.ComparesStatesAtEnd = true;

        bool HasLocked(SimulatedRaftNode<long> node) => _runs.GetValueOrDefault(node.Store) is { HasLocked: true };
    }

    private static bool IsDrained(SimulatedRaftNode<long> node)
    {
        StoreState state = node.Store.Engine.Snapshot;
        return node.IsUp && state.Count(Enqueued.Name) > 0
            && state.Count(Work.Tables.Due) + state.Count(Work.Tables.Leased) == 0;
    }

    private int CheckJobs(RaftTransaction tx)
    {
        Dictionary<int, RaftDeadJob<int>> dead = tx.ScanDeadJobs(Work).ToDictionary(job => job.Value);
        Rule.Holds(tx.State.Count(Work.Tables.Bodies) == dead.Count, "a job has left its value behind");
        foreach (Job job in _jobs)
        {
            string? id = tx.GetValueOrDefault(Enqueued, $"{job.Number}");
            int completions = tx.GetValueOrDefault(Done, $"{job.Number}");
            bool isDead = dead.TryGetValue(job.Number, out RaftDeadJob<int>? end);
            Rule.Holds(id is not null || !job.IsAcknowledged, $"{job} is lost");
            Rule.Holds(job.Attempts.TrueForAll(attempt => attempt.Id == id), $"{job} has run without its transaction");
            Rule.Holds(completions >= job.Completions, $"a completion of {job} is lost");
            Rule.Holds(completions + (isDead ? 1 : 0) <= 1, $"{job} has ended twice");
            Rule.Holds(end is null || end.Attempts == Work.MaxAttempts, $"{job} died in attempt {end?.Attempts}");
            bool hasEnded = isDead || completions == 1 || job.HasReturned;
            Rule.Holds(hasEnded == (id is not null), $"{job} has not ended");
        }

        Rule.Holds(_jobs.Exists(job => job.Completions > 0), "no job was completed");
        return _jobs.Count;
    }

    private int CheckOccurrences(RaftTransaction tx)
    {
        List<(long Second, int Jobs)> ticks =
            [.. tx.Scan(Ticked).Select(row => (long.Parse(row.Key, null), row.Value))];
        long due = (SimulatedTime.Start + _cluster.Now).ToUnixTimeSeconds() - 2;
        Rule.Holds(ticks.Count > 0 && ticks[^1].Second >= due, "the schedule has stopped");
        for (int index = 0; index < ticks.Count; index++)
        {
            Rule.Holds(ticks[index].Jobs == 1, $"an occurrence has given {ticks[index].Jobs} jobs");
            Rule.Holds(ticks[index].Second == ticks[0].Second + index, "an occurrence has given no job");
        }

        return ticks.Count;
    }

    private void After(int milliseconds, Action happens) =>
        _cluster.Scheduler.After(TimeSpan.FromMilliseconds(milliseconds), null, happens);

    private void Require(bool holds, string rule)
    {
        if (!holds)
            _failure ??= new SafetyViolationException($"{rule}, at {_cluster.Now.TotalMilliseconds} ms");
    }

    private bool Answers(SimulatedRaftNode<long> node) => node.IsUp && !node.IsPaused
        && _runs.GetValueOrDefault(node.Store) is not { Stop.IsCancellationRequested: true };

    private bool IsAwake(SimulatedProcess process) =>
        process.IsAlive && _cluster.Now > _pausedUntil.GetValueOrDefault(process) + WakeUpTime;

    /// <summary>Whether its program may still believe that it holds the job or the lock.</summary>
    private bool IsUnaware(Holder holder) =>
        !holder.HasEnded && !holder.Lost.IsCancellationRequested && IsAwake(holder.Process);

    private void KeepProgramsRunning()
    {
        foreach (SimulatedRaftNode<long> node in _cluster.Nodes.Where(Answers))
        {
            if (_runs.ContainsKey(node.Store))
                continue;

            Run run = _runs[node.Store] = new Run(node, node.Store, node.Process!);
            CancellationToken stop = run.Stop.Token;
            int concurrency = Random.GetItems([2, 8, 32], 1)[0];
            string cron = Random.GetItems(EverySecond, 1)[0];
            Func<RaftJob<int>, CancellationToken, Task> handler = (job, lost) => HandleAsync(run, job, lost);
            Start(run, () => run.Store.RunWorkerAsync(Work, handler, concurrency, stop));
            Start(run, () => run.Store.RunWorkerAsync(Ticks, TickAsync, concurrency, stop));
            Start(run, () => run.Store.RunScheduleAsync("tick", cron, Ticks, timeZone: null, stop));
            Start(run, () => KeepLockingAsync(run));
        }

        After(20, KeepProgramsRunning);

        static Task TickAsync(RaftJob<DateTimeOffset> job, CancellationToken lost) =>
            job.CompleteAsync(tx => tx.Increment(Ticked, $"{job.Value.ToUnixTimeSeconds()}"), lost);
    }

    private void Start(Run run, Func<Task> loop) => _ = run.Node.Launch(async _ =>
    {
        Task task = loop();
        await task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool hasStopped = run.Stop.IsCancellationRequested && !task.IsFaulted;
        Require(hasStopped || !run.Process.IsAlive, $"a loop of n{run.Node.Id} has ended: {task.Exception}");
        return true;
    });

    private void KeepEnqueuing()
    {
        if (_isHealed)
            return;

        SimulatedRaftNode<long> node = _cluster.Nodes[Random.Next(_cluster.Nodes.Count)];
        if (Answers(node))
        {
            Kind kind = Random.Next(3) > 0 ? (Kind)Random.Next(2) : (Kind)Random.Next(5);
            TimeSpan delay = TimeSpan.FromMilliseconds(Random.Next(5) == 0 ? Random.Next(3000) : 0);
            Job job = new(_jobs.Count, kind, Due: _cluster.Now + delay);
            _jobs.Add(job);
            _ = node.Launch(async store =>
            {
                await store.RunAsync(tx => tx.Set(Enqueued, $"{job.Number}", tx.Enqueue(Work, job.Number, delay)))
                    .ConfigureAwait(false);
                return job.IsAcknowledged = true;
            });
        }

        After(Random.Next(1, 2 * _enqueueInterval), KeepEnqueuing);
    }

    private async Task HandleAsync(Run run, RaftJob<int> leased, CancellationToken lost)
    {
        Job job = _jobs[leased.Value];
        Holder attempt = new(run.Process, lost) { Id = leased.Id, Attempt = leased.Attempt };
        _cluster.Trace($"n{run.Node.Id} begins attempt {leased.Attempt} at {job}");

        // A follower's estimate of the leader's clock lags by the delay of a reply, which a fault may have held up.
        Require(_cluster.Now + _maxSkew + TimeSpan.FromSeconds(1.5) >= job.Due, $"{job} begins before its delay");
        Require(leased.Attempt <= Work.MaxAttempts, $"{job} has too many attempts");
        Require(!IsAwake(run.Process) || !job.Attempts.Exists(IsUnaware), $"two workers hold {job}");
        job.Attempts.Add(attempt);
        try
        {
            if (job.Number == Poison)
            {
                After(0, () => Crash(run, CrashKind.Killed, duration: 100));
                await Platform.Delay(Timeout.InfiniteTimeSpan, lost).ConfigureAwait(false);
            }

            Task work = job.Kind == Kind.Stubborn
                ? Platform.Delay(2 * LeaseTime, CancellationToken.None)
                : Platform.Delay(TimeSpan.FromMilliseconds(Random.Next(30)), lost);
            await work.ConfigureAwait(false);
            if (job.Kind == Kind.AlwaysFails || (job.Kind == Kind.FailsTwice && leased.Attempt <= 2))
                throw new FormatException("The job fails.");

            if (job.Kind == Kind.Returns)
                job.HasReturned = true;
            else
                await CompleteAsync(job, leased).ConfigureAwait(false);
        }
        finally
        {
            attempt.HasEnded = true;
        }
    }

    private async Task CompleteAsync(Job job, RaftJob<int> leased)
    {
        bool isSuperseded = job.Attempts.Exists(other => other.Attempt > leased.Attempt);
        await leased.CompleteAsync(tx => tx.Increment(Done, $"{job.Number}")).ConfigureAwait(false);
        Require(!isSuperseded, $"a worker has completed {job} after losing it");
        job.Completions++;
    }

    private async Task KeepLockingAsync(Run run)
    {
        while (true)
        {
            RaftLock held = await run.Store.LockAsync("door", LeaseTime, run.Stop.Token).ConfigureAwait(false);
            _cluster.Trace($"n{run.Node.Id} gets the lock with the fence {held.Fence}");
            if (IsAwake(run.Process))
            {
                Require(held.Fence > _fence, $"the fence {held.Fence} follows {_fence}");
                Require(!_lockHolders.Exists(IsUnaware), "two callers hold the lock");
                _lockHolders.Clear();
                _fence = held.Fence;
            }

            _lockHolders.Add(new Holder(run.Process, held.Lost));
            run.HasLocked = true;
            int milliseconds = Random.Next(4) == 0 && !_isHealed ? Random.Next(2500) : Random.Next(100);
            await Platform.Delay(TimeSpan.FromMilliseconds(milliseconds), run.Stop.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await held.DisposeAsync().ConfigureAwait(false);
        }
    }

    private void KeepInjecting()
    {
        if (_isHealed)
            return;

        SimulatedRaftNode<long> node = _cluster.Nodes[Random.Next(_cluster.Nodes.Count)];
        if (Answers(node) && _runs.TryGetValue(node.Store, out Run? run))
            Inject(run, duration: Random.Next(20, 2000));

        After(Random.Next(1, 2 * _faultInterval), KeepInjecting);
    }

    private void Inject(Run run, int duration)
    {
        SimulatedRaftNode<long> node = run.Node;
        int[] others = [.. _cluster.Nodes.Select(other => other.Id).Where(other => other != node.Id)];
        int kind = Random.Next(8);
        _cluster.Trace($"fault {kind} at n{node.Id} for {duration} ms");
        switch (kind)
        {
            case 0 or 1:
                Crash(run, kind == 0 ? CrashKind.Killed : CrashKind.Torn, duration);
                break;
            case 2:
                run.Process.IsPaused = true;
                _pausedUntil[run.Process] = _cluster.Now + TimeSpan.FromMilliseconds(duration);
                After(duration, () => run.Process.IsPaused = false);
                break;
            case 3:
                node.Run(run.Stop.Cancel);
                After(duration, () => Crash(run, CrashKind.Killed, duration: 0));
                break;
            case 4:
                node.Post(() => node.Node.Member.Step(server => server.TransferLeadership(0)));
                break;
            case 5 or 6:
                Array.ForEach(others, other => Cut(node.Id, other, duration));
                Array.ForEach(others, other => Cut(other, node.Id, duration));
                break;
            default:
                // Its commits get through, but their outcomes are unknown.
                Array.ForEach(others, other => Cut(other, node.Id, duration));
                break;
        }
    }

    private void Crash(Run run, CrashKind kind, int duration)
    {
        if (!run.Process.IsAlive)
            return;

        run.Node.Crash(kind);
        After(duration, run.Node.Start);
    }

    /// <summary>A partition may break the connections at its end, or only delay their frames.</summary>
    private void Cut(int from, int to, int duration)
    {
        _cluster.Network.Cut(from, to);
        bool losesFrames = Random.Next(3) > 0;
        After(duration, () =>
        {
            if (losesFrames)
                _cluster.Network.Reset(from, to);

            _cluster.Network.Join(from, to);
        });
    }

    /// <summary>One start of a node's program.</summary>
    private sealed record Run(SimulatedRaftNode<long> Node, RaftStore Store, SimulatedProcess Process)
    {
        public CancellationTokenSource Stop { get; } = new();

        public bool HasLocked { get; set; }
    }

    private sealed record Job(int Number, Kind Kind, TimeSpan Due)
    {
        public List<Holder> Attempts { get; } = [];

        public bool IsAcknowledged { get; set; }

        public bool HasReturned { get; set; }

        /// <summary>The calls of CompleteAsync that have succeeded.</summary>
        public int Completions { get; set; }

        public override string ToString() => $"job {Number} ({Kind})";
    }

    /// <summary>An attempt at a job, or a hold of the lock.</summary>
    private sealed record Holder(SimulatedProcess Process, CancellationToken Lost)
    {
        public string? Id { get; init; }

        public int Attempt { get; init; }

        public bool HasEnded { get; set; }
    }
}
