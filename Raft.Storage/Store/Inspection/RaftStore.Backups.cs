using Raft.Storage.Node;
using Raft.Storage.Store;

namespace Raft.Storage;

// Reads backups without a node.
public sealed partial class RaftStore
{
    /// <summary>
    /// Loads a backup into memory, and reads its tables as of the moment when it was taken. This store provides only
    /// the format of the values, so it needs no node, and its data does not change.
    /// </summary>
    /// <typeparam name="T">The type of the result.</typeparam>
    /// <param name="backup">What <see cref="RaftNode{TResult}.BackupAsync"/> wrote.</param>
    /// <param name="function">Runs once, and cannot write.</param>
    /// <param name="cancellationToken">Cancels the call, unless the backup is already being loaded.</param>
    /// <exception cref="StorageException">The backup is damaged, or is not that of a store or a dictionary.</exception>
    public async Task<T> ReadBackupAsync<T>(
        Stream backup, Func<RaftTransaction, T> function, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(backup);
        EnsureCallable(function);
        using FileStream? copy = await NodeBackup.CopyUnlessSeekableAsync(backup, cancellationToken)
            .ConfigureAwait(false);
        T result = default!;
        await Platform.Run(Read, cancellationToken).ConfigureAwait(false);
        return result;

        void Read()
        {
            StoreState state = StoreBackup.Load(copy ?? backup);
            result = new RaftTransaction(state, new KnownTables(_codecs), record: null).Run(function);
        }
    }
}
