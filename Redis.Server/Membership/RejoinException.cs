using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Ends a node whose files are damaged while its cluster is healthy. Its state may be partly loaded, so the process
/// archives the files and starts a new node, which joins again.
/// </summary>
internal sealed class RejoinException(Exception damage) : StorageException(damage.Message, damage);
