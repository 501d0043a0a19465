using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Limping;

namespace Raft.Storage.Membership;

/// <summary>
/// Transfers leadership when a majority finds that this leader limps. The detector decides when that is due
/// (<see cref="LeaderReplacement"/>), and this class carries it out.
/// </summary>
internal sealed class SlowLeader(MembershipContext context, LeadershipTransfer transfer, CancellationToken stopping)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    private Task _handingOver = Task.CompletedTask;

    private LimpDetector Detector => context.Replica.Limping;

    /// <summary>Call at each tick. Passes the current option to the detector, and starts a transfer if due.</summary>
    public void Check()
    {
        Detector.IsReplacementEnabled = context.Options.ReplacesSlowLeader;
        if (Detector.IsHandOverDue && _handingOver.IsCompleted)
            _handingOver = HandOverAsync();
    }

    private async Task HandOverAsync()
    {
        // The program's leader-only work stays paused even if the transfer fails, because the followers then elect a
        // leader by themselves. The loop below waits for that.
        LeaderWork? work = context.LeaderWork;
        try
        {
            context.Logger.LogWarning(
                "A majority finds this node slower than the others, so it hands the leadership over");
            if (work is not null)
                await work.PauseAsync().ConfigureAwait(false);

            // Proposals wait while the successor catches up. It gets half of their timeout, so that they do not expire.
            int successor = Detector.IsHandOverDue ? context.Read(FindSuccessor, 0) : 0;
            if (successor > 0)
                await transfer.TransferAsync(successor, context.Options.RequestTimeout / 2).ConfigureAwait(false);

            while (Detector.IsHandOverDue && !stopping.IsCancellationRequested)
                await Platform.Delay(PollInterval).ConfigureAwait(false);
        }
        finally
        {
            work?.Resume();
        }
    }

    /// <summary>
    /// The best successor, or 0. It must have lost no data, and must belong to the majority that finds this leader
    /// slow. A correct clock (offset 0) counts first, because a leader with a wrong one would resign again. Then the
    /// longest log wins.
    /// </summary>
    private int FindSuccessor(RaftServer server) => server.Status().Peers
        .Where(peer => !peer.IsWiped && !peer.HasForgotten && Detector.IsSuccessor(peer.Id))
        .MaxBy(peer => (context.Replica.Clocks.OffsetOf(peer.Id) == 0, peer.Match))?.Id ?? 0;
}
