using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Whether a cluster can do without a voter: those that are left have to have a majority that answers, or nothing could
/// be agreed on any more, not even to take the change back.
/// </summary>
internal sealed class LivingMajority(Consensus consensus, PeerMesh mesh)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);

    private readonly long _began = Platform.TickCount;
    private long _round;

    /// <summary>Why a cluster cannot be without a member, whatever an operator may wish; null when it can.</summary>
    public static string? LastVoice(Consensus consensus, int nodeId) => consensus.Read(
        (server, _) => Rest(server.Configuration, nodeId).Any()
            ? null
            : $"node {nodeId} is the last member that votes: there would be no cluster without it",
        null);

    /// <summary>
    /// Why the vote of a member is needed; null when it is not, or this node leads no more. A machine that fell silent
    /// just now still seems well, and its last words may be on their way yet: each has to answer what is asked now.
    /// </summary>
    public async Task<string?> ObjectionAsync(int nodeId)
    {
        consensus.Step(server => _round = server.BeginRound());
        while (_round > 0)
        {
            (bool isSettled, string? objection) = consensus.Read(
                (server, _) => Judge(server, nodeId), (true, null));
            if (isSettled)
                return objection;

            await Platform.Delay(Pause).ConfigureAwait(false);
        }

        return null;
    }

    private static IEnumerable<int> Rest(ClusterConfiguration configuration, int nodeId) =>
        configuration.Members.Where(member => member.IsVoter && member.Id != nodeId).Select(member => member.Id);

    private (bool IsSettled, string? Objection) Judge(RaftServer server, int nodeId)
    {
        if (server.Role != RaftRole.Leader || server.Configuration.Find(nodeId) is not { IsVoter: true })
            return (true, null);

        bool isOver = Platform.TickCount - _began > server.Options.ElectionTimeout.TotalMilliseconds;
        int[] rest = [.. Rest(server.Configuration, nodeId)];
        PeerStatus[] unheard =
            [.. server.Status().Peers.Where(peer => rest.Contains(peer.Id) && !HasAnswered(peer))];
        PeerStatus[] lost = [.. unheard.Where(peer => isOver || !mesh.IsConnected(peer.Id))];
        if (2 * (rest.Length - unheard.Length) > rest.Length)
            return (true, null);

        return (2 * (rest.Length - lost.Length) <= rest.Length, $"without node {nodeId} there would be no majority: "
            + $"of {rest.Length} voting members {string.Join(", ", lost.Select(peer => peer.Id))} would not answer. "
            + "Start or remove those first");
    }

    private bool HasAnswered(PeerStatus peer) =>
        !peer.IsWiped && mesh.IsConnected(peer.Id) && peer.AnsweredRound >= _round;
}
