using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>
/// Counts the members that have synced an entry. The leader uses its match indexes; a follower requests them from the
/// leader. Used under the consensus lock.
/// </summary>
internal sealed class DurabilityTracker(IPeerLinks links, Acknowledgers acknowledgers, TimeProvider time)
{
    // Milliseconds after which a request counts as lost.
    private const int RequestTimeout = 100;

    // A reply has the number of members, then each member's id and match index, and then each member's DiskState.
    private const int IdAndMatchSize = sizeof(int) + sizeof(long);
    private const int StateSize = sizeof(byte);

    private (int Node, long Match)[] _matchIndexes = [];
    private (long Term, long Committed) _lastReply;
    private long _requestedAt;

    /// <summary>How many replies of a leader have arrived.</summary>
    public long ReplyCount { get; private set; }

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

        // A later leader may have replaced the entries that were not committed at the time of the reply.
        if (server.Term != _lastReply.Term && index > _lastReply.Committed)
            return 0;

        return _matchIndexes.Count(member => member.Node != server.NodeId && member.Match >= index);
    }

    /// <summary>On the leader: replies to a follower's request.</summary>
    public void Answer(RaftServer server, RaftLog log, int from)
    {
        if (server.Role != RaftRole.Leader || links.LinkTo(from)?.Queue is not { } queue)
            return;

        (int Node, long Match)[] members =
            [(server.NodeId, log.Durable.Index), .. server.Status().Peers.Select(peer => (peer.Id, peer.Match))];

        byte[] states = [.. members.Select(member => (byte)acknowledgers.StateOf(server, member.Node))];

        int length = PeerCodec.HeaderSize + sizeof(int) + (members.Length * (IdAndMatchSize + StateSize));
        queue.Append(length, (members, states), static (span, in reply) =>
        {
            ByteWriter writer = PeerCodec.Begin(span, PeerFrame.SyncedReply).Put(reply.members.Length);
            foreach ((int node, long match) in reply.members)
                writer = writer.Put(node).Put(match);

            writer.Put(reply.states).End();
        });
    }

    /// <summary>Handles the leader's reply.</summary>
    public void Receive(RaftServer server, int from, ref ByteReader reader)
    {
        _requestedAt = 0; // the next request need not wait
        (int Node, long Match)[] members = new (int, long)[reader.Count(IdAndMatchSize)];
        for (int i = 0; i < members.Length; i++)
            members[i] = (reader.Int(), reader.Long());

        if (from != server.Leader)
            return;

        _matchIndexes = members;
        _lastReply = (server.Term, server.Cursors.Committed);
        ReplyCount++;
        foreach ((int node, long match) in members)
        {
            acknowledgers.OnSynced(server, node, match);
            acknowledgers.OnVerdict(server, node, (DiskState)reader.Byte());
        }
    }

    /// <summary>Asks the leader (0 if unknown) for its match indexes, unless a request is outstanding.</summary>
    public void Request(int leader)
    {
        long now = time.Milliseconds();
        if (leader != 0 && now - _requestedAt >= RequestTimeout && links.LinkTo(leader)?.Queue is { } queue)
        {
            _requestedAt = now;
            queue.Append(PeerCodec.HeaderSize, 0, static (span, in _) =>
                PeerCodec.Begin(span, PeerFrame.SyncedRequest).End());
        }
    }
}
