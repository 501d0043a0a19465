namespace Raft.Storage;

/// <summary>
/// The node's files are undamaged, but it must not run on them: a newer release wrote them, the metadata file is
/// missing, or the configured name of the log or snapshot seems wrong. Only the operator can correct that, so the node
/// tries no automatic repair, such as setting the files aside or skipping an entry.
/// </summary>
internal sealed class FilesRefusedException(string message) : StorageException(message);
