namespace Raft.Storage.LowLevel;

/// <summary>A peer refused the handshake because this node has been removed from the cluster.</summary>
internal sealed class NodeRemovedException(string message) : IOException(message);
