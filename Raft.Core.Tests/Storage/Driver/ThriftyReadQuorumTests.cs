using NUnit.Framework;
using Raft.Storage.Driver;

namespace Raft.Core.Tests.Storage.Driver;

/// <summary>Round 1 went to nodes 2 and 3, and the answer of node 2 has confirmed reads.</summary>
public sealed class ThriftyReadQuorumTests
{
    private static readonly TimeSpan Soon = TimeSpan.FromMicroseconds(100);

    private ManualTime _time = null!;
    private ThriftyReadQuorum _spare = null!;
    private List<(int To, long Round)> _released = null!;

    [SetUp]
    public void Confirm()
    {
        (_time, _released) = (new ManualTime(), []);
        _spare = new ThriftyReadQuorum(_time, () =>
        {
            while (_spare.TryRelease(out int to, out AppendRequest message))
                _released.Add((to, message.Round));
        });
        Assert.That(Ask(1), Is.EqualTo("2 3"));
        _spare.OnReply(2, 1);
        _spare.OnRoundConfirmed(Voters(3), leader: 1);
    }

    [Test]
    public void ASpareVoter_GetsOnlyTheLatestRoundAfterADelay()
    {
        Assert.That((Ask(2), Ask(3)), Is.EqualTo(("2", "2")));
        _time.Advance(ThriftyReadQuorum.ReleaseDelay);
        Assert.That(_released, Is.EqualTo([(3, 3L)]));
    }

    [Test]
    public void ASpareVoter_ReplacesAStalledOne()
    {
        Ask(2);
        _time.Advance(ThriftyReadQuorum.ReleaseDelay);
        _spare.OnReply(3, 2);
        _spare.OnRoundConfirmed(Voters(3), leader: 1);
        Assert.That((Ask(3), Ask(4)), Is.EqualTo(("2 3", "3")));
        _time.Advance(ThriftyReadQuorum.ReleaseDelay);
        Assert.That(_released, Is.EqualTo([(3, 2L), (2, 4L)]));
    }

    [Test]
    public void Nobody_IsSpare_IfTheLastRoundHasNoMajority()
    {
        _spare.OnRoundConfirmed(Voters(5), leader: 1);
        Assert.That(Ask(2), Is.EqualTo("2 3"));
    }

    [Test]
    public void Nobody_IsSpare_AfterTheMembersHaveChanged()
    {
        _spare.OnMembersChanged(Voters(5));
        Assert.That(Ask(2), Is.EqualTo("2 3"));
    }

    [Test]
    public void TheReplyOfALearner_MakesNoVoterSpare()
    {
        _spare.OnRoundConfirmed(Voters(4).With(new Member(2, IsVoter: false, "2")), leader: 1);
        Assert.That(Ask(2), Is.EqualTo("2 3"));
    }

    [Test]
    public void NewInformation_IsSentImmediately_AndReplacesADeferredMessage([Values] bool hasEntries)
    {
        Ask(2);
        Assert.That(_spare.TryDelay(3, hasEntries
            ? Heartbeat(2) with { Entries = new LogEntry[1] } : Heartbeat(2) with { Committed = 5 }), Is.False);
        _time.Advance(2 * ThriftyReadQuorum.ReleaseDelay);
        Assert.That(_released, Is.Empty);
    }

    [Test]
    public void AStoppedClock_DefersNothing() => Assert.That(_spare.TryDelay(3, Heartbeat(2)), Is.False);

    [Test]
    public void Nothing_IsSentOnceTheTermIsOver()
    {
        Ask(2);
        _spare.Reset();
        _time.Advance(2 * ThriftyReadQuorum.ReleaseDelay);
        Assert.That(_released, Is.Empty);
    }

    private static ClusterConfiguration Voters(int count) => Enumerable.Range(1, count)
        .Aggregate(ClusterConfiguration.Empty, (members, id) => members.With(new Member(id, IsVoter: true, $"{id}")));

    private static AppendRequest Heartbeat(long round) => new(1, 1, new EntryId(1, 5), 4, round, default);

    /// <summary>Returns the nodes that are sent the round immediately.</summary>
    private string Ask(long round)
    {
        _time.Advance(Soon);
        return string.Join(' ', Enumerable.Range(2, 2).Where(node => !_spare.TryDelay(node, Heartbeat(round))));
    }
}
