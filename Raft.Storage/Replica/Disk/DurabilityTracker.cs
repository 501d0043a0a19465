using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>
/// Counts the members that have synced an entry. The leader uses its match indexes; a follower requests them from the
/// leader. Used under the consensus lock.
/// </summary>
internal sealed class DurabilityTracker(IPeerLinks links, TimeProvider time)
{
    // Milliseconds after which a request counts as lost.
    private const int RequestTimeout = 100;

    private (int Node, long Match)[] _matchIndexes = [];
    private long _requestedAt;

    /// <summary>
    /// How many other members are known to have synced an entry. A follower counts from the leader's last reply, and
    /// requests fresh match indexes for the next call.
    /// </summary>
    public int CountOthers(RaftServer server, long index)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (server.Role == RaftRole.Leader)
            return server.Status().Peers.Count(peer => peer.Match >= index);

        Request(server.Leader);
        return _matchIndexes.Count(member => member.Node != server.NodeId && member.Match >= index);
    }

    /// <summary>On the leader: replies to a follower's request.</summary>
    public void Answer(RaftServer server, RaftLog log, int from)
    {
        if (server.Role != RaftRole.Leader || links.LinkTo(from)?.Queue is not { } queue)
            return;

        (int Node, long Match)[] members =
            [(server.NodeId, log.Durable.Index), .. server.Status().Peers.Select(peer => (peer.Id, peer.Match))];

        // The HeldReply frame: the number of members (4 bytes), then each member's id (4) and match index (8).
        queue.Append(PeerCodec.HeaderSize + 4 + (members.Length * (4 + 8)), members, static (span, in m) =>
        {
            ByteWriter writer = PeerCodec.Begin(span, PeerFrame.HeldReply).Put(m.Length);
            foreach ((int node, long match) in m)
                writer = writer.Put(node).Put(match);

            writer.End();
        });
    }

    /// <summary>Handles the leader's reply.</summary>
    public void Receive(ref ByteReader reader)
    {
        _requestedAt = 0;
        (int Node, long Match)[] members = new (int, long)[reader.Count(4 + 8)];
        for (int i = 0; i < members.Length; i++)
            members[i] = (reader.Int(), reader.Long());

        _matchIndexes = members;
    }

    /// <summary>Asks the leader (0 if unknown) for its match indexes, unless a request is outstanding.</summary>
    private void Request(int leader)
    {
        long now = time.Milliseconds();
        if (leader != 0 && now - _requestedAt >= RequestTimeout && links.LinkTo(leader)?.Queue is { } queue)
        {
            _requestedAt = now;
            queue.Append(PeerCodec.HeaderSize, 0, static (span, in _) =>
                PeerCodec.Begin(span, PeerFrame.HeldRequest).End());
        }
    }
}
