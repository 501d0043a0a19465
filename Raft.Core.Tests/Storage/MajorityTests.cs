using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage;

/// <summary>Each letter is a member: voter, learner, incoming or outgoing. Those in upper case are counted.</summary>
internal sealed class MajorityTests
{
    [TestCase("", false)]
    [TestCase("V", true)]
    [TestCase("Vv", false)]
    [TestCase("VVv", true)]
    [TestCase("VVvv", false)]
    [TestCase("VvvLL", false)]
    [TestCase("VVvll", true)]
    [TestCase("VOOii", false)]
    [TestCase("VooII", false)]
    [TestCase("VOoIi", true)]
    [TestCase("VVoi", true)]
    public void AMajority_IsOneOfTheOldAndOfTheNewVoters(string members, bool expected) =>
        Assert.That(Parse(members).HasMajority(members, IsCounted), Is.EqualTo(expected));

    [Test]
    public void TheQuestion_AllocatesNothing()
    {
        const string members = "VOoIi";
        ClusterConfiguration configuration = Parse(members);
        Func<Member, string, bool> isCounted = IsCounted;
        configuration.HasMajority(members, isCounted);

        long before = GC.GetAllocatedBytesForCurrentThread();
        configuration.HasMajority(members, isCounted);

        Assert.That(GC.GetAllocatedBytesForCurrentThread() - before, Is.Zero);
    }

    private static bool IsCounted(Member voter, string members) => char.IsUpper(members[voter.Id - 1]);

    private static ClusterConfiguration Parse(string members)
    {
        ClusterConfiguration configuration = ClusterConfiguration.Empty;
        foreach ((int index, char kind) in members.ToUpperInvariant().Index())
        {
            MemberVote vote = kind switch
            {
                'I' => MemberVote.Incoming,
                'O' => MemberVote.Outgoing,
                _ => MemberVote.Always,
            };
            configuration = configuration.With(new Member(index + 1, IsVoter: kind != 'L', "") { Vote = vote });
        }

        return configuration;
    }
}
