using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Digests;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Digests;

/// <summary>While three equal states are compared, frames of another comparison arrive.</summary>
internal sealed class StrayDigestTests
{
    internal enum Stray
    {
        Digest,
        Refusal,
        Verdict,
    }

    [Test]
    public void FramesOfAnotherComparison_ChangeNothing(
        [Values] Stray stray, [Values(-1, 1)] int distance, [Values(1, 2)] int senders, [Values] bool hasOwnDigest)
    {
        LoneMember leader = new();
        leader.Lead();
        long index = leader.Applied;
        StateDigests digests = leader.Member.Replica.Digests;
        _ = digests.CompareAsync();
        if (hasOwnDigest)
            leader.RunApplyLoop();

        foreach (int member in Enumerable.Range(2, senders))
            leader.Receive(member, queue => Write(queue, stray, index + distance));

        leader.RunApplyLoop();
        foreach (int member in (int[])[2, 3])
            leader.Receive(member, queue => Write(queue, Stray.Digest, index));

        Assert.That(digests.IsDiverged, Is.False);
        Assert.That((digests.Latest?.Outcome, digests.Latest?.Index), Is.EqualTo((ComparisonOutcome.Equal, index)));
        Assert.That(digests.Latest!.Agreeing, Is.EqualTo((int[])[1, 2, 3]));
    }

    private static void Write(IFrameQueue queue, Stray kind, long index)
    {
        ComputedDigest digest = LoneMember.DigestAt(index);
        if (kind == Stray.Verdict)
        {
            StateComparison comparison = new(ComparisonOutcome.Equal, index, [2, 3], []);
            DigestCodec.WriteVerdict(queue, new DigestVerdict(comparison, digest, TimeSpan.Zero));
        }
        else
        {
            DigestCodec.WriteReply(queue, index, kind == Stray.Digest ? digest : null, isConfirmed: true);
        }
    }
}
