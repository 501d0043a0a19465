using Raft.Core;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Brings the steps of one source into the log, in their order, and no more at a time than the log can take.
/// </summary>
internal sealed class SourceIntake(IConsensus consensus, long source)
{
    private const long MostWaiting = 8 * 1024 * 1024;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(5);

    private readonly Lock _lock = new();
    private long _waiting;
    private bool _hasFailed;
    private TaskCompletionSource? _room;
    private long _wanted;

    /// <summary>Proposes a step once there is room for it.</summary>
    /// <param name="step">What it is.</param>
    /// <param name="offset">The replication offset before it.</param>
    /// <param name="bytes">What belongs to it.</param>
    /// <param name="applied">Called on the application's turn when it has been applied.</param>
    /// <exception cref="IOException">This node leads no more.</exception>
    public async ValueTask AddAsync(SourceStep step, long offset, ReadOnlyMemory<byte> bytes, Action? applied = null)
    {
        await WaitingAsync(MostWaiting).ConfigureAwait(false);
        byte[] payload = SourcePayload.Build(step, source, offset, bytes.Span);
        Count(payload.Length);
        while (!consensus.ProposePayload(payload, fate => Settle(fate, payload.Length, applied)))
        {
            if (consensus.State.Role != Raft.Core.RaftRole.Leader)
            {
                Count(-payload.Length);
                throw LeadsNoMore();
            }

            await Task.Delay(Pause).ConfigureAwait(false); // it takes nothing at the moment
        }
    }

    /// <summary>Completes when the fate of all steps is known.</summary>
    /// <exception cref="IOException">One may not have been applied.</exception>
    public Task SettledAsync() => WaitingAsync(0);

    private static IOException LeadsNoMore() => new("this node does not lead any more");

    private async Task WaitingAsync(long most)
    {
        Task room;
        lock (_lock)
        {
            if (_waiting > most)
            {
                _wanted = most;
                _room = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            }

            room = _room?.Task ?? Task.CompletedTask;
        }

        await room.ConfigureAwait(false);
        if (_hasFailed)
            throw LeadsNoMore();
    }

    private void Settle(ProposalFate fate, int length, Action? applied)
    {
        _hasFailed |= fate != ProposalFate.Committed;
        Count(-length);
        applied?.Invoke();
    }

    private void Count(int bytes)
    {
        lock (_lock)
        {
            _waiting += bytes;
            if (_room is not null && _waiting <= _wanted)
            {
                _room.SetResult();
                _room = null;
            }
        }
    }
}
