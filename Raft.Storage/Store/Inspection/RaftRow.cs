using Raft.Storage.Store;

namespace Raft.Storage;

/// <summary>A row of any table, read without its type by <see cref="RaftInspectionExtensions.GetRow"/>.</summary>
public sealed class RaftRow
{
    private static readonly long LatestTime = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();

    private readonly StoreItem _item;
    private readonly bool _isJson;

    internal RaftRow(StoreItem item, bool isJson)
    {
        _item = item;
        _isJson = isJson;
    }

    /// <summary>The key.</summary>
    public string Key => _item.Key;

    /// <summary>The version of the row's latest change.</summary>
    public long Version => _item.Version;

    /// <summary>When the row expires; null for never.</summary>
    public DateTimeOffset? ExpiresAt =>
        _item.ExpiresAt == 0 ? null : DateTimeOffset.FromUnixTimeMilliseconds(Math.Min(_item.ExpiresAt, LatestTime));

    /// <summary>
    /// The value's stored fields. Names that begin with <c>$</c> describe its types and shared objects. Null if an
    /// <see cref="IRaftSerializer"/> has written the row.
    /// </summary>
    public string? Json => field ??= _isJson ? RowJson.Read(_item) : null;

    /// <summary>The row as it is stored, which for an <see cref="IRaftSerializer"/> is what that has written.</summary>
    public ReadOnlyMemory<byte> Bytes => _item.Value;
}
