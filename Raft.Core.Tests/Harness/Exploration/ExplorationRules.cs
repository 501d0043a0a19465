namespace Raft.Core.Tests.Harness;

/// <summary>
/// The rules that hold in every explored state of a cluster (Raft paper, figure 3). Those that need the history of a
/// path, Election Safety and the rule for reads, are in <see cref="ClusterExplorer"/>.
/// </summary>
internal static class ExplorationRules
{
    /// <param name="servers">All servers, in the order of their ids.</param>
    /// <param name="committed">The longest log that any server has ever committed.</param>
    public static void Verify(ReadOnlySpan<ServerState> servers, string committed)
    {
        bool isStored = false;
        EntryId newestWithData = EntryId.None;
        foreach (ServerState server in servers)
        {
            Rule.Holds(Extends(committed, server.Committed) && Extends(server.Committed, server.Applied),
                $"State Machine Safety: n{server.Id} has committed {server.Committed} instead of {committed}");

            // An entry is first committed together with one of the committing leader's term.
            Rule.Holds(
                !server.IsLeader || committed is "" || ExploredServer.Digit(server.Term) < committed[^1]
                    || Extends(server.Log, committed),
                $"Leader Completeness: n{server.Id} leads with {server.Log} after {committed} was committed");

            foreach (ServerState other in servers[server.Id..])
                Rule.Holds(Match(server.Log, other.Log), $"Log Matching: there are {server.Log} and {other.Log}");

            bool hasAll = Extends(server.Durable, committed);
            Rule.Holds(hasAll || !CouldWin(server, servers),
                $"Durability: n{server.Id} could be elected with {server.Durable} after {committed} was committed");
            isStored |= hasAll && !server.IsWitness;
            if (!server.IsWitness && server.DurableLast > newestWithData)
                newestWithData = server.DurableLast;
        }

        Rule.Holds(isStored, $"Durability: no disk has the commands of {committed}");
        foreach (ServerState server in servers)
        {
            Rule.Holds(!server.IsWitness || server.DurableLast <= newestWithData,
                $"Witness: n{server.Id} has {server.Durable}, which is ahead of every disk with data");
        }
    }

    public static bool Extends(string log, string prefix) => log.StartsWith(prefix, StringComparison.Ordinal);

    /// <summary>Whether two logs have no entry in common after their first difference.</summary>
    private static bool Match(string one, string other)
    {
        for (int i = one.AsSpan().CommonPrefixLength(other); i < Math.Min(one.Length, other.Length); i++)
        {
            if (one[i] == other[i])
                return false;
        }

        return true;
    }

    /// <summary>
    /// Whether the logs on the disks would let a server win an election. This finds a commit without a quorum at once,
    /// also in a search that lacks the power cuts and the election that would lose the entry.
    /// </summary>
    private static bool CouldWin(ServerState candidate, ReadOnlySpan<ServerState> servers)
    {
        // Votes for the candidate minus the others, among the old and among the new voters.
        (int before, int after) = (0, 0);
        foreach (Member member in candidate.DurableVoters)
        {
            ServerState voter = servers[member.Id - 1];
            int vote = voter.StoreId == member.StoreId && voter.DurableLast <= candidate.DurableLast
                && voter.LostEntry <= candidate.DurableLast ? 1 : -1;
            before += member.Vote == MemberVote.Incoming ? 0 : vote;
            after += member.Vote == MemberVote.Outgoing ? 0 : vote;
        }

        return candidate.MayCampaign && before > 0 && after > 0;
    }
}
