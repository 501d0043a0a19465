namespace Redis.Server.Frontend.Peers;

/// <summary>The identity and settings with which this node connects to another (<see cref="PeerHandshake"/>).</summary>
/// <param name="ClusterId">The cluster's id, 32 characters.</param>
/// <param name="NodeId">This node's id.</param>
/// <param name="Address">The address at which peers reach this node.</param>
/// <param name="Login">The credentials for AUTH, or null if there are none.</param>
/// <param name="Timeout">
/// How long the handshake may take. After the handshake, it limits how long sent data may stay unacknowledged.
/// </param>
/// <param name="GroupVersion">
/// The group version. A peer must support at least this version.
/// </param>
/// <param name="FallbackLogin">The credentials to try if the peer refuses the first ones, or null.</param>
internal sealed record PeerIdentity(string ClusterId, int NodeId, string Address,
    (string User, string Password)? Login, TimeSpan Timeout, int GroupVersion,
    (string User, string Password)? FallbackLogin = null)
{
    /// <summary>Called if a member accepts this node's own login, or lacks the group's password too.</summary>
    public Action? OnAlikePeer { get; init; }
}
