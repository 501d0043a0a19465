namespace Raft.Storage.Limping;

/// <summary>
/// When a slow leader has been replaced and its successor is slow too, the clients' load is presumed to have shifted
/// from one to the other, and <see cref="ReplacementCooldown"/> pauses further replacements. There are two exceptions:
/// the former leader is still slow, or too much time has passed. This class watches for those. It has no clock.
/// </summary>
/// <remarks>
/// The stages describe the former leader:
/// <code>
/// from            to              when
/// JustReplaced    Ended           five minutes have passed; this is the usual course
/// JustReplaced    StillSlow       it is slow even as a follower
/// StillSlow       JustRecovered   it is no longer slow
/// StillSlow       Ended           there was no update for ten seconds, as in an idle cluster
/// JustRecovered   StillSlow       it is slow again
/// JustRecovered   Ended           it has not been slow for ten seconds
/// </code>
/// </remarks>
internal sealed class LoadShiftCheck(int formerLeader, TimeSpan replacedAt)
{
    // A load that builds up gradually may take minutes to slow the successor.
    private static readonly TimeSpan TimeoutAfterReplacement = TimeSpan.FromMinutes(5);

    // A load that has slowed even a follower is heavy, so it would slow the successor within seconds.
    private static readonly TimeSpan TimeoutAfterSlowness = TimeSpan.FromSeconds(10);

    // Any former leader may need this long to work off its queues, so until then its slowness is ignored.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    private Stage _stage = Stage.JustReplaced;
    private TimeSpan _lastSlowAt;

    private enum Stage
    {
        /// <summary>Its load may have moved with the leadership.</summary>
        JustReplaced,

        /// <summary>Nothing has moved: it has a fault of its own, or its clients have not left it yet.</summary>
        StillSlow,

        /// <summary>Either its fault is over, or its clients have now reconnected to the successor.</summary>
        JustRecovered,

        /// <summary>A successor that turns slow this late has a new problem.</summary>
        Ended,
    }

    public int FormerLeader { get; } = formerLeader;

    /// <summary>Whether neither exception applies, so that a slow successor is blamed on the load.</summary>
    public bool MayHaveShifted => _stage is Stage.JustReplaced or Stage.JustRecovered;

    /// <summary>Advances with the latest verdict, which arrives several times a second.</summary>
    public void Update(LimpVerdict verdict, TimeSpan now)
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
            _lastSlowAt = now;
        }
        else if (_stage == Stage.StillSlow)
        {
            _stage = Stage.JustRecovered;
        }
    }

    private bool HasTimedOut(TimeSpan now) => _stage == Stage.JustReplaced
        ? now >= replacedAt + TimeoutAfterReplacement
        : now >= _lastSlowAt + TimeoutAfterSlowness;
}
