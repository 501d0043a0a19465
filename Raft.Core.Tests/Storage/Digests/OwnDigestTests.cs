using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Digests;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Digests;

/// <summary>A member's own part in a comparison. The test decides when its digest is complete.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
[Category("Threads")]
internal sealed class OwnDigestTests : IDigestSource, IDisposable
{
    private readonly LoneMember _node = new();
    private readonly List<Action<ComputedDigest?>> _computing = [];

    bool IDigestSource.IsSupportedByAll => true;

    TimeSpan IDigestSource.Interval => TimeSpan.FromSeconds(1);

    [SetUp]
    public void Lead() => _node.Lead();

    [TearDown]
    public void AssertRunning() => Assert.That(_node.Replica.IsStarted, Is.True);

    public void Dispose() => _node.Dispose();

    [Test]
    public void WithoutASourceOfDigests_AMemberDeclines_AndIgnoresRequestsForALeader()
    {
        StateDigests digests = Request(source: null);
        _node.Receive(2, queue => DigestCodec.WriteReply(queue, _node.Applied, null, isConfirmed: true));
        _node.Receive(2, queue => DigestCodec.WriteEmpty(queue, PeerFrame.DigestWanted));
        _node.Receive(2, queue => DigestCodec.WriteEmpty(queue, PeerFrame.ReloadWanted));
        ReceiveVerdict();
        byte[] reply = _node.Sent.Single(frame => PeerCodec.Kind(frame) == PeerFrame.DigestReply);
        Assert.That(reply[PeerCodec.HeaderSize + sizeof(long)], Is.Zero, "it has no digest");
        Assert.That((digests.CompareAsync().IsCompleted, digests.IsDiverged), Is.EqualTo((true, false)));
    }

    [Test]
    public void ADivergedMember_DoesNotBeginItsRepairAgain_AndKeepsItsAlert()
    {
        StateDigests digests = Request(this);
        int changes = 0;
        digests.DivergedChanged += _ => changes++;
        Deliver(digests);
        ReceiveVerdict();
        _node.Disk.Open($"/data/{StateDigests.MarkerFileName}", DiskOpen.Create).Dispose();
        _node.Disk.Open("/data/diverged/raft.meta", DiskOpen.Create).Dispose();
        _node.Replica.Step(server => digests.Start(server, isOrigin: false));

        _computing.Single()(LoneMember.DigestAt(0));
        _node.Replica.Step(digests.Reload);
        Deliver(digests);
        _node.Time.Advance(TimeSpan.FromHours(2));
        Assert.That((changes, digests.NeedsAttention), Is.EqualTo((1, true)));
    }

    [TestCase(ComparisonOutcome.MinorityDiffers, ComparisonOutcome.Inconclusive, ExpectedResult = false)]
    [TestCase(ComparisonOutcome.NoMajority, ComparisonOutcome.Inconclusive, ExpectedResult = true)]
    [TestCase(ComparisonOutcome.NoMajority, ComparisonOutcome.Equal, ExpectedResult = false)]
    public bool WhenDigestsGiveUp_OnlyADifferenceThatNobodyRepairsStaysOpen(
        ComparisonOutcome found, ComparisonOutcome next)
    {
        StateDigests digests = Request(this);
        ReceiveVerdict(found == ComparisonOutcome.NoMajority
            ? new(found, _node.Applied, [], [2, 3]) : new(found, _node.Applied, [1, 2], [3]), majority: null);
        _node.Replica.Tick();
        Assert.That(digests.OpenDifference?.Outcome, Is.EqualTo(found));

        ReceiveVerdict(new(next, _node.Applied + 1, [], []), majority: null);
        return digests.OpenDifference is not null;
    }

    [Test]
    public void TheOnlyVoterThatIsNotDiverged_IsConfirmed_ButIsNoQuorum()
    {
        DigestRound round = new(1, _node.Replica.ConfigurationAt(_node.Applied), [1], 0);
        round.Add(1, LoneMember.DigestAt(1), isConfirmed: true);
        DigestVerdict verdict = round.Decide(new HashSet<int> { 2, 3 });
        Assert.That(verdict.Comparison.Outcome, Is.EqualTo(ComparisonOutcome.Inconclusive));
        Assert.That(verdict.Majority, Is.EqualTo(LoneMember.DigestAt(1)));
    }

