using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// How far the other members' disks are: the leader knows, and the others ask it. Under the lock of consensus.
/// </summary>
internal sealed class MemberProgress(IPeerLinks links, TimeProvider time)
{
    // Milliseconds after which a question counts as lost.
    private const int Patience = 100;

    private (int Node, long Match)[] _known = [];
    private long _askedAt;

    /// <summary>
    /// How many others are known to have an entry on disk. Where another node leads it is asked, and a later call knows
    /// more.
    /// </summary>
    public int CountOthers(RaftServer server, long index)
    {
        if (server.Role == RaftRole.Leader)
            return server.Status().Peers.Count(peer => peer.Match >= index);

        Ask(server.Leader);
        return _known.Count(member => member.Node != server.NodeId && member.Match >= index);
    }

    /// <summary>Another node asks.</summary>
    public void Answer(RaftServer server, RaftLog log, int from)
    {
        if (server.Role != RaftRole.Leader || links.LinkTo(from)?.Queue is not { } queue)
            return;

        (int Node, long Match)[] members =
            [(server.NodeId, log.Durable.Index), .. server.Status().Peers.Select(peer => (peer.Id, peer.Match))];
        queue.Append(PeerCodec.HeaderSize + 4 + (members.Length * (4 + 8)), members, static (span, in m) =>
        {
            ByteWriter writer = PeerCodec.Begin(span, PeerFrame.HeldReply).Put(m.Length);
            foreach ((int node, long match) in m)
                writer = writer.Put(node).Put(match);

            writer.End();
        });
    }

    /// <summary>The leader's answer.</summary>
    public void Receive(ref ByteReader reader)
    {
        _askedAt = 0;
        (int Node, long Match)[] members = new (int, long)[reader.Count(4 + 8)];
        for (int i = 0; i < members.Length; i++)
            members[i] = (reader.Int(), reader.Long());

        _known = members;
    }

    private void Ask(int leader)
    {
        long now = time.Milliseconds();
        if (leader != 0 && now - _askedAt >= Patience && links.LinkTo(leader)?.Queue is { } queue)
        {
            _askedAt = now;
            queue.Append(PeerCodec.HeaderSize, 0, static (span, in _) =>
                PeerCodec.Begin(span, PeerFrame.HeldRequest).End());
        }
    }
}
