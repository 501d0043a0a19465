using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A proposal fails with "nothing was done" only if none of its attempts can have been applied.</summary>
internal sealed class RetriedProposalTests
{
    /// <summary>How an attempt with an unknown outcome leads to another.</summary>
    internal enum Retry
    {
        None,
        ByQueue,
        ByForwarder,
        ByBoth,
    }

    internal enum Ending
    {
        NoLeader,
        DiskIsFull,
        TooLarge,
        Deadline,
        Stop,
    }

    [Test]
    public void AnUnknownOutcome_OutlastsEveryRefusal([Values] Retry retry, [Values] Ending ending)
    {
        using SimulatedNodes<long> cluster = new(2, _ => new TestCounters());
        SimulatedRaftNode<long> alone = cluster[2]; // it finds no cluster, so the test answers in place of Raft
        alone.Start();
        RaftNodeOptions options = alone.Begin(_ => new RaftNodeOptions { Directory = "", Address = "" });
        Request? abandoned = null;
        SubmissionQueue queue = alone.Begin(node => new SubmissionQueue(node.Member, options, static _ => false, request =>
            (abandoned = request).MayBeApplied
                ? new RaftOutcomeUnknownException("") : new RaftUnavailableException("")));

        // An expired call reveals the pool. It gets an object as a call leaves it that succeeded at its second attempt.
        Assert.That(() => alone.Call(_ => queue.ProposeAsync<long>([1], null, default)), Throws.Exception);
        Request<long> request = new() { Pool = abandoned!.Pool, MayBeApplied = true };
        request.Pool!.Push(request);
        Task<long> call = alone.Begin(_ => queue.ProposeAsync<long>([1], Guid.NewGuid(), default));
        Assert.That(request.Task, Is.SameAs(call));

        if (retry is Retry.ByForwarder or Retry.ByBoth)
            Assert.That(request.MarkInDoubtAndCheckRetry());

        if (retry is Retry.ByQueue or Retry.ByBoth)
            alone.Run(request.AnswerUnknown);

        cluster.RunFor(1);
        Assert.That(call.IsCompleted, Is.False);
        alone.Run(ending switch
        {
            Ending.NoLeader => () => request.Refuse(ProposeResult.NotLeader),
            Ending.DiskIsFull => () => request.Refuse(ProposeResult.NoRoom),
            Ending.TooLarge => () => request.Refuse(ProposeResult.TooLarge),
            Ending.Stop => queue.Dispose,
            _ => static () => { }
        });
        cluster.RunFor(ending == Ending.Deadline ? options.Timeout : TimeSpan.FromMilliseconds(1));

        Assert.That(call.Exception?.InnerException, retry == Retry.None
            ? Is.TypeOf<RaftUnavailableException>() : Is.TypeOf<RaftOutcomeUnknownException>());
    }
}
