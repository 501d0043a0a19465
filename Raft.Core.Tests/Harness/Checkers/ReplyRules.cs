namespace Raft.Core.Tests.Harness;

/// <summary>
/// Checks what a leader concludes from a member's reply, however old: the member's disk holds the leader's log up to
/// the match index, and the member really acknowledged the rounds of this term that it is counted for.
/// </summary>
internal sealed class ReplyRules(SimulatedCluster cluster)
{
    private readonly Dictionary<(long Term, int Node), long> _rounds = [];

    /// <summary>Records that a member acknowledges a round of a term.</summary>
    public void Answering(int node, long term, long round) =>
        _rounds[(term, node)] = Math.Max(round, _rounds.GetValueOrDefault((term, node)));

    /// <summary>Checks the leader's state after a reply, whether or not it counted the reply.</summary>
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
