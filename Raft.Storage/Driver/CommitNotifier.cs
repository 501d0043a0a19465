using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>
/// On the leader: sends the commit index to all members when no further AppendEntries is about to carry it. A
/// subscriber or a blocked client at a follower would otherwise wait for the next heartbeat.
/// </summary>
/// <remarks>
/// Used under the consensus lock. A busy cluster needs no extra message, so the timer backs off under load: firing
/// every 2 ms would take a tenth of the leader's processor time.
/// </remarks>
/// <param name="time">Monotonic clock.</param>
/// <param name="onDue">Called outside the lock when <see cref="Flush"/> is due.</param>
internal sealed class CommitNotifier(TimeProvider time, Action onDue)
{
    /// <summary>
    /// The shortest and the longest delay between a commit and the check whether more commits have followed.
    /// </summary>
    public static readonly TimeSpan MinDelay = TimeSpan.FromMilliseconds(2), MaxDelay = TimeSpan.FromMilliseconds(32);

    private static readonly TimeSpan MinQuietTime = TimeSpan.FromMilliseconds(1);

    private readonly OneShotTimer _timer = new(time, onDue);
    private TimeSpan _delay = MinDelay;
    private long _committed;
    private long _committedAt;

    /// <summary>Called after each input: starts the timer if the commit index has advanced.</summary>
    public void OnStep(RaftServer server, long committed)
    {
        if (committed != _committed && server is { Role: RaftRole.Leader, Configuration.Members.Count: > 1 })
        {
            (_committed, _committedAt) = (committed, time.GetTimestamp());
            _timer.Set(_delay);
        }
    }

    /// <summary>Sends the commit index, unless more commits are coming.</summary>
    public void Flush(RaftServer server)
    {
        _timer.OnFired();
        bool isMoreToCommit = server.Cursors.Last > _committed; // that commit starts the timer again
        if (isMoreToCommit || time.GetElapsedTime(_committedAt) < MinQuietTime)
        {
            _delay = _delay < MaxDelay ? 2 * _delay : MaxDelay;
            if (!isMoreToCommit)
                _timer.Set(_delay);

            return;
        }

        _delay = MinDelay;
        IReadOnlyList<Member> members = server.Configuration.Members;
        for (int i = 0; i < members.Count; i++)
            server.TellCommitted(members[i].Id);
    }

    /// <summary>Called when this member steps down.</summary>
    public void Reset() => _timer.Cancel();
}
