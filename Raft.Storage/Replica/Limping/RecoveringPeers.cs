using Raft.Core;

namespace Raft.Storage.Limping;

/// <summary>
/// The peers that have limped, and have not answered well for long enough since. They are measured more often, and
/// the operator's preferred leader does not get the leadership back while it is among them. This counts rounds of
/// echoes instead of time, because an idle period proves nothing.
/// </summary>
internal sealed class RecoveringPeers
{
    // About three seconds.
    private const int EchoesUntilRecovered = 30;

    // By node id, how many more echoes the peer must answer well.
    private readonly Dictionary<int, int> _echoesLeft = [];

    public bool IsEmpty => _echoesLeft.Count == 0;

    public bool Contains(int node) => _echoesLeft.ContainsKey(node);

    public void ForgetRemoved(ClusterConfiguration configuration) => _echoesLeft.ForgetRemoved(configuration);

    /// <summary>Call once for each round of echoes.</summary>
    public void Update(LimpVerdict verdict, EchoPeers peers)
    {
        foreach (EchoPeer peer in peers.All)
        {
            if (!peer.HasStoppedAnswering && !peer.Late.IsInStreak)
                CountGoodAnswer(peer.Id);
        }

        foreach (LimpingMember member in verdict.Limping)
        {
            // A broken link does not show that the peer itself is slow.
            bool isPeer = peers.Find(member.NodeId) is not null;
            if (isPeer && member.Cause != LimpCause.Link)
                _echoesLeft[member.NodeId] = EchoesUntilRecovered;
        }
    }

    private void CountGoodAnswer(int node)
    {
        if (_echoesLeft.GetValueOrDefault(node) > 1)
            _echoesLeft[node]--;
        else
            _echoesLeft.Remove(node);
    }
}
