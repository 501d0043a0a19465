using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>What keeps a function from ending for now, so that it has to wait and run again.</summary>
/// <param name="hasGone">Whether the function could end on a state.</param>
/// <param name="describe">Completes the sentence "Within the timeout, …".</param>
internal sealed class Obstacle(Func<StoreState, bool> hasGone, Func<string> describe)
{
    /// <summary>The function needs the version or the expiry of a row that only a speculative state has.</summary>
    public static readonly Obstacle Commit = new(static _ => true, static () => "an earlier commit did not end");

    /// <summary>The function needs the leader's clock, which a follower learns from the reply to a read.</summary>
    public static readonly Obstacle LeaderClock = new(static _ => true, static () => "no leader told its time");

    /// <summary>Waits until the obstacle has gone from this node's state.</summary>
    /// <param name="engine">Has the state.</param>
    /// <param name="elapsed">How much of its timeout the call has used; null to wait without a limit.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <exception cref="RaftUnavailableException">The time is over, or the node has stopped.</exception>
    public async Task WaitAsync(StoreEngine engine, TimeSpan? elapsed, CancellationToken cancellation)
    {
        RaftNode<long> node = engine.Node;
        TimeSpan? deadline = node.TimeProvider.Elapsed() + node.Options.Timeout - elapsed;
        if (this == LeaderClock)
            await engine.ReadAsync(cancellation).ConfigureAwait(false);

        while (true)
        {
            Task changed = engine.IndexesChanged.Next;
            cancellation.ThrowIfCancellationRequested();
            if (node.Completion.IsCompleted)
                throw node.Failures.Stopped();

            TimeSpan? left = deadline - node.TimeProvider.Elapsed();
            if (left <= TimeSpan.Zero)
                throw Overdue(node);

            if (hasGone(engine.Snapshot))
                return;

            await changed.WaitAsync(left ?? Timeout.InfiniteTimeSpan, node.TimeProvider, cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (cancellation.IsCancellationRequested)
                await Platform.Yield(); // off the thread that has cancelled the token
        }
    }

    private RaftUnavailableException Overdue(RaftNode<long> node) => node.IsReady
        ? new RaftUnavailableException(
            $"Within {node.Options.Timeout.TotalSeconds:0.###} s {describe()}: nothing was done.")
        : node.Failures.Unavailable(describe());
}
