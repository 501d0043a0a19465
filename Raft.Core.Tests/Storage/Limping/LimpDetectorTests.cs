using NUnit.Framework;
using Raft.Storage.Limping;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Limping;

/// <summary>Rare inputs to the search for slow members.</summary>
internal sealed class LimpDetectorTests
{
    [TestCase(2, 1)]
    [TestCase(9, 0)]
    [LongInGate]
    public void AnEcho_IsAnsweredOnlyOverALink(int from, int replies)
    {
        using LoneMember member = new();
        member.Lead();
        Echo echo = new(TimeSpan.Zero, IsPadded: false);
        member.Receive(from, queue => EchoCodec.Write(queue, PeerFrame.Echo, echo, new EchoReport()));
        Assert.That(member.Replica.IsStarted);
        Assert.That(member.Sent.Count(frame => PeerCodec.Kind(frame) == PeerFrame.EchoReply), Is.EqualTo(replies));
    }

    [Test]
    public void ARequestThatNeverEnds_DoesNotFillTheHeapWithSamples()
    {
        RequestWaits waits = new();
        long before = GC.GetAllocatedBytesForCurrentThread();
        for (int second = 0; second <= 50_000; second++)
            waits.Sample(completed: default, newest: new QueuePositions(1, 0, 0), TimeSpan.FromSeconds(second));

        Assert.That(GC.GetAllocatedBytesForCurrentThread() - before, Is.LessThan(500_000));
        Assert.That(waits.Current.TotalSeconds, Is.EqualTo(50_000));
    }
}
