namespace Raft.Storage.LowLevel;

/// <summary>The purpose of a connection to another member.</summary>
internal enum PeerLane
{
    /// <summary>All ordinary messages.</summary>
    Main,

    /// <summary>Large frames, which would delay the heartbeats on the main connection.</summary>
    Long,
}

/// <summary>An outbound connection to another member, after the handshake.</summary>
/// <param name="Transport">The connection.</param>
/// <param name="Version">The negotiated protocol version.</param>
/// <param name="Receiver">Handles the frames that the peer sends on it; null if the protocol is one-way.</param>
internal readonly record struct PeerConnection(Transport Transport, int Version, IPeerReceiver? Receiver = null);

/// <summary>
/// Supplies the handshake and the addresses to a <see cref="PeerMesh"/>, which keeps this node connected to the other
/// members. Must be thread-safe.
/// </summary>
internal interface IPeerHost
{
    /// <summary>The delay between two attempts to connect.</summary>
    TimeSpan ReconnectInterval { get; }

    /// <summary>Addresses from the operator, which are tried when a member is not at its known address.</summary>
    IReadOnlyList<string> SeedAddresses { get; }

    /// <summary>The address at which other members reach this node, or null if it is unknown.</summary>
    string? OwnAddress { get; }

    /// <summary>Connects to a member and runs the handshake.</summary>
    /// <exception cref="NodeRemovedException">This node has been removed from the cluster.</exception>
    /// <exception cref="System.Net.Sockets.SocketException">The address cannot be reached.</exception>
    /// <exception cref="IOException">The handshake failed, or another node answered.</exception>
    Task<PeerConnection> ConnectAsync(int nodeId, string address, PeerLane lane, CancellationToken cancellation);

    /// <summary>Called when a peer reports that this node has been removed from the cluster.</summary>
    void OnRemoved();
}
