using NUnit.Framework;
using Raft.Storage.Membership;

namespace Raft.Core.Tests.Storage.Membership;

/// <summary>Which dead members may be removed automatically.</summary>
[TestFixture]
internal sealed class AbsentMembersTests
{
    /// <summary>Events in a cluster of the voters 1 to 5; the result is who is removed, in order.</summary>
    [TestCase("down 4, down 5", "")]
    [TestCase("down 4, down 5, voter 6", "4")]
    [TestCase("down 4, down 5, voter 6, sweep, voter 7", "4 5")]
    [TestCase("down 4, down 5, voter 6, voter 7", "4 5")]
    [TestCase("down 4, voter 6, down 5", "4")]
    [TestCase("down 4, voter 6, down 5, sweep, voter 7", "4 5")]
    [TestCase("down 4, down 5, voter 6, remove 4", "")]
    [TestCase("down 5, voter 6, remove 1", "")]
    [TestCase("down 5, voter 6, down 6", "")]
    [TestCase("down 5, voter 6, up 5", "")]
    [TestCase("voter 6, down 5", "")]
    [TestCase("down 5, learner 6", "")]
    [TestCase("down 5, witness 6", "")]
    [TestCase("witness 6, down 6, witness 7", "6")]
    [TestCase("learner 6, down 6, down 5, voter 7", "5")]
    [TestCase("learner 6, learner 7, down 6, down 7, learner 8", "6")]
    [TestCase("down 6, joining 6, joining 7, voter 6, voter 7", "")]
    [TestCase("down 6, joining 6, joining 7, voter 6, voter 7, voter 8", "6")]
    [TestCase("learner 6, down 6, voter 7, voter 6", "")]
    public void OneSuccessor_ReplacesOneMemberOfItsKind(string events, string expected)
    {
        ClusterConfiguration members = Enumerable.Range(1, 5).Aggregate(
            ClusterConfiguration.Empty, (all, id) => all.With(new(id, IsVoter: true, $"node{id}:1")));
        AbsentMembers absent = new();
        HashSet<int> down = [];
        List<int> removed = [];
        foreach (string[] words in $"{events}, sweep".Split(", ").Select(one => one.Split(' ')))
        {
            int id = words is [_, var digit] ? digit[0] - '0' : 0;
            if (words[0] == "down")
                down.Add(id);
            else if (words[0] == "up")
                down.Remove(id);

            members = words[0] switch
            {
                "voter" => members.With(new(id, IsVoter: true, $"node{id}:1")),
                "joining" => members.With(new(id, IsVoter: false, $"node{id}:1") { Role = MemberRole.Voter }),
                "learner" => members.With(new(id, IsVoter: false, $"node{id}:1") { Role = MemberRole.Learner }),
                "witness" => members.With(new(id, IsVoter: true, $"node{id}:1") { Role = MemberRole.Witness }),
                "remove" => members.Without(id),
                _ => members,
            };
            absent.Update(members, member => !down.Contains(member), now: 10);
            Assert.That(absent.FindReplaced(absentSince: 9), Is.Zero, "nobody has been absent for long enough");
            while (words[0] == "sweep" && absent.FindReplaced(absentSince: 10) is > 0 and int dead)
            {
                removed.Add(dead);
                members = members.Without(dead);
                absent.Update(members, member => !down.Contains(member), now: 10);
            }
        }

        Assert.That(string.Join(' ', removed), Is.EqualTo(expected));
    }
}
