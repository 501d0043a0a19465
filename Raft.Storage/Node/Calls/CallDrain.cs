using System.Runtime.CompilerServices;

namespace Raft.Storage.Node;

/// <summary>Lets the calls in flight finish before a <see cref="RaftNode{TResult}"/> stops. Thread-safe.</summary>
/// <remarks>It uses real time, so that a node also stops while a test does not advance its clock.</remarks>
internal sealed class CallDrain(NodeMember member, SubmissionQueue requests, TimeSpan limit)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(2);

    // The calls in flight, without proposals and reads.
    private readonly StrongBox<int> _calls = new();

    // The calls that may still need further proposals and reads.
    private readonly StrongBox<int> _transactions = new();

    /// <summary>Counts a call until the result is disposed of.</summary>
    public Scope Enter() => new(_calls);

    /// <summary>Counts a call, and keeps accepting proposals and reads, until the result is disposed of.</summary>
    public Scope EnterTransaction() => new(_transactions);

    /// <summary>
    /// Refuses further proposals and reads, and waits for all calls in flight. The wait ends early if they cannot
    /// finish, so that a node without a majority stops at once.
    /// </summary>
    /// <returns>The time that has passed.</returns>
    public async Task<TimeSpan> RunAsync(CancellationToken cancellation)
    {
        long began = Platform.Timestamp;
        await WaitWhileAsync(() => Volatile.Read(ref _transactions.Value) > 0).ConfigureAwait(false);
        requests.Close();

        // Calls that still wait to be batched are treated like those that have reached Raft.
        requests.Submit();
        await WaitWhileAsync(() => requests.HasPending || Volatile.Read(ref _calls.Value) > 0).ConfigureAwait(false);
        return Platform.ElapsedSince(began);

        bool HasTime() => Platform.ElapsedSince(began) < limit && !cancellation.IsCancellationRequested;

        async Task WaitWhileAsync(Func<bool> hasCalls)
        {
            while (hasCalls() && member.CanFinishCalls && HasTime())
                await Platform.Delay(PollInterval, CancellationToken.None).ConfigureAwait(false);
        }
    }

    internal readonly struct Scope : IDisposable
    {
        private readonly StrongBox<int> _count;

        public Scope(StrongBox<int> count)
        {
            _count = count;
            Interlocked.Increment(ref count.Value);
        }

        public void Dispose() => Interlocked.Decrement(ref _count.Value);
    }
}
