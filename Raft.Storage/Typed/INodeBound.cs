namespace Raft.Storage;

/// <summary>A state machine that also proposes and reads, and so needs the node that it is given to.</summary>
internal interface INodeBound<TResult>
{
    /// <summary>Called when the node is created, before any entry is applied.</summary>
    void Bind(RaftNode<TResult> node);

    /// <summary>For a state machine without a digest: one that is valid within one process, or null.</summary>
    Action<Stream>? CaptureTestDigest() => null;

    static InvalidOperationException Unbound(object stateMachine) => new(
        $"This {stateMachine.GetType().Name} has no node. Pass it to RaftNode.StartAsync, or register it with "
        + "AddRaftNode, before calling it.");
}
