using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// On the leader: tells all members what is committed when no further entry comes to carry the news. What waits at a
/// follower for the entries of others, a subscriber or a blocked client, would otherwise wait for the next heartbeat.
/// </summary>
/// <remarks>
/// Under the lock of consensus. A busy cluster sends no message more, and is looked at less often: a timer that rings
/// every 2 ms takes a tenth of a leader's processor time.
/// </remarks>
/// <param name="time">Passes.</param>
/// <param name="due">Is to call <see cref="Tell"/>. Called without the lock.</param>
internal sealed class LastCommit(TimeProvider time, Action due)
{
    /// <summary>So long after a commit it looks whether that was the last one, and then at most after so long.</summary>
    public static readonly TimeSpan Soonest = TimeSpan.FromMilliseconds(2), Latest = TimeSpan.FromMilliseconds(32);

    private static readonly TimeSpan Quiet = TimeSpan.FromMilliseconds(1);

    private readonly Alarm _alarm = new(time, due);
    private TimeSpan _delay = Soonest;
    private long _committed;
    private long _committedAt;

    /// <summary>After an input.</summary>
    public void Look(RaftServer server, long committed)
    {
        if (committed != _committed && server is { Role: RaftRole.Leader, Configuration.Members.Count: > 1 })
        {
            (_committed, _committedAt) = (committed, time.GetTimestamp());
            _alarm.Set(_delay);
        }
    }

    /// <summary>It is time to look.</summary>
    public void Tell(RaftServer server)
    {
        _alarm.HasRung();
        bool isMoreToCommit = server.Cursors.Last > _committed; // that sets the alarm again
        if (isMoreToCommit || time.GetElapsedTime(_committedAt) < Quiet)
        {
            _delay = _delay < Latest ? 2 * _delay : Latest;
            if (!isMoreToCommit)
                _alarm.Set(_delay);

            return;
        }

        _delay = Soonest;
        IReadOnlyList<Member> members = server.Configuration.Members;
        for (int i = 0; i < members.Count; i++)
            server.TellCommitted(members[i].Id);
    }

    /// <summary>This member does not lead any more.</summary>
    public void Forget() => _alarm.Cancel();
}
