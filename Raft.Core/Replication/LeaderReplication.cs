namespace Raft.Core;

/// <summary>
/// The leader's side of AppendEntries: replicates the log, commits the entries that are durable on a majority, and
/// steps down when it loses contact with the majority (Raft paper, sections 5.3 and 5.4.2; thesis, section 6.2).
/// </summary>
/// <remarks>
/// A peer is in the state Probe, Replicate or Snapshot. In Replicate, it is sent more entries in three cases:
/// <code>
/// CanSendBatch      fewer than MaxAppendsInFlight requests are unacknowledged, and enough entries have accumulated
/// CanPipeline       the link is slow, so that waiting for the replies would cost a long round trip
/// SendAheadOfSync   the peer's disk is slow, and the peer waits for entries that are already committed
/// </code>
/// This file uses these terms:
/// <code>
/// round         a number in each request, which the reply echoes, so the leader knows what was answered
/// MarkRound     advances that number without sending anything, to recognize the reply to the next request
/// MayMarkRound  false while many rounds are unconfirmed; more could overwrite the start time of the lease
/// probe         the single request in flight while the leader searches for where a peer's log matches
/// Depth         how many requests are worth sending to a peer per round trip; above 1 on a slow link
/// Window        caps the bytes of a request; it shrinks when data queues on the link, which would delay heartbeats
/// witness       a voter that stores no payloads; it gets only what the up-to-date voters have synced (Limit)
/// quiescence    a longer heartbeat interval, which an idle leader requests (QuietFor) and a peer accepts (IsQuiet)
/// announce      to send the leader's synced index, so that a follower can commit without another round trip
/// </code>
/// </remarks>
internal sealed class LeaderReplication(RaftState state, SnapshotSender snapshots, WitnessReplication witnesses)
{
    private Leadership Leadership => state.Leadership!;

    /// <summary>
    /// Starts the term with a no-op entry. Committing it tells the leader which earlier entries are committed (Raft
    /// paper, section 8).
    /// </summary>
    public void Begin()
    {
        // Entries of earlier terms that are not applied yet count toward the backlog of the state machine.
        foreach (ReadOnlyMemory<LogEntry> entries in EntriesFrom(state.Delivered + 1))
        {
            foreach (ref readonly LogEntry entry in entries.Span)
                Leadership.AddWaiting(entry);
        }

        Leadership.FirstIndex = state.AppendOwn(EntryType.Noop, default).Index;
        SendToAll();
    }

    /// <summary>Sends pending entries to every peer whose limit on messages in flight allows it.</summary>
    public void SendToAll()
    {
        foreach (Peer peer in Leadership.Peers)
            SendTo(peer);
    }

    /// <summary>
    /// Begins a round that confirms this node's leadership: every voter is sent a message with the new round number.
    /// </summary>
    public void BeginRound()
    {
        Leadership.BeginRound(state.Now);
        foreach (Peer peer in Leadership.Peers)
        {
            bool hasSent = SendTo(peer);
            if (!hasSent && peer.IsVoter)
                SendHeartbeat(peer);
        }
    }

    /// <summary>Sends the heartbeats that are due, and steps down if no majority has responded in time.</summary>
    public void Periodic()
    {
        foreach (Peer peer in Leadership.Peers)
            peer.Tick(state.Now, HeartbeatIntervalOf(peer));

        if (state.Now - Leadership.QuorumContact(state.Now) >= state.Options.ElectionTimeout)
        {
            state.BecomeFollower(state.Term, 0, "no majority was heard within the election timeout");
            return;
        }

        Leadership.RecordLastIndex(state.Log.Last.Index, state.Now); // before IsIdle, which depends on it

        // Renew the read lease.
        if (state.Options.LeaseReads && !IsIdle
            && state.Now - Leadership.LastBroadcastBegan >= state.Options.HeartbeatInterval)
        {
            BeginRound();
        }

        foreach (Peer peer in Leadership.Peers)
        {
            if (peer.State == PeerState.Snapshot)
                snapshots.Periodic(peer);
            else if (state.Now - peer.LastSent >= HeartbeatIntervalOf(peer))
                SendPeriodicHeartbeat(peer);
        }
    }

