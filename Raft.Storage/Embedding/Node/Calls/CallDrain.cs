namespace Raft.Storage.Node;

/// <summary>Lets the calls in flight finish before a <see cref="RaftNode{TResult}"/> stops. Thread-safe.</summary>
/// <remarks>It uses real time, so that a node also stops while a test does not advance its clock.</remarks>
internal sealed class CallDrain(NodeMember member, SubmissionQueue requests, TimeSpan limit)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(2);

    // The number of calls in flight, without proposals and reads.
    private int _calls;

    /// <summary>Counts a call until the result is disposed of.</summary>
    public Scope Enter()
    {
        Interlocked.Increment(ref _calls);
        return new Scope(this);
    }

    /// <summary>
    /// Refuses further proposals and reads, and waits for all calls in flight. The wait ends early if they cannot
    /// finish, so that a node without a majority stops at once.
    /// </summary>
    /// <returns>The time that has passed.</returns>
    public async Task<TimeSpan> RunAsync(CancellationToken cancellation)
    {
        long began = Platform.Timestamp;
        requests.Close();

        // Calls that still wait to be batched are treated like those that have reached Raft.
        requests.Submit();
        bool HasCalls() => requests.HasPending || Volatile.Read(ref _calls) > 0;
        bool HasTime() => Platform.ElapsedSince(began) < limit && !cancellation.IsCancellationRequested;
        while (HasCalls() && member.CanFinishCalls && HasTime())
        {
            await Platform.Delay(PollInterval, CancellationToken.None).ConfigureAwait(false);
        }

        return Platform.ElapsedSince(began);
    }

    internal readonly struct Scope(CallDrain drain) : IDisposable
    {
        public void Dispose() => Interlocked.Decrement(ref drain._calls);
    }
}
