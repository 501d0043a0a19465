using System.Text;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// A real server with a deterministic host. A log is written as the terms of its entries, one digit each, which
/// identifies them as long as each term has one leader. The state machine and its snapshots are such strings too.
/// </summary>
internal sealed class ExploredServer : IRaftCallbacks
{
    private static readonly byte[] Command = [1];

    private readonly int _id;
    private readonly Search _search;
    private MemoryLog _log = null!;
    private RaftRestart _metadata = null!;
    private string _snapshot = "";
    private string _received = "";
    private RaftSnapshot? _installing;
    private Disk? _copy;
    private int _runs;
    private long _lastRead;

    public ExploredServer(int id, Search search)
    {
        (_id, _search) = (id, search);
        LogEntry first = new(new EntryId(1, 1), EntryType.Configuration, 0, search.EncodedMembers);
        Start(new Disk(new RaftRestart(id, 1, 0, null), "", EntryId.None, [first]));
    }

    public RaftServer Server { get; private set; } = null!;

    /// <summary>The state machine.</summary>
    public string Applied { get; private set; } = "";

    /// <summary>The log, including its compacted entries.</summary>
    public string Log => _snapshot[..(int)_log.Base.Index]
        + string.Concat(EntriesOf(_log, _log.Last.Index).Select(entry => Digit(entry.Term)));

    public bool IsReading { get; private set; }

    public bool IsInstalling => _installing is not null;

    public bool IsWitness => _search.Members.Find(_id)!.Role == MemberRole.Witness;

    /// <summary>The effects of the input that is being handled; null between inputs.</summary>
    private Effects? Output { get; set; }

    public static char Digit(long term) => (char)('0' + term);

    public static LogEntry[] EntriesOf(MemoryLog log, long last) => last > log.Base.Index
        ? log.Slice(log.Base.Index + 1, (int)(last - log.Base.Index), long.MaxValue).ToArray() : [];

    /// <summary>Runs one iteration of the event loop, with one input.</summary>
    public Effects Handle(ServerInput input)
    {
        Effects effects = Output = new Effects();
        input.Run(this);
        FinishIteration();
        while (_search.HasInstantDisk(_id) && Server.Cursors.Synced < _log.Last.Index)
        {
            Server.LogSynced(_log.Last);
            FinishIteration();
        }

        Output = null;
        return effects;
    }

    public void Write(int forwardedBy)
    {
        if (Server.Propose(Command, out _) == ProposeResult.Accepted)
            Server.AnnounceSync(forwardedBy);
    }

    /// <summary>Begins a read, unless one is pending or the server would refuse it.</summary>
    public void Read()
    {
        if (IsReading || Server.Leader == 0 || IsWitness)
            return;

        (IsReading, Output!.BeginsRead) = (true, true);
        Rule.Holds(Server.RequestRead(++_lastRead), "a server that knows a leader refuses a read");
        if (!IsReading && Server.Options.LeaseReads)
            Output.Milestones.Add("lease-read");
    }

    public void SyncOneEntry()
    {
        long next = Server.Cursors.Synced + 1;
        Server.LogSynced(new EntryId(_log.TermAt(next), next));
    }

    public void TakeSnapshot()
    {
        if (IsInstalling || Applied.Length <= _snapshot.Length)
            return;

        SnapshotId id = new(new EntryId(Applied[^1] - '0', Applied.Length), Applied.Length, Checksum: 0);
        _metadata = _metadata with { Snapshot = new RaftSnapshot(id, 0, Server.ConfigurationAt(Applied.Length)) };
        _snapshot = Applied;
        Server.SnapshotTaken(id);
    }

    /// <summary>Makes the received snapshot durable, or else loads it. The power may fail between the two.</summary>
    public void ContinueInstalling()
    {
        SnapshotId id = _installing!.Id;
        if (_metadata.Snapshot?.Id != id)
        {
            (_metadata, _snapshot) = (_metadata with { Snapshot = _installing }, _received);
            return;
        }

        if (id.Last.Index < _log.Last.Index && _log.TermAt(id.Last.Index) != id.Last.Term)
            Output!.Milestones.Add("conflicting-snapshot");

        (Applied, _received, _installing) = (_snapshot, "", null);
        Server.SnapshotInstalled(id);
    }

    /// <summary>Restarts without the entries that are not synced.</summary>
    public void CutPower() => Start(DurableState());

    public void CopyDisk() => _copy = DurableState();

    public void RestoreDisk() => Start(_copy ?? throw new InvalidOperationException("There is no backup."));

    public void WipeDisk() => Start(new Disk(new RaftRestart(_metadata.StoreId + 100, 0, 0, null), "", default, []));

    public void PersistTermAndVote(long term, int votedFor) =>
        _metadata = _metadata with { Term = term, VotedFor = votedFor };