    /// <summary>
    /// Returns the time until the next heartbeat is due. The result exceeds <paramref name="usual"/>, the normal tick
    /// interval, only if the leader is idle and all peers have accepted the idle heartbeat interval.
    /// </summary>
    public TimeSpan UntilDue(TimeSpan usual)
    {
        TimeSpan due = IsIdle ? TimeSpan.MaxValue : usual;
        foreach (Peer peer in Leadership.Peers)
        {
            // NeedsNoTimer means that the peer is quiescent, and that a tick has recorded its last reply.
            TimeSpan next = peer.NeedsNoTimer ? peer.LastSent + HeartbeatIntervalOf(peer) - state.Now : usual;
            if (next < due)
                due = next;
        }

        return due > TimeSpan.Zero ? due : TimeSpan.Zero;
    }

    public void Receive(int from, in AppendReply reply)
    {
        if (Leadership.Find(from) is not { } peer || !AcceptReply(peer, reply.Term, reply.Round, reply.StoreId))
            return;

        // Reads need two facts from the reply: for how long the peer promises to vote for no other leader (the lease),
        // and whether it has restarted (its run id has changed).
        peer.RecordLeaseAndRun(reply);
        if (reply.Success)
            OnAcknowledged(peer, reply.Match, reply.Round);
        else
            OnRejected(peer, reply);

        if (reply.IsQuiet)
            peer.AcceptQuiescence(reply.Round);

        SendTo(peer);
        if (peer.AwaitsCommitIndex) // an earlier SendCommitIndex could not finish
            SendCommitIndex(peer);
    }

    public void Receive(int from, in SnapshotReply reply)
    {
        if (Leadership.Find(from) is { } peer && AcceptReply(peer, reply.Term, reply.Round, reply.StoreId))
        {
            snapshots.Receive(peer, reply);
            SendTo(peer);
        }
    }

    /// <summary>
    /// Commits the highest entry that is durable on a majority, provided it is from the current term. An entry of an
    /// earlier term can be overwritten even though a majority stores it (Raft paper, section 5.4.2 and figure 8).
    /// </summary>
    public void AdvanceCommit()
    {
        long agreed = Leadership.QuorumMatch(state.Synced);
        if (agreed > state.Committed && state.Log.TermAt(agreed) == state.Term)
            state.Commit(agreed);
    }

    /// <summary>
    /// Sends the witnesses the entries that need a witness's acknowledgement to commit. Other entries wait for a
    /// heartbeat.
    /// </summary>
    public void SendToWitnesses()
    {
        if (Leadership.HasWitnesses && state.Committed < state.Log.Last.Index && state.Committed < witnesses.Limit())
        {
            foreach (Peer peer in Leadership.Peers)
            {
                if (peer.IsWitness)
                    SendTo(peer);
            }
        }
    }

    /// <summary>Handles a closed connection. Messages in flight are lost, so the peer is probed again.</summary>
    public void Disconnected(int id)
    {
        if (Leadership.Find(id) is not { } peer)
            return;

        peer.Disconnect();
        if (peer.State == PeerState.Replicate)
            PauseUntilReply(peer, next: peer.Match + 1);
    }

    /// <summary>Holds back all entries until the peer answers a heartbeat, as if a probe were outstanding.</summary>
    private static void PauseUntilReply(Peer peer, long next)
    {
        peer.BecomeProbe(next);
        peer.IsProbeSent = true;
    }

    /// <summary>Sends a member the latest snapshot even if it does not need one.</summary>
    /// <returns>False if there is no snapshot or no such member.</returns>
    public bool SendSnapshot(int id)
    {
        if (state.Snapshot is null || Leadership.Find(id) is not { } peer)
            return false;

        snapshots.Begin(peer);
        peer.Snapshot!.IsForced = true;
        return true;
    }

