namespace Raft.Storage.Limping;

/// <summary>
/// Leader A was slow, and B has replaced it. If B is slow now, could that be because A's clients have moved to B? This
/// class answers that question (<see cref="MayHaveShifted"/>), by watching A. If so, replacing B would not help either,
/// and the caller lets it stay. This class has no clock.
/// </summary>
/// <remarks>
/// Clients move at one of two moments, and the answer is yes for a while after each. Most move with the leadership.
/// Others stay connected to A and keep it slow, so that their move shows only as A's recovery. Two examples:
/// <code>
/// second   event                        stage           MayHaveShifted
///   0      B replaces A                 JustReplaced    yes
/// 300      A has been fast meanwhile    Ended           no
///
///   0      B replaces A                 JustReplaced    yes
///  10      A is slow even as follower   StillSlow       no
///  60      A recovers                   JustRecovered   yes
///  70      A has been fast meanwhile    Ended           no
/// </code>
/// </remarks>
internal sealed class LoadShiftCheck(int formerLeader, TimeSpan replacedAt)
{
    // A load that builds up gradually may take minutes to slow B.
    private static readonly TimeSpan LongTimeout = TimeSpan.FromMinutes(5);

    // This restarts while A is slow, so it runs from A's recovery. That is weak evidence, because it may just be the
    // end of a fault in A's machine. Only a B that turns slow at almost the same moment points to the clients.
    private static readonly TimeSpan ShortTimeout = TimeSpan.FromSeconds(10);

    // Even without clients, A may need this long to work off its queues, so until then its slowness is ignored.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    private Stage _stage = Stage.JustReplaced;
    private TimeSpan? _shortTimeoutBeganAt;

    private enum Stage
    {
        /// <summary>The clients may have moved with the leadership.</summary>
        JustReplaced,

        /// <summary>Whatever slows A is still there, so it has not moved to B.</summary>
        StillSlow,

        /// <summary>Whatever slowed A has just left it, and may have moved to B.</summary>
        JustRecovered,

        /// <summary>If B turns slow this late, it has a new problem.</summary>
        Ended,
    }

    public int FormerLeader { get; } = formerLeader;

    public bool MayHaveShifted => _stage is Stage.JustReplaced or Stage.JustRecovered;

    /// <summary>Advances with the latest verdict, which arrives several times a second.</summary>
    /// <param name="verdict">Says whether A is slow.</param>
    /// <param name="isSuccessorSpared">Whether B is slow, and the caller has already decided to let it stay.</param>
    /// <param name="now">The time.</param>
    public void Update(LimpVerdict verdict, bool isSuccessorSpared, TimeSpan now)
    {
        if (_stage == Stage.Ended)
            return;

        bool isSlowAsFollower = now >= replacedAt + DrainTime && verdict.Slow.Contains(FormerLeader);
        if (HasTimedOut(now))
        {
            _stage = Stage.Ended;
        }
        else if (isSlowAsFollower)
        {
            _stage = Stage.StillSlow;

            // Keep waiting for A's recovery, unless the caller no longer needs the answer. The check then times out.
            if (!isSuccessorSpared)
                _shortTimeoutBeganAt = now;
        }
        else if (_stage == Stage.StillSlow)
        {
            _stage = Stage.JustRecovered;
        }
    }

    /// <summary>Once the short timeout has begun, it replaces the long one.</summary>
    private bool HasTimedOut(TimeSpan now) => _shortTimeoutBeganAt is { } beganAt
        ? now >= beganAt + ShortTimeout
        : now >= replacedAt + LongTimeout;
}
