using Raft.Storage.Serialization;
using Raft.Storage.Store;

namespace Raft.Storage;

/// <summary>
/// Finds the rows of a table by another key than their own. It holds no data, so keep it in a static field, and pass it
/// to the constructor of one <see cref="RaftTable{T}"/>.
/// </summary>
/// <typeparam name="T">The type of the table's values.</typeparam>
public sealed class RaftIndex<T> : IIndexDefinition
{
    /// <summary>The characters that the key of an index may have.</summary>
    internal const int MaxKeyLength = 4096;

    private readonly Func<T, string?> _key;
    private RaftTable<T>? _table;

    /// <summary>Declares an index.</summary>
    /// <param name="name">Identifies the stored index. Choose a new name whenever you change the selector.</param>
    /// <param name="key">
    /// The selector, which must depend on the value alone. It returns the row's key in the index, such as one from
    /// <see cref="RaftKey.Of"/>, or null to leave the row out.
    /// </param>
    /// <param name="unique">Whether a write throws if another row has the same key in the index.</param>
    /// <exception cref="ArgumentException">The name is empty, or is not valid Unicode.</exception>
    public RaftIndex(string name, Func<T, string?> key, bool unique = false)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        ArgumentNullException.ThrowIfNull(key);
        _ = StrictUtf8.Encoding.GetByteCount(name);
        Name = name;
        IsUnique = unique;
        _key = key;
    }

    /// <summary>The index's name.</summary>
    public string Name { get; }

    /// <summary>Whether no two rows may have the same key in the index.</summary>
    public bool IsUnique { get; }

    internal RaftTable<T> Table => _table ?? throw new InvalidOperationException(
        $"The index '{Name}' belongs to no table yet. Pass it to the constructor of its table, and keep both in "
        + "static fields of one class.");

    /// <summary>Returns the place after an item, from which a scan of this index reads its next page.</summary>
    /// <param name="item">The last item of a page, with its value unchanged.</param>
    /// <returns>A text that is safe in a URL. It contains both keys of the item, and is not encrypted.</returns>
    /// <exception cref="ArgumentException">The index leaves the item out.</exception>
    public string CursorAfter(RaftItem<T> item)
    {
        ArgumentNullException.ThrowIfNull(item);
        string key = KeyOf(item.Value)
            ?? throw new ArgumentException($"The index '{Name}' leaves this item out.", nameof(item));
        return new ByIndexKey(key, item.Key).ToCursor();
    }

    IndexKey IIndexDefinition.KeyOf(ValueCodecs codecs, StoreItem row) =>
        TryKeyOf(ValueCodecs.Decode(codecs.OfTable<T>(), Table.Name, row.Key, row.Value!));

    /// <exception cref="ArgumentException">The selector's result cannot be stored.</exception>
    internal string? KeyOf(T value)
    {
        string? key = _key(value);
        if (key?.Length > MaxKeyLength)
        {
            throw new ArgumentException(
                $"A key of the index '{Name}' may have {MaxKeyLength} characters, and this one has {key.Length}.");
        }

        _ = StrictUtf8.Encoding.GetByteCount(key ?? "");
        return key;
    }

    /// <summary>The key of a stored value, for which the selector may fail.</summary>
    internal IndexKey TryKeyOf(T value)
    {
        try
        {
            return IndexKey.Of(KeyOf(value));
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return IndexKey.Failed;
        }
    }

    /// <exception cref="ArgumentException">The index belongs to another table.</exception>
    internal void BindTo(RaftTable<T> table)
    {
        if (Interlocked.CompareExchange(ref _table, table, null) is { } first && first.Name != table.Name)
        {
            throw new ArgumentException(
                $"The index '{Name}' belongs to the table '{first.Name}'. Create another one for '{table.Name}'.");
        }
    }
}
