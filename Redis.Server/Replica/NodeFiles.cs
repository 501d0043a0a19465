using Raft.Storage;
using Raft.Storage.Driver;
using Redis.Server.Tools;

namespace Redis.Server.Replica;

/// <summary>Opens a node's log and snapshot files.</summary>
/// <remarks>Several nodes may have the same <c>dir</c> (<see cref="SharedDirectory"/>).</remarks>
internal static class NodeFiles
{
    private static readonly TimeSpan OwnerTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    /// <exception cref="StorageException">The directory is in use or cannot be used.</exception>
    public static ReplicaFiles Open(ServerOptions options)
    {
        if (Platform.IsSimulated)
            return OpenAt(options.Directory, options);

        long began = Platform.Timestamp;
        while (true)
        {
            // A retry helps only if an OwnerNote may still appear and send this node to a subdirectory.
            bool canUseSubdirectory = SharedDirectory.SetsBothNames(options);
            bool awaitsOwnerNote = canUseSubdirectory && OwnerNote.Read(options.Directory) is null;
            try
            {
                return OpenAt(SharedDirectory.Choose(options), options);
            }
            catch (DataDirectoryLockedException) when (awaitsOwnerNote && Platform.ElapsedSince(began) < OwnerTimeout)
            {
                // A node that has started at the same moment holds the lock, and is about to write its OwnerNote. That
                // file shows whether this node must use a subdirectory instead.
                Platform.Sleep(PollInterval);
            }
            catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
            {
                throw new StorageException(
                    $"The data directory '{options.Directory}' cannot be used: {exception.Message}", exception);
            }
        }
    }

    private static ReplicaFiles OpenAt(string path, ServerOptions options)
    {
        RecoverySwap.ThrowIfUnfinished(path);
        if (path != options.Directory)
            MoveImport(path, options);

        return new ReplicaFiles(path, options.Raft.LogFileName, options.DbFileName);
    }

    /// <summary>
    /// Moves an RDB file that is to be imported into this node's subdirectory. Operators put that file into <c>dir</c>
    /// itself, which belongs to whichever node started first.
    /// </summary>
    private static void MoveImport(string subdirectory, ServerOptions options)
    {
        string name = options.DbFileName;
        string source = Path.Combine(options.Directory, name);
        if (!File.Exists(source))
            return;

        bool mayBelongToFirstNode = OwnerNote.Read(options.Directory) is not { } first || first.SnapshotName == name;
        if (mayBelongToFirstNode)
            return;

        using DataDirectory target = DataDirectory.Open(subdirectory, new PosixDisk());
        bool isNewNode = LogTool.LogsIn(subdirectory).Length == 0 && !File.Exists(target.PathOf(name));
        if (isNewNode)
            File.Move(source, target.PathOf(name));
    }
}
