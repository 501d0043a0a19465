using NUnit.Framework;

namespace Raft.Core.Tests.Core;

public sealed class LinkPaceTests
{
    private static readonly TimeSpan ElectionTimeout = TimeSpan.FromMilliseconds(1000);

    private long _round;

    [Test]
    public void LongerWayIsNoSlowerLink()
    {
        LinkPace pace = new();
        Answer(pace, _ => 1, times: 10);
        long before = pace.Bytes;
        Answer(pace, _ => 300, times: 60);
        Assert.That(pace.Bytes, Is.GreaterThanOrEqualTo(before));
    }

    [TestCase(1_000)]
    [TestCase(10_000)]
    public void AmountSettlesAtWhatTheLinkCarriesInAPartOfAnElectionTimeout(int bytesAMillisecond)
    {
        LinkPace pace = new();
        Answer(pace, bytes => 1 + (bytes / bytesAMillisecond), times: 100);
        double carried = bytesAMillisecond * ElectionTimeout.TotalMilliseconds;
        Assert.That(pace.Bytes, Is.InRange(carried / 16, carried / 2));
    }

    [Test]
    public void LostMessageTellsNothing()
    {
        LinkPace pace = new();
        Answer(pace, _ => 1, times: 3);
        long before = pace.Bytes;
        pace.Sent(++_round, TimeSpan.Zero);
        pace.Forget();
        pace.Answered(_round, ElectionTimeout, ElectionTimeout);
        Assert.That(pace.Bytes, Is.EqualTo(before));
    }

    /// <summary>A follower answers once more when its disk has synced; that names the round before.</summary>
    [Test]
    public void AnswerToAnEarlierRoundIsNoSignOfASlowLink()
    {
        LinkPace pace = new();
        Answer(pace, _ => 1, times: 3);
        long before = pace.Bytes;
        pace.Sent(++_round, TimeSpan.Zero);
        pace.Answered(_round - 1, ElectionTimeout, ElectionTimeout);
        Assert.That((pace.Bytes, pace.IsIdle), Is.EqualTo((before, false)));
        pace.Answered(_round, ElectionTimeout, ElectionTimeout);
        Assert.That(pace.Bytes, Is.LessThan(before));
    }

    private void Answer(LinkPace pace, Func<long, long> milliseconds, int times)
    {
        for (int i = 0; i < times; i++)
        {
            pace.Sent(++_round, TimeSpan.Zero);
            pace.Answered(_round, TimeSpan.FromMilliseconds(milliseconds(pace.Bytes)), ElectionTimeout);
        }
    }
}
