using System.Globalization;
using NUnit.Framework;
using Raft.Storage.Limping;

namespace Raft.Core.Tests.Storage.Limping;

/// <summary>
/// Each row lists the reports of nodes 1, 2, 3 and so on, in the words of <see cref="Parse"/>. Node 1 leads, and node 2
/// reaches the verdict.
/// </summary>
internal sealed class LimpVerdictTests
{
    private const long Term = 7;

    [TestCase("ok      | ok              | ok", "")]
    [TestCase("ok      | late:3          | ok", "")]
    [TestCase("late:3  | late:3          | ok", "3 Network")]
    [TestCase("late:3  | slow:3          | starved", "3 Processor")]
    [TestCase("late:2  | starved         | late:2", "2 Processor")]
    [TestCase("ok      | late:1          | late:1 age:1999", "1 Network")]
    [TestCase("ok      | late:1          | late:1 age:2000", "")]
    [TestCase("ok      | late:1          | ok | late:1 learner", "")]
    [TestCase("silent:3| silent:3        | ok", "")]
    [TestCase("ok      | ok              | unanswered:49", "")]
    [TestCase("ok      | ok              | unanswered:50", "3 Link")]
    [TestCase("late:2  | ok              | unanswered:50 late:2", "2 Network")]
    public void AMember_IsNamed_IfAMajorityFindsItLate_OrItsLinkIsBroken(string reports, string expected)
    {
        IEnumerable<string> named = LimpVerdict.Of(EvidenceOf(reports)).Limping
            .Select(member => $"{member.NodeId} {member.Cause}");

        Assert.That(string.Join(", ", named), Is.EqualTo(expected));
    }

    [TestCase("ok      | slow:1             | slow:1", true)]
    [TestCase("starved | slow:1             | slow:1", true)]
    [TestCase("ok      | slow:1             | late:1", false)]
    [TestCase("slow:3  | slow:3             | ok", false)]
    [TestCase("off     | slow:1             | slow:1", false)]
    [TestCase("ok      | slow:1 off         | slow:1", false)]
    [TestCase("ok      | slow:1             | slow:1 age:2000", false)]
    [TestCase("age:9000| slow:1             | slow:1", true)]
    [TestCase("ok      | slow:1             | slow:1 earlier-term", false)]
    [TestCase("ok      | slow:1             | slow:1 cannot-lead", true)]
    [TestCase("ok      | slow:1 cannot-lead | slow:1 cannot-lead", false)]
    [TestCase("ok      | slow:1             | ok     | slow:1 learner", false)]
    [TestCase("ok      | slow:1             | slow:1 | ok", false)]
    [TestCase("ok      | slow:1             | slow:1 | ok     | ok", false)]
    [TestCase("ok      | ok                 | slow:1 | slow:1 | slow:1", true)]
    [TestCase("ok      | ok                 | slow:1 | slow:1 incoming | slow:1 incoming", false)]
    public void TheLeader_IsReplaced_IfAMajorityWithASuccessorWantsThat(string reports, bool expected) =>
        Assert.That(LimpVerdict.Of(EvidenceOf(reports)).ShouldReplaceLeader, Is.EqualTo(expected));

    [TestCase("ok              | slow:1 | slow:1", CooldownCause.Processor)]
    [TestCase("delayed         | slow:1 | slow:1", CooldownCause.Network)]
    [TestCase("delayed starved | slow:1 | slow:1", CooldownCause.Processor)]
    public void TheLeadersCause_IsTheNetwork_OnlyOnClearSigns(string reports, CooldownCause expected) =>
        Assert.That(LimpVerdict.Of(EvidenceOf(reports)).CooldownCause, Is.EqualTo(expected));

    [TestCase("ok | slow:1 | slow:1", true)]
    [TestCase("ok | slow:1 | slow:1 witness", false)]
    [TestCase("ok | ok     | slow:1 | slow:1 | slow:1", false)]
    public void AFollower_ForcesAnElection_OnlyOnItsOwnFinding_AndWithoutAWitness(string reports, bool expected) =>
        Assert.That(LimpVerdict.Of(EvidenceOf(reports)).AcceptsForcedElection, Is.EqualTo(expected));

