using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// On the leader: sends the commit index to the followers after the last write of a burst. They normally learn it from
/// the next AppendEntries, so a subscriber or a blocked client at a follower would otherwise wait for a heartbeat.
/// </summary>
/// <remarks>
/// A commit starts the timer, unless it is already running. If the log is idle (fully committed, with no recent commit)
/// when the timer fires, the commit index is sent and the delay is reset. Otherwise the delay doubles, because firing
/// every 2 ms under load would take a tenth of the leader's processor time. Used under the consensus lock.
/// </remarks>
/// <param name="time">Monotonic clock.</param>
/// <param name="onDue">Called outside the lock when <see cref="Flush"/> is due.</param>
internal sealed class CommitNotifier(TimeProvider time, Action onDue)
{
    /// <summary>
    /// The shortest and the longest delay between a commit and the check whether more commits have followed.
    /// </summary>
    public static readonly TimeSpan MinDelay = TimeSpan.FromMilliseconds(2), MaxDelay = TimeSpan.FromMilliseconds(32);

    // A fully committed log counts as idle once this much time has passed since the last commit.
    private static readonly TimeSpan MinQuietTime = TimeSpan.FromMilliseconds(1);

    private readonly OneShotTimer _timer = new(time, onDue);
    private TimeSpan _delay = MinDelay;
    private long _committed;
    private long _committedAt;

    /// <summary>Called after each step: starts the timer if the commit index has advanced.</summary>
    public void OnStep(RaftServer server, long committed)
    {
        if (committed != _committed && server is { Role: RaftRole.Leader, Configuration.Members.Count: > 1 })
        {
            _committed = committed;
            _committedAt = time.GetTimestamp();
            _timer.Set(_delay);
        }
    }

    /// <summary>
    /// Handles the timer. If the log is idle, it sends the commit index to all followers. Otherwise it backs off, and
    /// sends the index only on pipelined links.
    /// </summary>
    public void Flush(RaftServer server, PeerRoundTrips roundTrips)
    {
        Affinity.Require(ThreadRole.Consensus);
        _timer.OnFired();
        bool isMoreToCommit = server.Cursors.Last > _committed; // if so, the next commit restarts the timer
        bool isIdle = !isMoreToCommit && time.GetElapsedTime(_committedAt) >= MinQuietTime;
        if (isIdle)
            _delay = MinDelay;
        else if (_delay < MaxDelay)
            _delay *= 2;

        // The last commit is too recent to call the log idle, and no further one is due to restart the timer.
        if (!isIdle && !isMoreToCommit)
            _timer.Set(_delay);

        // A pipelined link has several AppendEntries in flight. The later entries have been sent already, so they
        // cannot carry this commit index, and their own commit may be a whole round trip away.
        IReadOnlyList<Member> members = server.Configuration.Members;
        for (int i = 0; i < members.Count; i++)
        {
            if (isIdle || roundTrips.IsPipelined(members[i].Id))
                server.TellCommitted(members[i].Id);
        }
    }

    /// <summary>Cancels the timer when this member steps down or stops.</summary>
    public void Reset() => _timer.Cancel();
}
