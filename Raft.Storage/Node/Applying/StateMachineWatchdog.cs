using System.Globalization;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.Node;

/// <summary>What the state machine thread is doing.</summary>
internal enum StateMachineActivity
{
    Idle,
    Applying,
    Reading,
    Saving,
    Restoring,
}

/// <summary>
/// Notices a call into the state machine that does not return. Heartbeats are sent by other threads, so such a node
/// would otherwise remain the leader, and log nothing, while it answers no request.
/// </summary>
/// <remarks>
/// To avoid reading the clock for each entry, the state machine thread only counts its calls. A periodic check notices
/// when the count stops changing. Durations are real time: a hang must be detected even if a test does not advance its
/// fake clock.
/// </remarks>
internal sealed class StateMachineWatchdog(TimeSpan timeout, ILogger logger)
{
    private const long MinLimitMilliseconds = 1000;

    private readonly long _limit = Math.Max((long)timeout.TotalMilliseconds, MinLimitMilliseconds);
    private volatile StateMachineActivity _activity;
    private long _index;
    private long _steps;

    // Used only by Check: the count of steps that it saw last, and since when. Times are in milliseconds.
    private long _sampledSteps = -1;
    private long _since;
    private long _nextWarning;

    /// <summary>The current activity. Thread-safe.</summary>
    public StateMachineActivity Activity => _activity;

    /// <summary>The current activity, for messages; null when idle. Thread-safe.</summary>
    public string? Description => _activity switch
    {
        StateMachineActivity.Applying => string.Create(
            CultureInfo.InvariantCulture, $"in Apply for entry {Volatile.Read(ref _index)}"),
        StateMachineActivity.Reading => "in a read function",
        StateMachineActivity.Saving => "writing a snapshot or backup",
        StateMachineActivity.Restoring => "restoring a snapshot",
        _ => null,
    };

    public void Enter(StateMachineActivity activity, long index = 0)
    {
        Volatile.Write(ref _index, index);
        Volatile.Write(ref _steps, _steps + 1);
        _activity = activity;
    }

    /// <summary>
    /// If the current step has exceeded the timeout, logs a warning and transfers leadership, and repeats both after
    /// each further timeout. Called under the consensus lock.
    /// </summary>
    public void Check(RaftServer server, Acknowledgers acknowledgers)
    {
        Affinity.Require(ThreadRole.Consensus);
        long now = Platform.TickCount;
        long steps = Volatile.Read(ref _steps);
        if (steps != _sampledSteps || Description is not { } description)
        {
            _sampledSteps = steps;
            _since = now;
            _nextWarning = now + _limit;
            return;
        }

        if (now < _nextWarning)
            return;

        _nextWarning = now + _limit;
        logger.LogWarning(
            "The state machine has been {Activity} for {Seconds} s; this node answers no calls until that returns",
            description, (now - _since) / 1000);

        // A large state takes long to save on every node, which is no reason to change the leader.
        if (_activity is not (StateMachineActivity.Applying or StateMachineActivity.Reading))
            return;

        bool isTransferring = acknowledgers.TryTransfer(server);
        if (isTransferring)
            logger.LogWarning("Transferring leadership, because the state machine does not return");
    }
}
