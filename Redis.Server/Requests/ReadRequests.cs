using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>What became of a batch's reads.</summary>
/// <param name="ReadId">The number they are registered under; 0: they only need their turn.</param>
/// <param name="Refusal">The reply that refuses them, or null.</param>
/// <param name="IsByClusterTime">See <see cref="InFlightRequest.IsByClusterTime"/>.</param>
internal readonly record struct ReadTicket(long ReadId, byte[]? Refusal, bool IsByClusterTime);

/// <summary>
/// Decides whether reads of clients need a leader's confirmation, and asks for it. Under the consensus lock.
/// </summary>
internal sealed class ReadRequests(RaftDriver<Proposer> driver, Application application, Admission admission,
    IConsensusHost host, RaftSection options)
{
    private long _heldAtStart;

    /// <summary>A server begins on this log.</summary>
    public void Begin(RaftLog log) => _heldAtStart = log.Last.Index;

    /// <summary>
    /// Registers the reads of a client. With a <paramref name="refusal"/> only READONLY clients get an answer here.
    /// </summary>
    /// <param name="stream">Whose.</param>
    /// <param name="server">This node's.</param>
    /// <param name="refusal">What the client is told if this node does not answer it.</param>
    /// <param name="through">The number of the last one in its stream.</param>
    public ReadTicket Request(RequestStream stream, RaftServer? server, byte[]? refusal, long through)
    {
        if (refusal is not null && (!stream.TakesFollowerReads || admission.State != NodeState.Up || server is null))
            return new ReadTicket(0, refusal, false);

        bool leads = server!.Role == RaftRole.Leader;
        bool mayBeStale = leads ? options.QuorumReads == QuorumReads.No
            : stream.TakesFollowerReads && options.FollowerReads == FollowerReads.Stale;
        if (mayBeStale && IsUpToItself(server))
            return new ReadTicket(0, null, !leads);

        if (server.Leader == 0 && !(host.AnswersClients && driver.Forwarding.IsPatient))
            return new ReadTicket(0, Admission.NoLeader, false);

        driver.Counters.Reads++;
        return new ReadTicket(
            driver.Reads.Request(server, new Proposer(stream, through, null, IsRead: true)), null, false);
    }

    /// <summary>
    /// Whether this node has applied everything that it must: a new leader what was committed before its term, a
    /// follower what its log held at its start. Before that, even a read that may be stale would miss keys that were
    /// written long ago.
    /// </summary>
    public bool IsUpToItself(RaftServer server)
    {
        long applied = application.AppliedIndex;
        RaftLog log = driver.Steps.Log!;
        return server.Role == RaftRole.Leader
            ? applied >= log.Base.Index && log.TermAt(applied) == server.Term
            : applied >= Math.Min(_heldAtStart, log.Last.Index);
    }
}