    /// <summary>
    /// Sends a member the commit index ahead of the next heartbeat, for example because it waits for a forwarded
    /// proposal. A member with a slow disk may also be sent committed entries that it lacks.
    /// </summary>
    public void SendCommitIndex(int id)
    {
        if (Leadership.Find(id) is { } peer)
            SendCommitIndex(peer);
    }

    /// <summary>
    /// Sends the commit index to followers whose reads wait for it, ahead of the next heartbeat. Also retries each
    /// SendCommitIndex that could not finish.
    /// </summary>
    public void SendCommitIndexToReaders()
    {
        foreach (Peer peer in Leadership.Peers)
        {
            bool wouldReleaseReads = peer.SentCommitIndex < peer.ReadIndex && peer.ReadIndex <= state.Committed;
            if (wouldReleaseReads || peer.AwaitsCommitIndex)
                SendCommitIndex(peer);
        }
    }

    public void SendHeartbeat(Peer peer)
    {
        if (peer.State == PeerState.Snapshot)
            snapshots.SendHeartbeat(peer);
        else
            SendAppend(peer, withEntries: false);
    }

    /// <summary>
    /// Before stepping down, sends a peer every entry that it may lack, up to the byte limit for messages in flight.
    /// Entries that are already in flight are sent again, because there will be no later chance to retransmit them.
    /// </summary>
    public void SendRemainingEntries(Peer peer)
    {
        long end = state.Log.Last.Index;
        bool isMatchKnown = peer.Match > 0;
        if (peer.State != PeerState.Snapshot && (isMatchKnown || peer.Next <= end))
        {
            // BecomeProbe only serves to rewind Next, from where the entries are then streamed.
            peer.BecomeProbe(isMatchKnown ? peer.Match + 1 : peer.Next);
            peer.BecomeReplicate();
            long bytesLeft = state.Options.MaxAppendsInFlight * state.Options.MaxAppendBytes;
            while (peer.State == PeerState.Replicate && peer.Next <= end && bytesLeft > 0)
            {
                long first = peer.Next;
                SendAppend(peer, withEntries: true);
                for (long index = first; index < peer.Next; index++)
                    bytesLeft -= state.Log.SizeOf(index);
            }
        }

        // The heartbeat carries the commit index.
        if (peer.Next > end)
            SendHeartbeat(peer);
    }

    /// <summary>Whether idle heartbeats are enabled and nothing was read or written for an election timeout.</summary>
    private bool IsIdle => state.Options.IdleHeartbeatInterval > state.Options.HeartbeatInterval
        && state.Committed == state.Log.Last.Index
        && Leadership.IsUnused(state.Log.Last.Index, state.Now, state.Options.ElectionTimeout);

    private TimeSpan HeartbeatIntervalOf(Peer peer) =>
        peer.IsQuiescent && state.Options.IdleHeartbeatInterval > state.Options.HeartbeatInterval
            ? state.Options.IdleHeartbeatInterval : state.Options.HeartbeatInterval;

    /// <summary>
    /// If this leader is idle and the peer has all entries, asks the peer to accept the longer heartbeat interval. The
    /// peer gets normal heartbeats until it agrees.
    /// </summary>
    /// <returns>The interval to request, or zero.</returns>
    private TimeSpan RequestOrEndQuiescence(Peer peer)
    {
        // The leader recognizes the peer's agreement by the round number that the reply echoes. A new request can
        // therefore be made only if it can get a round number of its own.
        bool mayRequest = IsIdle && (peer.IsQuiescencePending || Leadership.MayMarkRound);
        bool shouldQuiesce = mayRequest
            && peer is { State: PeerState.Replicate, IsPendingVoter: false, IsDisconnected: false }
            && peer.Match == state.Log.Last.Index;
        if (!shouldQuiesce)
            peer.EndQuiescence();
        else if (!peer.IsQuiescencePending)
            peer.RequestQuiescence(Leadership.MarkRound(state.Now));

        return shouldQuiesce ? state.Options.IdleHeartbeatInterval : TimeSpan.Zero;
    }

