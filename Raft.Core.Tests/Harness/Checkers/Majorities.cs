namespace Raft.Core.Tests.Harness;

/// <summary>Who has to agree by a configuration: while voters are being replaced, two groups (thesis, section 4.3).</summary>
internal static class Majorities
{
    /// <summary>The groups of voters of which a majority is needed each.</summary>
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
}
