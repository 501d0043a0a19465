namespace Redis.Server.Frontend;

/// <summary>What this node presents in a <see cref="PeerHandshake"/>.</summary>
/// <param name="ClusterId">The cluster's id, 32 characters.</param>
/// <param name="NodeId">This node's id.</param>
/// <param name="Address">The address at which peers reach this node.</param>
/// <param name="Login">The credentials for AUTH, or null if there are none.</param>
/// <param name="Timeout">The timeout of the handshake, and for unacknowledged data afterwards.</param>
/// <param name="GroupVersion">The lowest version that a peer must support.</param>
internal sealed record PeerIdentity(string ClusterId, int NodeId, string Address,
    (string User, string Password)? Login, TimeSpan Timeout, int GroupVersion);
