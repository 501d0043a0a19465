using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Links;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>When a leader appends an application version, and the forms in which versions travel.</summary>
public sealed class VersionCoordinatorTests
{
    [TestCase(3, 3, 3, ExpectedResult = 3)]
    [TestCase(3, 2, 4, ExpectedResult = 2)]
    [TestCase(2, 3, 3, ExpectedResult = 2)]
    [TestCase(0, 3, 3, ExpectedResult = 0)]
    [TestCase(3, 3, 0, ExpectedResult = 0)]
    [TestCase(3, 3, null, ExpectedResult = 0)]
    public int TheLowestOffer_IsNext(int own, int? second, int? third)
    {
        LoneMember lone = new();
        lone.Lead();
        VersionCoordinator versions = Coordinator(lone, own, id => id == 2 ? second : third);
        return lone.Replica.Read(server => versions.ChooseOrPostpone(server), -1);
    }

    [Test]
    public void AVersion_IsAppendedOnce_AndBindsJoiningNodesAtOnce()
    {
        LoneMember lone = new();
        lone.Lead();
        VersionCoordinator versions = Coordinator(lone, 2, _ => 2);
        lone.Replica.Step(server => versions.OnProposed(server, 2));
        Assert.That(lone.Replica.Read(server => versions.ChooseOrPostpone(server), -1), Is.Zero);
        Assert.That(lone.Replica.Read(versions.RequiredToJoin, -1), Is.EqualTo(2));
    }

    [Test]
    public void AMemberThatIsConnectedButSilent_HoldsTheVersionBack()
    {
        LoneMember lone = new();
        lone.Lead();
        for (int step = 0; step < 6; step++)
        {
            lone.Replica.Step(server => server.Periodic(server.Options.ElectionTimeout / 4));
            lone.Commit(); // node 2 answers
        }

        VersionCoordinator versions = Coordinator(lone, 2, _ => 2);
        Assert.That(lone.Replica.State.Role, Is.EqualTo(RaftRole.Leader));
        Assert.That(lone.Replica.Read(server => versions.ChooseOrPostpone(server), -1), Is.Zero);
    }

    [TestCase(2, 2, 2, ExpectedResult = 2)]
    [TestCase(0, 2, 2, ExpectedResult = 0)]
    [TestCase(2, 0, 2, ExpectedResult = 0)]
    [TestCase(2, 2, 1, ExpectedResult = 0)]
    public int AnOffer_CountsOnceItsBuildHasReplayedTheLog(int own, int second, int third)
    {
        LoneMember lone = new();
        lone.Lead();
        VersionCoordinator versions = Coordinator(lone, 2, _ => 2);
        lone.Replica.Step(_ =>
        {
            versions.Reports.Own = new VersionReport(own, 0, 0);
            versions.Reports.Receive(2, new VersionReport(second, 0, 0));
            versions.Reports.Receive(3, new VersionReport(third, 0, 0));
        });
        Assert.That(
            lone.Replica.Read(
                server => versions.ChooseOrPostpone(server, isNewCluster: true), -1),
            Is.EqualTo(2));
        return lone.Replica.Read(server => versions.ChooseOrPostpone(server), -1);
    }

    [Test]
    public void Calls_AreHeldOnlyWhileAllMembersOfferTheVersion([Values(null, 0, 2)] int? third)
    {
        LoneMember lone = new();
        lone.Lead();
        VersionCoordinator versions = Coordinator(lone, 2, id => id == 2 ? 2 : third);
        versions.Reports.Own = default;
        lone.Replica.Step(server => versions.ChooseOrPostpone(server));
        Assert.That(versions.DefersCalls, Is.EqualTo(third == 2));
    }

    [Test]
    public void AReport_IsSentOnceToEachMember_AndNotByAProgramWithoutVersions([Values(0, 3)] int offer)
    {
        LoneMember lone = new();
        lone.Lead();
        VersionReports reports = new(lone.Options with { ApplicationVersion = offer }, lone);
        reports.Own = new VersionReport(3, 1, 2);
        lone.Sent.Clear();
        lone.Replica.Step(reports.Send);
        lone.Replica.Step(reports.Send);

        Assert.That(lone.Sent.Where(frame => PeerCodec.Kind(frame) == PeerFrame.VersionReport).Select(Read),
            Is.EqualTo(Enumerable.Repeat(reports.Own, offer == 0 ? 0 : 2)));

        static VersionReport Read(byte[] frame)
        {
            ByteReader reader = PeerCodec.Open(frame);
            return NodeCodec.ReadVersionReport(ref reader);
        }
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
        MembershipFrame join = new(MembershipChange.Join, "new:1", NodeCodec.NewestProtocol, "größe", role, offer);
        LoneDriver.Wire wire = new();
        NodeCodec.Write(wire, join);
        ByteReader reader = PeerCodec.Open(wire.Frames[0]);
        Assert.That(NodeCodec.ReadMembershipRequest(ref reader, PeerCodec.Kind(wire.Frames[0])), Is.EqualTo(join));
    }

