using static Raft.Core.Codec.MessageCodec;

namespace Raft.Core.Simple;

/// <summary>Takes the outputs of the Raft server, and holds them until their batch is durable.</summary>
internal sealed class HeldOutputs(MessageBatch messages, StoredState stored) : IRaftCallbacks
{
    private readonly RingBuffer<(long Id, TimeSpan Deadline, Action<RequestOutcome> OnOutcome)> _reads = new();
    private long _lastRead;
    private long _delivered;
    private (long? Delivered, TimeSpan Deadline) _progress;

    public PendingProposals<Action<RequestOutcome>> Proposals { get; } = new();

    /// <summary>The outcomes to report, each with the index up to which the log must be applied first.</summary>
    public RingBuffer<(long Index, Action<RequestOutcome> OnOutcome, Verdict Verdict)> Reports { get; } = new();

    public BatchBuffer ReceivedSnapshot { get; } = new();

    public bool HasReads => _reads.Count > 0;

    public void Report(Action<RequestOutcome> onOutcome, Verdict verdict) =>
        Reports.Add((_delivered, onOutcome, verdict));

    public long AddRead(Action<RequestOutcome> onOutcome, TimeSpan deadline)
    {
        _reads.Add((++_lastRead, deadline, onOutcome));
        return _lastRead;
    }

    public void ExpireReads(TimeSpan now)
    {
        while (_reads.Count > 0 && _reads[0].Deadline <= now)
            Report(_reads.Take().OnOutcome, Verdict.TryAgain("No leader has confirmed the read."));
    }

    /// <summary>Ends proposals if nothing commits for long, as when only heartbeats reach the followers.</summary>
    public void ExpireProposals(TimeSpan now, TimeSpan nextDeadline)
    {
        bool isStalled = Proposals.Count > 0 && _progress.Delivered == _delivered;
        if (isStalled && now < _progress.Deadline)
            return;
        if (isStalled)
            AbandonProposals(Verdict.Unknown("Nothing was committed for ten election timeouts. See the warnings."));

        _progress = (Proposals.Count > 0 ? _delivered : null, nextDeadline);
    }

    public void ReadsFailed() => ExpireReads(TimeSpan.MaxValue);

    public void ReadReady(long readId)
    {
        while (_reads.Count > 0 && _reads[0].Id <= readId)
            Report(_reads.Take().OnOutcome, Verdict.Succeeded);
    }

    public void Apply(in LogEntry entry)
    {
        _delivered = entry.Index;
        while (Proposals.TryResolve(entry.Id, out Action<RequestOutcome> onOutcome, out ProposalFate fate))
            Report(onOutcome, fate == ProposalFate.Committed ? Verdict.Succeeded : Verdict.Deposed);
    }

    public void StateChanged(in RaftChange change) => AbandonProposals(Verdict.Deposed);

    public ReadOnlyMemory<byte> ReadSnapshot(SnapshotId snapshot, long offset, int maxBytes) =>
        snapshot == stored.ImageId
            ? stored.Image.AsMemory((int)offset, (int)Math.Min(maxBytes, snapshot.Size - offset))
            : default;

    public void StoreSnapshotChunk(SnapshotId snapshot, long offset, ReadOnlyMemory<byte> chunk)
    {
        if (offset == 0)
            ReceivedSnapshot.Clear();

        chunk.Span.CopyTo(ReceivedSnapshot.Reserve(chunk.Length));
    }

    // The end of a batch finds these changes in the server's state.
    public void PersistTermAndVote(long term, int votedFor) { }
    public void ConfigurationChanged(ClusterConfiguration configuration) { }
    public void InstallSnapshot(RaftSnapshot snapshot) { }

    // The zeros fill fields that only the transport of Raft.Storage uses.
    public void Send(int to, in VoteRequest message) => Write(messages.Add(to, VoteRequestSize), message);
    public void Send(int to, in VoteReply message) => Write(messages.Add(to, VoteReplySize), message, 0);
    public void Send(int to, in AppendRequest message) => Write(messages.Add(to, LengthOf(message)), message, 0);
    public void Send(int to, in AppendReply message) => Write(messages.Add(to, LengthOf(message)), message, 0, 0);
    public void Send(int to, in SnapshotRequest message) => Write(messages.Add(to, LengthOf(message)), message);
    public void Send(int to, in SnapshotReply message) => Write(messages.Add(to, SnapshotReplySize), message);
    public void Send(int to, in TimeoutNow message) => Write(messages.Add(to, TimeoutNowSize), message);
    public void Send(int to, in ReadIndexRequest message) => Write(messages.Add(to, ReadIndexRequestSize), message);
    public void Send(int to, in ReadIndexReply message) =>
        Write(messages.Add(to, LengthOfReadIndexReply(0)), message, 0);

    private void AbandonProposals(Verdict verdict)
    {
        while (Proposals.TryAbandon(out Action<RequestOutcome> onOutcome))
            Report(onOutcome, verdict);
    }
}
