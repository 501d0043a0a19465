using NUnit.Framework;
using Raft.Storage.Holds;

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

    public bool IsOffline { get; private set; }

    byte IHoldHost.SkipEntryKind => 7;

    long IHoldHost.Environment => 0;

    private ReplicaFiles Files => _node.Member.Replica.Files!;

    /// <summary>The report of a member that promises not to apply the entry.</summary>
    private HoldReport Consent => default(HoldReport) with { Term = _node.Member.State.Term, Round = FirstRound };

    [SetUp]
    public void Hold()
    {
        _node.Lead();
        EntryHolds.RequestSkip(Files, _index = _node.Applied + 1, isForced: false);
        StartHolds();
        _node.Member.Step(server => server.Propose(TestCounters.Add(1, 1), out _));
        _node.Commit();
    }

    [TearDown]
    public void AssertRunning() => Assert.That(_node.Member.Replica.IsStarted, Is.True);

    public void Dispose() => ((IDisposable)_node).Dispose();

    [Test]
    public void TheSkip_NeedsEveryPromiseOfThisTermAndRound()
    {
        _node.Time.Advance(TimeSpan.FromMilliseconds(100));
        _node.Member.Replica.Tick();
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
        if (!stays)
            Receive(3, Consent with { Passed = start, Reached = outcome == SkipOutcome.Applied ? start : 0 });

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
        _node.Member.Step(server => server.Propose(TestCounters.Add(1, 1), out _));
        _node.Commit();
        Receive(2, early);
        Assert.That(new HoldFile(Files).Promise.Index, Is.Zero);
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

    [Test]
    public void AnOfflineReplay_SkipsWhatIsRequestedOrLogged()
    {
        EntryPart logged = new(_index + 5, 0);
        _node.Member.Step(server => server.Propose(HoldCodec.SkipEntry(7, logged), out _));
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

    bool IHoldHost.IsSupportedBy(int member) => member != _oldMember;

    void IHoldHost.OnLookAhead(in LogEntry entry)
    {
    }

    void IHoldHost.OnChanged()
    {
    }

    void IHoldHost.OnRunningCommandSkipped(EntryPart skipped) => throw new NotSupportedException();

    private void StartHolds()
    {
        _node.Member.Replica.Driver.Holds = _holds =
            new(_node.Member.Replica, this, _node, new() { ProposalHeader = new([0xFF]) });
        _holds.Open();
        _node.Member.Step(_holds.Start);
    }

    private void Receive(int from, HoldReport report) => _node.Receive(from, queue => HoldCodec.Write(queue, report));

    private void Poll(long round, long promise, long decidedThrough = 0) =>
        _node.Member.Step(server => _holds.OnPoll(server, new(server.Term, round, decidedThrough, promise, 0)));
}
