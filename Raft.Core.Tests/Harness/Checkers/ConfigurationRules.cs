namespace Raft.Core.Tests.Harness;

/// <summary>
/// Checks membership changes: one voter at a time, or several through a joint configuration of the old and new voters
/// (thesis, chapter 4), with the correction that a leader first commits an entry in its own term.
/// </summary>
internal static class ConfigurationRules
{
    public static void Appending(SimulatedNode node, in LogEntry entry, ClusterConfiguration next)
    {
        ClusterConfiguration previous = node.History.Configuration;
        if (previous.Members.Count == 0)
            return;

        Member[] before = Majorities.After(previous);
        Member[] after = Majorities.Before(next);
        int changed = before.Count(m => after.All(o => o.Id != m.Id)) + after.Count(m => before.All(o => o.Id != m.Id));
        Rule.Holds(
            changed <= (Majorities.Of(previous).Count + Majorities.Of(next).Count == 2 ? 1 : 0),
            $"n{node.Id} changes {changed} voters at once with {entry.Id}");
        foreach (Member member in next.Members)
        {
            Rule.Holds(
                !member.IsVoter || (member.Role != MemberRole.Learner && (member.Vote == MemberVote.Incoming
                    || previous.Find(member.Id)?.Role is not MemberRole.Learner)),
                $"n{node.Id} gives n{member.Id}, a learner, a vote with {entry.Id}");
            Rule.Holds(
                previous.Find(member.Id) is not null || !previous.UsedIds.Contains(member.Id),
                $"n{node.Id} uses the id {member.Id} again with {entry.Id}");
        }

        Rule.Holds(
            previous.UsedIds.All(next.UsedIds.Contains) && next.Members.All(m => next.UsedIds.Contains(m.Id)),
            $"n{node.Id} forgets a used id with {entry.Id}");
        if (node.Server is { Role: RaftRole.Leader } server && entry.Term == server.Term)
        {
            CheckCaughtUp(node, previous, next);
            long committed = server.Cursors.Committed;
            Rule.Holds(
                committed >= node.Log.Base.Index && node.Log.TermAt(committed) == server.Term,
                $"n{node.Id} changes members with {entry.Id} before it committed an entry of its term");
            Rule.Holds(
                node.History.ConfigurationIndex <= committed,
                $"n{node.Id} changes members with {entry.Id} while the change at {node.History.ConfigurationIndex} is not committed");
        }
    }

    /// <summary>
    /// A promoted member's registered disk must hold the log at least up to the entry that added the member.
    /// </summary>
    private static void CheckCaughtUp(SimulatedNode node, ClusterConfiguration previous, ClusterConfiguration next)
    {
        foreach (Member promoted in next.Members.Where(m => m.IsVoter && previous.Find(m.Id) is { IsVoter: false }))
        {
            long index = node.History.FirstIndexWith(promoted.Id);
            EntryId joined = index < node.Log.Base.Index
                ? node.Checks.Ledger.At(index) : new EntryId(node.Log.TermAt(index), index);
            Rule.Holds(
                node.Checks.Ledger.Keeps(promoted, joined),
                $"n{node.Id} makes n{promoted.Id} a voter before it has caught up to {joined}");
        }
    }
}
