namespace Redis.Server.Frontend;

/// <summary>Who this node is to its peers, and how it proves it.</summary>
/// <param name="ClusterId">The cluster's 32 characters.</param>
/// <param name="NodeId">Own node id.</param>
/// <param name="Address">Where other nodes reach this one.</param>
/// <param name="Login">As whom it logs in there; null: it does not.</param>
/// <param name="Patience">How long a peer's machine may leave what is sent to it unacknowledged, and the peer its
/// handshake unanswered.</param>
/// <param name="GroupVersion">What its group needs a member to understand.</param>
internal sealed record PeerIdentity(string ClusterId, int NodeId, string Address,
    (string User, string Password)? Login, TimeSpan Patience, int GroupVersion);
