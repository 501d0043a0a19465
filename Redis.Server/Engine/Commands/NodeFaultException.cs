namespace Redis.Server.Engine.Commands;

/// <summary>
/// This node failed to apply an entry that other nodes may apply successfully. It must stop, or its state would
/// diverge.
/// </summary>
internal sealed class NodeFaultException(string message, Exception? cause = null) : Exception(message, cause)
{
    /// <summary>Whether the fault was caused by running out of memory.</summary>
    public bool IsOutOfMemory => GetBaseException() is OutOfMemoryException;

    /// <summary>Wraps a node-local exception with a message for the operator.</summary>
    public static NodeFaultException From(Exception exception) => exception switch
    {
        NodeFaultException fault => fault,
        _ when exception.GetBaseException() is OutOfMemoryException => new NodeFaultException(
            "This node has no memory left to run a command, and stops before its data differs from the other nodes'. Give it more memory, then restart it",
            exception),
        _ => new NodeFaultException(
            $"This node cannot run a command, and stops before its data differs from the other nodes': {exception.Message}",
            exception),
    };
}
