using Raft.Storage.Links;

namespace Raft.Storage.Limping;

/// <summary>Sends echoes, answers those of the peers, and records what arrives.</summary>
internal sealed class EchoExchange(IPeerLinks links, EchoPeers peers, PeerComparison comparison)
{
    // Takes the reports of nodes that this member does not measure.
    private readonly EchoReport _discardedReport = new();

    /// <summary>Whether a peer whose usual round trip is not known yet can be reached.</summary>
    public bool CanReachNewPeer()
    {
        foreach (EchoPeer peer in peers.All)
        {
            if (peer.IsNew && QueueTo(peer.Id) is not null)
                return true;
        }

        return false;
    }

    public void Send(EchoReport ownReport, int leader, bool selfLimps, TimeSpan now)
    {
        int slot = comparison.Begin(now, out bool isPadded);
        foreach (EchoPeer peer in peers.All)
        {
            IFrameQueue? queue = QueueTo(peer.Id);
            bool isRunning = peer.IsUp(now) || peers.AnyGetsAnswersFrom(peer.Id, now);
            peer.OnEchoBegun(slot, isSent: queue is not null, isRunning);
            if (queue is null)
                continue;

            // A padded reply measures the bandwidth of a possible next leader. The padding must not add to a backlog.
            bool couldBecomeLeader = peer.Member.IsVoter && peer.Id != leader;
            bool mayHaveBacklog = selfLimps || peer.Late.WasLastAnswerLate;
            bool isPaddedForPeer = isPadded && couldBecomeLeader && !mayHaveBacklog;
            Echo echo = new(now, isPaddedForPeer, peer.Distance.OwnMinimum);
            EchoCodec.Write(queue, PeerFrame.Echo, echo, ownReport);
        }
    }

    /// <summary>Reads an echo or a reply, and stores its report with the peer.</summary>
    /// <exception cref="FormatException">The frame is malformed.</exception>
    public Echo Receive(int from, PeerFrame kind, ref ByteReader reader, TimeSpan now)
    {
        if (peers.Find(from) is not { } peer)
            return EchoCodec.Read(ref reader, _discardedReport);

        Echo echo = EchoCodec.Read(ref reader, peer.Report);
        peer.ReportedAt = now;
        peer.Distance.ReportedMinimum = echo.MinRoundTrip;
        if (kind == PeerFrame.EchoReply)
            comparison.OnReply(peer, echo, now);

        return echo;
    }

    public void Reply(int to, Echo echo, EchoReport ownReport)
    {
        Echo reply = echo with { MinRoundTrip = peers.Find(to)?.Distance.OwnMinimum };
        if (QueueTo(to) is { } queue)
            EchoCodec.Write(queue, PeerFrame.EchoReply, reply, ownReport);
    }

    private IFrameQueue? QueueTo(int node) => links.LinkTo(node)?.Queue;
}
