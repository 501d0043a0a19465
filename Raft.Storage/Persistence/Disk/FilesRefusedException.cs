namespace Raft.Storage;

/// <summary>
/// A node must not run on its files, although none is damaged: a newer release wrote them, or the node does not find
/// one under its name. Only the operator can correct that, so the node neither archives them nor skips an entry.
/// </summary>
internal sealed class FilesRefusedException(string message) : StorageException(message);
