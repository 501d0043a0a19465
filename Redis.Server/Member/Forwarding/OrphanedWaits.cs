using Raft.Core;
using Redis.Server.Data;
using Redis.Server.Entries;

namespace Redis.Server.Member;

/// <summary>
/// Ends the waits of clients whose node is gone, or has started again: what they were given would be lost. That a
/// connection ends tells the leader at once; this finds what nobody could tell, such as a machine that lost its power.
/// </summary>
internal sealed class OrphanedWaits(
    Application application, Consensus consensus, NodeIdentity self, CommandContext context)
{
    // Milliseconds.
    private const int Interval = 500;

    private long _nextLook;

    /// <summary>Called by the clock.</summary>
    public void Look()
    {
        long now = Environment.TickCount64;
        if (now < _nextLook || context.Databases.Blocked.Count == 0 || context.Version < GroupVersion.Names)
            return;

        _nextLook = now + Interval;
        application.Post(EndThem);
    }

    private void EndThem()
    {
        long run = consensus.Run;
        HashSet<int> nodes = [];
        bool isOwnOld = false;
        foreach (BlockedClient waiter in context.Databases.Blocked.InOrderOfArrival)
        {
            if (waiter.Node != self.NodeId)
                nodes.Add(waiter.Node);
            else
                isOwnOld |= waiter.Run != run;
        }

        if (isOwnOld)
            consensus.ProposeAnywhere(RunOverPayload.Build(self.NodeId, run), static _ => { });

        if (nodes.Count > 0 && consensus.State.Role == RaftRole.Leader)
        {
            nodes.ExceptWith(consensus.Read(static (server, _) => Answering(server), []));
            foreach (int node in nodes)
                consensus.ProposePayload(RunOverPayload.Build(node, except: 0), static _ => { });
        }
    }

    private static IEnumerable<int> Answering(RaftServer server) =>
        [.. server.Status().Peers.Where(peer => peer.Silence < server.Options.ElectionTimeout).Select(peer => peer.Id)];
}
