using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Decides whether proposals wait for an upgrade of the cluster's protocol, instead of being written in an older format
/// that all members can read. They wait only while the upgrade seems imminent. Used under the consensus lock.
/// </summary>
/// <remarks>
/// The first case that applies decides:
/// <code>
/// this node or a peer is known to lack the awaited protocol    do not wait
/// there is no leader, or the cluster is still forming          wait
/// a peer is not connected, after an earlier upgrade            do not wait
/// otherwise                                                    wait until the grace period ends
/// </code>
/// </remarks>
internal sealed class UpgradeWait(NodeMember node, RaftNodeOptions options)
{
    // The latest protocol that has changed the format of commands.
    private const int AwaitedProtocol = NodeCodec.ContentProtocol;
    private const int NotConnected = 0; // returned by ProtocolOf instead of a protocol

    // How long a leader may take to connect to all members, and to announce the upgrade.
    private static readonly TimeSpan GracePeriod = TimeSpan.FromSeconds(1);

    // Each member's protocol when it was last connected.
    private readonly Dictionary<int, int> _lastSpoken = [];
    private long? _gracePeriodBegan;

    public int RecordedMembers => _lastSpoken.Count;

    /// <summary>
    /// Returns true while proposals should wait. If nothing is known to prevent the upgrade, the leader gets a grace
    /// period to announce it. That happens only once in the life of a node.
    /// </summary>
    /// <param name="server">This node's server.</param>
    /// <param name="hasUpgradedBefore">Whether the cluster has had an earlier upgrade.</param>
    public bool BeginOrContinue(RaftServer server, bool hasUpgradedBefore)
    {
        if (options.MaxProtocol < AwaitedProtocol)
            return false;

        Member[] peers = [.. server.Configuration.Members.Where(member => member.Id != server.NodeId)];
        foreach (Member peer in peers)
        {
            RecordProtocolOf(peer);
            if (_lastSpoken.TryGetValue(peer.Id, out int spoken) && spoken < AwaitedProtocol)
                return false;
        }

        // Only a leader can upgrade, and only after the bootstrap.
        if (server.Leader == 0 || node.IsBootstrapping)
            return true;

        // A new cluster chooses its protocol once its initial members have joined.
        if (!hasUpgradedBefore && AwaitsInitialVoters(server.Configuration))
            return true;

        // A member that is down prevents the upgrade. Before the first upgrade, it gets the grace period to connect.
        if (hasUpgradedBefore && peers.Any(peer => node.Network.ProtocolOf(peer.Id) == NotConnected))
            return false;

        _gracePeriodBegan ??= Platform.Time.GetTimestamp();
        return Platform.Time.GetElapsedTime(_gracePeriodBegan.Value) < GracePeriod;
    }

    public void RecordProtocols(ClusterConfiguration members)
    {
        foreach (Member member in members.Members)
            RecordProtocolOf(member);
    }

    public void ForgetRemoved(ClusterConfiguration members) => _lastSpoken.ForgetRemoved(members);

    private void RecordProtocolOf(Member member)
    {
        int spoken = node.Network.ProtocolOf(member.Id);
        if (spoken > NotConnected)
            _lastSpoken[member.Id] = spoken;
    }

    // A node that started with an empty log may belong to a cluster that is still forming.
    private bool AwaitsInitialVoters(ClusterConfiguration members) =>
        node.IsNew && members.Members.Count(member => member.IsVoter) < options.Members.Count;
}
