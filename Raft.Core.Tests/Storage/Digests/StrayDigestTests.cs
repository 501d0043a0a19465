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
        StateDigests digests = leader.Replica.Digests;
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

    [TestCase(0, 0, false, ExpectedResult = "digest")]
    [TestCase(0, 1, false, ExpectedResult = "refusal")]
    [TestCase(0, 0, true, ExpectedResult = "refusal")]
    [TestCase(1, 0, false, ExpectedResult = "")]
    public string OnlyTheRequestedState_IsDigested(int termsAgo, int entriesAgo, bool isInstalling)
    {
        LoneMember node = new();
        node.Lead();
        long index = node.Applied - entriesAgo;
        node.Replica.Loop.Enqueue(() => node.Replica.Loop.IsInstallingSnapshot = isInstalling);
        node.Receive(2, queue => DigestCodec.WriteRequest(queue, node.Replica.State.Term - termsAgo, index));
        node.Receive(2, queue => Write(queue, Stray.Verdict, index)); // before this node has a digest
        node.RunApplyLoop();
        Assert.That(node.Replica.Digests.IsDiverged, Is.False);
        return string.Concat(node.Sent.Where(frame => PeerCodec.Kind(frame) == PeerFrame.DigestReply)
            .Select(frame => frame[PeerCodec.HeaderSize + sizeof(long)] == 0 ? "refusal" : "digest"));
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
