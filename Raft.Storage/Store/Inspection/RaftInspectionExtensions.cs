using System.Runtime.Serialization;
using Raft.Storage.Node;
using Raft.Storage.Store;

namespace Raft.Storage;

/// <summary>Reads and repairs the rows of a <see cref="RaftStore"/> without their types, and reads backups.</summary>
public static class RaftInspectionExtensions
{
    /// <summary>Gets a row of any table without its type, or null if the key does not exist.</summary>
    /// <param name="transaction">The transaction.</param>
    /// <param name="table">The table's name.</param>
    /// <param name="key">The key.</param>
    /// <exception cref="InvalidOperationException">The function has set the row, so it has no version yet.</exception>
    public static RaftRow? GetRow(this RaftTransaction transaction, string table, string key)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        if (transaction.ReadItem(NameOfOwn(table), key) is null)
            return null;

        if (transaction.HasWritten(table, key))
        {
            throw new InvalidOperationException(
                $"The key '{key}' gets its version only at the commit. Get the row before you write it.");
        }

        return new RaftRow(transaction.ReadCommitted(table, key)!, transaction.Tables.Codecs.AreJson);
    }

    /// <summary>Enumerates the rows of any table without their type, lazily and in the order of their keys.</summary>
    /// <param name="transaction">The transaction.</param>
    /// <param name="table">The table's name.</param>
    /// <param name="prefix">What the keys begin with.</param>
    /// <param name="from">The lowest key, which is included.</param>
    /// <inheritdoc cref="GetRow" path="/exception"/>
    public static IEnumerable<RaftRow> ScanRows(
        this RaftTransaction transaction, string table, string prefix = "", string? from = null)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        ArgumentNullException.ThrowIfNull(prefix);
        return EnumerateRows(transaction, KeyRange.OfPrefix(NameOfOwn(table), prefix, from));
    }

    /// <summary>Writes a row as JSON, unless it has changed. The row keeps its expiry.</summary>
    /// <remarks>The value is checked against the table's type only if this node has used the table.</remarks>
    /// <param name="transaction">The transaction.</param>
    /// <param name="table">The table's name.</param>
    /// <param name="key">The key.</param>
    /// <param name="json">The value, in the form of <see cref="RaftRow.Json"/>.</param>
    /// <param name="version">The <see cref="RaftRow.Version"/> that it replaces; 0 for a new row.</param>
    /// <returns>False if the row has another version. Then nothing was written.</returns>
    /// <exception cref="SerializationException">The text is not JSON, or does not fit the table's type.</exception>
    /// <exception cref="NotSupportedException">The store has an <see cref="IRaftSerializer"/>.</exception>
    public static bool TrySetRow(this RaftTransaction transaction, string table, string key, string json, long version)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        ArgumentNullException.ThrowIfNull(json);
        if (!transaction.Tables.Codecs.AreJson)
        {
            throw new NotSupportedException(
                "The store has a serializer of its own, so it takes no JSON. Set the value through its table.");
        }

        if (!HasVersion(transaction, table, key, version, out RaftRow? row))
            return false;

        transaction.ReplaceRaw(table, key, RowJson.Write(json, row is null ? default : row.Bytes.Span));
        return true;
    }

    /// <summary>Removes a row of any table, unless it has changed.</summary>
    /// <param name="transaction">The transaction.</param>
    /// <param name="table">The table's name.</param>
    /// <param name="key">The key.</param>
    /// <param name="version">The row's <see cref="RaftRow.Version"/>.</param>
    /// <returns>False if the row has another version, or does not exist.</returns>
    public static bool TryRemoveRow(this RaftTransaction transaction, string table, string key, long version)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        if (!HasVersion(transaction, table, key, version, out RaftRow? row) || row is null)
            return false;

        transaction.Write(table, key, value: null, expiresAfter: null);
        return true;
    }

    /// <summary>
    /// Loads a backup into memory, and reads its tables as of the moment when it was taken. The store provides only
    /// the format of the values, so it needs no node, and its data does not change.
    /// </summary>
    /// <typeparam name="T">The type of the result.</typeparam>
    /// <param name="store">A store with the serializer of the backup's.</param>
    /// <param name="backup">What <see cref="RaftNode{TResult}.BackupAsync"/> wrote.</param>
    /// <param name="function">Runs once, and cannot write.</param>
    /// <param name="cancellationToken">Cancels the call, unless the backup is already being loaded.</param>
    /// <exception cref="StorageException">The backup is damaged, or is not that of a store or a dictionary.</exception>
    public static async Task<T> ReadBackupAsync<T>(
        this RaftStore store, Stream backup, Func<RaftTransaction, T> function,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(store);
        ArgumentNullException.ThrowIfNull(backup);
        RaftStore.EnsureCallable(function);
        using FileStream? copy = await NodeBackup.CopyUnlessSeekableAsync(backup, cancellationToken)
            .ConfigureAwait(false);
        T result = default!;
        await Platform.Run(Read, cancellationToken).ConfigureAwait(false);
        return result;

        void Read()
        {
            StoreState state = StoreBackup.Load(copy ?? backup);
            result = new RaftTransaction(state, new KnownTables(store.Codecs), record: null).Run(function);
        }
    }

    /// <summary>Keeps the library's tables, such as the key ring, out of reach.</summary>
    private static string NameOfOwn(string table)
    {
        ArgumentNullException.ThrowIfNull(table);
        return table.Contains('\0')
            ? throw new ArgumentException("The name of a table cannot have a null character.", nameof(table)) : table;
    }

    private static bool HasVersion(
        RaftTransaction transaction, string table, string key, long version, out RaftRow? row)
    {
        _ = transaction.RecordForWrite();
        row = transaction.GetRow(table, key);
        return (row?.Version ?? 0) == version;
    }

    private static IEnumerable<RaftRow> EnumerateRows(RaftTransaction transaction, KeyRange range)
    {
        foreach (StoreItem item in transaction.ScanItems(range, descending: false))
        {
            yield return transaction.GetRow(item.Table, item.Key)!;
            transaction.EnsureOpen();
        }
    }
}
