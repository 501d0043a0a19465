using Microsoft.Extensions.Logging.Abstractions;
using Raft.Storage;
using Raft.Storage.Serialization;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Runs the product's store with generated transactions and faults. It then checks that the outcomes are strictly
/// serializable, that watches show only the model's states, and that every caller finishes. One seed determines
/// everything.
/// </summary>
internal sealed class StoreWorld : IDisposable
{
    /// <summary>From this seed on, every other one also has indexes, and builds that declare different ones.</summary>
    public const int FirstSeedWithIndexes = 10_000;

    private const int FaultyMilliseconds = 6000;
    private const long SmallStoreBytes = 24 * 1024;

    // A mark's expiry shows the time of its commit.
    private static readonly TimeSpan MarkLifetime = TimeSpan.FromDays(1);
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(4);
    private static readonly RaftTable<int> Marks = new("marks");

    private readonly SimulatedNodes<long> _cluster;
    private readonly List<StoreCall> _calls = [];
    private readonly Dictionary<RaftStore, int> _waiting = [];
    private readonly HashSet<RaftStore> _stopping = [];
    private readonly List<WatchedCopy> _copies = [];
    private readonly Dictionary<RaftStore, PeopleBuild> _builds = [];
    private readonly bool _hasIndexes;
    private readonly long? _maxBytes;
    private readonly int _callInterval;
    private readonly int _faultInterval;
    private readonly int _hotPercent;
    private Exception? _failure; // of a caller, whose task nobody awaits
    private long _events;
    private bool _isHealed;

    private StoreWorld(int seed, TextWriter? trace)
    {
        Random random = new(seed * 31);
        _hasIndexes = seed >= FirstSeedWithIndexes && seed % 2 == 0;
        int snapshotInterval = Pick(3000, 20_000, 1_000_000);
        _callInterval = Pick(4, 12, 40);
        _faultInterval = Pick(250, 600, 1500);
        _hotPercent = Pick(0, 0, 50);
        WorldSettings settings = new()
        {
            Seed = seed,
            ElectionTimeout = TimeSpan.FromMilliseconds(300),
            NetworkLatency = TimeSpan.FromMilliseconds(Pick(1, 5, 20)),
            ThreadLatency = TimeSpan.FromMilliseconds(Pick(0.1, 0.1, 2)),
            Trace = trace is null ? null : trace.WriteLine,
        };
        int nodes = Pick(3, 3, 3, 5, 1);

        // Under protocol 10, Replace keeps an expiry only to within a round trip, which the model does not allow.
        bool allowsDowngrade = Pick(false, false, false, true) && !_hasIndexes;
        _maxBytes = allowsDowngrade ? null : Pick<long?>(null, SmallStoreBytes);
        _cluster = SimulatedNodes.Start(nodes, _ => new RaftStore { MaxBytes = _maxBytes }, Configure, settings);
        foreach (SimulatedRaftNode<long> node in _cluster.Nodes)
        {
            _copies.Add(new WatchedCopy(node, "leases", Pick("", "holder/", "1/"), mayJoin: true));
            _copies.Add(new WatchedCopy(node, Pick("accounts", "queue", "seats"), Pick("", "1"), mayJoin: false));
        }

        if (SuiteSeeds.RepeatsFaults(seed))
        {
            foreach (SimulatedRaftNode<long> node in _cluster.Nodes)
                node.EnteredStage = _ => MaybeInjectAgain(node);
        }

        T Pick<T>(params T[] choices) => choices[random.Next(choices.Length)];

        RaftNodeOptions Configure(RaftNodeOptions options) => options with
        {
            Timeout = Timeout,
            AllowDowngrade = allowsDowngrade,
            SnapshotInterval = snapshotInterval,
            Raft = options.Raft with { KeptEntries = 5, KeptBytes = 2000 },
        };
    }

    private Random Random => _cluster.Random;

    /// <returns>The failure, or null.</returns>
    public static Exception? Play(int seed, TextWriter? trace = null)
    {
        try
        {
            using StoreWorld world = new(seed, trace);
            world.Run();
            return null;
        }
        catch (Exception exception)
        {
            return exception;
        }
    }

