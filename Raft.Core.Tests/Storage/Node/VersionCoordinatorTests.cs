using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Links;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>When a leader appends an application version, and the forms in which versions travel.</summary>
public sealed class VersionCoordinatorTests
{
    [TestCase(3, 3, 3, 7, ExpectedResult = 3)]
    [TestCase(3, 2, 4, 7, ExpectedResult = 2)]
    [TestCase(2, 3, 3, 7, ExpectedResult = 2)]
    [TestCase(0, 3, 3, 7, ExpectedResult = 0)]
    [TestCase(3, 3, 0, 7, ExpectedResult = 0)]
    [TestCase(3, 3, null, 7, ExpectedResult = 0)]
    [TestCase(3, 3, 3, 6, ExpectedResult = 0)]
    public int TheLowestOffer_IsNext(int own, int? second, int? third, int protocol)
    {
        LoneMember lone = new();
        lone.Lead();
        VersionCoordinator versions = Coordinator(lone, own, id => id == 2 ? second : third);
        return lone.Member.Inspect(server => versions.FindNext(server, protocol), -1);
    }

    [Test]
    public void AVersion_IsAppendedOnce_AndBindsJoiningNodesAtOnce()
    {
        LoneMember lone = new();
        lone.Lead();
        VersionCoordinator versions = Coordinator(lone, 2, _ => 2);
        lone.Member.Step(server => versions.OnProposed(server, 2));
        Assert.That(lone.Member.Inspect(server => versions.FindNext(server, NodeCodec.Version), -1), Is.Zero);
        Assert.That(lone.Member.Inspect(versions.RequiredToJoin, -1), Is.EqualTo(2));
    }

    [Test]
    public void AMemberThatIsConnectedButSilent_HoldsTheVersionBack()
    {
        LoneMember lone = new();
        lone.Lead();
        for (int step = 0; step < 6; step++)
        {
            lone.Member.Step(server => server.Periodic(server.Options.ElectionTimeout / 4));
            lone.Commit(); // node 2 answers
        }

        VersionCoordinator versions = Coordinator(lone, 2, _ => 2);
        Assert.That(lone.Member.State.Role, Is.EqualTo(RaftRole.Leader));
        Assert.That(lone.Member.Inspect(server => versions.FindNext(server, NodeCodec.Version), -1), Is.Zero);
    }

    [Test]
    public void AVersionEntry_CannotBeProposedAsAPayload()
    {
        byte[] entry = TokenEntry.ForVersion(int.MaxValue);
        Assert.That(TokenEntry.VersionOf(entry), Is.EqualTo(int.MaxValue));
        Assert.That(TokenEntry.NeedsEscape(entry), Is.True);
        Assert.That(TokenEntry.VersionOf(TokenEntry.Wrap(TokenEntry.NoToken, entry)), Is.Null);
        Assert.That(TokenEntry.TryRead(entry, out Guid token, out _) && TokenEntry.IsReserved(token), Is.True);
        Assert.That(TokenEntry.VersionOf(TokenEntry.Wrap(Guid.NewGuid(), new byte[4])), Is.Null);
    }

    [Test]
    public void AJoin_CarriesItsOffer([Values] MemberRole role, [Values(0, 20270101)] int offer)
    {
        MembershipFrame join = new(MembershipChange.Join, "new:1", NodeCodec.Version, "größe", role, offer);
        LoneDriver.Wire wire = new();
        NodeCodec.Write(wire, join);
        ByteReader reader = PeerCodec.Open(wire.Frames[0]);
        Assert.That(NodeCodec.ReadMembershipRequest(ref reader, PeerCodec.Kind(wire.Frames[0])), Is.EqualTo(join));
    }

    private static VersionCoordinator Coordinator(LoneMember lone, int own, Func<int, int?> offerOf)
    {
        RaftNodeOptions options = lone.Options with { ApplicationVersion = own };
        return new(options, new VersionState(options, _ => { }, NullLogger.Instance), offerOf, NullLogger.Instance);
    }
}
