// Raft.Storage compiles this file too.
#if RAFT_CORE
namespace Raft.Core.Voters;
#else
using Raft.Core;

namespace Raft.Storage;
#endif

/// <summary>
/// Answers whether some members are a majority of the voters. A joint configuration needs a majority of its old voters
/// and one of its new voters (thesis, section 4.3). Nothing here allocates.
/// </summary>
internal static class Majority
{
    public static int Of(int voters) => (voters / 2) + 1;

    /// <summary>Whether the voters that meet a condition are a majority. False if there are no voters.</summary>
    public static bool HasMajority(this ClusterConfiguration configuration, Func<Member, bool> counts) =>
        configuration.HasMajority(counts, static (voter, condition) => condition(voter));

    /// <summary>The same for a condition that takes a state, and so needs no closure.</summary>
    public static bool HasMajority<TState>(
        this ClusterConfiguration configuration, TState state, Func<Member, TState, bool> counts)
        where TState : allows ref struct
    {
        Tally oldVoters = default;
        Tally newVoters = default;
        IReadOnlyList<Member> members = configuration.Members;
        for (int i = 0; i < members.Count; i++)
        {
            Member member = members[i];
            if (!member.IsVoter)
                continue;

            bool isCounted = counts(member, state);
            if (member.Vote != MemberVote.Incoming)
                oldVoters.Add(isCounted);

            if (member.Vote != MemberVote.Outgoing)
                newVoters.Add(isCounted);
        }

        return oldVoters.IsMajority && newVoters.IsMajority;
    }

    private struct Tally
    {
        private int _voters;
        private int _counted;

        public readonly bool IsMajority => _counted >= Of(_voters);

        public void Add(bool isCounted)
        {
            _voters++;
            if (isCounted)
                _counted++;
        }
    }
}
