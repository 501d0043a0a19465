using Microsoft.Extensions.Logging;

namespace Raft.Storage.Holds;

/// <summary>Decides when a held member tries again without the operator. Used under the consensus lock.</summary>
/// <remarks>
/// The deaths alone prove little, because a process that is killed is often in some entry too. So the
/// <see cref="ApplyMark"/> also records evidence against the entry: that it threw, was slow, or was retried before.
/// <code>
/// Evidence      A retry is allowed
/// any           if the member starts with another build or amount of memory (its "environment")
/// None, Slow    also once the leader has applied the entry
/// None          also after a delay
/// </code>
/// </remarks>
internal sealed class AutomaticRetry(RaftReplica replica, ReplicaOptions options)
{
    // How long a member stays held if nothing shows that the entry has caused its deaths.
    private const int RetryDelayInElectionTimeouts = 10;

    private long _startedAt;

    private ApplyMark Mark => replica.Loop.Gate.Mark;

    public void StartDelay() => _startedAt = replica.Time.Milliseconds();

    public void AllowInNewEnvironment()
    {
        if (Mark.IsHeld)
            AllowBecause("its build or its memory has changed");
    }

    /// <summary>Called periodically. Allows a retry if there is no evidence, and the delay has passed.</summary>
    public void AllowAfterDelay(TimeSpan electionTimeout)
    {
        if (!Mark.IsHeld || Mark.Evidence != Evidence.None)
            return;

        long delay = RetryDelayInElectionTimeouts * (long)electionTimeout.TotalMilliseconds;
        if (replica.Time.Milliseconds() - _startedAt >= delay)
            AllowBecause("nothing shows that the entry has ended the process");
    }

    /// <summary>Once the leader has got past the entry, its slowness here is no reason to stay held.</summary>
    public bool TryAllowAfterLeaderApplied()
    {
        bool isAllowed = Mark.IsHeld && (Mark.Evidence is Evidence.None or Evidence.Slow);
        if (isAllowed)
            AllowBecause("the leader has applied it");

        return isAllowed;
    }

    private void AllowBecause(string reason)
    {
        options.Logger.LogWarning(
            "This node tries entry {Index} once more, because {Reason}", EntryPart.IndexOf(Mark.Suspect), reason);
        Mark.AllowRetry();
    }
}