    /// <summary>Sends a heartbeat. If entries are waiting for a witness, they are sent instead.</summary>
    private void SendPeriodicHeartbeat(Peer peer)
    {
        bool hasSentEntries = peer.IsWitness && SendTo(peer);
        if (!hasSentEntries)
            SendHeartbeat(peer);
    }

    /// <summary>
    /// Lets a peer apply what is committed, without waiting for the next heartbeat. A request cannot commit beyond the
    /// entries that the peer was sent, so a peer with a slow disk is first sent more of them. If the call cannot finish
    /// now, it sets AwaitsCommitIndex, and is repeated after later inputs.
    /// </summary>
    private void SendCommitIndex(Peer peer)
    {
        // A probe or a snapshot transfer must end first.
        peer.AwaitsCommitIndex = peer.State != PeerState.Replicate;
        if (peer.AwaitsCommitIndex)
            return;

        // The host sets MaxUnsyncedBytes while it finds the peer's disk slow. A wiped peer has lost its disk.
        if (peer.MaxUnsyncedBytes > 0 && peer is { IsWitness: false, IsWiped: false })
        {
            SendAheadOfSync(peer);
            peer.AwaitsCommitIndex = peer.Next <= state.Committed;
        }

        // Check the state again, because SendAheadOfSync may have begun a probe or a snapshot.
        if (peer.State == PeerState.Replicate && peer.SentCommitIndex < Math.Min(state.Committed, peer.Next - 1))
            SendHeartbeat(peer);
    }

    /// <summary>
    /// Lets a peer with a slow disk apply committed entries promptly, by sending them beyond the limit on requests in
    /// flight. Only one such request is on the link at a time: it has a round of its own, which the peer echoes on
    /// receipt, before its sync.
    /// </summary>
    private void SendAheadOfSync(Peer peer)
    {
        long unsynced = peer.BytesInFlight + (EntriesInFlight(peer) * StateMachineFeed.EntryOverhead);
        bool canTakeCommitted = peer.Next <= state.Committed && unsynced < peer.MaxUnsyncedBytes;
        bool isLinkFree = peer.AnsweredRound >= peer.AheadOfSyncRound;
        if (canTakeCommitted && isLinkFree && Leadership.MayMarkRound && state.Log.TryPrefetch(peer.Next))
        {
            peer.AheadOfSyncRound = Leadership.MarkRound(state.Now);
            SendAppend(peer, withEntries: true);
        }
    }

    /// <summary>
    /// Sends the peer the entries or snapshot chunks that it can take. Returns whether any were sent.
    /// </summary>
    private bool SendTo(Peer peer)
    {
        // Send nothing to a peer that has lost its disk, and with it the entries that it had acknowledged.
        if (peer.IsWiped)
            return false;

        bool sent = false;
        while (CanSendEntries(peer) && state.Log.TryPrefetch(peer.Next)) // false while the entry is read from disk
        {
            sent = true;
            SendAppend(peer, withEntries: true);
        }

        if (peer.State == PeerState.Snapshot)
            sent |= snapshots.SendChunks(peer);

        return sent;
    }

    private bool CanSendEntries(Peer peer) => peer.State switch
    {
        PeerState.Probe => !peer.IsProbeSent,
        PeerState.Replicate => peer.Next <= LastSendableIndex(peer) && (CanSendBatch(peer) || CanPipeline(peer)),
        _ => false,
    };

    private bool CanSendBatch(Peer peer) => peer.InFlight < state.Options.MaxAppendsInFlight && HasEnoughToBatch(peer);

    private static long EntriesInFlight(Peer peer) => peer.Next - 1 - peer.Match;

    private long UnsentEntries(Peer peer) => state.Log.Last.Index + 1 - peer.Next;

