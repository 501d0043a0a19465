using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>Hands leadership over and waits to see who gets it.</summary>
internal sealed class LeadershipTransfer(Consensus consensus, PeerMesh mesh, NodeIdentity self, RaftSection options)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(10);

    /// <summary>
    /// Before a node stops: hands leadership to a voter, if this node leads, and waits no longer than there is one that
    /// could take it. A whole cluster that is stopped has none.
    /// </summary>
    public async Task BeforeStopAsync(TimeSpan limit)
    {
        long end = Platform.TickCount + (long)limit.TotalMilliseconds;
        while (Successor() is > 0 and int successor)
        {
            Task transfer = RunAsync(successor);
            while (!transfer.IsCompleted && Platform.TickCount < end && mesh.IsConnected(successor))
                await Task.WhenAny(transfer, Platform.Delay(Pause)).ConfigureAwait(false);

            if (transfer.IsCompleted || Platform.TickCount >= end)
                return;
        }
    }

    /// <summary>Null once the target (0: any voter) leads; otherwise why not.</summary>
    public async Task<string?> RunAsync(int target)
    {
        Completion<int> elected = new();
        consensus.StateChanged += Watch;
        try
        {
            bool started = false;
            bool leads = false;
            consensus.Step(server =>
            {
                leads = server.Role == RaftRole.Leader;
                started = server.TransferLeadership(target);
            });
            if (!started)
                return leads ? "the node is no voter or does not answer" : "not leader";

            TimeSpan limit = options.ElectionTimeout * 2;
            long end = Platform.TickCount + (long)limit.TotalMilliseconds;
            while (await Task.WhenAny(elected.Task, Platform.Delay(Pause)).ConfigureAwait(false) != elected.Task)
            {
                if (Platform.TickCount >= end || IsGivenUp())
                    return "transfer timed out";
            }

            int successor = await elected.Task.ConfigureAwait(false);
            return target == 0 || successor == target ? null
                : successor == 0 ? "transfer timed out"
                : "different node elected leader";
        }
        finally
        {
            consensus.StateChanged -= Watch;
        }

        void Watch(RaftChange change)
        {
            if (change.Role != RaftRole.Leader && change.Leader != 0 && change.Leader != self.NodeId)
                elected.TrySetResult(change.Leader);
        }
    }

    /// <summary>The voter with most of the log among those that answer; 0: none, or this node follows.</summary>
    private int Successor() => consensus.Read(
        (server, _) => server.Status().Peers
            .Where(peer => peer is { IsVoter: true, IsWiped: false } && peer.Silence < server.Options.ElectionTimeout)
            .Where(peer => mesh.IsConnected(peer.Id))
            .MaxBy(peer => peer.Match)?.Id ?? 0,
        0);

    /// <summary>This node leads on.</summary>
    private bool IsGivenUp() => consensus.Read(
        (server, _) => server.Role == RaftRole.Leader && !server.Status().IsTransferring, false);
}
