using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Links;

/// <summary>Node 1 of five receives its peers' wall clock readings.</summary>
internal sealed class PeerClocksTests
{
    private const long Hour = 3_600_000;

    private readonly ClusterConfiguration _members = Enumerable.Range(1, 5)
        .Aggregate(ClusterConfiguration.Empty,
            (members, id) => members.With(new Raft.Core.Member(id, true, $"n{id}", id)));

    private long _calendar;
    private long _elapsed;
    private PeerClocks _clocks = null!;

    [SetUp]
    public void SetUp()
    {
        (_calendar, _elapsed) = (100 * Hour, 5_000);
        _clocks = new PeerClocks(() => _calendar, () => _elapsed);
    }

    [Test]
    public void AFewSecondsOfSkew_AreCorrected_ButNotReported([Values(-4_900, -250, 250, 4_900)] long ahead)
    {
        for (int node = 2; node <= 5; node++)
            Hear(node, ahead);
        Assert.That((_clocks.Correction, _clocks.IsOwnClockWrong, _clocks.OffsetOf(2)), Is.EqualTo((ahead, false, 0L)));
    }

    [Test]
    public void LateReplies_CorrectNothing([Values] bool isTimed, [Values] bool isFirst)
    {
        for (int node = 2; node <= 5; node++)
        {
            if (!isFirst)
                Hear(node, 0);

            _clocks.Record(node, _calendar - 9000, isTimed ? TimeSpan.FromSeconds(9) : null, _members, self: 1);
        }

        Assert.That((_clocks.Correction, _clocks.IsOwnClockWrong), Is.EqualTo((0L, false)));
    }

    [Test]
    public void TheMajority_DecidesWhichClockIsRight()
    {
        Hear(2, -Hour);
        Hear(3, -Hour + 700);
        Assert.That(_clocks.IsOwnClockWrong, Is.False, "who has not said may agree with this node");
        Hear(4, -Hour - 700);
        Assert.That(_clocks.IsOwnClockWrong);
        Assert.That(_clocks.MajorityTime, Is.EqualTo(_calendar - Hour).Within(1000));
        Assert.That(_clocks.FindAccurateVoter([1, 2, 3]), Is.EqualTo(2));
    }

    [Test]
    public void OneWrongPeerClock_IsReported_AndChangesNothing()
    {
        Hear(2, Hour);
        Hear(3, 0);
        Assert.That((_clocks.Correction, _clocks.OffsetOf(2), _clocks.OffsetOf(3)), Is.EqualTo((0L, Hour, 0L)));
        Assert.That(_clocks.FindAccurateVoter([1, 2, 3]), Is.EqualTo(3));
    }

    [Test]
    public void AWrongWallClockAndItsCorrection_AreNoticedAtOnce()
    {
        for (int node = 2; node <= 5; node++)
            Hear(node, 100);
        long right = _calendar;
        _calendar += Hour;
        Assert.That(_clocks.MajorityTime, Is.EqualTo(right + 100));
        (_calendar, _elapsed) = (_calendar + 60_000, _elapsed + 60_000);
        Assert.That(_clocks.MajorityTime, Is.EqualTo(right + 60_100));
        _calendar -= Hour;
        Assert.That((_clocks.MajorityTime, _clocks.Correction), Is.EqualTo((right + 60_000, 0L)));
    }

    [Test]
    public void NodesTooOldToReportTheirTime_CountAsAgreeing()
    {
        for (int node = 2; node <= 5; node++)
            _clocks.Record(node, 0, TimeSpan.Zero, _members, self: 1);
        Assert.That(_clocks.Correction, Is.Zero);
    }

    private void Hear(int node, long ahead) =>
        _clocks.Record(node, _calendar + ahead, TimeSpan.Zero, _members, self: 1);
}
