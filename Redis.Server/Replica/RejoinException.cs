using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// Stops a node whose files are damaged while its cluster is healthy. The node's state may be partly loaded, so the
/// process moves the files aside and creates a new node instance, which joins the cluster again.
/// </summary>
internal sealed class RejoinException(Exception damage) : StorageException(damage.Message, damage);
