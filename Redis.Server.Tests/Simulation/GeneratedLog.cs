using System.Text;
using Raft.Core;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.PubSub;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>The kinds up to <see cref="Watching"/> carry their step's request.</summary>
internal enum LogStepKind
{
    Plain,
    Token,
    Script,
    Transaction,
    Watching,
    Pause,
    Election,
    Restart,
    Confirm,
    Claim,
    Release,
    Unblock,
    Retry,
    Options,
    Subscribers,
}

/// <param name="Kind">What the step appends.</param>
/// <param name="Number">From 0 to 99. Selects the node, the database and the rest.</param>
/// <param name="Request">Any command.</param>
internal sealed record LogStep(LogStepKind Kind, int Number, Request Request)
{
    /// <summary>Numbers whose requests run in database 0, without a time to live or a check of their user.</summary>
    public static IReadOnlyList<int> OrdinaryNumbers { get; } = [30, 31, 32];

    public override string ToString() => $"{Kind} {Number}{(Kind <= LogStepKind.Watching ? $": {Request}" : "")}";
}

/// <summary>Turns steps into entries, which an engine applies while the checkers compare its output.</summary>
internal sealed class GeneratedLog : IDisposable
{
    private readonly List<LogEntry> _log = [];
    private readonly SnapshotTwin _twin;
    private readonly EffectReplica _replica;
    private readonly ChangeStreamChecker _changes;
    private readonly WaiterChecker _waiters;
    private readonly long[] _sessions = [1L << 32, 2L << 32, 3L << 32];
    private byte[] _lastWithToken = [EntryPayload.Tick];
    private Action? _onApplied;
    private long _term = 1;
    private long _time = SimulatedTime.Start.ToUnixTimeMilliseconds();

    /// <param name="seed">Decides when snapshots are taken, and whether the stream of changes is on.</param>
    /// <param name="snapshotEvery">The mean number of entries between snapshots.</param>
    /// <param name="compareEvery">The number of entries between comparisons of all values with a replica's.</param>
    /// <param name="version">The group version to begin with.</param>
    /// <param name="fields">Records which fields the snapshots have preserved.</param>
    public GeneratedLog(
        int seed, int snapshotEvery, int compareEvery, int version = GroupVersion.Newest, FieldCoverage? fields = null)
    {
        Engine = new OracleEngine(_log, file: null) { RecordsOutput = true };
        Engine.Context.Version = version;
        _twin = new SnapshotTwin(_log, Engine, snapshotEvery, seed)
        {
            LastingFrom = new Random(seed).Next(20, 120),
            Coverage = fields,
        };
        _replica = new EffectReplica(Engine, compareEvery);
        _changes = new ChangeStreamChecker(_log, Engine) { ComparesValues = compareEvery == 1 };
        _waiters = new WaiterChecker(_log, Engine);
        Append(EntryType.Noop, []);
        if (seed % 2 == 1)
        {
            DataOptions recording = new() { ChangeStream = new(ChangeStreamChecker.Key, MaxLength: 30) };
            Append(EntryType.Application, [EntryPayload.Options, .. DataOptionsCodec.Encode(recording)]);
        }
    }

    public OracleEngine Engine { get; }

    private CommandContext Context => Engine.Context;

    /// <summary>Raises the group to the newest version, while one member has just loaded a snapshot.</summary>
    public void Upgrade()
    {
        _onApplied = null;
        _twin.RebuildLastingTwin();
        Append(EntryType.Application, [EntryPayload.Version, GroupVersion.Newest]);
        _twin.CompareLastingTwin();
    }

    /// <param name="step">Becomes one or two entries.</param>
    /// <param name="onApplied">Called after each of them, while the engine still has its reply.</param>
    /// <exception cref="SimulationException">A rule is broken.</exception>
    public void Run(LogStep step, Action? onApplied = null)
    {
        _onApplied = onApplied;
        int node = step.Number % _sessions.Length;
        _time += step.Kind == LogStepKind.Pause ? step.Number * step.Number : 1;
        if (step.Kind == LogStepKind.Restart)
            _sessions[node]++;

        if (step.Kind == LogStepKind.Election)
        {
            _term++;
            Append(EntryType.Noop, []);
            return;
        }

        // Few generated commands set a time to live, but every command has to keep or clear it.
        if (step is { Kind: <= LogStepKind.Transaction, Number: < 30, Request.Args: [_, byte[] key, ..] })
        {
            Request expire = new("PEXPIRE", Encoding.Latin1.GetString(key), "100000");
            Propose(step with { Kind = LogStepKind.Plain, Request = expire }, node);
        }

        Propose(step, node);
    }

    /// <summary>Call it after the last step.</summary>
    public void Finish() => _twin.CompareLastingTwin();

    public void Dispose()
    {
        _replica.Dispose();
        _twin.Dispose();
        Engine.Dispose();
    }

