using System.Runtime.Serialization;
using Raft.Storage.Store;

namespace Raft.Storage;

// Reads and repairs rows without their types.
public sealed partial class RaftTransaction
{
    /// <summary>Whether the store's values are images, and not the bytes of a custom serializer.</summary>
    internal bool StoresJson => _codecs.AreJson;

    /// <summary>Gets a row of any table without its type, or null if the key does not exist.</summary>
    /// <param name="table">The table's name.</param>
    /// <param name="key">The key.</param>
    /// <exception cref="InvalidOperationException">The function has set the row, so it has no version yet.</exception>
    public RaftRow? GetRow(string table, string key)
    {
        if (ReadItem(NameOfOwn(table), key) is null)
            return null;

        if (_record?.FindWrite(table, key) is not null)
        {
            throw new InvalidOperationException(
                $"The key '{key}' gets its version only at the commit. Get the row before you write it.");
        }

        return new RaftRow(ReadCommitted(table, key)!, StoresJson);
    }

    /// <summary>Enumerates the rows of any table without their type, lazily and in the order of their keys.</summary>
    /// <param name="table">The table's name.</param>
    /// <param name="prefix">What the keys begin with.</param>
    /// <param name="from">The lowest key, which is included.</param>
    /// <inheritdoc cref="GetRow" path="/exception"/>
    public IEnumerable<RaftRow> ScanRows(string table, string prefix = "", string? from = null)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        return EnumerateRows(KeyRange.OfPrefix(NameOfOwn(table), prefix, from));
    }

    /// <summary>Writes a row as JSON, unless it has changed. The row keeps its expiry.</summary>
    /// <remarks>The value is checked against the table's type only if this node has used the table.</remarks>
    /// <param name="table">The table's name.</param>
    /// <param name="key">The key.</param>
    /// <param name="json">The value, in the form of <see cref="RaftRow.Json"/>.</param>
    /// <param name="version">The <see cref="RaftRow.Version"/> that it replaces; 0 for a new row.</param>
    /// <returns>False if the row has another version. Then nothing was written.</returns>
    /// <exception cref="SerializationException">The text is not JSON, or does not fit the table's type.</exception>
    /// <exception cref="NotSupportedException">The store has an <see cref="IRaftSerializer"/>.</exception>
    public bool TrySetRow(string table, string key, string json, long version)
    {
        ArgumentNullException.ThrowIfNull(json);
        if (!StoresJson)
        {
            throw new NotSupportedException(
                "The store has a serializer of its own, so it takes no JSON. Set the value through its table.");
        }

        if (!HasVersion(table, key, version, out RaftRow? row))
            return false;

        ReplaceRaw(table, key, RowJson.Write(json, row is null ? default : row.Bytes.Span));
        return true;
    }

    /// <summary>Removes a row of any table, unless it has changed.</summary>
    /// <param name="table">The table's name.</param>
    /// <param name="key">The key.</param>
    /// <param name="version">The row's <see cref="RaftRow.Version"/>.</param>
    /// <returns>False if the row has another version, or does not exist.</returns>
    public bool TryRemoveRow(string table, string key, long version)
    {
        if (!HasVersion(table, key, version, out RaftRow? row) || row is null)
            return false;

        Write(table, key, value: null, expiresAfter: null);
        return true;
    }

    internal bool KnowsTypeOf(string table) => _tables.Find(table) is not null;

    /// <summary>Keeps the library's tables, such as the key ring, out of reach.</summary>
    private static string NameOfOwn(string table)
    {
        ArgumentNullException.ThrowIfNull(table);
        return table.Contains('\0')
            ? throw new ArgumentException("The name of a table cannot have a null character.", nameof(table)) : table;
    }

    private bool HasVersion(string table, string key, long version, out RaftRow? row)
    {
        _ = RecordForWrite();
        row = GetRow(table, key);
        return (row?.Version ?? 0) == version;
    }

    private IEnumerable<RaftRow> EnumerateRows(KeyRange range)
    {
        foreach (StoreItem item in ScanItems(range, descending: false))
        {
            yield return GetRow(item.Table, item.Key)!;
            EnsureOpen();
        }
    }
}
