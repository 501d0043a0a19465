using Raft.Storage.Serialization;

namespace Raft.Storage.Node;

/// <summary>Checks that a typed state machine has exactly one node.</summary>
internal static class NodeBinding
{
    /// <summary>Throws if a state machine's previous node may still call it.</summary>
    public static void EnsureReleased<TResult>(object stateMachine, RaftNode<TResult>? previous)
    {
        if (previous is { HasReleasedStateMachine: false })
        {
            throw new InvalidOperationException(
                $"This {stateMachine.GetType().DisplayName()} is in use by another node. Dispose of that node first, "
                + "or give each node a new instance.");
        }
    }

    public static InvalidOperationException Unbound(object stateMachine, string registration = "AddRaftNode") => new(
        $"This {stateMachine.GetType().Name} has no node. Pass it to RaftNode.StartAsync, or register it with "
        + $"{registration} and start the host, before calling it.");
}