    public void Dispose() => _cluster.Dispose();

    private void Run()
    {
        _cluster.ComparesStatesAtEnd = false; // after a failure, that would hide it
        foreach (SimulatedRaftNode<long> node in _cluster.Nodes)
            After(0, () => KeepCalling(node));

        After(Random.Next(_faultInterval), KeepInjecting);
        _cluster.RunFor(FaultyMilliseconds);
        _isHealed = true;
        _cluster.Network.Heal();
        _cluster.RunFor(2 * Timeout + TimeSpan.FromSeconds(1));
        Rule.Holds(_cluster.Nodes.All(node => node.IsUp && Waiting(node) == 0), "a caller has not finished");

        // Without faults, nobody starves, not even a slow function that reads what all others write.
        int firstHealthy = _calls.Count;
        for (int round = 0; round < 20; round++)
        {
            foreach (SimulatedRaftNode<long> node in _cluster.Nodes)
                Call(node, round % 2 == 0 ? StorePrograms.DrawHot(Random) : Draw(node));
        }

        _cluster.RunUntil(() => _cluster.Nodes.All(node => Waiting(node) == 0));
        if (_failure is not null)
            throw _failure;

        foreach (StoreCall call in _calls[firstHealthy..])
            Rule.Holds(call.Outcome is not null || call.DidNotFit, $"{call} fails without a fault");

        _copies.ForEach(copy => copy.KeepWatching());
        _cluster.RunFor(StorePrograms.MaxLifetime + 1000);
        CheckHistory();
        _cluster.ComparesStatesAtEnd = true;
    }

    private void CheckHistory()
    {
        Rule.Holds(_cluster[1].Query(tx => tx.ContainsKey(Marks, "")), "nothing was committed");
        ChangeHistory history = _cluster[1].Store.Engine.Store.History;
        Rule.Holds(history.Base == 0, "the history has lost marks");
        ValueCodec<int> codec = new(new JsonRaftSerializer(BuiltInJson.Fallback), GetType(), () => NullLogger.Instance);
        List<StoreModel> states = StoreHistory.Check(_calls, history.Latest.Where(change => change.Table == Marks.Name)
            .Select(mark => (codec.Decode(mark.Value), mark.ExpiresAt - (long)MarkLifetime.TotalMilliseconds)));
        _copies.ForEach(copy => copy.Check(states));
        StoreModel model = states[^1];
        foreach (SimulatedRaftNode<long> node in _cluster.Nodes)
        {
            PeopleBuild plain = new();
            Dictionary<string, long> items = node.Query(tx => StorePrograms.Tables
                .SelectMany(table => new Tables(tx, plain).Scan(table, "", false), (table, item) => (table, item))
                .ToDictionary(row => $"{row.table}:{row.item.Key}", row => row.item.Value));
            bool isEqual = items.Count == model.Items.Count && !items.Except(model.Items).Any();
            Rule.Holds(isEqual, $"the items of n{node.Id} differ from the model's");
        }
    }

    private int Waiting(SimulatedRaftNode<long> node) => _waiting.GetValueOrDefault(node.Store);

    private bool Answers(SimulatedRaftNode<long> node) =>
        node.IsUp && !node.IsPaused && !_stopping.Contains(node.Store);

    private void After(int milliseconds, Action happens) =>
        _cluster.Scheduler.After(TimeSpan.FromMilliseconds(milliseconds), null, happens);

    private void KeepCalling(SimulatedRaftNode<long> node)
    {
        if (_isHealed)
            return;

        if (Answers(node) && Waiting(node) < 12)
        {
            _copies.FindAll(copy => copy.Node == node).ForEach(copy => copy.KeepWatching());
            bool isHot = Random.Next(100) < _hotPercent;
            Call(node, isHot ? StorePrograms.DrawHot(Random) : Draw(node));
            if (_hasIndexes && Random.Next(300) == 0)
                DropIndex(node);
        }

        After(Random.Next(1, 2 * _callInterval), () => KeepCalling(node));
    }

