using Raft.Core;

namespace Raft.Storage.Digests;

/// <summary>
/// The unanswered calls of <see cref="StateDigests.CompareAsync"/>. Each waits for a leader to begin a comparison of
/// the members' states, and then for its result. A call that times out is inconclusive. Used under the consensus lock.
/// </summary>
internal sealed class PendingComparisons(TimeProvider time)
{
    // How many election timeouts a call waits for a leader to begin the comparison.
    private const int StartTimeoutFactor = 10;

    private const long NotBegun = 0;

    private readonly List<Call> _calls = [];

    public bool HasCalls => _calls.Count > 0;

    public bool NeedsComparison => _calls.Exists(static call => call.Index == NotBegun);

    public Completion<StateComparison> Add(RaftServer server)
    {
        Call call = new(StartDeadline(server));
        _calls.Add(call);
        return call.Result;
    }

    public void OnComparisonBegun(long index)
    {
        foreach (Call call in _calls)
        {
            call.Index = index;
            call.Deadline = time.Milliseconds() + StateDigests.MaxRoundMilliseconds;
        }
    }

    public void OnComparisonEnded(StateComparison result) => Complete(call => call.Index == result.Index, result);

    /// <summary>The calls start over, because the new leader must begin a comparison for them.</summary>
    public void OnLeaderChanged(RaftServer server)
    {
        long deadline = StartDeadline(server);
        foreach (Call call in _calls)
        {
            call.Index = NotBegun;
            call.Deadline = Math.Min(call.Deadline, deadline);
        }
    }

    public void AbandonExpired()
    {
        if (HasCalls)
            Complete(call => time.Milliseconds() >= call.Deadline, StateComparison.None);
    }

    public void AbandonAll() => Complete(static _ => true, StateComparison.None);

    private long StartDeadline(RaftServer server) =>
        time.Milliseconds() + (StartTimeoutFactor * (long)server.Options.ElectionTimeout.TotalMilliseconds);

    private void Complete(Predicate<Call> isAnswered, StateComparison result)
    {
        foreach (Call call in _calls.FindAll(isAnswered))
        {
            _calls.Remove(call);
            call.Result.SetResult(result);
        }
    }

    private sealed class Call(long deadline)
    {
        public Completion<StateComparison> Result { get; } = new();

        public long Deadline { get; set; } = deadline;

        /// <summary>The log index at which the states are compared, or NotBegun.</summary>
        public long Index { get; set; }
    }
}