    [TestCase("ok           | wait:999  | ok", false, false)]
    [TestCase("ok           | wait:1000 | ok", false, true)]
    [TestCase("ok           | wait:199  | ok", true, false)]
    [TestCase("ok           | wait:200  | ok", true, true)]
    [TestCase("wait:250     | wait:1000 | ok", false, true)]
    [TestCase("wait:251     | wait:1000 | ok", false, false)]
    [TestCase("wait:251     | wait:1000 | ok", true, true)]
    [TestCase("ok           | wait:1000 | wait:251", false, false)]
    [TestCase("ok           | wait:1000 | unready", false, false)]
    [TestCase("ok           | wait:1000 | wait:900 age:2000", false, true)]
    [TestCase("age:10001    | wait:1000 | ok", false, false)]
    [TestCase("distance:100 | wait:1399 | ok", false, false)]
    [TestCase("distance:100 | wait:1400 | ok", false, true)]
    public void AFollower_WaitsTooLong_IfAMajorityIsMuchFaster(string reports, bool isKnownToLimp, bool expected)
    {
        Evidence evidence = EvidenceOf(reports) with { IsSelfKnownToLimp = isKnownToLimp };

        Assert.That(LimpVerdict.Of(evidence).WaitsTooLong, Is.EqualTo(expected));
    }

    [Test]
    public void TheLeader_WaitsTooLong_OnlyOnceAnElectionIsForced([Values] bool isForced)
    {
        Evidence evidence = EvidenceOf("ok | wait:5000 | ok") with { Leader = 2, IsForcedElectionPending = isForced };

        Assert.That(LimpVerdict.Of(evidence).WaitsTooLong, Is.EqualTo(isForced));
    }

    private static Evidence EvidenceOf(string reports)
    {
        (Member Member, MemberEvidence Evidence)[] nodes =
            [.. reports.Split('|').Select((report, index) => Parse(index + 1, report))];
        return new Evidence
        {
            Members = [.. nodes.Select(node => node.Evidence).OrderByDescending(member => member.Id == 2)],
            Configuration = nodes.Aggregate(ClusterConfiguration.Empty, (members, node) => members.With(node.Member)),
            Leader = 1,
        };
    }

    /// <summary>A finding is followed by the node that it is about. Times are milliseconds.</summary>
    private static (Member Member, MemberEvidence Evidence) Parse(int id, string text)
    {
        string[] words = text.Split(' ');
        EchoReport report = new() { Term = Has("earlier-term") ? Term - 1 : Term, Wait = Time("wait") };
        report.Set(EchoFlags.AgreesToReplacement, !Has("off"));
        report.Set(EchoFlags.CanLead, !Has("cannot-lead"));
        report.Set(EchoFlags.IsStarved, Has("starved"));
        report.Set(EchoFlags.IsUnready, Has("unready"));
        report.Set(EchoFlags.SeesNetworkDelay, Has("delayed"));
        AddFinding("silent", Finding.Unanswered);
        AddFinding("late", Finding.OftenLate);
        AddFinding("slow", Finding.Slow);
        Member member = new(id, IsVoter: !Has("learner"), $"node{id}")
        {
            Role = Has("witness") ? MemberRole.Witness : MemberRole.Voter,
            Vote = Has("incoming") ? MemberVote.Incoming : MemberVote.Always,
        };
        MemberEvidence evidence = new(id, report)
        {
            ReportAge = Time("age"),
            UsualRoundTrip = Time("distance"),
            UnansweredWhileRunning = Number("unanswered"),
        };
        return (member, evidence);

        bool Has(string word) => words.Contains(word);

        int Number(string name) => words.Where(word => word.StartsWith($"{name}:", StringComparison.Ordinal))
            .Sum(word => int.Parse(word.Split(':')[1], CultureInfo.InvariantCulture));

        TimeSpan Time(string name) => TimeSpan.FromMilliseconds(Number(name));

        void AddFinding(string name, Finding finding)
        {
            if (Number(name) > 0)
                report.Findings[Number(name)] = finding;
        }
    }
}
