using System.Text;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;

namespace Redis.Server.Frontend.Cluster;

/// <summary>The ids and the version with which this node identifies itself to others. Thread-safe.</summary>
internal sealed class NodeIdentity(ServerOptions options, Func<ReplicaFiles?> files, Func<int> version)
{
    private (string Id, ulong Hash) _hashed = ("", 0);

    /// <summary>The cluster id, 32 characters; empty outside a cluster.</summary>
    public string ClusterId => files()?.Identity.ClusterId ?? "";

    /// <summary>Stands for the cluster id in a <see cref="ProxyPosition"/>. Apply thread only.</summary>
    public ulong ClusterHash
    {
        get
        {
            string id = ClusterId;
            if (id != _hashed.Id)
                _hashed = (id, SipHash.Hash(Encoding.UTF8.GetBytes(id)));

            return _hashed.Hash;
        }
    }

    /// <summary>
    /// This node's id. Until the node has created or joined a cluster, it is the configured id, or 0 if there is none.
    /// </summary>
    public int NodeId => files()?.Identity.NodeId is > 0 and int id ? id : options.Raft.Id;

    public int GroupVersion => version();

    /// <summary>Whether the group has a version at which this node proposes entries.</summary>
    public bool IsVersionRaised => GroupVersion >= Engine.Formats.GroupVersion.OldestPeer;

    /// <summary>The identity and credentials for a peer handshake.</summary>
    public PeerIdentity ForPeers() => new(
        ClusterId, NodeId, options.AdvertisedAddress, options.PeerCredentials, options.Raft.ResponseTimeout,
        GroupVersion, options.FallbackCredentials);
}
