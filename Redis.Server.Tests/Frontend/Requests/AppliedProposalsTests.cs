using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Tests.Frontend.Requests;

[TestFixture]
internal sealed class AppliedProposalsTests
{
    private const long Node = 1L << 32;

    [Test]
    public void ANode_FindsItsLatestProposal_AlsoInASnapshot()
    {
        AppliedProposals proposals = new();
        proposals.Add((7 * Node) + 1, 12);
        proposals.Add((7 * Node) + 1, 13);
        proposals.Add((8 * Node) + 5, 900);
        proposals.Add((8 * Node) + 6, 2); // its next run
        proposals.Add((8 * Node) + 6, 0); // it led
        RdbExtras extras = new();
        new AppliedProposalsPart(proposals).Save(extras);
        proposals = new AppliedProposals();
        proposals.Add((9 * Node) + 5, 900);
        new AppliedProposalsPart(proposals).Restore(extras);
        Assert.That(proposals.Latest((7 * Node) + 1), Is.EqualTo(13));
        Assert.That(proposals.Latest((8 * Node) + 5), Is.EqualTo(900));
        Assert.That(proposals.Latest((8 * Node) + 7), Is.Zero);
        Assert.That(proposals.Latest((8 * Node) + 6), Is.EqualTo(2));
        Assert.That(proposals.Latest((9 * Node) + 5), Is.Zero, "the state is that of the snapshot");
    }
}
