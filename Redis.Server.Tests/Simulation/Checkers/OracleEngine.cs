using System.Text;
using Raft.Core;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Frontend.Requests;
using Redis.Server.Protocol;
using Redis.Server.Snapshots;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// A single engine that replays the committed log. It has no clients, no consensus, no snapshots and no limits of its
/// own, and it writes every reply.
/// </summary>
internal sealed class OracleEngine : IWaiterReplies, IDisposable
{
    private readonly Node.State _state = Node.State.New(new ServerOptions(ModuleList.All));
    private readonly CommandRunner _runner;
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly RespWriter _reply = new();
    private readonly RespWriter _late = new();
    private readonly Dictionary<EntryPosition, (Operation Operation, Outcome Outcome)> _blocked = [];
    private readonly Dictionary<EntryPosition, byte[]> _reserved = [];
    private readonly Dictionary<string, Operation> _interrupted = [];
    private readonly List<EntryPart> _skipped;
    private readonly List<byte> _output = [];
    private ClusterConfiguration _members = ClusterConfiguration.Empty;
    private Exception? _internalError;

    /// <param name="log">Where scripts find the leader's answers.</param>
    /// <param name="file">An imported file or a snapshot to begin with.</param>
    /// <param name="meter">Learns of each command that runs.</param>
    public OracleEngine(List<LogEntry> log, byte[]? file, ICommandMeter? meter = null)
    {
        _skipped = [.. log.Select(entry => EntryHolds.SkipOf(entry, EntryPayload.Skip)).OfType<EntryPart>()];
        Scripts.Of(Context).Monitor.Host = new LoggedScriptAnswers(log);
        Scripts.Of(Context).NodeLocalHandlers = static command => command is LocalCommand { RunsInScripts: true }
            ? static (_, reply) => reply.Error("ERR the leader's reply replaces this one") : null;

        // The voters decide the memory limit.
        Context.Observe((file is null ? null : Load(file))?.Configuration ?? _members);

        Context.Reply = _reply;
        Context.State.Waiting.Replies = this;
        _runner = new CommandRunner(Context, meter, onDefect: error => _internalError ??= error);
    }

    /// <summary>Raised before each request of an entry, with the request's place in it.</summary>
    public event Action<LogEntry, int>? ApplyingRequest;

    /// <summary>Raised after each request of an entry, with the request's place in it.</summary>
    public event Action<LogEntry, int>? AppliedRequest;

    public CommandContext Context => _state.Context;

    public CommandRunner Runner => _runner;

    /// <summary>Whether to keep <see cref="Output"/>.</summary>
    public bool RecordsOutput { get; init; }

    /// <summary>The places of the requests that do not run, because a proxy's token has a reply by then.</summary>
    public HashSet<(long Index, int Ordinal)> Repeats { get; init; } = [];

    /// <summary>All that the last entry has sent to clients, including those of waiters.</summary>
    public byte[] Output => [.. _output];

    /// <summary>What the loader has repaired.</summary>
    public List<string> Repairs { get; } = [];

    public EntryPosition Last { get; private set; }

    /// <summary>Cluster time as of <see cref="Last"/>.</summary>
    public long Time { get; private set; }

    /// <summary>The requests whose commands are blocked.</summary>
    public IEnumerable<Operation> Blocked => _blocked.Values.Select(waiter => waiter.Operation);

    /// <summary>The payload of an application entry, without the id of its proposal.</summary>
    public static ReadOnlySpan<byte> PayloadOf(in LogEntry entry) =>
        ProposalIdPayload.Header.Unwrap(entry.Payload.Span);

    /// <summary>Whether the user may send the request, as of <see cref="Last"/>.</summary>
    public bool Allows(string user, Operation operation) => user == "default" || operation.Command is null
        || _state.Users.Find(user)?.Rights.Check(operation.Command, Parse(operation.Frame)).IsDenied == false;

    public CommandArgs Parse(byte[] frame)
    {
        _parser.Parse(frame, out _);
        return _parser.Args(frame);
    }

