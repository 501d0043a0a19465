namespace Raft.Storage.LowLevel;

/// <summary>
/// Carries the requests of <see cref="ClusterMembership"/> to other nodes, in the wire format of the program that
/// implements this interface. Every method throws <see cref="IOException"/> if it gets no reply, even if the cause is
/// cancellation.
/// </summary>
internal interface IMembershipProtocol
{
    /// <summary>
    /// Whether the wire format can request a change of a member's address (<see cref="MembershipChange.Move"/>). If it
    /// can, followers also verify a new address that their leader announces.
    /// </summary>
    bool CanRequestMove { get; }

    /// <summary>Fetches the <see cref="ClusterMembership.BootstrapState"/> of the node at an address.</summary>
    Task<BootstrapState> GetBootstrapStateAsync(string address, CancellationToken cancellationToken);

    /// <summary>
    /// Fetches the instance id of the node at an address: a random id of that node's current run
    /// (<see cref="ClusterMembership.Instance"/>).
    /// </summary>
    /// <returns>
    /// On success, <see cref="MembershipStatus.Done"/> with the instance id as its text; the text is empty if the node
    /// does not disclose its id. Otherwise the node's error.
    /// </returns>
    Task<MembershipReply> GetInstanceAsync(string address, CancellationToken cancellationToken);

    /// <summary>
    /// Asks whether the node at an address is the leader and ready to serve requests (<see cref="NodeReadiness"/>).
    /// </summary>
    Task<bool> IsReadyLeaderAsync(string address, CancellationToken cancellationToken);

    /// <summary>
    /// Verifies that the node at an address is member <paramref name="nodeId"/> of this cluster. The id may be this
    /// node's own.
    /// </summary>
    /// <returns>True if it is; false if the node there replies that this node was removed.</returns>
    Task<bool> HandshakeAsync(int nodeId, string address, CancellationToken cancellationToken);

    /// <summary>Sends a request, which the receiver passes to <see cref="ClusterMembership.Handle"/>.</summary>
    Task<MembershipReply> SendAsync(string address, MembershipRequest request, CancellationToken cancellationToken);

    /// <summary>
    /// Tells a node that it was removed. Optional: the removed node also finds out at its next handshake with a member.
    /// </summary>
    Task NotifyRemovedAsync(int nodeId, string address, CancellationToken cancellationToken) => Task.CompletedTask;
}
