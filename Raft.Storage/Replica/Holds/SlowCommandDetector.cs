using Raft.Core;

namespace Raft.Storage.Holds;

/// <summary>
/// Notices a committed command that the apply loop has been running for two seconds, and that may therefore hang. It
/// notifies the host, and notes the command in the <see cref="ApplyMark"/> as evidence in case the process dies.
/// </summary>
internal sealed class SlowCommandDetector(RaftReplica replica, IHoldHost host)
{
    private const int SlowMilliseconds = 2000;

    // A position identifies a command by its entry's index and its ordinal in that entry.
    private const long NoPosition = 0;

    private (long Position, long Since) _running;
    private volatile EntryPart? _slow;

    /// <summary>The running command if it is slow; otherwise null. Thread-safe.</summary>
    public EntryPart? Current => _slow;

    private long Now => replica.Time.Milliseconds();

    /// <summary>Called under the consensus lock.</summary>
    public void OnTick(RaftServer server, ApplyMark mark)
    {
        // Without a leader, a command may merely be waiting for one. So its timer restarts, unless it is slow already.
        long position = mark.Running;
        bool mayAwaitLeader = server.Leader == 0 && _slow is null;
        if (position != _running.Position || mayAwaitLeader)
            _running = (position, Now);

        bool isSlow = position != NoPosition && Now - _running.Since >= SlowMilliseconds;
        long slowPosition = isSlow ? position : NoPosition;
        if (slowPosition == (_slow?.Position ?? NoPosition))
            return;

        mark.NoteSlow(slowPosition);
        _slow = EntryPart.At(slowPosition); // null for NoPosition
        host.OnChanged();
    }
}
