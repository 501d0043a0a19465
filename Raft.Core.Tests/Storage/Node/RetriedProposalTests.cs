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
    public void An_unknown_outcome_outlasts_every_refusal([Values] Retry retry, [Values] Ending ending)
    {
        LoneMember node = new();
        using RequestQueue queue = new(node.Member, node.Options, static _ => false, static request =>
            request.MayBeApplied ? new RaftOutcomeUnknownException("") : new RaftUnavailableException(""));
        Request<long> request = PlantRequest(node, queue);
        Task<long> call = queue.ProposeAsync<long>([1], Guid.NewGuid(), default);
        Assert.That(request.Task, Is.SameAs(call));

        if (retry is Retry.ByForwarder or Retry.ByBoth)
            Assert.That(request.TryRepeat());

        if (retry is Retry.ByQueue or Retry.ByBoth)
            request.Lose();

        RunPool(node);
        Assert.That(call.IsCompleted, Is.False);
        Action end = ending switch
        {
            Ending.NoLeader => () => request.Refuse(ProposeResult.NotLeader),
            Ending.DiskIsFull => () => request.Refuse(ProposeResult.NoRoom),
            Ending.TooLarge => () => request.Refuse(ProposeResult.TooLarge),
            Ending.Deadline => () => node.Time.Advance(node.Options.Timeout),
            _ => queue.Dispose,
        };
        end();
        RunPool(node);

        Assert.That(call.Exception?.InnerException, retry == Retry.None
            ? Is.TypeOf<RaftUnavailableException>() : Is.TypeOf<RaftOutcomeUnknownException>());
    }

    /// <summary>
    /// Puts the object for the next proposal into the queue's pool, so that the test can answer it in place of Raft. It
    /// is as a call leaves it that succeeded at its second attempt. A cancelled call reveals the pool.
    /// </summary>
    private static Request<long> PlantRequest(LoneMember node, RequestQueue queue)
    {
        _ = queue.ProposeAsync<long>([1], null, new CancellationToken(canceled: true));
        Request<long> request = new() { Pool = node.Pool.OfType<Request>().Single().Pool, MayBeApplied = true };
        RunPool(node);
        request.Pool!.Push(request);
        return request;
    }

    private static void RunPool(LoneMember node)
    {
        while (node.Pool.TryDequeue(out IThreadPoolWorkItem? work))
            work.Execute();
    }
}