    private static byte[] RequestOf(LogStep step, int index) => step.Kind switch
    {
        LogStepKind.Plain => FrameOf(step.Request),
        LogStepKind.Token => FrameOf(step.Request, "RAFT.ONCE", $"t{index}"),
        LogStepKind.Script => FrameOf(step.Request, "EVAL", "return redis.pcall(unpack(ARGV))", "0"),
        _ => TransactionPayload.Build([FrameOf(step.Request), FrameOf(step.Request)]),
    };

    /// <summary>Watches two keys from an entry on, half of the time with the help of the recent changes.</summary>
    private static byte[] WatchHeader(int number, long applied)
    {
        ByteBuilder keys = new ByteBuilder().Put(0).PutFlag(true).PutWord("b"u8)
            .Put(1).PutFlag(false).PutWord([(byte)number]);
        return new ByteBuilder().Put(number < 50 ? EntryPayload.Watched : EntryPayload.WatchedRecently)
            .Put((byte)(number < 50 ? 0 : 4)).Put(applied).Put(long.MaxValue).PutWord(keys.ToArray()).ToArray();
    }

    private static byte[] FrameOf(Request request, params string[] prefix)
    {
        using RespWriter frame = new();
        new Request([.. prefix.Select(Encoding.Latin1.GetBytes), .. request.Args]).WriteTo(frame);
        return frame.Written.ToArray();
    }

    private void Propose(LogStep step, int node)
    {
        byte[] payload = PayloadOf(step, node).ToArray();
        if (step.Kind == LogStepKind.Token)
            _lastWithToken = payload;
        Append(EntryType.Application, ProposalIdPayload.Header.Wrap(_sessions[node], payload));
    }

    private void Append(EntryType type, byte[] payload)
    {
        _log.Add(new LogEntry(new EntryId(_term, _log.Count + 1), type, _time, payload));
        Engine.Apply(_log[^1]);
        _onApplied?.Invoke();
        _twin.OnApplied();
        _replica.OnApplied();
        _changes.OnApplied();
        _waiters.OnApplied();
    }

    private ReadOnlyMemory<byte> PayloadOf(LogStep step, int node) => step.Kind switch
    {
        LogStepKind.Pause => EntryPayload.TickBytes,
        LogStepKind.Restart or LogStepKind.Confirm => SessionEndedPayload.Build(node + 1, _sessions[node]),
        LogStepKind.Claim or LogStepKind.Release => ClaimPayload.Build(_term,
        [
            .. Context.Databases.Blocked.Reservations.NewestFirst().Where(one => one.Waiter.Node == node + 1)
                .Select(one => (one.Waiter.Id, step.Kind == LogStepKind.Claim)),
        ]),
        LogStepKind.Unblock => UnblockOf(step.Number),
        LogStepKind.Retry => _lastWithToken,
        LogStepKind.Options => (byte[])[EntryPayload.Options, .. DataOptionsCodec.Encode(OptionsOf(step.Number))],
        LogStepKind.Subscribers => SubscribersPayload.Build(
            step.Number < 25 ? ReportKind.Dropped : ReportKind.Complete,
            step.Number < 25 && SubscriberCounts.Of(Context).LastOf(node + 1) is { } last
                ? last : new ReportId(node + 1, _sessions[node], _log.Count),
            [.. Enum.GetValues<SubscriptionKind>().Select(kind => (new Topic(kind, [(byte)step.Number]), 2))]),
        _ => (byte[])
        [
            .. step.Kind == LogStepKind.Watching ? WatchHeader(step.Number, _log.Count - (step.Number % 4)) : [],

            // With another revision, the user's rights are checked when the entry is applied.
            .. UserPayload.Header(
                $"{"abc"[node]}", step.Number < 90 ? ReplicatedUsers.Of(Context).Revision : -1, isShared: false),
            .. new RequestHeaders { Database = step.Number % 7 / 5 }.Wrap(RequestOf(step, _log.Count)),
        ],
    };

    private ReadOnlyMemory<byte> UnblockOf(int number)
    {
        BlockedClients waiters = Context.Databases.Blocked;
        if (waiters.Count == 0)
            return EntryPayload.TickBytes;

        EntryPosition id = waiters.InArrivalOrder.ElementAt(number % waiters.Count).Id;
        return number < 75
            ? UnblockPayload.Build(id, (UnblockReason)(number / 25)) : UnblockPayload.BuildRefusal(id, "NOPERM no");
    }

    private DataOptions OptionsOf(int number) => Context.Options with
    {
        HashMaxListpackEntries = number % 4,
        SetMaxListpackEntries = number % 5,
        SetMaxIntsetEntries = number % 7,
        ZsetMaxListpackEntries = number % 3,
        ListMaxListpackSize = 1 + (number % 2),
        QuickListPackedThreshold = number % 3 == 0 ? 40 : 1 << 30,
        StreamNodeMaxEntries = number % 6,
        StreamIdmp = (1 + (number % 9), 1 + (number % 4)),
        OnceRetention = 1000 * (1 + (number % 8)),
    };
}