    public void Send(int to, in VoteRequest message) => Send(new VoteRequestEnvelope(_id, to, message));

    public void Send(int to, in VoteReply message) => Send(new VoteReplyEnvelope(_id, to, message));

    public void Send(int to, in AppendRequest message) =>
        Send(new AppendRequestEnvelope(_id, to, message with { Entries = message.Entries.ToArray() }));

    public void Send(int to, in AppendReply message) => Send(new AppendReplyEnvelope(_id, to, message));

    public void Send(int to, in SnapshotRequest message) => Send(new SnapshotRequestEnvelope(_id, to, message));

    public void Send(int to, in SnapshotReply message) => Send(new SnapshotReplyEnvelope(_id, to, message));

    public void Send(int to, in TimeoutNow message) => Send(new TimeoutNowEnvelope(_id, to, message));

    public void Send(int to, in ReadIndexRequest message) => Send(new ReadIndexRequestEnvelope(_id, to, message));

    public void Send(int to, in ReadIndexReply message) => Send(new ReadIndexReplyEnvelope(_id, to, message));

    public void Apply(in LogEntry entry)
    {
        Rule.Holds(entry.Index == Applied.Length + 1, $"entry {entry.Id} is applied after {Applied.Length} entries");
        Rule.Holds(entry.Type != EntryType.Application || IsWitness || entry.Payload.Span.SequenceEqual(Command),
            $"State Machine Safety: entry {entry.Id} is applied without its command");
        Applied += Digit(entry.Term);
        if (entry.Type == EntryType.Configuration)
        {
            ClusterConfiguration members = ClusterConfiguration.Decode(entry.Payload.Span);
            if (members.IsJoint)
                Output!.Milestones.Add("joint-configuration");
            else if (members.Members.Any(member => member.IsVoter && !_search.Members.Find(member.Id)!.IsVoter))
                Output!.Milestones.Add("new-voter");
        }
    }

    public void ReadReady(long readId)
    {
        Rule.Holds(IsReading && readId == _lastRead, "a read is released that is not pending");
        (IsReading, Output!.ReadSees) = (false, Applied.Length);
        Output.Milestones.Add($"read-at-{_id}");
    }

    public void ReadsFailed() => IsReading = false;

    public void StateChanged(in RaftChange change)
    {
        if (change.Reason.EndsWith("after the timeout", StringComparison.Ordinal))
            Output!.Milestones.Add("late-vote");
    }

    public void ConfigurationChanged(ClusterConfiguration configuration)
    {
    }

    public ReadOnlyMemory<byte> ReadSnapshot(SnapshotId snapshot, long offset, int maxBytes) =>
        snapshot == _metadata.Snapshot?.Id
            ? Encoding.ASCII.GetBytes(_snapshot, (int)offset, Math.Min(maxBytes, _snapshot.Length - (int)offset))
            : default;

    public void StoreSnapshotChunk(SnapshotId snapshot, long offset, ReadOnlyMemory<byte> chunk) =>
        _received = _received[..(int)offset] + Encoding.ASCII.GetString(chunk.Span);

    public void InstallSnapshot(RaftSnapshot snapshot) => _installing = snapshot;

    private void Send(Envelope message) => Output!.Sent.Add(message);

    private void FinishIteration()
    {
        Server.EntriesApplied(Applied.Length);
        Server.Replicate();
    }

    private Disk DurableState() => new(_metadata, _snapshot, _log.Base, EntriesOf(_log, Server.Cursors.Synced));

    private void Start(Disk disk)
    {
        _log = new MemoryLog();
        _log.ResetTo(disk.Base);
        foreach (LogEntry entry in disk.Entries)
            _log.Append(entry);

        (_metadata, _snapshot, Applied) = (disk.Metadata, disk.Snapshot, disk.Snapshot);
        (_received, _installing, IsReading) = ("", null, false);
        Server = new RaftServer(_id, _search.Options, _log, this, new RunRandom(++_runs), _metadata);
    }

    /// <summary>What a server did in response to one input.</summary>
    internal sealed class Effects
    {
        public List<Envelope> Sent { get; } = [];

        public bool BeginsRead { get; set; }

        /// <summary>The number of entries that a released read sees.</summary>
        public int? ReadSees { get; set; }

        public List<string> Milestones { get; } = [];
    }

    private sealed record Disk(RaftRestart Metadata, string Snapshot, EntryId Base, LogEntry[] Entries);

    /// <summary>Gives each run its own request ids, and makes every timeout as long as it can be.</summary>
    private sealed class RunRandom(int run) : Random
    {
        public override long NextInt64(long maxValue) => maxValue > TimeSpan.TicksPerDay ? 100 * run : maxValue - 1;
    }
}
