using NUnit.Framework;
using Raft.Storage.Driver;

namespace Raft.Core.Tests.Storage.Driver;

public sealed class RoundTripEstimatorTests
{
    [TestCase(100, new[] { 100, 120 }, 1, TestName = "AFastLink_IsNotPipelined")]
    [TestCase(100, new[] { 2000, 5000, 3000 }, 1, TestName = "Queueing_IsNotMistakenForDistance")]
    [TestCase(2000, new[] { 9000, 4000, 20_000 }, 10, TestName = "Queueing_DoesNotDeepenAPipeline")]
    [TestCase(100, new[] { 2000, 2200 }, 10, TestName = "ALinkThatBecomesSlow_IsPipelined")]
    [TestCase(40_000, new[] { 100, 5000 }, 1, TestName = "ASlowStart_IsForgotten")]
    public void TheDepthFollowsTheSamples(int firstMicroseconds, int[] laterMicroseconds, int depth)
    {
        ManualTime time = new();
        RoundTripEstimator link = new(time);
        for (int round = 1; round < 30; round++)
        {
            int sample = round == 1 ? firstMicroseconds : laterMicroseconds[round % laterMicroseconds.Length];
            link.OnSent(1, round);
            time.Advance(TimeSpan.FromMicroseconds(sample));
            link.OnReply(1, round);
            time.Advance(TimeSpan.FromMilliseconds(100));
        }

        Assert.That(link.Depth, Is.EqualTo(depth));
    }

    [TestCase(40_000, 25_000, 30_000, 0, true, TestName = "ALinkWithJitter_IsPipelinedFromTheStart")]
    [TestCase(100, 25_000, 30_000, 21, true, TestName = "ALinkThatBecomesSlowWithJitter_IsPipelined")]
    [TestCase(100, 800, 1500, 21, true, TestName = "ALinkThatMovesToANearbyZone_IsPipelined")]
    [TestCase(100, 700, 50_000, 0, false, TestName = "LastingQueueing_IsNotMistakenForJitter")]
    public void TheDepthFollowsRandomSamples(int first, int least, int jitter, int settlingSeconds, bool isPipelined)
    {
        ManualTime time = new();
        RoundTripEstimator link = new(time);
        Random random = new(1);
        long began = time.GetTimestamp();
        for (int round = 1; round < 1500; round++)
        {
            link.OnSent(1, round);
            time.Advance(TimeSpan.FromMicroseconds(round == 1 ? first : least + random.Next(jitter)));
            link.OnReply(1, round);
            time.Advance(TimeSpan.FromMilliseconds(25));
            if (time.GetElapsedTime(began).TotalSeconds > settlingSeconds)
                Assert.That(link.Depth > 1, Is.EqualTo(isPipelined), $"round {round}");
        }
    }

    [Test]
    public void AReplyThatMayAnswerAnEarlierMessage_IsNoSample()
    {
        RoundTripEstimator link = new(new ManualTime());
        link.OnSent(2, 5);
        link.OnSent(2, 6);
        Assert.That(link.OnReply(1, 5), Is.Null, "another term");
        Assert.That(link.OnReply(2, 4), Is.Null, "an earlier round");
        Assert.That(link.OnReply(2, 5), Is.Not.Null);

        link.OnSent(2, 6);
        Assert.That(link.OnReply(2, 6), Is.Null, "the first message of the round was not timed");
    }
}