    private StoreProgram Draw(SimulatedRaftNode<long> node) => _hasIndexes && Random.Next(4) > 0
        ? RecordPrograms.Draw(Random, BuildOf(node.Store)) : StorePrograms.Draw(Random, _calls.Count);

    /// <summary>Each start of a node may be a deploy or a rollback.</summary>
    private PeopleBuild BuildOf(RaftStore store) =>
        _builds.GetValueOrDefault(store) ?? (_builds[store] = _hasIndexes ? PeopleBuild.Draw(Random) : new());

    /// <summary>The builds that declare the index then fill it again. The call's outcome does not matter.</summary>
    private void DropIndex(SimulatedRaftNode<long> node)
    {
        string name = Random.Next(2) == 0 ? PeopleIndex.Badge.Name : PeopleIndex.Team.Name;
        _ = node.Launch(async store =>
        {
            await store.DropIndexAsync(new PeopleBuild().Table, name)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return true;
        });
    }

    private void Call(SimulatedRaftNode<long> node, StoreProgram program)
    {
        StoreCall call = new(_calls.Count, node.Id, program, ++_events);
        _calls.Add(call);
        _waiting[node.Store] = Waiting(node) + 1;
        CancellationTokenSource cancellation = new();
        if (!_isHealed && Random.Next(40) == 0)
            After(Random.Next(60), () => node.Post(cancellation.Cancel));

        SimulatedProcess process = node.Process!;
        _ = node.Launch(store => CallAsync(store, call, process, cancellation.Token));
    }

    private async Task<bool> CallAsync(
        RaftStore store, StoreCall call, SimulatedProcess process, CancellationToken cancellation)
    {
        TimeSpan began = _cluster.Now;
        try
        {
            call.Outcome = await Start(store, call, cancellation).ConfigureAwait(false);
        }
        catch (Exception exception) when (process.IsAlive)
        {
            bool hasReason = _stopping.Contains(store) || _cluster.Now - began >= Timeout;
            Note(call, exception, hasReason, cancellation.IsCancellationRequested);
        }

        // The reserve of a small store has 64 KiB.
        if (process.IsAlive && store.Engine.Store.State.Bytes > _maxBytes + (64 * 1024))
            _failure ??= new SafetyViolationException($"the store has exceeded its limit by {call}");

        if (call.Outcome is not null)
            call.Ended = ++_events;

        _waiting[store]--;
        _cluster.Trace($"{call} has ended");
        return true;
    }

    private void Note(StoreCall call, Exception exception, bool mayGiveUp, bool isCancelled)
    {
        _cluster.Trace($"{call} throws {exception.Message}");
        switch (exception)
        {
            case FormatException:
                call.Outcome = $"throws: {exception.Message}";
                break;
            case ArgumentException { ParamName: "requestId" }:
                call.Outcome = StoreModel.OtherRequest;
                break;
            case RaftUnavailableException when exception.Message.Contains("The store is full")
                && _maxBytes is not null && call.Program.MayNotFit:
                call.IsRefused = true;
                call.DidNotFit = true;
                break;
            case RaftUnavailableException or ObjectDisposedException when mayGiveUp:
            case OperationCanceledException when isCancelled:
                call.IsRefused = true;
                break;
            case RaftOutcomeUnknownException when mayGiveUp || isCancelled:
                break;
            default:
                _failure ??= new SafetyViolationException($"{call} fails without a reason: {exception}");
                break;
        }
    }

    private Task<string> Start(RaftStore store, StoreCall call, CancellationToken cancellation)
    {
        StoreProgram program = call.Program;
        PeopleBuild build = BuildOf(store);
        if (program.IsRead)
            return store.ReadAsync(Run, cancellation);

        return program.RequestId is { } id
            ? store.RunOnceAsync(id, new { program.Name }, Run, cancellation) : store.RunAsync(Run, cancellation);

        string Run(RaftTransaction transaction)
        {
            Tables tables = new(transaction, build);
            string result = program.Function(tables);
            if (tables.HasWritten || program.RequestId is not null)
                transaction.Set(Marks, "", call.Number, MarkLifetime);

            if (program.Milliseconds > 0)
                Platform.Sleep(program.Milliseconds);

            return result;
        }
    }

