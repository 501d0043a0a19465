namespace Raft.Core.Tests.Harness;

/// <summary>
/// Checks Election Safety (Raft paper, figure 3): each term has at most one leader, elected by a majority of persisted
/// votes, and no voter votes twice in a term, even across crashes.
/// </summary>
internal sealed class VoteRules
{
    private readonly Dictionary<(long Term, long Store), int> _votes = [];
    private readonly Dictionary<long, (int Node, int Incarnation)> _leaders = [];

    public void Persisting(SimulatedNode node, long term, int votedFor)
    {
        Rule.Holds(term >= node.Disk.Term, $"n{node.Id} persists term {term} after {node.Disk.Term}");
        Rule.Holds(
            term > node.Disk.Term || node.Disk.VotedFor == 0 || node.Disk.VotedFor == votedFor,
            $"n{node.Id} changes its vote in term {term} from {node.Disk.VotedFor} to {votedFor}");
        if (votedFor != 0)
        {
            Rule.Holds(
                !_votes.TryGetValue((term, node.Disk.StoreId), out int earlier) || earlier == votedFor,
                $"n{node.Id} votes for {votedFor} in term {term}, once it voted for {earlier}");
            _votes[(term, node.Disk.StoreId)] = votedFor;
        }
    }

    public void Elected(SimulatedNode node)
    {
        long term = node.Server!.Term;
        if (_leaders.TryGetValue(term, out (int Node, int Incarnation) other))
        {
            Rule.Holds(other ==
                (node.Id, node.Incarnation), $"n{node.Id} leads term {term}, as n{other.Node} does or did");
        }

        _leaders[term] = (node.Id, node.Incarnation);
        Rule.Holds(
            Majorities.Agree(node.History.Configuration,
                member => _votes.GetValueOrDefault((term, member.StoreId)) == node.Id),
            $"n{node.Id} leads term {term} without the votes of a majority");
    }
}
