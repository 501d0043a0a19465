using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Driver;

/// <summary>Saves of the term and vote that overlap or follow each other. Each takes a second.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class TermWriterTests : IDisposable
{
    private static readonly RaftOptions Options = new();

    private readonly LoneMember _member = new();

    private Metadata Saved => _member.Replica.Files!.Identity;

    public void Dispose() => _member.Dispose();

    [TestCase(0, 10, 2)]
    [TestCase(2, 11, 0)]
    [TestCase(2, 11, 2)]
    public void AMessage_WaitsForItsOwnSave_IfAnotherIsRunning(int firstVote, int term, int vote) => Run(writer =>
    {
        writer.BeginSave(10, firstVote);
        Send(writer);
        writer.BeginSave(term, vote);
        Send(writer);
        Platform.Sleep(900);
        Assert.That((_member.Sent.Count, writer.MayStore(10)), Is.EqualTo((0, false)));

        Platform.Sleep(1000);
        Assert.That((_member.Sent.Count, Saved.Term, Saved.VotedFor), Is.EqualTo((1, 10, firstVote)));
        Assert.That((writer.IsSaving, writer.MayStore(10), writer.MayStore(11)), Is.EqualTo((true, true, false)));

        Platform.Sleep(200);
        Assert.That((_member.Sent.Count, Saved.Term, Saved.VotedFor), Is.EqualTo((2, term, vote)));
        Assert.That((writer.IsSaving, writer.Running), Is.EqualTo((false, TimeSpan.Zero)));
    });

    [TestCase(10, 2)]
    [TestCase(11, 0)]
    public void ASaveThatWasOvertaken_BringsNoEarlierVoteBack(int term, int vote) => Run(writer =>
    {
        writer.BeginSave(10, 0);
        Send(writer);
        writer.Save(term, vote);
        Assert.That(_member.Sent, Has.Count.EqualTo(1));

        Platform.Sleep(1100);
        Assert.That((Saved.Term, Saved.VotedFor, writer.IsSaving), Is.EqualTo((term, vote, false)));
    });

    [Test]
    public void ASave_KeepsTheFieldsThatChangedMeanwhile() => Run(writer =>
    {
        writer.BeginSave(10, 2);
        _member.Replica.Files!.RequireProtocol(8);
        Platform.Sleep(1100);

        Assert.That((Saved.Term, Saved.RequiredProtocol), Is.EqualTo((10, 8)));
    });

    [Test]
    public void OfManyDelayedMessages_OnlyTheNewestLeave() => Run(writer =>
    {
        writer.BeginSave(10, 0);
        for (int number = 1; number <= 1000; number++)
            Send(writer, number);

        Platform.Sleep(1100);

        Assert.That(_member.Sent.Select(frame => PeerCodec.Open(frame).Long()), Is.EqualTo(Enumerable.Range(745, 256)));
    });

    [Test]
    public void EachSlowSave_PausesPreVotes_ForAWhileOrUntilALeaderIsKnown([Values] bool findsLeader) => Run(writer =>
    {
        for (int term = 10; term <= 11; term++)
        {
            writer.BeginSave(term, 2);
            Assert.That(PreVotesAfter(10), Is.EqualTo((true, true)));
            Assert.That(PreVotesAfter(890), Is.EqualTo((false, false)));
            Assert.That(PreVotesAfter(200), Is.EqualTo((true, false)));
            if (findsLeader)
                writer.OnLeaderKnown();

            Assert.That(PreVotesAfter(1000), Is.EqualTo((true, findsLeader)));
            Assert.That(PreVotesAfter(200), Is.EqualTo((true, true)));
        }

        (bool Answers, bool Requests) PreVotesAfter(int milliseconds)
        {
            Platform.Sleep(milliseconds);
            return (writer.MayAnswerPreVotes(Options), writer.MayRequestPreVotes(Options));
        }
    });

    [Test]
    [LongInGate]
    public void AMessageForARemovedMember_DoesNotHoldUpTheOthers() => Run(writer =>
    {
        writer.BeginSave(10, 0);
        PeerCodec.Write(writer.DelayFor(4), new TimeoutNow(10, 1));
        Send(writer);
        Platform.Sleep(1100);
        Assert.That(_member.Sent, Has.Count.EqualTo(1));
    });

    private static void Send(TermWriter writer, int number = 0) =>
        PeerCodec.Write(writer.DelayFor(2), new TimeoutNow(number, 1));

    /// <summary>The member is a follower that knows no leader.</summary>
    private void Run(Action<TermWriter> test)
    {
        _member.Lead();
        _member.Replica.Step(server => server.Receive(2, new AppendReply(server.Term + 1, false, 0, default, 0, 2)));
        _member.Sent.Clear();
        SimulatedProgram.Run(machine =>
        {
            machine.SyncTime = TimeSpan.FromMilliseconds(500);
            test(new TermWriter(_member.Replica.Files!, _member, _member.Replica.Steps));
        });
    }
}
