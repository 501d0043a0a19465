using System.Diagnostics.CodeAnalysis;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Carries the requests of <see cref="ClusterMembership"/> to other nodes, in the program's own wire format. Every
/// method throws <see cref="IOException"/> if it gets no reply, also when it is cancelled.
/// </summary>
[Experimental(LowLevelApi.Id)]
public interface IMembershipProtocol
{
    /// <summary>
    /// Whether <see cref="MembershipChange.Move"/> can be sent. If so, a follower verifies its leader's new address.
    /// </summary>
    bool CanRequestMove { get; }

    /// <summary>Fetches the <see cref="ClusterMembership.BootstrapState"/> of the node at an address.</summary>
    Task<BootstrapState> GetBootstrapStateAsync(string address, CancellationToken cancellationToken);

    /// <summary>Fetches the <see cref="ClusterMembership.Instance"/> of the node at an address.</summary>
    /// <returns>
    /// <see cref="MembershipStatus.Done"/> with the instance as its text, which is empty if that node withholds it; or
    /// the error with which that node refused the request.
    /// </returns>
    Task<MembershipReply> GetInstanceAsync(string address, CancellationToken cancellationToken);

    /// <summary>Asks whether the node at an address leads and is ready (<see cref="NodeReadiness"/>).</summary>
    Task<bool> IsReadyLeaderAsync(string address, CancellationToken cancellationToken);

    /// <summary>Verifies that a member of this cluster, possibly with this node's id, is at an address.</summary>
    /// <returns>True if it is; false if the node there replies that this node was removed.</returns>
    Task<bool> HandshakeAsync(int nodeId, string address, CancellationToken cancellationToken);

    /// <summary>Sends a request, which the receiver passes to <see cref="ClusterMembership.Handle"/>.</summary>
    Task<MembershipReply> SendAsync(string address, MembershipRequest request, CancellationToken cancellationToken);

    /// <summary>
    /// Tells a node that it was removed. Optional: the removed node also finds out at its next handshake with a member.
    /// </summary>
    Task NotifyRemovedAsync(int nodeId, string address, CancellationToken cancellationToken) => Task.CompletedTask;
}
