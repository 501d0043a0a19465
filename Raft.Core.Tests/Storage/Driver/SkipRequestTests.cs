using NUnit.Framework;
using Raft.Storage.Holds;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Driver;

/// <summary>A leader holds a committed entry, because an operator has asked to skip it before the start.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class SkipRequestTests : IHoldHost, IDisposable
{
    private const int FirstRound = 2;

    private readonly LoneMember _node = new();
    private EntryHolds _holds = null!;
    private long _index;
    private int _oldMember;
    private EntryPart? _undone;

    public bool IsOffline { get; private set; }

    byte IHoldHost.SkipEntryKind => 7;

    long IHoldHost.Environment => 0;

    private ReplicaFiles Files => _node.Replica.Files!;

    private ApplyGate Gate => _node.Replica.Loop.Gate;

    /// <summary>The report of a member that promises not to apply the entry.</summary>
    private HoldReport Consent => default(HoldReport) with { Term = _node.Replica.State.Term, Round = FirstRound };

    [SetUp]
    public void Hold()
    {
        _node.Lead();
        EntryHolds.RequestSkip(Files, _index = _node.Applied + 1, isForced: false);
        StartHolds();
        _node.Replica.Step(server => server.Propose(TestCounters.Add(1, 1), out _));
        _node.Commit();
    }

    [TearDown]
    public void AssertRunning() => Assert.That(_node.Replica.IsStarted, Is.True);

    public void Dispose() => _node.Dispose();

    [Test]
    public void TheSkip_NeedsEveryPromiseOfThisTermAndRound()
    {
        _node.Time.Advance(TimeSpan.FromMilliseconds(100));
        _node.Replica.Tick();
        long last = Files.Log!.Last.Index;
        Receive(2, Consent);
        Receive(3, Consent with { Term = Consent.Term - 1 });
        Receive(3, Consent with { Round = FirstRound - 1 });
        Assert.That(Files.Log.Last.Index, Is.EqualTo(last));

        Receive(3, Consent);
        _node.Commit();
        Poll(9, promise: 0, decidedThrough: last + 1);
        Assert.That((_holds.Skipped.Single().Index, _holds.Held is null), Is.EqualTo((_index, true)));
        Assert.That(new[] { _index - 1, _index, last + 1 }.Where(_holds.IsBeforeItsSkip), Is.EqualTo([_index]));
        Assert.That(EntryHolds.SkipOf(Files.Log.Slice(last + 1, 1, 1).Span[0], kind: 8), Is.Null);
    }

    [TestCase(SkipOutcome.Applied, false)]
    [TestCase(SkipOutcome.AppliedBeforeRestart, false)]
    [TestCase(SkipOutcome.MemberTooOld, true)]
    [TestCase(SkipOutcome.MemberUnreachable, true)]
    public async Task ARefusedRequest_StaysOnlyIfItCanSucceedLater(SkipOutcome outcome, bool stays)
    {
        long start = EntryPart.PositionOf(_index, 0);
        _oldMember = outcome == SkipOutcome.MemberTooOld ? 3 : 0;
        Task<(SkipOutcome, int)> call = _holds.SkipAsync(_index, isForced: false);
        _node.Receive(2, queue => HoldCodec.Write(queue, new SkipAnswer(RequestId: -1, SkipOutcome.Skipped, 0)));
        long applied = outcome == SkipOutcome.Applied ? start : 0;
        if (!stays)
            Receive(3, Consent with { EverAppliedPosition = start, AppliedPosition = applied });

        _node.Time.Advance(3 * _node.Options.Raft.ElectionTimeout);
        Receive(2, Consent);
        Assert.That(await call.WaitAsync(TimeSpan.FromMinutes(1)), Is.EqualTo((outcome, 3)));
        _node.RunApplyLoop();
        Assert.That((new HoldFile(Files).Requested is not null, _node.Applied < _index), Is.EqualTo((stays, stays)));
    }

    [Test]
    public void ARefusedRequest_IsNotTriedAgainWhenItsFrameIsRepeated()
    {
        HoldReport early = Consent with { Request = new SkipRequest(1, _index + 1, IsForced: true) };
        Receive(2, early);
        _node.Replica.Step(server => server.Propose(TestCounters.Add(1, 1), out _));
        _node.Commit();
        Receive(2, early);
        Assert.That(new HoldFile(Files).Promise.Index, Is.Zero);
    }

    [Test]
    public void ALeaderInItsSecondTerm_PollsOnlyAfterACommitOfThatTerm()
    {
        Assert.That(PollsAfterARequest(), Is.Positive);
        Depose();
        _node.CollectVotes();
        Assert.That(PollsAfterARequest(), Is.Zero);

        _node.Commit();
        Assert.That(PollsAfterARequest(), Is.Positive);

        int PollsAfterARequest()
        {
            _node.Sent.Clear();
            _ = _holds.SkipAsync(_index, isForced: false);
            return CountSent(PeerFrame.HoldPoll);
        }
    }

    [Test]
    public void APromise_ForbidsARetryUntilALaterPoll_AlsoAfterARestart()
    {
        Poll(5, promise: _index);
        StartHolds();
        Poll(4, promise: 0);
        Assert.That(_holds.Retry(), Is.False);
        Poll(6, promise: 0);
        Assert.That((_holds.Retry(), _holds.Retry(), _holds.Reload()), Is.EqualTo((true, false, false)));
    }

    [TestCase(0, 0, ExpectedResult = false)]
    [TestCase(-1, 0, ExpectedResult = true)]
    [TestCase(0, 1, ExpectedResult = true)]
    public bool APromise_OutlastsAPollOfAnotherTerm_OrOneThatMayFollowAnUnseenSkip(int terms, int unseen)
    {
        Poll(5, promise: _index);
        _node.Replica.Step(server => _holds.OnPoll(server, new(server.Term + terms, 6, _index + unseen, 0, 0)));
        return new HoldFile(Files).Promise.Index == _index;
    }

    [Test]
    public void APollOfATermThatTheMemberHasNotReached_GetsNoPromise()
    {
        _node.Replica.Step(server => _holds.OnPoll(server, new(server.Term + 1, 5, 0, _index, 0)));
        Assert.That(new HoldFile(Files).Promise.Index, Is.Zero);
    }

    /// <summary>A closed gate throws where an open one would wait for the decision.</summary>
    [Test]
    public void APromise_KeepsARunningCommandFromBeingConfirmed([Values] bool isRestarted)
    {
        Poll(5, promise: _index);
        if (isRestarted)
        {
            Gate.BlockAt(0);
            StartHolds();
        }

        Gate.Close();
        Assert.Throws<OperationCanceledException>(() => Gate.Confirm(_index, 0));
    }

    [Test]
    public void APromise_HoldsBackAnEntry_AtAMemberThatIsNotHeld()
    {
        _holds.Retry();
        Poll(5, promise: _index + 1);
        _node.Replica.Step(server => server.Propose(TestCounters.Add(1, 1), out _));
        _node.Commit();
        Assert.That(_node.Replica.Read(static server => server.HeldAt, 0), Is.EqualTo(_index + 1));

        Poll(6, promise: 0);
        _node.RunApplyLoop();
        Assert.That(_node.Applied, Is.EqualTo(_index + 1));
    }

    [Test]
    public void ASkip_IsAcknowledgedOnlyWhenItIsCommitted_AndInTheFile()
    {
        Task<(SkipOutcome, int)> call = _holds.SkipAsync(_index, isForced: false);
        Receive(2, Consent);
        Receive(3, Consent);
        Assert.That((Files.Log!.Last.Index, call.IsCompleted), Is.EqualTo((_index + 1, false)));
        Assert.That(new HoldFile(Files).Promise.Index, Is.EqualTo(_index));

        Run(2000);
        Assert.That(call.IsCompleted, Is.True);
        LoggedSkip skip = new HoldFile(Files).Skips.Single();
        Assert.That((skip.Part.Index, skip.LoggedAt), Is.EqualTo((_index, _index + 1)));
    }

    /// <summary>Unlike the requester, such a member has no other reason to write its file.</summary>
    [Test]
    public void AMemberThatRequestedNothing_RecordsASkipToo()
    {
        _holds.Retry();
        _node.Replica.Step(server => server.Propose(HoldCodec.SkipEntry(7, new(_index, 0)), out _));
        _node.Commit();
        Assert.That(new HoldFile(Files).Skips.Select(skip => skip.Part.Index), Is.EqualTo([_index]));
    }

    [Test]
    public void ARecordedSkip_BindsTheNextStart_BeforeTheLogShowsIt()
    {
        HoldFile file = new(Files);
        file.Skips.Add(new LoggedSkip(new(_index + 1, 0), LoggedAt: _index + 9));
        file.Save();
        StartHolds();
        Assert.That((Gate.IsSkipped(_index + 1), _holds.IsBeforeItsSkip(_index + 8)), Is.EqualTo((true, true)));
    }

    [Test]
    public void Force_DoesNotSkipWhatAMembersStateIncludes()
    {
        Task<(SkipOutcome Outcome, int Member)> call = _holds.SkipAsync(_index, isForced: true);
        Receive(2, Consent);
        Receive(3, Consent with { AppliedPosition = EntryPart.PositionOf(_index, 0) });
        Assert.That((Files.Log!.Last.Index, call.IsCompleted), Is.EqualTo((_index, true)));
    }

    [Test]
    public void Force_WaitsForASlowMember_UntilTheDeadline()
    {
        _ = _holds.SkipAsync(_index, isForced: true);
        Receive(2, Consent);
        Assert.That(Files.Log!.Last.Index, Is.EqualTo(_index));

        _node.Time.Advance(3 * _node.Options.Raft.ElectionTimeout);
        Receive(2, Consent);
        Assert.That(Files.Log.Last.Index, Is.EqualTo(_index + 1));
    }

    [TestCase(-1, ExpectedResult = false)]
    [TestCase(0, ExpectedResult = true)]
    public bool AHeldMember_ReloadsOnlyFromALeaderThatHasAppliedTheEntry(int distance)
    {
        _node.Replica.Step(server => _holds.OnPoll(server, new(server.Term, 5, 0, 0, _index + distance)));
        return _holds.Reload();
    }

    [Test]
    public void AnOfflineReplay_SkipsWhatIsRequestedOrLogged()
    {
        EntryPart logged = new(_index + 5, 0);
        _node.Replica.Step(server => server.Propose(HoldCodec.SkipEntry(7, logged), out _));
        IsOffline = true;
        StartHolds();
        Assert.That((_holds.IsSkipped(new(_index, 0)), _holds.IsSkipped(logged)), Is.EqualTo((true, true)));
        Assert.That(new HoldFile(Files).Skips, Is.Empty);
    }

    [Test]
    public void ACommandThatWasApplied_IsRequestedOnlyByForce()
    {
        using TemporaryDirectory directory = new();
        using ReplicaFiles files = new(directory["node"], "log", "snapshot");
        ApplyMark mark = ApplyMark.Open(files, lastIndex: 2);
        mark.Begin(EntryPart.PositionOf(2, 0));
        mark.End(isApplied: true);
        mark.Begin(EntryPart.PositionOf(2, 1));
        mark.Close();
        Assert.That(EntryHolds.RequestSkip(files, 1, isForced: false), Is.Null);
        Assert.That(EntryHolds.RequestSkip(files, 1, isForced: true)?.Ordinal, Is.EqualTo(EntryPart.Whole));
        Assert.That(EntryHolds.RequestSkip(files, 2, isForced: false)?.Ordinal, Is.EqualTo(1));
    }

    [Test]
    public void ARequestForAnAppliedEntry_IsWithdrawnAtTheStart()
    {
        EntryHolds.RequestSkip(Files, _node.Applied, isForced: true);
        StartHolds();
        Assert.That((_holds.Held, new HoldFile(Files).Requested), Is.EqualTo(((EntryPart?)null, (EntryPart?)null)));
    }

    [Test]
    public void ARequestThatWasRefusedForNow_IsRepeatedAfterAPause()
    {
        long[] promises = [.. ((int[])[1000, 4000, 6000]).Select(PromiseAfter)];
        Assert.That(promises, Is.EqualTo([_index, 0, _index]));

        long PromiseAfter(int milliseconds)
        {
            Run(milliseconds);
            return new HoldFile(Files).Promise.Index;
        }
    }

    [Test]
    public async Task WithoutALeader_ACallTimesOut_AndTheRequestStays()
    {
        _node.Receive(2, queue => HoldCodec.Write(queue, new SkipAnswer(0, SkipOutcome.Applied, 2)));
        Depose();
        Task<(SkipOutcome, int)> call = _holds.SkipAsync(_index, isForced: false);
        Run(9000);
        Assert.That(call.IsCompleted, Is.False);
        Run(1400);
        Assert.That((call.IsCompleted, new HoldFile(Files).Requested?.Index), Is.EqualTo((true, _index)));
        Assert.That(await call, Is.EqualTo((SkipOutcome.Unknown, 0)));
    }

    [Test]
    public void AFollower_DecidesNoRequest_AndSendsNoneToALeaderOfAnEarlierRelease([Values] bool isOld)
    {
        _oldMember = isOld ? 2 : 0;
        EntryId last = Files.Log!.Last, next = new(last.Term + 1, last.Index + 1);
        LogEntry[] entries = [new(next, EntryType.Application, 0, TestCounters.Add(1, 1))];
        _node.Replica.Step(server => server.Receive(2, new AppendRequest(next.Term, 2, last, next.Index, 0, entries)));
        _node.Commit();
        Receive(3, Consent with { Request = new SkipRequest(1, _index, IsForced: true) });
        Assert.That(_holds.SkipAsync(_index, isForced: false).IsCompleted, Is.EqualTo(isOld));
        Assert.That((CountSent(PeerFrame.HoldPoll), CountSent(PeerFrame.HoldReport)), Is.EqualTo((0, isOld ? 0 : 1)));
    }

    [Test]
    public void ASkipThatIsDecidedDuringATransfer_IsProposedAfterIt()
    {
        _ = _holds.SkipAsync(_index, isForced: false);
        _node.Replica.Step(static server => server.TransferLeadership(2));
        Receive(2, Consent);
        Receive(3, Consent);
        Assert.That(Files.Log!.Last.Index, Is.EqualTo(_index));
        Run(2000);
        Assert.That(_holds.Skipped.Single().Index, Is.EqualTo(_index));
    }

    [TestCase(false, 0, ExpectedResult = true)]
    [TestCase(true, 1, ExpectedResult = true)]
    [TestCase(true, 0, ExpectedResult = false)]
    [TestCase(true, -1, ExpectedResult = false)]
    public bool AHeldLeader_HandsOverOnlyToAMemberThatGetsFurther(bool isHeld, int distance)
    {
        Receive(2, Consent with { IsHeld = isHeld, CurrentPosition = EntryPart.PositionOf(_index + distance, 0) });
        return _node.Replica.Read(static server => server.Status().IsTransferring, false);
    }

    [Test]
    public void ARepeatedRequestForTheSnapshot_DoesNotRestartItsTransfer()
    {
        _holds.Retry();
        for (int reports = 0; reports < 4; reports++)
        {
            _node.RunApplyLoop();
            Receive(2, Consent with { WantsSnapshot = true, CurrentPosition = EntryPart.PositionOf(_index, 0) });
        }

        Assert.That(CountSent(PeerFrame.SnapshotRequest), Is.EqualTo(1));
    }

    [TestCase(5, true, 5, true, ExpectedResult = true)]
    [TestCase(5, true, 4, true, ExpectedResult = true)]
    [TestCase(5, true, 6, true, ExpectedResult = false)]
    [TestCase(5, false, 4, true, ExpectedResult = false)]
    [TestCase(5, true, 4, false, ExpectedResult = false)]
    public bool DeathsInTwoEntries_HoldOnlyIfBothThrew_AndTheSecondCameEarlier(
        long first, bool hasFirstThrown, long second, bool hasSecondThrown)
    {
        ApplyMark mark = MarkAfter((first, hasFirstThrown), (second, hasSecondThrown));
        Assert.That(EntryPart.IndexOf(mark.Suspect), Is.EqualTo(second));
        return mark.IsHeld;
    }

    [TestCase(0, ExpectedResult = 0)]
    [TestCase(1, ExpectedResult = EntryPart.Whole)]
    public int OfASuspectAndARequest_TheEarlierOneHolds(int distance)
    {
        Gate.Mark = MarkAfter((_index + distance, true), (_index + distance, true));
        Poll(5, promise: 0);
        Assert.That(_holds.Held!.Index, Is.EqualTo(_index));
        return _holds.Held.Ordinal;
    }

    [TestCase(false, false, ExpectedResult = false)]
    [TestCase(true, false, ExpectedResult = true)]
    [TestCase(false, true, ExpectedResult = true)]
    public bool AHoldWithoutEvidence_StaysOnlyForARequestOrAPromise(bool isRequested, bool isPromised)
    {
        if (!isRequested)
            _holds.Retry();

        long next = _index + 1;
        Gate.Mark = MarkAfter((next, false), (next, false));
        _node.Replica.Step(server => _holds.OnPoll(server, new(server.Term, 5, 0, isPromised ? next : 0, next)));
        return Gate.Mark.IsHeld;
    }

    [Test]
    public void ACommand_StaysSlowWithoutALeader_ButDoesNotBecomeSo([Values] bool wasSlow)
    {
        Gate.Mark.Begin(EntryPart.PositionOf(_index, 0));
        Run(wasSlow ? 2500 : 1500);
        Depose();
        Run(1500);
        Assert.That(_holds.Slow is not null, Is.EqualTo(wasSlow));
    }

    [Test]
    public void AfterItsRunningCommandWasSkipped_AMemberAnswersNoPoll()
    {
        Gate.Mark.Begin(EntryPart.PositionOf(_index, 0));
        _node.Replica.Step(server => server.Propose(HoldCodec.SkipEntry(7, new(_index, EntryPart.Whole)), out _));
        _node.Commit();
        Run(200);
        Poll(9, promise: _index + 1);
        Assert.That((_undone?.Index, _holds.Held is null), Is.EqualTo((_index, true)));
        Assert.That(new HoldFile(Files).Promise.Index, Is.Zero);
    }

    [Test]
    public void AnEntryOfRaftItself_IsNoSkip() => Assert.That(
        EntryHolds.SkipOf(new(new(1, 9), EntryType.Configuration, 0, HoldCodec.SkipEntry(7, new(1, 0))), 7), Is.Null);

    bool IHoldHost.IsSupportedBy(int member) => member != _oldMember;

    void IHoldHost.OnLookAhead(in LogEntry entry)
    {
    }

    void IHoldHost.OnChanged()
    {
    }

    void IHoldHost.OnRunningCommandSkipped(EntryPart skipped) => _undone = skipped;

    /// <summary>The mark that a start finds after runs that have each ended in an entry.</summary>
    private static ApplyMark MarkAfter(params (long Index, bool HasThrown)[] deaths)
    {
        using TemporaryDirectory directory = new();
        using ReplicaFiles files = new(directory["node"], "log", "snapshot");
        List<ApplyMark> runs = [];
        foreach ((long index, bool hasThrown) in deaths)
        {
            runs.Add(ApplyMark.Open(files, index));
            runs[^1].Begin(EntryPart.PositionOf(index, 0));
            if (hasThrown)
                runs[^1].NoteFailure();
        }

        ApplyMark mark = ApplyMark.Read(files);
        runs.ForEach(run => run.Close());
        return mark;
    }

    /// <summary>Lets time pass, in which node 2 acknowledges entries but answers no poll.</summary>
    private void Run(int milliseconds)
    {
        for (int passed = 0; passed < milliseconds; passed += 100)
        {
            _node.Time.Advance(TimeSpan.FromMilliseconds(100));
            _node.Replica.Tick();
            _node.Commit();
        }
    }

    private void Depose() => _node.Replica.Step(
        static server => server.Receive(2, new AppendReply(server.Term + 1, false, 0, default, 0, 2)));

    private int CountSent(PeerFrame kind) => _node.Sent.Count(frame => PeerCodec.Kind(frame) == kind);

    private void StartHolds()
    {
        _node.Replica.Driver.Holds = _holds =
            new(_node.Replica, this, _node, new() { ProposalHeader = new([0xFF]) });
        _holds.Open();
        _node.Replica.Step(_holds.Start);
    }

    private void Receive(int from, HoldReport report) => _node.Receive(from, queue => HoldCodec.Write(queue, report));

    private void Poll(long round, long promise, long decidedThrough = 0) =>
        _node.Replica.Step(server => _holds.OnPoll(server, new(server.Term, round, decidedThrough, promise, 0)));
}
