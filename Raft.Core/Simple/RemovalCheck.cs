using Raft.Core.Voters;

namespace Raft.Core.Simple;

/// <summary>
/// Applies <see cref="RemovalRule"/> at the leader. A node that has just failed still looks healthy, so only answers to
/// a new round count. A voter must also have all that was committed, or writes would wait until it has caught up.
/// </summary>
internal sealed class RemovalCheck(RaftServer server, MemberChange removal)
{
    private readonly long _round = server.BeginRound();
    private readonly long _committed = server.Cursors.Committed;
    private readonly TimeSpan _began = server.State.Now;

    public Leadership? Leadership { get; } = server.State.Leadership;

    public (bool IsSettled, string? Objection) Evaluate() =>
        RemovalRule.Judge(server.Configuration.Without(removal.NodeId), [removal.NodeId], Examine);

    private VoterFinding Examine(int id)
    {
        if (Leadership!.Find(id) is not { } peer)
            return VoterFinding.Acknowledges; // this leader

        TimeSpan now = server.State.Now;
        TimeSpan timeout = server.Options.ElectionTimeout;
        if (peer.IsWiped || peer.IsDisconnected || !peer.RespondedWithin(now, timeout))
            return now - _began >= timeout ? VoterFinding.Silent : VoterFinding.Undecided;
        if (peer.AnsweredRound >= _round && peer.Match >= _committed)
            return VoterFinding.Acknowledges;

        return now >= removal.Deadline ? VoterFinding.Stalled : VoterFinding.Undecided;
    }
}
