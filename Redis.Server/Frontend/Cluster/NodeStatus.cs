using System.Text;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>The stages by which a node becomes a member of a cluster.</summary>
internal enum NodeState
{
    /// <summary>No cluster: waits for RAFT.CLUSTER INIT or JOIN.</summary>
    Uninitialized,

    /// <summary>RAFT.CLUSTER JOIN is under way.</summary>
    Joining,

    /// <summary>Loading its data from disk, or a snapshot from the leader.</summary>
    Loading,

    /// <summary>A member of a cluster.</summary>
    Up,
}

/// <summary>
/// Decides from the node's state and role whether the node can serve data, and provides the error replies for when it
/// cannot.
/// </summary>
internal sealed class Admission
{
    public static readonly byte[] NoLeader = "-CLUSTERDOWN No raft leader\r\n"u8.ToArray();
    public static readonly byte[] LoadingData = "-LOADING Raft module is loading data\r\n"u8.ToArray();

    private static readonly byte[] NoCluster = "-NOCLUSTER No Raft Cluster\r\n"u8.ToArray();
    private static readonly byte[] JoiningNow = "-NOCLUSTER No Raft Cluster (joining now)\r\n"u8.ToArray();
    private static readonly byte[] TryAgain = "-TRYAGAIN Leadership is being transferred\r\n"u8.ToArray();
    private static readonly byte[] Overloaded = "-TRYAGAIN Too many writes wait to be committed\r\n"u8.ToArray();
    private static readonly byte[] TooLarge = "-ERR Command is too large for a log entry\r\n"u8.ToArray();

    private volatile int _state;
    private volatile bool _isInstalling;
    private volatile bool _isDiverged;

    /// <summary>The current stage. Thread-safe.</summary>
    public NodeState State
    {
        get => _isInstalling || _isDiverged ? NodeState.Loading : (NodeState)_state;
        set => _state = (int)value;
    }

    /// <summary>
    /// Whether a snapshot from the leader is being loaded. This can happen while the node is still starting or joining,
    /// so it is tracked separately from the stage. Thread-safe.
    /// </summary>
    public bool IsInstalling
    {
        get => _isInstalling;
        set => _isInstalling = value;
    }

    /// <summary>
    /// Whether a comparison found that this node's data differs from the majority's, and the data has yet to be
    /// reloaded. Thread-safe.
    /// </summary>
    public bool IsDiverged
    {
        get => _isDiverged;
        set => _isDiverged = value;
    }

    /// <summary>
    /// Whether startup or joining has finished. Unlike <see cref="State"/>, this stays true while the node reloads its
    /// data. Thread-safe.
    /// </summary>
    public bool HasStarted => (NodeState)_state == NodeState.Up;

    /// <summary>The error reply for a proposal that was not accepted.</summary>
    public static byte[] Refusal(ProposeResult result) => result switch
    {
        ProposeResult.Transferring => TryAgain,
        ProposeResult.Overloaded => Overloaded,
        ProposeResult.TooLarge => TooLarge,
        _ => NoLeader,
    };

    /// <summary>
    /// Returns the error reply to a request for data, or null if this node is up and is the leader.
    /// <paramref name="server"/> is null if Raft is not running; otherwise the caller must hold its lock.
    /// </summary>
    public byte[]? Refusal(RaftServer? server)
    {
        if (State == NodeState.Up && server is not null)
        {
            // The hash slot 0 in MOVED is a placeholder. For a request with a key, SlotRedirection replaces it.
            return server.Role == RaftRole.Leader ? null
                : server.Configuration.Find(server.Leader) is { } leader
                    ? Encoding.ASCII.GetBytes($"-MOVED 0 {HostPort.WithoutBrackets(leader.Address)}\r\n")
                : NoLeader;
        }

        return State switch
        {
            NodeState.Joining => JoiningNow,
            NodeState.Loading => LoadingData,
            NodeState.Up => NoLeader, // Raft has stopped, and the process is about to end
            _ => NoCluster,
        };
    }
}