    [Test]
    public void ADivergedVoter_DefersTheNextRepair_UnlessItWasRemoved([Values] bool isRemoved)
    {
        long index = _node.Applied;
        _ = AgreeWithMajority().CompareAsync();
        _node.RunApplyLoop();
        _computing[^1](LoneMember.DigestAt(index));
        _node.Receive(3, queue => DigestCodec.WriteReply(queue, index, null, isConfirmed: true));
        _node.Receive(3, queue => DigestCodec.WriteEmpty(queue, PeerFrame.ReloadWanted));
        if (isRemoved)
            _node.Replica.Step(server => server.RemoveMember(3, out _));

        _node.Receive(2, queue => DigestCodec.WriteReply(queue, index, LoneMember.DigestAt(0), isConfirmed: false));

        byte[] toNode2 = _node.Sent.First(frame => PeerCodec.Kind(frame) == PeerFrame.DigestVerdict);
        ByteReader reader = new(toNode2.AsSpan(), PeerCodec.HeaderSize);
        DigestVerdict verdict = DigestCodec.ReadVerdict(ref reader);
        ComputedDigest? binding = isRemoved ? LoneMember.DigestAt(index) : null;
        Assert.That((verdict.Comparison.Differing.Single(), verdict.Majority), Is.EqualTo((2, binding)));
    }

    [Test]
    public void UntilRaftKnowsTheStoredSnapshot_ADivergedMemberGetsNoOlderOne()
    {
        AgreeWithMajority();
        SnapshotId older = StoreSnapshot(new EntryId(1, 1));
        _node.Replica.Step(server => server.SnapshotTaken(older));
        SnapshotId newer = StoreSnapshot(_node.Replica.Loop.LastApplied);
        Assert.That(RequestSnapshot().SnapshotSize, Is.Null);

        _node.Replica.Step(server => server.SnapshotTaken(newer));
        Assert.That(RequestSnapshot().SnapshotSize, Is.EqualTo(newer.Size));
    }

    [TestCase("none", ExpectedResult = false)]
    [TestCase("agrees", ExpectedResult = true)]
    [TestCase("agreed, but is now disputed", ExpectedResult = false)]
    public bool ALeader_RepairsOthersOnlyWithAStateThatTheMajorityHas(string verdict)
    {
        Request(this);
        _computing.Single()(LoneMember.DigestAt(_node.Applied));
        if (verdict != "none")
            ReceiveVerdict();

        if (verdict == "agreed, but is now disputed")
            ReceiveVerdict(new(ComparisonOutcome.NoMajority, _node.Applied + 1, [], [1, 2, 3]), majority: null);

        SnapshotId snapshot = StoreSnapshot(_node.Replica.Loop.LastApplied);
        _node.Replica.Step(server => server.SnapshotTaken(snapshot));
        return RequestSnapshot().SnapshotSize is not null;
    }

    [TestCase("equal", ExpectedResult = StateConfirmation.FileName)]
    [TestCase("other digest", ExpectedResult = StateDigests.MarkerFileName)]
    [TestCase("other version", ExpectedResult = "")]
    [TestCase("other entry", ExpectedResult = "")]
    [TestCase("no majority", ExpectedResult = "")]
    [TestCase("no own digest", ExpectedResult = "")]
    public string AMember_IsConfirmedOnlyByTheMajoritysEqualDigest(string verdict)
    {
        _node.Disk.Delete($"/data/{StateConfirmation.FileName}");
        _node.Disk.ReportedFreeBytes = 0; // so that a diverged member copies nothing
        StateDigests digests = Request(this);
        ComputedDigest own = LoneMember.DigestAt(_node.Applied);
        _computing.Single()(verdict == "no own digest" ? null : own);
        long index = _node.Applied + (verdict == "other entry" ? 1 : 0);
        ReceiveVerdict(new(ComparisonOutcome.Equal, index, [1, 2, 3], []), verdict switch
        {
            "other digest" => own with { Value = 0 },
            "other version" => own with { Version = 1 },
            "no majority" => null,
            _ => own,
        });

        digests.JoinCopyThread(TimeSpan.FromMinutes(1));
        return string.Concat(
            _node.Disk.List("/data").Where(name => name is StateConfirmation.FileName or StateDigests.MarkerFileName));
    }

