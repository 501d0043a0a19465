using Microsoft.Extensions.Logging;
using Raft.Storage.Driver;

namespace Raft.Storage.Membership;

/// <summary>
/// Monitors the leader's wall clock. If it is seconds from the majority's, the leader logs a warning and transfers
/// leadership to a node whose clock is right. <see cref="PeerClocks"/> stamps the leader's entries with the majority's
/// time in any case. The leader also logs while cluster time is ahead of the clocks (<see cref="ClusterClock"/>).
/// </summary>
internal sealed class ClockSkewMonitor(MembershipContext context)
{
    private const int ChecksBetweenAttempts = 10;

    // A single failed check is ignored. When all clocks are set at once, this one looks wrong until replies arrive.
    private const int ChecksUntilCertain = 2;

    private const int ChecksBetweenWarnings = 600;

    private int _failedChecks;
    private int _checksAhead;

    /// <summary>Call about once a second.</summary>
    public void Check()
    {
        bool isSkewed = context.IsLeader && context.Replica.Clocks.IsOwnClockWrong;
        _failedChecks = isSkewed ? _failedChecks + 1 : 0;
        if (IsDue(_failedChecks, ChecksBetweenAttempts))
            TransferLeadership();

        CheckClusterTime();
    }

    /// <summary>True as soon as a fault is certain, and then once in every period of checks while it lasts.</summary>
    private static bool IsDue(int checksInARow, int period) => checksInARow % period == ChecksUntilCertain;

    private void CheckClusterTime()
    {
        long ahead = context.IsLeader ? context.Replica.ClusterClock.Ahead : 0;
        bool hasWarned = _checksAhead >= ChecksUntilCertain;
        if (ahead == 0 && hasWarned && context.IsLeader)
            context.Logger.LogInformation("Cluster time agrees with the clocks again");

        _checksAhead = ahead > 0 ? _checksAhead + 1 : 0;
        if (IsDue(_checksAhead, ChecksBetweenWarnings))
        {
            long secondsAtHalfSpeed = ahead / 500; // the lead shrinks by 500 ms each second
            context.Logger.LogWarning(
                "Cluster time is {Seconds} s ahead of the clocks, which were set back. It never goes back, and runs at "
                + "half speed for the next {Remaining} s. Until then delays take twice as long, and absolute times "
                + "are reached early", ahead / 1000, secondsAtHalfSpeed);
        }
    }

    private void TransferLeadership()
    {
        PeerClocks clocks = context.Replica.Clocks;
        double seconds = -clocks.Correction / 1000.0;
        int successor = 0;
        bool hasStarted = false;
        context.Step(server =>
        {
            Acknowledgers acknowledgers = context.Replica.Acknowledgers;
            if (acknowledgers.CanElect(server))
                successor = clocks.FindAccurateVoter(acknowledgers.Successors(server));

            hasStarted = successor != 0 && server.TransferLeadership(successor);
        });
        context.Logger.LogWarning(
            "The clock of this node is {Seconds:0.0} s {Direction} the clocks of most nodes: set it, and check that "
            + "time synchronization runs. {Consequence}",
            Math.Abs(seconds),
            seconds > 0 ? "ahead of" : "behind",
            hasStarted ? $"Transferring leadership to node {successor}"
                : "No other node can lead now, so this one uses the majority's time");
    }
}
