using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>
/// Decodes the frames of other members, and passes each to Raft or to the part of the replica that it concerns. The
/// status fields and the timing of replies are recorded before Raft gets the message. Used under the consensus lock.
/// </summary>
internal sealed class FrameDispatcher<TWaiter>(
    RaftDriver<TWaiter> driver, IReplicaHost<TWaiter> host, DriverParts parts,
    ForwardedProposalHandler<TWaiter> forwardedProposals, ThriftyReadQuorum readQuorum, PeerRoundTrips roundTrips,
    FollowerSyncTimes syncTimes)
{
    public bool IsDispatching { get; private set; }

    /// <summary>The term and the commit index of the last append request.</summary>
    public EntryId LeaderCommit { get; private set; }

    /// <inheritdoc cref="IStepHost.Dispatch"/>
    public void Dispatch(RaftServer server, int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch)
    {
        Affinity.Require(ThreadRole.Consensus);
        ByteReader reader = PeerCodec.Open(frame);
        PeerFrame kind = PeerCodec.Kind(frame.Span);
        parts.Tracing.Write(RaftTrace.RaftLibrary, $"from node {from}: {kind}, {frame.Length} bytes");

        // Frames of a limping leader may be dropped to force an election.
        driver.Limping?.OnFrame(from, kind, frame.Length);
        if (driver.Limping?.Admits(from, kind) == false)
            return;

        bool isFromLeader = kind is PeerFrame.AppendRequest or PeerFrame.SnapshotRequest;
        if (server.Role == RaftRole.Leader && isFromLeader && TermOf(reader) > server.Term)
            driver.EndTerm(); // copies pending proposals from the log before the new leader overwrites them

        IsDispatching = true;
        try
        {
            Route(server, from, kind, ref reader, scratch);
        }
        finally
        {
            IsDispatching = false;
        }
    }

    /// <summary>
    /// Reads the term, which is the first field of a leader's request. The reader is a copy, so the caller's stays in
    /// place.
    /// </summary>
    private static long TermOf(ByteReader request) => request.Long();

    private void Route(RaftServer server, int from, PeerFrame kind, ref ByteReader reader, PeerFrameContext scratch)
    {
        switch (kind)
        {
            case PeerFrame.AppendRequest:
                OnAppendRequest(server, from, ref reader, scratch);
                break;
            case PeerFrame.AppendReply:
                OnAppendReply(server, from, ref reader);
                break;
            case PeerFrame.SnapshotRequest:
                OnSnapshotRequest(server, from, ref reader);
                break;
            case PeerFrame.VoteReply:
                OnVoteReply(server, from, ref reader);
                break;
            case PeerFrame.ReadIndexReply:
                OnReadIndexReply(server, from, ref reader);
                break;
            case PeerFrame.NamedProposals:
                OnForwardedProposals(server, from, ref reader, scratch);
                break;
            case PeerFrame.ProposalRefused:
                driver.Forwarding.Receive(ref reader);
                break;
            case >= PeerFrame.DigestRequest and <= PeerFrame.ReloadWanted:
                driver.Digests?.Receive(server, from, kind, ref reader);
                break;
            case >= PeerFrame.HoldPoll and <= PeerFrame.SkipAnswer when driver.Holds is { } holds:
                holds.Receive(server, from, kind, ref reader); // about entries that a member cannot apply
                break;
            case PeerFrame.Echo or PeerFrame.EchoReply:
                driver.Limping?.Receive(server, from, kind, ref reader);
                break;
            case PeerFrame.SyncedRequest:
                driver.Durability.Answer(server, driver.Steps.Log!, from);
                break;
            case PeerFrame.SyncedReply:
                driver.Durability.Receive(server, from, ref reader);
                break;
            default:
                if (host is not IFrameHandler handler || !handler.TryHandle(server, from, kind, ref reader, scratch))
                    PeerMessages.Dispatch(server, from, kind, ref reader, scratch);

                break;
        }
    }

    private void OnAppendRequest(RaftServer server, int from, ref ByteReader reader, PeerFrameContext scratch)
    {
        AppendRequest request =
            parts.Packer.Pack(MessageCodec.ReadAppendRequest(ref reader, ref scratch.Entries), scratch.MayKeepFrame);

        // The leader's status follows Raft's fields. Its permit says which member may take a snapshot next.
        parts.Status.SnapshotPermit = reader.OptionalLong();
        LeaderCommit = new EntryId(request.Term, request.Committed);
        driver.Counters.AppendsReceived++;
        if (!request.Entries.IsEmpty)
            driver.Counters.AppendsWithEntriesReceived++;

        if (!request.Entries.IsEmpty && request.Term >= server.Term)
            parts.Status.RecordClusterTime(request.Entries.Span[^1].Time);

        // A new term is saved in the background, and must be durable before its entries are stored. Until then, a
        // request counts only as a heartbeat.
        if (!driver.Steps.Terms!.MayStore(request.Term))
            request = request with { Entries = default };

        server.Receive(from, request);
    }

    private void OnAppendReply(RaftServer server, int from, ref ByteReader reader)
    {
        AppendReply reply = MessageCodec.ReadAppendReply(ref reader);
        TimeSpan? roundTrip = roundTrips.OnReply(server, from, reply.Term, reply.Round);
        parts.Status.Record(server, from, time: reader.OptionalLong(), roundTrip);
        parts.Status.Record(from, (PeerStatusFlags)reader.OptionalLong());
        parts.Links.LinkTo(from)?.Appends.OnReply(reply);
        readQuorum.OnReply(from, reply.Round);
        syncTimes.OnReply(server, from, reply);
        if (reply.Success && reply.Term == server.Term)
            driver.Acknowledgers.OnSynced(server, from, reply.Match);

        server.Receive(from, reply);
    }

    private void OnSnapshotRequest(RaftServer server, int from, ref ByteReader reader)
    {
        long term = TermOf(reader);
        if (!driver.Steps.Terms!.MayStore(term))
        {
            // Until its term is saved, a request counts only as a heartbeat.
            AppendRequest heartbeat = new(term, from, EntryId.None, Committed: 0, Round: 0, Entries: default);
            server.Receive(from, heartbeat);
            return;
        }

        driver.Counters.SnapshotPartsReceived++;
        SnapshotRequest request = MessageCodec.ReadSnapshotRequest(ref reader);

        // Drop the chunk while too many entries wait for this member's disk. An installed snapshot would acknowledge
        // them, and the leader would send still more. The leader repeats a dropped chunk as it does a lost one.
        if (driver.Steps.Backlog.IsFull)
            request = request with { Chunk = default };

        server.Receive(from, request);
    }

    private void OnVoteReply(RaftServer server, int from, ref ByteReader reader)
    {
        VoteReply reply = MessageCodec.ReadVoteReply(ref reader);
        parts.Status.Record(server, from, time: reader.OptionalLong(), roundTrips.OnReply(reply));
        server.Time = host.EntryTime; // if this vote wins the election, the first entry gets this time
        server.Receive(from, reply);
    }

    private void OnReadIndexReply(RaftServer server, int from, ref ByteReader reader)
    {
        ReadIndexReply reply = MessageCodec.ReadReadIndexReply(ref reader);
        if (from == server.Leader)
            driver.LeaderTime.OnReceived(reader.OptionalLong());

        roundTrips.OnReply(server, from, reply.Term, reply.ReadId);
        server.Receive(from, reply);
    }

    private void OnForwardedProposals(RaftServer server, int from, ref ByteReader reader, PeerFrameContext scratch)
    {
        bool hasAppended =
            forwardedProposals.Receive(server, driver.Steps.Log!, from, ref reader, scratch.MayKeepFrame);
        if (!hasAppended)
            return;

        // Once the follower knows that this leader has synced its proposals, it may be able to commit them itself.
        if (host.AllowsFollowerCommit)
            server.AnnounceSync(from);

        driver.ReplicateSoon(server);
    }
}
