namespace Raft.Core.Tests.Harness;

/// <summary>
/// What a leader concludes from a member's answer is so, however old the answer is: the member's disk holds the
/// leader's log as far as it is counted for, and it answered the rounds of this term that it confirms.
/// </summary>
internal sealed class AnswerRules(SimulatedCluster cluster)
{
    private readonly Dictionary<(long Term, int Node), long> _rounds = [];

    /// <summary>A member says which round of a term it has heard of.</summary>
    public void Answering(int node, long term, long round) =>
        _rounds[(term, node)] = Math.Max(round, _rounds.GetValueOrDefault((term, node)));

    /// <summary>An answer came, and was counted or not.</summary>
    public void Answered(SimulatedNode node, int from)
    {
        if (node.Server is not { Role: RaftRole.Leader } leader || leader.State.Leadership!.Find(from) is not Peer peer)
            return;

        Rule.Holds(
            peer.AnsweredRound <= _rounds.GetValueOrDefault((leader.Term, from)),
            $"n{node.Id} counts n{from} for round {peer.AnsweredRound} of term {leader.Term}, which that never answered");
        SimulatedDisk disk = cluster.Find(from)!.Disk;
        bool isFollower = disk.StoreId == peer.StoreId && disk.Term <= leader.Term && cluster.Find(from)!.HasWholeDisk;
        Rule.Holds(
            !isFollower || peer.Match <= node.Log.Base.Index
                || disk.Keeps(new EntryId(node.Log.TermAt(peer.Match), peer.Match)),
            $"n{node.Id} counts n{from} for index {peer.Match}, which that does not have on disk");
    }
}