    /// <summary>Applies the next entry, and notes the outcomes of the requests that it carries, if given.</summary>
    public void Apply(LogEntry entry, Operation?[]? operations = null)
    {
        _output.Clear();
        ReadOnlyMemory<byte> payload = entry.Payload;
        ProposalId name = entry.Type == EntryType.Application ? ProposalIdPayload.Header.Remove(ref payload) : default;
        (Last, Time) = (entry.Id.Position, entry.Time);
        Context.State.Waiting.SessionId = name.Session;
        AppliedProposalsPart.Of(Context).Add(name.Session, name.Sequence);
        if (entry.Type != EntryType.Application)
        {
            _runner.Observe(entry);
            ThrowInternalError(entry.Type);
            if (entry.Type == EntryType.Configuration)
                Context.ApplyConfiguration(_members = ClusterConfiguration.Decode(payload.Span));

            return;
        }

        for (int ordinal = 0, offset = 0; offset < payload.Length; ordinal++)
        {
            LogEntry request = entry with { Payload = payload[PipelinePayload.Next(payload.Span, ref offset)] };
            ApplyingRequest?.Invoke(request, ordinal);
            ApplyRequest(request, ordinal, name, operations);
            AppliedRequest?.Invoke(request, ordinal);
        }
    }

    /// <summary>The reply to the last request that was applied.</summary>
    public ReadOnlySpan<byte> LastReply => _reply.Written;

    /// <summary>The reply to a read, which stays valid until the next call.</summary>
    public ReadOnlySpan<byte> Ask(int database, Request request)
    {
        Begin(_reply, operation: null);
        request.WriteTo(_reply);
        byte[] frame = _reply.Written.ToArray();
        _reply.Clear();
        _runner.Read(_runner.Prepare(new RequestHeaders { Database = database }.Wrap(frame)),
            Last, Time, Time, isByClusterTime: true, client: null);
        ThrowInternalError(request);
        return _reply.Written;
    }

    /// <summary>Begins a snapshot of the state as of <see cref="Last"/>, as a node does.</summary>
    public SnapshotView BeginSnapshot(SnapshotSink sink)
    {
        RdbExtras extras = [];
        new SnapshotFields(Last.Id, Time, ClusterId: "oracle", _members).AddTo(extras);
        foreach (ISnapshotPart part in Context.State.SnapshotParts)
            part.Save(extras);

        return SnapshotView.Begin(Context.Databases, extras, sink, compress: true);
    }

    /// <summary>A whole snapshot. No other may be under way.</summary>
    public byte[] Save()
    {
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = BeginSnapshot(sink);
        view.Step(int.MaxValue);
        using MemoryStream file = new();
        sink.WriteTo(file);
        return file.ToArray();
    }

    /// <summary>Replaces the state by a snapshot, as a node does with the leader's.</summary>
    public void Install(byte[] snapshot)
    {
        SnapshotFields fields = Load(snapshot)!;
        (Last, Time) = (fields.Last.Position, fields.Time);
        Context.Observe(_members = fields.Configuration);
    }

    private void ApplyRequest(LogEntry entry, int ordinal, ProposalId name, Operation?[]? operations)
    {
        Operation? operation = operations?[ordinal];
        Outcome? outcome = operation?.Outcomes.Find(one => one.Index == entry.Index && one.Ordinal == ordinal);
        if (operations is not null && new Envelope(entry.Payload.Span) is { ResumedDeadline: not 0 } resumed)
        {
            operation = _interrupted.GetValueOrDefault(ResumeKey(name.Session, resumed))
                ?? throw new SimulationException("entry without request", $"{entry.Id} resumes nobody's command");
            if (!Repeats.Contains((entry.Index, ordinal)))
                operation.Outcomes.Add(outcome = new Outcome(entry.Index));
        }

        Begin(_reply, operation);
        PreparedRequest request;
        if (_skipped.Exists(part => part.Includes(EntryPart.PositionOf(entry.Index, ordinal))))
            _runner.PrepareSkipped(entry.Payload, out request);
        else
            request = _runner.Prepare(entry.Payload);

        _runner.BeginApply(request, entry.Id.Position, entry.Time, client: null, ordinal);
        if (operation is not null && Context.State.Waiting.IsWaiting)
            _blocked[entry.Id.Position] = (operation, outcome!);
        else
            outcome?.Reply = _reply.Written.ToArray();

        Record("reply", entry.Id.Position, _reply.Written);
        _runner.EndApply(); // may already serve the command that has just blocked
        ThrowInternalError(operation);
    }

    // The engine's callback cannot throw this, because it may run inside a script.
    private void ThrowInternalError(object? request)
    {
        if (Interlocked.Exchange(ref _internalError, null) is { } error)
            throw new SimulationException("exception", $"{error.Message} at {Last}: {request}", error);
    }

