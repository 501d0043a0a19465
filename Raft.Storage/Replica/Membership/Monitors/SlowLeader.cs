using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Limping;

namespace Raft.Storage.Membership;

/// <summary>
/// Hands the leadership over when a majority finds this node slow (<see cref="LeaderReplacement"/>).
/// </summary>
internal sealed class SlowLeader(MembershipContext context, LeadershipTransfer transfer, CancellationToken stopping)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    private Task _handingOver = Task.CompletedTask;

    private LimpDetector Detector => context.Replica.Limping;

    /// <summary>Call at each tick.</summary>
    public void Check()
    {
        Detector.ReplacesLeader = context.Options.ReplacesSlowLeader;
        if (Detector.IsHandOverDue && _handingOver.IsCompleted)
            _handingOver = HandOverAsync();
    }

    private async Task HandOverAsync()
    {
        // The work stays paused even if the transfer fails, because the followers then elect a leader by themselves.
        LeaderWork? work = context.LeaderWork;
        try
        {
            context.Logger.LogWarning(
                "A majority finds this node slower than the others, so it hands the leadership over");
            await (work?.PauseAsync() ?? Task.CompletedTask).ConfigureAwait(false);

            // New proposals wait while the successor receives the backlog, but not until they time out.
            if (Detector.IsHandOverDue && context.Read(FindSuccessor, 0) is > 0 and int successor)
                await transfer.TransferAsync(successor, context.Options.RequestTimeout / 2).ConfigureAwait(false);

            while (Detector.IsHandOverDue && !stopping.IsCancellationRequested)
                await Platform.Delay(PollInterval).ConfigureAwait(false);
        }
        finally
        {
            work?.Resume();
        }
    }

    // A leader with a wrong clock would resign again.
    private int FindSuccessor(RaftServer server) => server.Status().Peers
        .Where(peer => !peer.IsWiped && !peer.HasForgotten && Detector.IsSuccessor(peer.Id))
        .MaxBy(peer => (context.Replica.Clocks.OffsetOf(peer.Id) == 0, peer.Match))?.Id ?? 0;
}
