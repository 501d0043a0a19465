namespace Raft.Core;

/// <summary>
/// The leader's side of InstallSnapshot (Raft paper, section 7). Chunks are pipelined within a window, starting at the
/// offset that the follower reports.
/// </summary>
internal sealed class SnapshotSender(RaftState state)
{
    /// <summary>
    /// Starts sending the latest snapshot by asking the peer how many bytes of it the peer already has.
    /// </summary>
    public void Begin(Peer peer)
    {
        peer.BecomeSnapshot(
            peer.IsWitness ? WitnessReplication.WithoutData(state.Snapshot!) : state.Snapshot!, state.Now);
        SendHeartbeat(peer);
    }

    /// <summary>Sends a request without a chunk, which serves as a heartbeat and as a query for the offset.</summary>
    public void SendHeartbeat(Peer peer) => Send(peer, default);

    /// <summary>
    /// Asks the peer for its offset when the transfer has stalled. The query carries a later round than any chunk,
    /// which distinguishes its reply from the replies to chunks still in flight.
    /// </summary>
    public void Periodic(Peer peer)
    {
        SnapshotProgress progress = peer.Snapshot!;
        if (state.Now - progress.LastProgressAt >= state.Options.HeartbeatInterval)
        {
            Leadership leadership = state.Leadership!;
            if (progress.IsOffsetKnown)
            {
                if (progress.SentRound == leadership.Rounds.Latest)
                    leadership.Rounds.Mark(state.Now);

                progress.PauseUntilOffsetKnown(leadership.Rounds.Latest);
            }

            progress.OnOffsetQueried(state.Now);
            SendHeartbeat(peer);
        }
    }

    /// <summary>Sends as many chunks as the window allows.</summary>
    /// <returns>Whether anything was sent.</returns>
    public bool SendChunks(Peer peer)
    {
        SnapshotProgress progress = peer.Snapshot!;
        long window = Math.Min(
            peer.Window.Bytes, (long)state.Options.MaxSnapshotChunksInFlight * state.Options.MaxSnapshotChunkBytes);
        int size = (int)Math.Min(window, state.Options.MaxSnapshotChunkBytes);
        bool sent = false;
        while (progress.IsOffsetKnown && progress.Sent < progress.Id.Size && progress.Sent - progress.Received < window)
        {
            ReadOnlyMemory<byte> chunk = state.Callbacks.ReadSnapshot(progress.Id, progress.Sent, size);
            state.UnreadableSnapshot = chunk.IsEmpty ? progress.Id : null; // only for a warning in the status
            if (chunk.IsEmpty)
            {
                // A newer snapshot has replaced this one, so start sending the newer snapshot.
                Begin(peer);
                return true;
            }

            // Time the round trip of this chunk, to adapt the window size.
            if (peer.Window.CanMeasure && state.Leadership!.Rounds.MayMark)
                peer.Window.StartMeasurement(state.Leadership.Rounds.Mark(state.Now), state.Now);

            Send(peer, chunk);
            progress.SentChunk(chunk.Length, state.Leadership!.Rounds.Latest);
            sent = true;
        }

        return sent;
    }

    public void Receive(Peer peer, in SnapshotReply reply)
    {
        if (peer.Snapshot is not { } progress || progress.Id != reply.Snapshot)
            return;

        peer.IsCatchingUp = true;
        if (reply.Installed)
        {
            peer.Acknowledge(progress.Id.Last.Index, progress.Id.Last, reply.Round);
            peer.BecomeProbe(peer.Next);
        }
        else
        {
            progress.Acknowledge(reply.Received, reply.Round, state.Now);
        }

        peer.Monitor.OnSnapshotReply(progress, state.Now);
    }

    private void Send(Peer peer, ReadOnlyMemory<byte> chunk)
    {
        SnapshotProgress progress = peer.Snapshot!;
        peer.LastSent = state.Now;
        state.Callbacks.Send(
            peer.Id,
            new SnapshotRequest(
                state.Term,
                state.NodeId,
                progress.Id,
                progress.Sent,
                state.Leadership!.Rounds.Latest,
                progress.Snapshot.Time,
                progress.Configuration,
                chunk));
    }
}
