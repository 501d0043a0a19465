namespace Raft.Storage;

/// <summary>
/// A state machine that has its own methods for proposing and reading. It therefore needs a reference to the node that
/// runs it.
/// </summary>
internal interface INodeBound<TResult>
{
    /// <summary>Called when the node is created, before any entry is applied.</summary>
    void Bind(RaftNode<TResult> node);

    /// <summary>
    /// Captures a digest (a hash of the state) with which the test cluster compares its nodes, if the state machine
    /// provides no regular digest. It need only be comparable within one process. Null if there is none.
    /// </summary>
    Action<Stream>? CaptureTestDigest() => null;

    /// <summary>Creates the exception for a state machine that is used before <see cref="Bind"/>.</summary>
    static InvalidOperationException Unbound(object stateMachine) => new(
        $"This {stateMachine.GetType().Name} has no node. Pass it to RaftNode.StartAsync, or register it with "
        + "AddRaftNode, before calling it.");
}
