using NUnit.Framework;

namespace Raft.Core.Tests.Core;

public sealed class SendWindowTests
{
    private static readonly TimeSpan ElectionTimeout = TimeSpan.FromMilliseconds(1000);

    private long _round;

    [Test]
    public void HigherLatencyDoesNotShrinkTheWindow()
    {
        SendWindow window = new();
        Reply(window, _ => 1, times: 10);
        long before = window.Bytes;
        Reply(window, _ => 300, times: 60);
        Assert.That(window.Bytes, Is.GreaterThanOrEqualTo(before));
    }

    [TestCase(1_000)]
    [TestCase(10_000)]
    public void WindowSettlesAtWhatTheLinkCarriesInAFractionOfAnElectionTimeout(int bytesAMillisecond)
    {
        SendWindow window = new();
        Reply(window, bytes => 1 + (bytes / bytesAMillisecond), times: 100);
        double carried = bytesAMillisecond * ElectionTimeout.TotalMilliseconds;
        Assert.That(window.Bytes, Is.InRange(carried / 16, carried / 2));
    }

    [Test]
    public void CancelledMeasurementLeavesTheWindowUnchanged()
    {
        SendWindow window = new();
        Reply(window, _ => 1, times: 3);
        long before = window.Bytes;
        window.StartMeasurement(++_round, TimeSpan.Zero);
        window.CancelMeasurement();
        window.OnReply(_round, ElectionTimeout, ElectionTimeout);
        Assert.That(window.Bytes, Is.EqualTo(before));
    }

    /// <summary>A follower replies again after its sync, and that reply echoes the previous round.</summary>
    [Test]
    public void ReplyToAnEarlierRoundIsNotMeasured()
    {
        SendWindow window = new();
        Reply(window, _ => 1, times: 3);
        long before = window.Bytes;
        window.StartMeasurement(++_round, TimeSpan.Zero);
        window.OnReply(_round - 1, ElectionTimeout, ElectionTimeout);
        Assert.That((window.Bytes, window.CanMeasure), Is.EqualTo((before, false)));
        window.OnReply(_round, ElectionTimeout, ElectionTimeout);
        Assert.That(window.Bytes, Is.LessThan(before));
    }

    private void Reply(SendWindow window, Func<long, long> milliseconds, int times)
    {
        for (int i = 0; i < times; i++)
        {
            window.StartMeasurement(++_round, TimeSpan.Zero);
            window.OnReply(_round, TimeSpan.FromMilliseconds(milliseconds(window.Bytes)), ElectionTimeout);
        }
    }
}
