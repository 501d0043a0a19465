namespace Raft.Storage;

/// <summary>The items of a <see cref="RaftDictionary{TValue}"/> that had a prefix at one moment.</summary>
/// <typeparam name="TValue">The type of the values.</typeparam>
/// <param name="items">The items, in the order of their keys.</param>
/// <param name="version">The version of the whole dictionary.</param>
public sealed class RaftDictionaryView<TValue>(IReadOnlyList<RaftDictionaryItem<TValue>> items, long version)
{
    /// <summary>The items, in the order of their keys.</summary>
    public IReadOnlyList<RaftDictionaryItem<TValue>> Items { get; } = items;

    /// <summary>
    /// The version of the latest change of any key; 0 if there was none. A watch after this version streams exactly the
    /// changes that <see cref="Items"/> lacks.
    /// </summary>
    public long Version { get; } = version;
}