    [Test]
    public void AVersionOfAnEarlierTerm_IsAppendedAgain_BecauseItMayHaveBeenOverwritten()
    {
        LoneMember lone = new();
        lone.Lead();
        VersionCoordinator versions = Coordinator(lone, 2, _ => 2);
        lone.Replica.Step(server => versions.OnProposed(server, 2));
        lone.Replica.Step(server => server.Receive(2, new AppendReply(server.Term + 1, false, 0, default, 0, 2)));
        lone.WinElection();

        Assert.That(lone.Replica.Read(server => versions.ChooseOrPostpone(server), -1), Is.EqualTo(2));
    }

    [Test]
    public void AMembersReport_IsKept_AndGetsNoReply()
    {
        LoneMember lone = new();
        lone.Lead();
        VersionReports reports = new(lone.Options with { ApplicationVersion = 1 }, lone);
        lone.Replica.Step(reports.Send);
        lone.Sent.Clear();
        for (int oldest = 0; oldest <= 1; oldest++)
        {
            lone.Replica.Step(_ => reports.Receive(2, new VersionReport(1, oldest, 0)));
            lone.Replica.Step(reports.Send);

            Assert.That((lone.Sent.Count, reports.Of(2).Oldest), Is.EqualTo((0, oldest)));
        }
    }

    [Test]
    public void ARetirement_IsNotWithdrawnByAnEarlierRequest_AndNeedsNoSnapshotBeforeItsVersion()
    {
        LoneMember lone = new();
        lone.Lead();
        VersionReports reports = new(lone.Options, lone);
        VersionRetirement retirement = new(lone.Replica, new(lone.Options, _ => { }, NullLogger.Instance), reports);
        lone.Replica.Step(_ => retirement.Request(3));
        lone.Replica.Step(_ => retirement.Request(2));

        Assert.That((reports.Own.RetiresBefore, retirement.NeedsSnapshot), Is.EqualTo((3, false)));
    }

    [Test]
    [LongInGate]
    public void EachAwaitedMember_IsLoggedOnce_AndNamedAsTheObstacle([Values] bool awaitsReplay)
    {
        LoneMember lone = new();
        lone.Lead();
        using LogLines log = new();
        RaftNodeOptions options = lone.Options with { ApplicationVersion = 2, OldestApplicationVersion = 2 };
        VersionReports reports = new(options, lone) { Own = new VersionReport(2, 0, 0) };
        VersionState state = new(options, _ => { }, NullLogger.Instance);
        VersionCoordinator versions =
            new(options, state, id => awaitsReplay ? 2 : reports.Of(id).ReadyVersion, reports, log);
        Assert.That(versions.Obstacle, Is.Null);

        for (int member = 2; member <= 3; member++)
        {
            lone.Replica.Step(server => versions.ChooseOrPostpone(server));
            lone.Replica.Step(server => versions.ChooseOrPostpone(server));
            Assert.That(log.Lines, Has.One.Contains($"node {member}"));
            Assert.That(versions.Obstacle, Does.Contain($"node {member}"));
            lone.Replica.Step(_ => reports.Receive(member, reports.Own));
        }
    }

    private static VersionCoordinator Coordinator(LoneMember lone, int own, Func<int, int?> offerOf)
    {
        RaftNodeOptions options = lone.Options with { ApplicationVersion = own };
        VersionReports reports = new(options, lone) { Own = new VersionReport(own, 0, 0) };
        lone.Replica.Step(_ =>
        {
            for (int member = 2; member <= 3; member++)
                reports.Receive(member, new VersionReport(offerOf(member) ?? 0, 0, 0));
        });
        VersionState state = new(options, _ => { }, NullLogger.Instance);
        return new(options, state, offerOf, reports, NullLogger.Instance);
    }
}