    [Test]
    public void ADivergedMember_KeepsItsMarker_UntilItsStateIsReplaced()
    {
        _node.Disk.ReportedFreeBytes = 0;
        StateDigests digests = _node.Replica.Digests;
        _node.Replica.Step(digests.Reload);
        digests.JoinCopyThread(TimeSpan.FromMinutes(1));
        _node.Disk.ReportedFreeBytes = null;
        _node.Time.Advance(TimeSpan.FromSeconds(2));
        _node.Replica.Tick();
        Assert.That((digests.IsDiverged, _node.Disk.Exists("/data/raft.diverged")), Is.EqualTo((true, true)));
    }

    [TestCase(2, ExpectedResult = true)]
    [TestCase(3, ExpectedResult = false)]
    public bool ARequestForASnapshot_CausesAComparison_UnlessItsMemberWasRemoved(int member)
    {
        _node.Replica.Step(server => server.RemoveMember(3, out _));
        _node.Commit();
        _node.RunApplyLoop();
        StateDigests digests = AgreeWithMajority();
        DigestCoordinator coordinator = new(_node.Replica, digests, this, _node);
        coordinator.OnVerdict(new DigestVerdict(digests.Latest!, null, TimeSpan.Zero));
        SnapshotId snapshot = StoreSnapshot(_node.Replica.Loop.LastApplied);
        _node.Replica.Step(server => server.SnapshotTaken(snapshot));

        _node.Replica.Step(server => coordinator.OnSnapshotRequested(server, member));
        _node.Time.Advance(TimeSpan.FromSeconds(2));
        _node.Replica.Step(coordinator.OnTick);
        return _node.Sent.Exists(frame => PeerCodec.Kind(frame) == PeerFrame.DigestRequest);
    }

    [Test]
    public void ALeaderInItsSecondTerm_BeginsTheUnfinishedComparisonAgain()
    {
        Task<StateComparison> call = _node.Replica.Digests.CompareAsync();
        _node.RunApplyLoop();

        LeadAgain();
        _node.Time.Advance(_node.Options.Raft.HeartbeatInterval);
        _node.Replica.Tick();
        _node.RunApplyLoop();
        ReplyFrom(2, _node.Applied, isConfirmed: true);
        ReplyFrom(3, _node.Applied, isConfirmed: true);

        Assert.That(call.IsCompleted);
        Assert.That((call.Result.Outcome, call.Result.Index), Is.EqualTo((ComparisonOutcome.Equal, _node.Applied)));
    }

    [Test]
    public void AVoterThatReloadedInAnEarlierTerm_CountsForTheMajorityAgain()
    {
        CompareEqualStates();
        _node.Receive(3, queue => DigestCodec.WriteEmpty(queue, PeerFrame.ReloadWanted));
        LeadAgain();

        _ = _node.Replica.Digests.CompareAsync();
        _node.RunApplyLoop();
        _node.Receive(3, queue => DigestCodec.WriteReply(queue, _node.Applied, null, isConfirmed: false));
        ReplyFrom(2, stateAt: 0, isConfirmed: false);

        Assert.That(_node.Replica.Digests.Latest?.Outcome, Is.EqualTo(ComparisonOutcome.NoMajority));
    }

    [Test]
    public void ALeaderInItsSecondTerm_SendsNoSnapshotThatSufficedInTheFirst()
    {
        CompareEqualStates();
        SnapshotId older = StoreSnapshot(_node.Replica.Loop.LastApplied);
        RequestSnapshot();
        _node.Replica.Step(server => server.SnapshotTaken(older));

        LeadAgain();
        Assert.That(RequestSnapshot().SnapshotSize, Is.Null);

        SnapshotId newer = StoreSnapshot(_node.Replica.Loop.LastApplied);
        _node.Replica.Step(server => server.SnapshotTaken(newer));
        Assert.That(RequestSnapshot().SnapshotSize, Is.EqualTo(newer.Size));
    }