    private void KeepInjecting()
    {
        if (_isHealed)
            return;

        Inject(_cluster.Nodes[Random.Next(_cluster.Nodes.Count)]);
        After(Random.Next(1, 2 * _faultInterval), KeepInjecting);
    }

    /// <summary>A fault makes nodes enter several stages, so only some of these may cause another.</summary>
    private void MaybeInjectAgain(SimulatedRaftNode<long> recovering)
    {
        if (Random.Next(8) == 0)
            After(Random.Next(10), () => Inject(recovering));
    }

    private void Inject(SimulatedRaftNode<long> node)
    {
        if (_isHealed || !Answers(node))
            return;

        SimulatedRaftNode<long>[] others = [.. _cluster.Nodes.Where(other => other != node)];
        SimulatedProcess process = node.Process!;
        int duration = Random.Next(20, 1500);
        int kind = Random.Next(8);
        _cluster.Trace($"fault {kind} at n{node.Id} for {duration} ms");
        switch (kind)
        {
            case 0 or 1:
                node.Crash(kind == 0 ? CrashKind.Killed : CrashKind.Torn);
                After(duration, node.Start);
                break;
            case 2:
                process.IsPaused = true;
                After(duration, () => process.IsPaused = false);
                break;
            case 3:
                _stopping.Add(node.Store);
                _ = node.Begin(running => running.DisposeAsync().AsTask());
                After(duration, () => node.Restart());
                break;
            case 4:
                node.Post(() => node.Node.Member.Step(server => server.TransferLeadership(0)));
                break;
            case 5:
                Array.ForEach(others, other => Cut(node.Id, other.Id, duration));
                Array.ForEach(others, other => Cut(other.Id, node.Id, duration));
                break;
            default:
                // Its commits get through, but their replies are lost, and a snapshot may then cover them.
                Array.ForEach(others, other => Cut(other.Id, node.Id, duration));
                break;
        }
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

    private sealed class Tables(RaftTransaction transaction, PeopleBuild build) : ITables
    {
        public bool HasWritten { get; private set; }

        public long? Get(string table, string key) =>
            transaction.TryGet(new RaftTable<long>(table), key, out long value) ? value : null;

        public void Set(string table, string key, long value, int lifetime)
        {
            transaction.Set(new RaftTable<long>(table), key, value, ToTime(lifetime));
            HasWritten = true;
        }

        public bool Remove(string table, string key)
        {
            bool hasRemoved = transaction.Remove(new RaftTable<long>(table), key);
            HasWritten |= hasRemoved;
            return hasRemoved;
        }

        public IEnumerable<(string Key, long Value)> Scan(string table, string prefix, bool descending) => transaction
            .Scan(new RaftTable<long>(table), prefix, descending: descending).Select(item => (item.Key, item.Value));

        public long Count(string table) => transaction.Count(new RaftTable<long>(table));

        public bool Touch(string table, string key, int lifetime)
        {
            bool exists = transaction.Touch(new RaftTable<long>(table), key, ToTime(lifetime));
            HasWritten |= exists;
            return exists;
        }

        public bool TrySetPerson(string key, long value, int? lifetime, bool isBadgeUnique)
        {
            try
            {
                if (lifetime is { } milliseconds)
                    transaction.Set(build.Table, key, value, ToTime(milliseconds));
                else if (!transaction.Replace(build.Table, key, value))
                    return false;

                return HasWritten = true;
            }
            catch (RaftDuplicateException)
            {
                return false;
            }
        }

        public IEnumerable<(string Key, long Value)> Query(PeopleIndex index, string from, bool descending) =>
            transaction.Scan(build.Indexes[index], from: from, descending: descending)
                .Select(item => (item.Key, item.Value));

        private static TimeSpan? ToTime(int lifetime) => lifetime == 0 ? null : TimeSpan.FromMilliseconds(lifetime);
    }
}
