using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// The driver of node 1 in a cluster of three. The test acts as its application and as node 2. A waiter is a word,
/// which is also its payload; a word of <see cref="Long"/> letters or more is a long proposal.
/// </summary>
internal sealed class LoneDriver
    : IReplicaHost<string>, IDriverOwner, IProposalAdmission<string>, IPeerLinks, IPeerLink, IDisposable
{
    public const int Long = 100;

    public static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(5);

    private readonly ReplicaFiles _files = new("/data", "log", "snapshot", new FaultyDisk());
    private readonly ProposalHeader _names = new([0xFF]);
    private readonly ManualTime _time = new();
    private readonly RaftLog _log;

    public LoneDriver(RaftOptions options)
    {
        _files.SaveIdentity("cluster", 1, isFounding: false);
        _files.SaveTermAndVote(1, 0);
        DiskBudget room = new(static () => long.MaxValue, static () => long.MaxValue, _time, NullLogger.Instance);
        room.Attach(_files);
        _log = _files.OpenLog(
            log => room.FitToDisk(log) with { HasThread = false, SegmentBytes = 256 * 1024 }, NullLogger.Instance);
        ClusterConfiguration members = ClusterConfiguration.Empty.With(new Member(1, true, "", _files.Identity.StoreId))
            .With(new Member(2, true, "", 2)).With(new Member(3, true, "", 3));
        _log.Append(new LogEntry(new EntryId(1, 1), EntryType.Configuration, 0, members.Encode()));
        _log.Syncer.SyncOnce();
        Driver = new RaftDriver<string>(this, this, new DriverParts(
            this, this, new StatusExchange(new PeerClocks(static () => 0, static () => 0), room, null),
            new PayloadPacker(isPooled: false), _names, _time,
            new RaftTracing(static () => RaftTrace.Off, NullLogger.Instance), NullLogger.Instance));
        Driver.Start(_files, callbacks => new RaftServer(1, options, _log, callbacks, new Random(1), _files.Restart(null)));
        _log.Synced = Driver.Steps.LogSynced;
    }

    public RaftDriver<string> Driver { get; }

    /// <summary>The connection to node 2, or null if disconnected.</summary>
    public Wire? Connection { get; set; } = new();

    /// <summary>The connection for long proposals.</summary>
    public Wire Lane { get; } = new();

    /// <summary>The outcomes of the waiters, in order.</summary>
    public List<string> Outcomes { get; } = [];

    /// <summary>The proposals that this node refuses as leader, with the reasons.</summary>
    public Dictionary<string, ProposalRefusal> Verdicts { get; } = [];

    /// <summary>Payloads for which this node has no disk space as the leader.</summary>
    public HashSet<string> Inadmissible { get; } = [];

    /// <summary>Proposals that are no longer wanted.</summary>
    public HashSet<string> Withdrawn { get; } = [];

    /// <summary>Whether waiters are retried with the next leader.</summary>
    public bool SurvivesLeaderChange { get; set; } = true;

    /// <summary>The state machine's applied index.</summary>
    public long Applied { get; set; }

    /// <summary>Whether the state machine finishes each entry as it is handed over.</summary>
    public bool AppliesAtOnce { get; init; }

    public long Term => Driver.State.Term;

    public long Last => _log.Last.Index;

    /// <summary>The application's entries in the log, each as its sequence number and word.</summary>
    public IEnumerable<string> Appended => Enumerable.Range(1, (int)Last)
        .Select(index => _log.Slice(index, 1, long.MaxValue).Span[0])
        .Where(entry => entry.Type == EntryType.Application).Select(entry => Show(entry.Payload));

    long IDriverOwner.AppliedIndex => Applied;

    long IReplicaHost.EntryTime => 0;

    TimeSpan IReplicaHost.RequestTimeout => MaxWait;

    IFrameQueue? IPeerLink.Queue => Connection;

    LongAppends IPeerLink.Appends { get; } = new(static () => null, int.MaxValue);

    int IPeerLink.LargeProposalBytes => Long;

    public void Propose(params string[] words)
    {
        foreach (string word in words)
            Driver.Forward(Encoding.ASCII.GetBytes(word), word, needsLeader: false);
    }

    /// <summary>Makes node 2 the leader of a term, which commits this node's log and these payloads.</summary>
    public void Follow(long term, params byte[][] payloads)
    {
        LogEntry[] entries = [.. payloads.Select(
            (payload, place) => new LogEntry(new EntryId(term, Last + 1 + place), EntryType.Application, 0, payload))];
        Driver.Steps.Step(server => server.Receive(2, new AppendRequest(term, 2, _log.Last, Last + entries.Length, 0, entries)));
        _log.Syncer.SyncOnce();
    }

    /// <summary>
    /// Makes node 2 the leader of a term whose first entry overwrites all but this node's first entry.
    /// </summary>
    public void BeOverwritten(long term)
    {
        LogEntry[] entries = [new LogEntry(new EntryId(term, 2), EntryType.Application, 0, default)];
        Receive(queue => PeerCodec.Write(queue, new AppendRequest(term, 2, new EntryId(1, 1), 2, 0, entries), 0));
        _log.Syncer.SyncOnce();
    }

    /// <summary>Encodes a proposal of this node as the leader would append it.</summary>
    public byte[] Named(long number, string word)
    {
        byte[] payload = Driver.WithHeader(Encoding.ASCII.GetBytes(word));
        _names.SetSequence(payload, number);
        return payload;
    }

    /// <summary>Wins an election with the votes of node 2.</summary>
    public void Lead()
    {
        while (Driver.State.Role == RaftRole.Follower)
            Driver.Steps.Step(static server => server.Periodic(server.Options.ElectionTimeout));

        Driver.Steps.Step(static server => server.Receive(2, new VoteReply(server.Term + 1, true, Granted: true, 2)));
        Driver.Steps.Step(static server => server.Receive(2, new VoteReply(server.Term, false, Granted: true, 2)));
    }

    /// <summary>Makes the whole log durable on this leader and on node 2.</summary>
    public void Commit()
    {
        _log.Syncer.SyncOnce();
        Driver.Steps.Step(server => server.Receive(2, new AppendReply(Term, true, Last, default, 0, 2)));
    }

    /// <summary>Delivers a frame from node 2.</summary>
    public void Receive(Action<IFrameQueue> write)
    {
        Wire wire = new();
        write(wire);
        Driver.Steps.Receive(2, wire.Frames.Single(), new PeerFrameContext());
    }

    public void Refuse(long number, ProposalRefusal reason) =>
        Receive(queue => ForwardingCodec.WriteRefusal(queue, Driver.Forwarding.Session, number, reason));

    /// <summary>Advances timers without ticking Raft, so no heartbeat is sent.</summary>
    public void Wait(TimeSpan time) => _time.Advance(time);

    /// <summary>The commit indexes in the appends sent to node 2 since the last call.</summary>
    public List<long> TakeCommits()
    {
        List<long> commits = [];
        LogEntry[] entries = [];
        foreach (byte[] frame in Connection!.Frames.Where(frame => PeerCodec.Kind(frame) == PeerFrame.AppendRequest))
        {
            ByteReader reader = PeerCodec.Open(frame);
            commits.Add(MessageCodec.ReadAppendRequest(ref reader, ref entries).Committed);
        }

        Connection.Frames.Clear();
        return commits;
    }

    /// <summary>Advances time in short steps, optionally running an action before each.</summary>
    public void Pass(TimeSpan time, Action? each = null)
    {
        TimeSpan step = TimeSpan.FromMilliseconds(50);
        for (TimeSpan passed = default; passed < time; passed += step)
        {
            each?.Invoke();
            _time.Advance(step);
            Driver.Periodic();
        }
    }

    /// <summary>The proposal frames sent since the last call. A frame marked as first begins with an arrow.</summary>
    public string[] TakeSent(Wire? wire = null)
    {
        wire ??= Connection!;
        string[] sent = [.. wire.Frames.Where(frame => PeerCodec.Kind(frame) == PeerFrame.NamedProposals).Select(frame =>
        {
            ByteReader reader = PeerCodec.Open(frame);
            (ForwardingFrameInfo head, int count) = ForwardingCodec.ReadFrameInfo(ref reader);
            List<string> words = [];
            while (words.Count < count)
                words.Add(Show(ForwardingCodec.ReadEntry(ref reader, this).Payload));

            return (head.StartsAtOldest ? "> " : "") + string.Join(' ', words);
        })];
        wire.Frames.Clear();
        return sent;
    }

    public void Dispose() => _files.Dispose();

    bool IReplicaHost<string>.SurvivesLeaderChange(in string waiter) => SurvivesLeaderChange;

    bool IReplicaHost<string>.IsWithdrawn(in string waiter) => Withdrawn.Contains(waiter);

    void IReplicaHost<string>.OnCommitted(in LogEntry entry, ProposalId name, in string waiter)
    {
        Applied = AppliesAtOnce ? entry.Index : Applied;
        if (waiter is not null)
            Outcomes.Add($"{waiter} applied");
    }

    void IReplicaHost<string>.OnReadConfirmed(in string reader) => Outcomes.Add($"{reader} confirmed");

    void IReplicaHost<string>.OnRefused(in string waiter, ProposalRefusal reason) =>
        Outcomes.Add($"{waiter} refused: {reason}");

    void IReplicaHost<string>.OnLost(in string waiter, ProposalFate fate) => Outcomes.Add($"{waiter} lost: {fate}");

    void IReplicaHost.Fail(Exception exception) => throw new InvalidOperationException("A step failed.", exception);

    void IDriverOwner.OnSnapshotReceived(RaftSnapshot snapshot) => throw new NotSupportedException();

    void IDriverOwner.OnFlushed()
    {
    }

    ProposalRefusal IProposalAdmission<string>.Admit(
        RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload) =>
        Inadmissible.Contains(Encoding.Latin1.GetString(payload)) ? ProposalRefusal.DiskIsFull : ProposalRefusal.None;

    ProposalRefusal IProposalAdmission<string>.Admit(RaftServer server, RaftLog log, in string waiter) =>
        Verdicts.GetValueOrDefault(waiter);

    IPeerLink? IPeerLinks.LinkTo(int nodeId) => nodeId == 2 ? this : null;

    void IPeerLinks.UpdateMembers(ClusterConfiguration configuration, int self)
    {
    }

    void IPeerLinks.Flush()
    {
    }

    IFrameLane IPeerLink.OpenLane() => Lane;

    private string Show(ReadOnlyMemory<byte> payload) =>
        $"{_names.Remove(ref payload).Sequence}{Encoding.Latin1.GetString(payload.Span)}";

    /// <summary>A connection that records the frames sent on it.</summary>
    internal sealed class Wire : IFrameQueue, IFrameLane
    {
        public List<byte[]> Frames { get; } = [];

        bool IFrameLane.HasEnded => false;

        void IFrameQueue.Append<TState>(int length, in TState state, SpanWriter<TState> write)
        {
            Frames.Add(new byte[length]);
            write(Frames[^1], state);
        }

        void IFrameLane.Send(byte[] head, ReadOnlyMemory<byte> payload, byte[] tail) =>
            Frames.Add([.. head, .. payload.Span, .. tail]);

        void IDisposable.Dispose()
        {
        }
    }
}