    /// <summary>
    /// Whether a slow link justifies a further message, although CanSendBatch would wait. Pipelining allows Depth
    /// messages in flight, and a bounded number of further ones if they carry enough entries.
    /// </summary>
    private bool CanPipeline(Peer peer) =>
        Pipelining.Allows(peer.Depth, peer.InFlight, EntriesInFlight(peer), UnsentEntries(peer))
        && (peer.InFlight < state.Options.MaxAppendsInFlight || FitsFullMessage(peer));

    /// <summary>
    /// Whether one more message of the maximum size fits the byte budget, which is
    /// <see cref="RaftOptions.MaxAppendsInFlight"/> such messages. Pipelining may exceed that count with small
    /// messages, but must not queue more bytes on the link.
    /// </summary>
    private bool FitsFullMessage(Peer peer)
    {
        long fullMessagesInFlight = peer.BytesInFlight / FullAppendBytes(peer);
        return fullMessagesInFlight + 1 < state.Options.MaxAppendsInFlight; // 1 for the remainder of the division
    }

    private long FullAppendBytes(Peer peer) => Math.Min(peer.Window.Bytes, state.Options.MaxAppendBytes);

    /// <summary>
    /// The last index that may be sent to the peer now. For a witness, it has a side effect: it saves that index in
    /// DueThrough. Otherwise the first message would reset LastSent, and the entries that did not fit into it would
    /// wait for another heartbeat.
    /// </summary>
    private long LastSendableIndex(Peer peer)
    {
        if (!peer.IsWitness)
            return state.Log.Last.Index;

        // A witness gets entries only when they are needed to commit, or when a heartbeat is due anyway.
        long limit = witnesses.Limit();
        if (state.Committed < limit || state.Now - peer.LastSent >= state.Options.HeartbeatInterval)
            peer.DueThrough = limit;

        return Math.Min(limit, peer.DueThrough);
    }

    /// <summary>
    /// Whether enough entries are waiting to justify another message: at least twice as many as are in flight. Every
    /// message costs the peer a sync, so many small ones would saturate its disk (compare Nagle's algorithm, RFC 896).
    /// </summary>
    private bool HasEnoughToBatch(Peer peer) => UnsentEntries(peer) >= 2 * EntriesInFlight(peer);

    /// <summary>
    /// Sends one AppendEntries request, and records it in the peer's progress. If the peer's next entry is compacted,
    /// begins a snapshot transfer instead.
    /// </summary>
    private void SendAppend(Peer peer, bool withEntries)
    {
        IRaftLog log = state.Log;
        long previous = peer.Next - 1;
        if (previous < log.Base.Index)
        {
            snapshots.Begin(peer);
            return;
        }

        long end = peer.IsWitness ? witnesses.Limit() : log.Last.Index;
        bool sendsEntries = withEntries && peer.Next <= end;
        ReadOnlyMemory<LogEntry> entries = default;
        if (sendsEntries)
        {
            int count = (int)Math.Min(state.Options.MaxAppendEntries, end - previous);
            entries = log.SliceIfIntact(peer.Next, count, FullAppendBytes(peer));
        }

        if (sendsEntries && entries.IsEmpty)
        {
            PauseUntilReply(peer, peer.Next); // the entry is damaged on this leader's disk, so retry later
            return;
        }

        if (peer.IsWitness)
            entries = witnesses.WithoutPayloads(entries.Span);

        SendAndRecord(peer, entries, lastSendable: end);
    }

