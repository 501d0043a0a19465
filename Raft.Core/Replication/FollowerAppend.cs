namespace Raft.Core;

/// <summary>
/// The follower's side of AppendEntries (Raft paper, figure 2). An entry is acknowledged only once it is durable. The
/// leader's commit index is adopted only as far as this log is verified to match the leader's.
/// </summary>
/// <remarks>The run id is a random number in each acknowledgement, by which the leader notices a restart.</remarks>
internal sealed class FollowerAppend(RaftState state, long runId)
{
    // The term to which the following fields belong. They are reset in a new term.
    private long _term;

    // The highest index up to which this log is known to match the leader's.
    private long _verified;

    // The highest index acknowledged to the leader.
    private long _acknowledged;

    // The highest index that the leader has announced as durable in its own log. It does so only if it forms a majority
    // with this server, which may then commit up to there after its own sync (FollowerCommit.Advance).
    private long _announced;

    // Replies echo the leader's round, which confirms its leadership for reads.
    private long _round;

    // Whether an acknowledgement waits for the log to be synced.
    private bool _isReplyPending;

    /// <summary>
    /// How long this server promises to vote for no other leader. Without lease reads it promises nothing, because it
    /// votes as soon as the leader's connection closes.
    /// </summary>
    private TimeSpan Lease => state.Options.LeaseReads ? state.Options.ElectionTimeout : TimeSpan.Zero;

    public void Receive(int from, in AppendRequest request)
    {
        if (!state.Follow(request.Term, request.Leader))
        {
            Reject(from, request.Previous.Index, EntryId.None);
            return;
        }

        bool isNewRound = RecordRound(request.Round);
        // An idle leader announces a longer heartbeat interval (QuietFor), which extends the election timeout. Take
        // that interval only from the newest round, so that a delayed request cannot change the timeout.
        if (request.Round == _round)
            state.QuietFor = request.QuietFor;

        // The request names the last entry that this server acknowledged. If the log lacks that entry, the server was
        // restored from an old copy of its data.
        state.DetectLostEntries(request.Acknowledged);
        EntryId previous = request.Previous;
        if (previous.Index >= state.Log.Base.Index && !state.Contains(previous))
        {
            Reject(from, previous.Index, ConflictHint.ForRejection(state.Log, previous));
            return;
        }

        bool isAppended = Store(request.Entries.Span);
        _verified = Math.Max(_verified, previous.Index + request.Entries.Length);
        state.Commit(Math.Min(request.Committed, _verified));
        _announced = Math.Max(_announced, request.Announced);
        FollowerCommit.Advance(state, _announced, _verified);

        // New entries are acknowledged after their sync (see Synced). Reply at once if nothing was appended, or if the
        // leader awaits the echo of a new round.
        _isReplyPending = _verified > state.Synced;
        if (!isAppended || isNewRound)
            Acknowledge(from);
    }

    /// <summary>
    /// Records the heartbeat round number of an AppendEntries or InstallSnapshot request, which replies echo to the
    /// leader. In a new term, first discards what was known about the previous leader.
    /// </summary>
    /// <returns>Whether the round is new.</returns>
    public bool RecordRound(long round)
    {
        if (_term != state.Term)
        {
            _term = state.Term;
            _verified = 0;
            _acknowledged = 0;
            _round = 0;
            _isReplyPending = false;
            _announced = 0;
        }

        bool isNew = round > _round;
        _round = Math.Max(_round, round);
        return isNew;
    }

    /// <summary>
    /// Called while a long message of the leader arrives. The leader's heartbeats may be queued behind that message, so
    /// this server acts as if a heartbeat had arrived in each tick.
    /// </summary>
    public void OnReceiving()
    {
        if (state.TryHearLeader())
            Acknowledge(state.Leader);
    }

    /// <summary>The highest round received from the current leader.</summary>
    public long Round => _term == state.Term ? _round : 0;

    /// <summary>Sends one acknowledgement for all the appends that a sync has made durable.</summary>
    public void Synced()
    {
        if (_term == state.Term)
            FollowerCommit.Advance(state, _announced, _verified);

        if (_isReplyPending && state.Leader != 0 && state.Leader != state.NodeId)
        {
            if (Math.Min(_verified, state.Synced) > _acknowledged)
                Acknowledge(state.Leader);

            _isReplyPending = _verified > state.Synced;
        }
    }

    /// <summary>
    /// Appends the entries that this log lacks, and returns whether there were any. The log is truncated only at a
    /// conflicting entry, because the request may be stale and shorter than the log. Entries up to the log's base (the
    /// last compacted entry) are committed and therefore match.
    /// </summary>
    private bool Store(ReadOnlySpan<LogEntry> entries)
    {
        for (int i = 0; i < entries.Length; i++)
        {
            ref readonly LogEntry entry = ref entries[i];
            Check.That(entry.Index != state.Log.Base.Index || entry.Id == state.Log.Base,
                "compacted entries are committed");
            if (entry.Index <= state.Log.Base.Index || state.Contains(entry.Id))
                continue;

            if (entry.Index <= state.Log.Last.Index)
            {
                Check.That(entry.Index > _verified, "entries that match the current leader are never truncated");
                state.TruncateFrom(entry.Index);
            }

            foreach (ref readonly LogEntry missing in entries[i..])
                state.Append(missing);

            return true;
        }

        return false;
    }

    private void Acknowledge(int to)
    {
        Check.That(_term == state.Term, "only entries that were verified in this term are acknowledged");
        _acknowledged = Math.Min(_verified, state.Synced);
        state.ClearLostEntry(_acknowledged);
        state.Callbacks.Send(
            to,
            new AppendReply(state.Term, Success: true, _acknowledged, EntryId.None, _round, state.StoreId)
            {
                IsQuiet = state.QuietFor > TimeSpan.Zero,
                Lease = Lease,
                RunId = runId,
            });
    }

    private void Reject(int to, long previous, EntryId hint) =>
        state.Callbacks.Send(
            to, new AppendReply(state.Term, Success: false, previous, hint, Round, state.StoreId) { Lease = Lease });
}