    [Test]
    public void AnUnconfirmedMember_AsksTheNextLeaderAtOnce()
    {
        _node.Disk.Delete($"/data/{StateConfirmation.FileName}");
        _node.Replica.Step(server => _node.Replica.Digests.Start(server, isOrigin: false));
        Assert.That((BeginsAComparison(), BeginsAComparison()), Is.EqualTo((true, false)));

        LeadAgain();

        Assert.That(BeginsAComparison());

        bool BeginsAComparison()
        {
            _node.Sent.Clear();
            _node.Time.Advance(_node.Options.Raft.HeartbeatInterval);
            _node.Replica.Tick();
            return _node.Sent.Exists(frame => PeerCodec.Kind(frame) == PeerFrame.DigestRequest);
        }
    }

    [Test]
    public void AStop_EndsTheCopying_AndLeavesTheFolderIncomplete()
    {
        LoneMember node = new();
        node.Lead();
        node.Replica.Stop();
        DivergenceFiles files = new(node.Replica);
        Assert.That(() => files.Preserve(files.Folder), Throws.TypeOf<IOException>());
        Assert.That(files.IsIncomplete, Is.True);
    }

    void IDigestSource.Compute(Action<ComputedDigest?> done) => _computing.Add(done);

    private StateDigests Request(IDigestSource? source)
    {
        StateDigests digests = _node.Replica.Driver.Digests =
            new(_node.Replica, _node, new() { ProposalHeader = new([0xFF]), DigestSource = source });
        _node.Receive(2, queue => DigestCodec.WriteRequest(queue, _node.Replica.State.Term, _node.Applied));
        _node.RunApplyLoop();
        return digests;
    }

    private void LeadAgain()
    {
        _node.Replica.Step(
            static server => server.Receive(2, new AppendReply(server.Term + 1, false, 0, default, 0, 2)));
        _node.WinElection();
    }

    private void CompareEqualStates()
    {
        _ = _node.Replica.Digests.CompareAsync();
        _node.RunApplyLoop();
        ReplyFrom(2, _node.Applied, isConfirmed: true);
        ReplyFrom(3, _node.Applied, isConfirmed: true);
    }

    private void ReplyFrom(int member, long stateAt, bool isConfirmed) => _node.Receive(
        member, queue => DigestCodec.WriteReply(queue, _node.Applied, LoneMember.DigestAt(stateAt), isConfirmed));

    private StateDigests AgreeWithMajority()
    {
        StateDigests digests = Request(this);
        _computing.Single()(LoneMember.DigestAt(_node.Applied));
        ReceiveVerdict();
        return digests;
    }

    /// <summary>Replaces the snapshot file, but does not notify Raft. The file has one byte for each entry.</summary>
    private SnapshotId StoreSnapshot(EntryId last)
    {
        using SnapshotStream file = _node.Replica.Files!.Snapshots.Create(last);
        file.Write(new byte[last.Index]);
        return file.Commit(checksum: 1)!.Value;
    }

    private void Deliver(StateDigests digests)
    {
        _node.Replica.Step(_ => digests.OnDelivered(_node.Applied));
        _node.RunApplyLoop();
    }

    private PeerStatus RequestSnapshot()
    {
        _node.Receive(2, queue => DigestCodec.WriteEmpty(queue, PeerFrame.ReloadWanted));
        return _node.Replica.Read(server => server.Status().Peers, []).Single(peer => peer.Id == 2);
    }

    private void ReceiveVerdict() =>
        ReceiveVerdict(new(ComparisonOutcome.Equal, _node.Applied, [2, 3], []), LoneMember.DigestAt(_node.Applied));

    private void ReceiveVerdict(StateComparison comparison, ComputedDigest? majority) => _node.Receive(
        2, queue => DigestCodec.WriteVerdict(queue, new DigestVerdict(comparison, majority, TimeSpan.Zero)));
}
