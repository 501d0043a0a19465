using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Who this node is, and what it tells others of itself. Any thread.</summary>
/// <param name="options">Its options.</param>
/// <param name="files">Its data directory; null until that is open.</param>
/// <param name="version">What all members understand.</param>
internal sealed class NodeIdentity(ServerOptions options, Func<ReplicaFiles?> files, Func<int> version)
{
    /// <summary>The cluster's 32 characters; empty outside of a cluster.</summary>
    public string ClusterId => files()?.Identity.ClusterId ?? "";

    /// <summary>Own id; before INIT or JOIN the configured one, or 0.</summary>
    public int NodeId => files()?.Identity.NodeId is > 0 and int id ? id : options.Raft.Id;

    /// <summary>What all members understand.</summary>
    public int GroupVersion => version();

    /// <summary>What a handshake says.</summary>
    public PeerIdentity ForPeers() => new(
        ClusterId, NodeId, options.AdvertisedAddress, options.NodeLogin, options.Raft.ResponseTimeout, GroupVersion);
}
