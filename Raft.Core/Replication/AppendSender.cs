namespace Raft.Core;

/// <summary>Builds the leader's AppendEntries requests, and decides when a peer can take another one.</summary>
internal sealed class AppendSender(
    RaftState state, SnapshotSender snapshots, WitnessReplication witnesses, LeaderQuiescence quiescence)
{
    private Leadership Leadership => state.Leadership!;

    /// <summary>
    /// Sends the peer the entries or snapshot chunks that it can take. Returns whether any were sent.
    /// </summary>
    public bool SendTo(Peer peer)
    {
        if (peer.IsWiped)
            return false;

        bool sent = false;
        while (TrySendNextRequest(peer))
            sent = true;

        if (peer.State == PeerState.Snapshot)
            sent |= snapshots.SendChunks(peer);

        return sent;
    }

    /// <summary>
    /// Sends the witnesses the entries that need a witness's acknowledgement to commit. Other entries wait for a
    /// heartbeat.
    /// </summary>
    public void SendToWitnesses()
    {
        if (Leadership.HasWitnesses && state.Committed < state.Log.Last.Index
            && state.Committed < witnesses.UpdateLimit())
        {
            foreach (Peer peer in Leadership.Peers)
            {
                if (peer.IsWitness)
                    SendTo(peer);
            }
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
            peer.ReplicateFrom(isMatchKnown ? peer.Match + 1 : peer.Next);
            StreamRemainingEntries(peer, end);
        }

        // The heartbeat carries the commit index.
        if (peer.Next > end)
            SendHeartbeat(peer);
    }

    /// <summary>
    /// Sends one AppendEntries request, and records it in the peer's progress. If the peer's next entry is compacted,
    /// begins a snapshot transfer instead.
    /// </summary>
    public void SendAppend(Peer peer, bool withEntries)
    {
        IRaftLog log = state.Log;
        long previous = peer.Next - 1;
        if (previous < log.Base.Index)
        {
            snapshots.Begin(peer);
            return;
        }

        long end = peer.IsWitness ? witnesses.UpdateLimit() : log.Last.Index;
        ReadOnlyMemory<LogEntry> entries = default;
        if (withEntries && peer.Next <= end)
        {
            int count = (int)Math.Min(state.Options.MaxAppendEntries, end - previous);
            entries = log.SliceIfIntact(peer.Next, count, FullAppendBytes(peer));
            if (entries.IsEmpty)
            {
                peer.PauseUntilReply(peer.Next); // the entry is damaged on this leader's disk, so retry later
                return;
            }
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

        if (entries.Length > 0)
            MeasureWindowIfFull(peer, bytes, leavesEntriesUnsent: last < lastSendable);

        TimeSpan idleInterval = quiescence.RequestOrEnd(peer);

        // Announcing the leader's synced index lets a follower commit without another round trip.
        long announced = FollowerCommit.Announce(state, peer, last);
        AppendRequest request = new(
            state.Term,
            state.NodeId,
            new EntryId(state.Log.TermAt(previous), previous),
            Math.Min(state.Committed, last),
            Leadership.Rounds.Latest,
            entries)
        { Acknowledged = peer.Acknowledged, QuietFor = idleInterval, Announced = announced };
        peer.LastSent = state.Now;
        peer.SentCommitIndex = request.Committed;
        if (peer.State == PeerState.Probe)
            peer.IsProbeSent = true;
        else if (entries.Length > 0)
            peer.RecordInFlight(last, bytes);

        state.Callbacks.Send(peer.Id, request);
    }

    /// <summary>
    /// The peer's send window caps the bytes of a request, so that queued data does not delay heartbeats. It is resized
    /// by timing a request that may have filled it. That request gets a new round number, which its reply echoes.
    /// </summary>
    private void MeasureWindowIfFull(Peer peer, long bytes, bool leavesEntriesUnsent)
    {
        bool isFilledByPipelining = peer.Depth > 1 && peer.BytesInFlight + bytes >= peer.Window.Bytes;
        if ((leavesEntriesUnsent || isFilledByPipelining) && peer.Window.CanMeasure && Leadership.Rounds.MayMark)
            peer.Window.StartMeasurement(Leadership.Rounds.Mark(state.Now), state.Now);
    }

    private void StreamRemainingEntries(Peer peer, long end)
    {
        long bytesLeft = state.Options.MaxAppendsInFlight * state.Options.MaxAppendBytes;
        while (peer.State == PeerState.Replicate && peer.Next <= end && bytesLeft > 0)
        {
            long first = peer.Next;
            SendAppend(peer, withEntries: true);
            for (long index = first; index < peer.Next; index++)
                bytesLeft -= state.Log.SizeOf(index);
        }
    }

    private bool TrySendNextRequest(Peer peer)
    {
        bool isDue = peer is { State: PeerState.Probe, IsProbeSent: false };
        if (peer.State == PeerState.Replicate)
        {
            long lastDue = peer.IsWitness ? ReleaseEntriesToWitness(peer) : state.Log.Last.Index;
            isDue = peer.Next <= lastDue && (CanSendBatch(peer) || CanPipeline(peer));
        }

        bool canSend = isDue && state.Log.TryPrefetch(peer.Next); // false while the entry is read from disk
        if (canSend)
            SendAppend(peer, withEntries: true);

        return canSend;
    }

    /// <summary>
    /// Releases entries to a witness when they are needed to commit, or when a heartbeat is due anyway. They stay
    /// released, so that those which do not fit into the first request need not wait for another heartbeat.
    /// </summary>
    /// <returns>The last index that may be sent now.</returns>
    private long ReleaseEntriesToWitness(Peer peer)
    {
        long limit = witnesses.UpdateLimit();
        if (state.Committed < limit || state.Now - peer.LastSent >= state.Options.HeartbeatInterval)
            peer.DueThrough = limit;

        return Math.Min(limit, peer.DueThrough);
    }

    private bool CanSendBatch(Peer peer) => peer.InFlight < state.Options.MaxAppendsInFlight && HasEnoughToBatch(peer);

    /// <summary>
    /// Whether enough entries are waiting to justify another message: at least twice as many as are in flight. Every
    /// message costs the peer a sync, so many small ones would saturate its disk (compare Nagle's algorithm, RFC 896).
    /// </summary>
    private bool HasEnoughToBatch(Peer peer) => UnsentEntries(peer) >= 2 * peer.EntriesInFlight;

    /// <summary>
    /// Whether a slow link justifies a further message, although CanSendBatch would wait. Pipelining allows Depth
    /// messages in flight, and a bounded number of further ones if they carry enough entries.
    /// </summary>
    private bool CanPipeline(Peer peer) =>
        Pipelining.Allows(peer.Depth, peer.InFlight, peer.EntriesInFlight, UnsentEntries(peer))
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

    private long UnsentEntries(Peer peer) => state.Log.Last.Index + 1 - peer.Next;
}