    private void SendAndRecord(Peer peer, ReadOnlyMemory<LogEntry> entries, long lastSendable)
    {
        long previous = peer.Next - 1;
        long last = previous + entries.Length;
        long bytes = 0;
        foreach (ref readonly LogEntry entry in entries.Span)
            bytes += entry.Payload.Length;

        // The window is resized by timing a request, which gets a round of its own for that. Time one that may have
        // filled the window, such as one that leaves entries unsent. One measurement runs at a time (CanMeasure).
        bool isLimitedByWindow = last < lastSendable
            || (peer.Depth > 1 && peer.BytesInFlight + bytes >= peer.Window.Bytes); // pipelined requests have filled it
        if (entries.Length > 0 && isLimitedByWindow && peer.Window.CanMeasure && Leadership.MayMarkRound)
            peer.Window.StartMeasurement(Leadership.MarkRound(state.Now), state.Now);

        TimeSpan quietFor = RequestOrEndQuiescence(peer);
        long announced = FollowerCommit.Announce(state, peer, last);
        AppendRequest request = new(
            state.Term,
            state.NodeId,
            new EntryId(state.Log.TermAt(previous), previous),
            Math.Min(state.Committed, last),
            Leadership.Round,
            entries)
        { Acknowledged = peer.Acknowledged, QuietFor = quietFor, Announced = announced };
        peer.LastSent = state.Now;
        peer.SentCommitIndex = request.Committed;
        if (peer.State == PeerState.Probe)
            peer.IsProbeSent = true;
        else if (entries.Length > 0)
            peer.RecordInFlight(last, bytes);

        state.Callbacks.Send(peer.Id, request);
    }

    /// <summary>
    /// Validates a reply's term and store id (which identifies the member's data directory), and records the contact.
    /// Returns false if the reply must be ignored. A later term makes this leader step down.
    /// </summary>
    private bool AcceptReply(Peer peer, long term, long round, long storeId)
    {
        // Check the term first: a stale reply says nothing about the member's current disk.
        if (term < state.Term)
            return false;

        if (!peer.AcceptStoreId(storeId))
            return false;

        if (term > state.Term)
        {
            state.BecomeFollower(term, 0, "a member is in a later term");
            return false;
        }

        peer.OnReply(round);
        peer.Window.OnReply(round, state.Now, state.Options.ElectionTimeout);
        return true;
    }

    private void OnAcknowledged(Peer peer, long match, long round)
    {
        Check.That(match <= state.Log.Last.Index, "the match index is within the leader's log");
        EntryId last = match >= state.Log.Base.Index ? new EntryId(state.Log.TermAt(match), match) : EntryId.None;

        // An acknowledgement ends a probe. It also ends an unforced snapshot transfer, if the log still has all the
        // entries that the peer lacks.
        peer.Acknowledge(match, last, round);
        if (peer.State == PeerState.Probe
            || (peer.Snapshot is { IsForced: false } && peer.Match >= state.Log.Base.Index))
        {
            peer.BecomeReplicate();
        }
    }

    private void OnRejected(Peer peer, in AppendReply reply)
    {
        long previous = reply.Match; // in a rejection, the prevLogIndex that did not match
        long next = Math.Min(ConflictHint.NextToSend(state.Log, reply.Hint), previous);
        bool rejectsLatestRequest = previous == peer.Next - 1;
        if (previous <= peer.Match)
        {
            // Either the rejection is stale, or the follower lost entries that it had acknowledged. MatchRound is the
            // latest round in which it acknowledged Match, and only a rejection in a later round proves the loss. If
            // there has been no later round yet, begin one.
            if (reply.Round > peer.MatchRound)
                peer.ResetProgress(next);
            else if (rejectsLatestRequest && Leadership.Round <= peer.MatchRound)
                BeginRound();
        }
        else if (peer.State != PeerState.Snapshot && (peer.State != PeerState.Probe || rejectsLatestRequest))
        {
            // While probing, only the rejection of the latest probe counts.
            peer.BecomeProbe(next);
        }
    }

    private IEnumerable<ReadOnlyMemory<LogEntry>> EntriesFrom(long first)
    {
        while (first <= state.Log.Last.Index)
        {
            ReadOnlyMemory<LogEntry> entries = state.Log.Slice(first, int.MaxValue, long.MaxValue);
            yield return entries;
            first += entries.Length;
        }
    }
}
