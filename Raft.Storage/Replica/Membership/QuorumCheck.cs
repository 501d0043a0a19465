using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// Checks on the leader that a voter can safely be removed or demoted. A majority of the remaining voters must respond;
/// otherwise nothing could be committed any more, not even an entry that reverts the change. The host may
/// object too.
/// </summary>
/// <remarks>
/// A machine that has just failed still looks healthy, and its last replies may be in flight. So only replies to a new
/// round of heartbeats count.
/// </remarks>
internal static class QuorumCheck
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    /// <returns>The reason to refuse the change. Null if the change is safe, or if this node no longer leads.</returns>
    public static async Task<string?> RunAsync(MembershipContext context, int nodeId)
    {
        if (await context.CheckVotersAsync([], [nodeId]).ConfigureAwait(false) is { } refusal)
            return refusal;

        long began = Platform.TickCount;
        long round = 0;
        context.Step(server => round = server.BeginRound());
        // The round is 0 if this node is not the leader.
        while (round > 0)
        {
            (bool isSettled, string? objection) = context.Read(Evaluate, (true, null));
            if (isSettled)
                return objection;

            await Platform.Delay(PollInterval).ConfigureAwait(false);
        }

        return null;

        (bool IsSettled, string? Objection) Evaluate(RaftServer server)
        {
            if (server.Role != RaftRole.Leader || server.Configuration.Find(nodeId) is not { IsVoter: true })
                return (true, null);

            int remaining = server.Configuration.Members.Count(member => member.IsVoter && member.Id != nodeId);
            PeerStatus[] silent =
                [.. server.Status().Peers.Where(peer => peer.IsVoter && peer.Id != nodeId && !HasResponded(peer))];
            if (2 * (remaining - silent.Length) > remaining)
                return (true, null);

            // No majority has replied yet. A silent voter counts as lost once it is disconnected or the election
            // timeout has passed. Refuse if the lost voters rule out a majority; otherwise keep waiting.
            bool hasTimedOut = Platform.TickCount - began > server.Options.ElectionTimeout.TotalMilliseconds;
            int[] lost = [.. silent.Select(peer => peer.Id).Where(id => hasTimedOut || !context.Mesh.IsConnected(id))];
            return (2 * (remaining - lost.Length) <= remaining, $"without node {nodeId} there would be no majority: "
                + $"of {remaining} voting members {string.Join(", ", lost)} would not answer. "
                + "Start or remove those first");
        }

        // A peer whose disk was wiped cannot vote, so its replies do not count.
        bool HasResponded(PeerStatus peer) =>
            !peer.IsWiped && context.Mesh.IsConnected(peer.Id) && peer.AnsweredRound >= round;
    }
}
