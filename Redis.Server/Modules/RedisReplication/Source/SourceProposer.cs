using Raft.Core;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Used while the cluster is a replica of an upstream Redis (the source). The leader proposes what it receives as log
/// entries (steps), in order: the chunks of the RDB file, the commands, and changes of the link's state. The caller has
/// to wait while too many proposed bytes are not yet applied.
/// </summary>
internal sealed class SourceProposer(IGroupView group, IProposer proposer, long sourceId)
{
    private const long MaxPendingBytes = 8 * 1024 * 1024;
    private const long TimeoutMilliseconds = 60_000;
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(5);

    private readonly Lock _lock = new();
    private long _pendingBytes;
    private bool _hasFailed;
    // Set while the caller waits. It completes when _pendingBytes has fallen to _threshold.
    private Completion? _capacity;
    private long _threshold;

    /// <summary>Waits for capacity, then proposes a step.</summary>
    /// <param name="step">The kind of step.</param>
    /// <param name="offset">The replication offset before the step.</param>
    /// <param name="bytes">Its data.</param>
    /// <param name="onOutcome">Called on the apply thread when the step's outcome is known.</param>
    /// <exception cref="IOException">This node is no longer the leader, or its log stays full.</exception>
    public async ValueTask AddAsync(SourceStep step, long offset, ReadOnlyMemory<byte> bytes, Action? onOutcome = null)
    {
        await WaitUntilPendingAsync(MaxPendingBytes).ConfigureAwait(false);
        byte[] payload = SourcePayload.Build(step, sourceId, offset, bytes.Span);
        AddPending(payload.Length);
        long deadline = Platform.TickCount + TimeoutMilliseconds;
        while (!proposer.ProposeAsLeader(payload, fate => OnOutcome(fate, payload.Length, onOutcome)))
        {
            bool isLeader = group.State.Role == RaftRole.Leader;
            if (!isLeader || Platform.TickCount > deadline)
            {
                AddPending(-payload.Length);
                throw isLeader ? new IOException("the log has no room for its data") : NotLeaderError();
            }

            // The leader is overloaded or transferring leadership.
            await Platform.Delay(RetryDelay).ConfigureAwait(false);
        }
    }

    /// <summary>Completes when the outcome of every step is known.</summary>
    /// <exception cref="IOException">A step may not have been applied.</exception>
    public Task SettledAsync() => WaitUntilPendingAsync(0);

    private static IOException NotLeaderError() => new("this node is no longer the leader");

    private async Task WaitUntilPendingAsync(long maxBytes)
    {
        Task capacity;
        lock (_lock)
        {
            if (_pendingBytes > maxBytes)
            {
                _threshold = maxBytes;
                _capacity = new Completion();
            }

            capacity = _capacity?.Task ?? Task.CompletedTask;
        }

        await capacity.ConfigureAwait(false);
        if (_hasFailed)
            throw NotLeaderError();
    }

    private void OnOutcome(ProposalFate fate, int length, Action? onOutcome)
    {
        _hasFailed |= fate != ProposalFate.Committed;
        AddPending(-length);
        onOutcome?.Invoke();
    }

    private void AddPending(int bytes)
    {
        lock (_lock)
        {
            _pendingBytes += bytes;
            if (_capacity is not null && _pendingBytes <= _threshold)
            {
                _capacity.SetResult();
                _capacity = null;
            }
        }
    }
}
