using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Driver;

/// <summary>Cluster time keeps advancing whatever the wall clocks show.</summary>
[TestFixture]
internal sealed class ClusterClockTests
{
    private long _calendar;
    private long _elapsed;
    private ClusterClock _clock = null!;

    [SetUp]
    public void SetUp()
    {
        (_calendar, _elapsed) = (1_000_000, 5_000);
        _clock = new ClusterClock(() => _calendar, () => _elapsed);
    }

    [Test]
    public void ClusterTime_FollowsTheWallClock()
    {
        _clock.OnLeaderTick(900_000);
        Assert.That(_clock.Now, Is.EqualTo(1_000_000));
        Pass(10);
        Assert.That(_clock.Now, Is.EqualTo(1_000_010));
    }

    [Test]
    public void AfterALeaderWhoseClockWasAhead_TimeRunsAtHalfSpeed_UntilTheWallClockCatchesUp()
    {
        _clock.OnLeaderTick(1_003_000);
        Assert.That(_clock.Now, Is.EqualTo(1_003_000));
        Pass(1000);
        Assert.That(_clock.Now, Is.EqualTo(1_003_500));
        _clock.OnLeaderTick(1_003_500);
        Pass(5000);
        Assert.That(_clock.Now, Is.EqualTo(1_006_000));
        Pass(1000);
        Assert.That(_clock.Now, Is.EqualTo(1_007_000));
    }

    [Test]
    public void AWallClockSetBackAndCorrected_DoesNotMakeTimeJump()
    {
        _clock.OnLeaderTick(1_000_000);
        _calendar -= 3_600_000;
        _clock.OnLeaderTick(1_000_000);
        Pass(100);
        Assert.That(_clock.Now, Is.EqualTo(1_000_050));
        _calendar += 3_600_000;
        Assert.That(_clock.Now, Is.EqualTo(1_000_100));
    }

    [Test]
    public void AReelectedLeader_ResumesFromTheLastEntrysTime_NotFromItsOwnEarlierClock()
    {
        _clock.OnLeaderTick(1_010_000);
        _clock.OnFollowerTick(1_010_000, term: 1);
        Pass(4000);
        _clock.OnLeaderTick(1_010_500);
        Assert.That(_clock.Now, Is.EqualTo(1_010_500));
        Pass(1000);
        Assert.That(_clock.Now, Is.EqualTo(1_011_000));
    }

    [Test]
    public void AFollower_EstimatesTheLeadersClock_ButStampsNothingWithIt()
    {
        _clock.OnFollowerTick(1_020_000, term: 1);
        Pass(4000);
        _clock.OnFollowerTick(1_020_000, term: 1);
        Assert.That((_clock.Now, _clock.Estimate, _clock.Ahead), Is.EqualTo((1_004_000L, 1_022_000L, 18_000L)));

        _clock.OnFollowerTick(1_020_000, term: 2);
        Assert.That(_clock.Estimate, Is.EqualTo(1_020_000));
    }

    [Test]
    public void TheLead_ShrinksAtHalfSpeed_AndIsZeroWithinTheTolerance()
    {
        _clock.OnLeaderTick(1_010_000);
        Pass(10_000);
        Assert.That(_clock.Ahead, Is.EqualTo(5000));
        Pass(2);
        Assert.That(_clock.Ahead, Is.Zero);
    }

    private void Pass(long milliseconds) => (_calendar, _elapsed) = (_calendar + milliseconds, _elapsed + milliseconds);
}
