namespace Raft.Core.Tests.Harness;

/// <summary>The quorums of a configuration; a joint configuration has two (thesis, section 4.3).</summary>
internal static class Majorities
{
    /// <summary>The sets of voters that must each reach a majority.</summary>
    public static IReadOnlyList<Member[]> Of(ClusterConfiguration configuration)
    {
        Member[] voters = [.. configuration.Members.Where(m => m.IsVoter)];
        return voters.All(m => m.Vote == MemberVote.Always) ? [voters] : [Before(configuration), After(configuration)];
    }

    public static Member[] Before(ClusterConfiguration configuration) =>
        [.. configuration.Members.Where(m => m.IsVoter && m.Vote != MemberVote.Incoming)];

    public static Member[] After(ClusterConfiguration configuration) =>
        [.. configuration.Members.Where(m => m.IsVoter && m.Vote != MemberVote.Outgoing)];

    public static bool Agree(ClusterConfiguration configuration, Func<Member, bool> agrees) =>
        Of(configuration).All(group => group.Count(agrees) > group.Length / 2);

    /// <summary>The highest value that a majority of each set has reached; -1 without voters.</summary>
    public static long Reached(ClusterConfiguration configuration, Func<Member, long> value) => Of(configuration)
        .Min(group => group.Length == 0 ? -1 : group.Select(value).OrderDescending().ElementAt(group.Length / 2));
}