    /// <summary>The reply to a request as a read of the current state; null if a key in it is due by then.</summary>
    /// <param name="operation">A command or a transaction.</param>
    /// <param name="clusterTime">By which keys have expired.</param>
    /// <param name="now">From which times to live are counted.</param>
    /// <param name="isDueByNow">Whether to look for keys that are due by <paramref name="now"/>.</param>
    /// <param name="hasAllRights">Whether to ignore the user's current restrictions.</param>
    public byte[]? Read(
        Operation operation, long clusterTime, long now, bool isDueByNow = false, bool hasAllRights = false)
    {
        ReadOnlyMemory<byte> request = operation.Queued is { } queued
            ? TransactionPayload.Build(
                [.. queued.Select(one => one.Frame)], operation.IsConditional ? operation.Frame : [])
            : operation.Frame;
        if (_state.Users.Find(operation.Session!.User) is { Rights.IsUnrestricted: false } user && !hasAllRights)
            request = new RequestHeaders { Caller = CallerCache.Serialize(user, Context.Version) }.Wrap(request.Span);

        // A malformed request is refused as such, also in a database that a sharded cluster does not have.
        int database = operation.Command is null ? 0 : operation.Session.Database;
        Begin(_reply, operation);
        _runner.Read(_runner.Prepare(new RequestHeaders { Database = database }.Wrap(request.Span)),
            Last, clusterTime, now, isByClusterTime: !isDueByNow, client: null);
        ThrowInternalError(operation);
        Context.Databases.Now = Time;
        return isDueByNow && Context.Databases.SawExpiredKey ? null : _reply.Written.ToArray();
    }

    public void Dispose()
    {
        DataReplacement.Of(Context).DropCopy();
        Scripts.Of(Context).Dispose();
        _reply.Dispose();
        _late.Dispose();
    }

    RespWriter IWaiterReplies.Begin(EntryPosition waiter) => Begin(_late, _blocked.GetValueOrDefault(waiter).Operation);

    void IWaiterReplies.End(EntryPosition waiter)
    {
        Record("reply", waiter, _late.Written);
        if (_blocked.Remove(waiter, out (Operation, Outcome Outcome) blocked))
            (blocked.Outcome.Reply, blocked.Outcome.RepliedAt) = (_late.Written.ToArray(), Last.Index);
    }

    void IWaiterReplies.OnReserved(BlockedClient waiter)
    {
        Record("reserved", waiter.Id, _late.Written);
        _reserved[waiter.Id] = _late.Written.ToArray();
    }

    void IWaiterReplies.OnClaimed(Reservation reservation)
    {
        EntryPosition waiter = reservation.Waiter.Id;
        Record("claimed", waiter, []);
        if (_blocked.Remove(waiter, out (Operation, Outcome Outcome) blocked))
            (blocked.Outcome.Reply, blocked.Outcome.RepliedAt) = (_reserved[waiter], Last.Index);
    }

    void IWaiterReplies.OnInterrupted(BlockedClient waiter)
    {
        Record("interrupted", waiter.Id, []);
        if (_blocked.Remove(waiter.Id, out (Operation Operation, Outcome Outcome) blocked))
        {
            blocked.Outcome.Reply = [];
            _interrupted[ResumeKey(waiter.IncarnationId, new Envelope(ResumedPayload.Build(waiter)))] =
                blocked.Operation;
        }
    }

    private void Record(string what, EntryPosition request, ReadOnlySpan<byte> reply)
    {
        if (!RecordsOutput)
            return;

        _output.AddRange(Encoding.ASCII.GetBytes($"[{what} {request.Index}]"));
        _output.AddRange(reply);
    }

    private SnapshotFields? Load(byte[] file)
    {
        using MemoryStream stream = new(file);
        RdbReader header = new(stream, new DataOptions());
        header.ReadFields();
        SnapshotFields? fields = SnapshotFields.Read(header.Extras);
        stream.Position = 0;
        RdbReader reader = new(stream, DataOptionsPart.Read(header.Extras)) { Repaired = Repairs.Add };
        Databases loaded = new() { Now = fields?.Time ?? 0 };
        reader.Load(loaded);
        Context.Databases.ReplaceWith(loaded);
        Context.Databases.Now = fields?.Time ?? 0; // the digest omits expired tokens
        foreach (ISnapshotPart part in Context.State.SnapshotParts)
            part.Restore(reader.Extras);

        return fields;
    }

    private static string ResumeKey(long run, Envelope envelope) =>
        $"{run} {envelope.ResumedDeadline} {envelope.Database} {EntryKeys.OfFrame(envelope.Request)}";

    private static RespWriter Begin(RespWriter reply, Operation? operation)
    {
        reply.Clear();
        reply.Version = operation?.Session?.Protocol ?? 2;
        return reply;
    }
}
