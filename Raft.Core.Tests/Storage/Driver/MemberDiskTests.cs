using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Driver;

/// <summary>What node 1 concludes from the states of the members' disks. It leads at first.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class MemberDiskTests : IDisposable
{
    private readonly LoneMember _member = new(new RaftOptions { MaxUnappliedBytes = 500_000 });

    private RaftReplica<int> Replica => _member.Replica;

    private Acknowledgers Acknowledgers => Replica.Acknowledgers;

    private RaftLog Log => Replica.Files!.Log!;

    [SetUp]
    public void Lead()
    {
        _member.Lead();
        Acknowledge(3);
    }

    public void Dispose() => _member.Dispose();

    [TestCase(1, true)]
    [TestCase(60, false)]
    [LongInGate]
    public void ReportsWithoutProgress_ShowAStall_UnlessTheyAreFarApart(int seconds, bool isStalled)
    {
        for (int i = 0; i < 6; i++)
        {
            Replica.Step(server => Acknowledgers.OnSynced(server, 3, synced: 0));
            _member.Time.Advance(TimeSpan.FromSeconds(seconds));
        }

        Assert.That(StateOf(3), Is.EqualTo(isStalled ? DiskState.Stalled : DiskState.Healthy));
    }

    [Test]
    public void AHeldVoter_IsTheLastSuccessor_UntilItsReportsEnd([Values(2, 3)] int held)
    {
        int other = 5 - held;
        TimeSpan timeout = Step(static server => server.Options.ElectionTimeout);
        Replica.Step(server => Acknowledgers.OnVerdict(server, other, DiskState.Full));
        for (int hold = 0; hold < 2; hold++)
        {
            Replica.Step(server => Acknowledgers.OnHeld(server, held));
            for (int quarter = 1; quarter <= 4; quarter++)
            {
                _member.Time.Advance(timeout / 4);
                Acknowledge(2);
                Acknowledge(3);
                int best = Step(server => Acknowledgers.Successors(server).First());
                Assert.That(best, Is.EqualTo(quarter < 4 ? other : held));
            }
        }
    }

    [Test]
    public void AWipedVoter_IsNoSuccessor()
    {
        Assert.That(Step(server => Acknowledgers.Successors(server).Count()), Is.EqualTo(2));
        Replica.Step(static server => server.Receive(3, new AppendReply(server.Term, false, 0, default, 0, 99)));
        Assert.That(Step(server => Acknowledgers.Successors(server).Single()), Is.EqualTo(2));
    }

    [Test]
    public void ATransferToAnyVoter_DoesNotRedirectARunningOne()
    {
        Assert.That(Step(server => Acknowledgers.TryTransfer(server, target: 3)));
        Assert.That(Step(server => Acknowledgers.TryTransfer(server)));
        Assert.That(_member.Sent.Count(frame => PeerCodec.Kind(frame) == PeerFrame.TimeoutNow), Is.EqualTo(1));
    }

    [Test]
    public void ATransferToAStalledVoter_DoesNotGoToAnother()
    {
        Replica.Step(server => Acknowledgers.OnVerdict(server, 3, DiskState.Stalled));
        Assert.That(Step(server => Acknowledgers.TryTransfer(server, target: 3)), Is.False);
        Assert.That(Step(server => Acknowledgers.TryTransfer(server)));
    }

    [TestCase(false, DiskState.Healthy, true)]
    [TestCase(true, DiskState.Healthy, false)]
    [TestCase(false, DiskState.Stalled, false)]
    [LongInGate]
    public void AFullLeader_HandsOverOnlyToAHealthyMajority(bool isThirdFull, DiskState followers, bool handsOver)
    {
        FillDisk();
        Replica.Step(server =>
        {
            Replica.Disk.Record(3, isThirdFull);
            Acknowledgers.OnVerdict(server, 2, followers);
            Acknowledgers.OnVerdict(server, 3, followers);
        });
        for (int i = 0; i < 2; i++)
        {
            _member.Time.Advance(TimeSpan.FromSeconds(3));
            Replica.Step(server => Replica.Disk.Check(server, Acknowledgers, canSnapshot: true));
        }

        Assert.That(Step(static server => server.Status().IsTransferring), Is.EqualTo(handsOver));
    }

    [TestCase(2, 1, DiskState.Stalled)]
    [TestCase(3, 0, DiskState.Healthy)]
    [LongInGate]
    public void AReportOfTheDisks_CountsOnlyFromThePresentLeader(int from, int replies, DiskState expected)
    {
        FollowSecond();
        ReceiveReportOnThird(from, DiskState.Stalled);
        Assert.That((Replica.Durability.ReplyCount, StateOf(3)), Is.EqualTo((replies, expected)));
    }

    [Test]
    public void TheLeadersReport_GivesAMembersSyncedIndex()
    {
        FollowSecond();
        ReceiveReportOnThird(from: 2);
        Assert.That(Step(server => Acknowledgers.SyncedBy(server, 3)), Is.EqualTo(Log.Last.Index));
    }

    [Test]
    public void AMemberThatNeverReports_IsStalledAtTheEndOfASurvey() => SimulatedProgram.Run(() =>
    {
        DiskSurvey survey = new(Replica);
        Platform.Sleep(6900);
        Assert.That(Replica.Read(server => survey.PollMember(server, 3), DiskState.Healthy), Is.Null);
        Platform.Sleep(200);
        Assert.That(Replica.Read(server => survey.PollMember(server, 3), null), Is.EqualTo(DiskState.Stalled));
    });

    [Test]
    [LongInGate]
    public void ASurveyWithoutALeader_EndsAtOnce()
    {
        Replica.Step(static server => server.Receive(2, new AppendReply(server.Term + 1, false, 0, default, 0, 2)));
        Assert.That(new DiskSurvey(Replica).RunAsync([2, 3]).IsCompletedSuccessfully);
    }

    [Test]
    [LongInGate]
    public void TheDefaultAdmission_AppendsNothingToAFullDisk([Values] bool isFull)
    {
        if (isFull)
            FillDisk();

        Assert.That(AppendsForwardedProposal(), Is.EqualTo(!isFull));
    }

    [Test]
    [LongInGate]
    public void TheDefaultAdmission_WaitsForALaggingDisk()
    {
        CommitWithoutOwnDisk();
        Assert.That(AppendsForwardedProposal(), Is.False);
        _member.Commit();
        Assert.That(AppendsForwardedProposal());
    }

    [Test]
    public void ALargeEntryThatIsWritten_HidesNoLaterBacklog()
    {
        Assert.That(Step(static server => server.Propose(new byte[2_000_000], out _)),
            Is.EqualTo(ProposeResult.Accepted));
        _member.Commit();
        _member.RunApplyLoop();

        CommitWithoutOwnDisk();

        Assert.That(Replica.Steps.Backlog.IsFull);
    }

    [Test]
    public void TheFullDisksOfAnEarlierTerm_RefuseNoWrite()
    {
        Replica.Step(_ => Replica.Disk.Record(2, isFull: true));
        Replica.Step(_ => Replica.Disk.Record(3, isFull: true));
        Assert.That(HasSpace(), Is.False);

        FollowSecond();
        Assert.That(HasSpace());
        _member.WinElection();
        Assert.That(HasSpace());

        bool HasSpace()
        {
            Replica.Step(server => Replica.Disk.Check(server, Acknowledgers, canSnapshot: true));
            return Replica.Disk.HasSpaceForData(1);
        }
    }

    [Test]
    public void AFollowerThatIsStillSlowInALaterTerm_IsSentEntriesAheadAgain()
    {
        FollowerSyncTimes times = new(_member.Time);
        Assert.That(AllowanceAfterASlowSync(), Is.Positive);

        FollowSecond();
        _member.WinElection();
        Assert.That(AllowanceAfterASlowSync(), Is.Positive);

        long AllowanceAfterASlowSync()
        {
            long term = Replica.State.Term;
            EntryId last = Log.Last;
            Replica.Step(_ => times.OnSent(3, new AppendRequest(term, 1, last, 0, 0, new LogEntry[1])));
            _member.Time.Advance(TimeSpan.FromMilliseconds(50));
            Replica.Step(server => times.OnReply(server, 3, new(term, true, last.Index + 1, default, 0, 3)));
            return Step(static server => server.State.Leadership!.Find(3)!.MaxUnsyncedBytes);
        }
    }

    [Test]
    public void TheCopiesThatAFormerLeaderReported_CountOnlyForCommittedEntries()
    {
        long committed = Log.Last.Index;
        Replica.Step(static server => server.Propose(new byte[1], out _));
        FollowSecond();
        ReceiveReportOnThird(from: 2);
        Assert.That(Replica.CountCopies(committed + 1).Others, Is.EqualTo(1));

        LogEntry[] replacement = [new(new EntryId(Replica.State.Term + 1, committed + 1), EntryType.Noop, 0, default)];
        EntryId previous = new(Log.TermAt(committed), committed);
        Replica.Step(server => server.Receive(3, new AppendRequest(server.Term + 1, 3, previous, 0, 0, replacement)));
        Assert.That(Log.Last, Is.EqualTo(replacement[0].Id));
        Assert.That(Replica.CountCopies(committed + 1).Others, Is.Zero);
        Assert.That(Replica.CountCopies(committed).Others, Is.EqualTo(1));

        ReceiveReportOnThird(from: 2);
        Assert.That(Replica.CountCopies(committed + 1).Others, Is.Zero, "a late report");
        ReceiveReportOnThird(from: 3);
        Assert.That(Replica.CountCopies(committed + 1).Others, Is.EqualTo(1));
    }

    private T? Step<T>(Func<RaftServer, T> input)
    {
        T? result = default;
        Replica.Step(server => result = input(server));
        Assert.That(Replica.IsStarted, "no step has failed");
        return result;
    }

    private DiskState StateOf(int member) => Step(server => Acknowledgers.StateOf(server, member));

    private void Acknowledge(int from) => Replica.Step(
        server => server.Receive(from, new AppendReply(server.Term, true, server.Cursors.Last, default, 0, from)));

    private void CommitWithoutOwnDisk()
    {
        for (int i = 0; i < 30; i++)
        {
            Replica.Step(static server => server.Propose(new byte[50_000], out _));
            Acknowledge(2);
            Acknowledge(3);
            _member.RunApplyLoop();
        }
    }

    private void FollowSecond() =>
        Replica.Step(server => server.Receive(2, new AppendRequest(server.Term + 1, 2, Log.Last, 0, 0, default)));

    private void FillDisk()
    {
        _member.Disk.ReportedFreeBytes = 0;
        Log.LookForRoom();
    }

    private void ReceiveReportOnThird(int from, DiskState state = DiskState.Healthy)
    {
        byte[] frame = new byte[PeerCodec.HeaderSize + (2 * sizeof(int)) + sizeof(long) + sizeof(byte)];
        PeerCodec.Begin(frame, PeerFrame.SyncedReply).Put(1).Put(3).Put(Log.Last.Index).Put((byte)state).End();
        Replica.Receive(from, frame, new PeerFrameContext());
    }

    private bool AppendsForwardedProposal()
    {
        long before = Log.Last.Index;
        byte[] payload = Replica.Driver.WithHeader(new byte[1]);
        new ProposalHeader([0xFF]).SetSequence(payload, 1);
        ForwardingFrameInfo head = new(Replica.State.Term, 7, 1, StartsAtOldest: true);
        _member.Receive(2, queue => ForwardingCodec.Write(queue, head, [new(payload, null)]));
        return Step(server => server.Cursors.Last > before);
    }
}
