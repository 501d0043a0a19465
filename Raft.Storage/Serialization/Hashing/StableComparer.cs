using System.Collections.Concurrent;

namespace Raft.Storage.Serialization;

/// <summary>Gives a hash table the same order in every process. Thread-safe.</summary>
internal abstract class StableComparer(object original, StableKeyHash? keys) : SubstituteComparer(original)
{
    // Up to these counts, a frozen collection is a list, and uses no hash codes.
    private const int MaxListedObjects = 4;
    private const int MaxListedStructs = 10;

    // One instance for each comparer, because .NET combines tables faster if they have the same.
    private static readonly ConcurrentDictionary<(Type Key, object Original), StableComparer?> Instances = new();

    /// <summary>Whether all keys so far have had hash codes that are the same in every process.</summary>
    public bool IsReliable => keys?.HasMetUnknownKey != true;

    /// <summary>The substitute for a table's comparer; null if the table needs none, or none is possible.</summary>
    /// <param name="table">The table's class.</param>
    /// <param name="comparer">Null for the default.</param>
    /// <param name="count">The number of the table's keys.</param>
    public static StableComparer? For(CollectionShape table, object? comparer, int count)
    {
        if (!table.IsOrderedByHash)
            return null;

        Type key = table.Type.GenericTypeArguments[0];
        bool isList = table is FrozenShape && count <= (key.IsValueType ? MaxListedStructs : MaxListedObjects);
        if (isList || HasOwnStringHash(table))
            return null;

        // What else a comparer takes to be equal is unknown, so no other hash codes are sure to agree with it.
        object original = comparer ?? table.DefaultComparer!;
        bool isKnown = original == table.DefaultComparer
            || (key == typeof(string) && StableStringHash.For(original) is not null);
        return isKnown ? Instances.GetOrAdd((key, original), Create) : null;
    }

    /// <summary>
    /// Whether the class replaces an ordinal comparer by hash codes of its own, which are the same in every process.
    /// </summary>
    public static bool HasOwnStringHash(CollectionShape table) =>
        table.Key.Type == typeof(string) && table is not (ImmutableCollectionShape or BuilderShape);

    /// <summary>The entries of a collection, in an order that is the same with and without a substitute.</summary>
    public static IEnumerable<(object? Key, object? Value)> EntriesInOneOrder(CollectionShape shape, object collection)
    {
        StableComparer? stable = shape.IsOrderedByHash
            ? For(shape, Unwrap(shape.ComparerInUse(collection)), shape.CountOf(collection)) : null;
        return stable?.Sort(shape.Entries(collection)) ?? shape.Entries(collection);
    }

    /// <summary>
    /// Sorts entries by all 64 bits of their hashes. Keys that share a bucket stay in the order of their addition, so
    /// that order must not come from another table.
    /// </summary>
    public IEnumerable<(object? Key, object? Value)> Sort(IEnumerable<(object? Key, object? Value)> entries) =>
        entries.OrderBy(entry => HashOf(entry.Key));

    protected abstract ulong HashOf(object? key);

    private static StableComparer? Create((Type Key, object Original) table)
    {
        if (table.Key == typeof(string))
            return new OfStrings((IEqualityComparer<string>)table.Original, StableStringHash.For(table.Original)!);

        return StableKeyHash.Improves(table.Key)
            ? (StableComparer?)TryCreate(typeof(OfKeys<>), table.Key, table.Original, new StableKeyHash()) : null;
    }

    private sealed class OfStrings(IEqualityComparer<string> inner, Func<string, ulong> hash)
        : StableComparer(inner, keys: null), IEqualityComparer<string>,
            IAlternateEqualityComparer<ReadOnlySpan<char>, string>
    {
        private readonly IEqualityComparer<string> _inner = inner;

        public bool Equals(string? x, string? y) => _inner.Equals(x, y);

        public int GetHashCode(string obj) => (int)HashOf(obj);

        // A program may pass this comparer on to a Dictionary, and look spans up there.
        public bool Equals(ReadOnlySpan<char> alternate, string other) => Equals(Create(alternate), other);

        public int GetHashCode(ReadOnlySpan<char> alternate) => GetHashCode(Create(alternate));

        public string Create(ReadOnlySpan<char> alternate) => alternate.ToString();

        protected override ulong HashOf(object? key) => key is string text ? hash(text) : 0;
    }

    private sealed class OfKeys<T>(IEqualityComparer<T> inner, StableKeyHash hash)
        : StableComparer(inner, hash), IEqualityComparer<T>
    {
        private readonly StableKeyHash _hash = hash;

        public bool Equals(T? x, T? y) => EqualityComparer<T>.Default.Equals(x, y);

        public int GetHashCode(T obj) => (int)_hash.Of(obj);

        protected override ulong HashOf(object? key) => _hash.Of(key);
    }
}
