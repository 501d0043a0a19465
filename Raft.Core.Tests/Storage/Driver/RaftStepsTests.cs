using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Driver;

namespace Raft.Core.Tests.Storage.Driver;

internal sealed class RaftStepsTests
{
    /// <summary>A host may take a while to exit, and Raft's output in the meantime could not be trusted.</summary>
    [Test]
    public void InputAfterAFailedInput_IsRefused()
    {
        using ReplicaFiles files = new("/data", "log", "snapshot", new FaultyDisk());
        files.SaveIdentity("cluster", 1, isFounding: false);
        Host host = new();
        RaftSteps steps = new(host, TimeProvider.System);
        using (steps.Lock())
        {
            steps.Start(files.OpenLog(static log => log with { HasThread = false }, NullLogger.Instance),
                static () => new LoneServer(term: 1, votedFor: 0).Server);
        }

        int taken = 0;
        InvalidOperationException defect = new();

        steps.Step(_ => taken++);
        steps.Step(_ => throw defect);
        steps.Step(_ => taken++);

        Assert.That(host.Failure, Is.SameAs(defect));
        Assert.That(taken, Is.EqualTo(1));
    }

    [Test]
    public void AFollower_SyncsAtOnceAndALeaderOnceItsEntriesHaveLeft([Values] bool isLeader)
    {
        using ReplicaFiles files = new("/data", "log", "snapshot", new FaultyDisk());
        files.SaveIdentity("cluster", 1, isFounding: false);
        RaftLog log = files.OpenLog(static options => options with { HasThread = false }, NullLogger.Instance);
        LoneServer lone = new(term: 1, votedFor: 0);
        if (isLeader)
            lone.BecomeLeader();

        RaftSteps steps = new(new Host(), TimeProvider.System);
        using (steps.Lock())
            steps.Start(log, () => lone.Server);

        steps.Step(server =>
        {
            log.Append(LoneServer.Entry(term: 1, index: 1));
            if (isLeader)
                server.Receive(2, new AppendReply(server.Term, true, lone.Last.Index, default, 0, 2));
        });
        bool startsAtOnce = log.Syncer.TakeRequest();
        steps.OnSent();

        Assert.That((startsAtOnce, log.Syncer.TakeRequest()), Is.EqualTo((!isLeader, isLeader)));
    }

    private sealed class Host : IStepHost
    {
        public Exception? Failure { get; private set; }

        public long Time => 0;

        public long Applied => 0;

        public void Dispatch(RaftServer server, int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch) =>
            throw new NotSupportedException();

        public void OnStepCompleted(RaftServer server)
        {
        }

        public void Deliver()
        {
        }

        public void Fail(Exception exception) => Failure = exception;
    }
}
