using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Lets a test see another order of a hash table, as another process would. Inverted hash codes reverse the order of
/// an immutable table, and shuffle that of the others. The run for comparison gets such a comparer too, but with the
/// original hash codes, so that the two differ in nothing but the order.
/// </summary>
internal abstract class TrialComparer(object inner) : SubstituteComparer(inner)
{
    /// <summary>The substitute for a table's comparer; null if the table has one order on all nodes.</summary>
    /// <param name="shape">The table's class.</param>
    /// <param name="comparer">The comparer that it uses.</param>
    /// <param name="trustsStable">Whether a <see cref="StableComparer"/> suffices for one order.</param>
    /// <param name="reverses">Whether the substitute inverts the hash codes.</param>
    public static object? For(CollectionShape shape, object comparer, bool trustsStable, bool reverses) =>
        comparer is TrialComparer || HasOneOrder(shape, comparer, trustsStable)
            ? null : TryCreate(typeof(OfKeys<>), shape.Type.GenericTypeArguments[0], comparer, reverses ? ~0 : 0);

    private static bool HasOneOrder(CollectionShape shape, object comparer, bool trustsStable)
    {
        // When it grows depends on the machine's number of processors.
        if (shape.Type.Is(typeof(ConcurrentDictionary<,>)))
            return false;

        if (comparer is StableComparer stable)
            return trustsStable && stable.IsReliable;

        if (StableComparer.HasOwnStringHash(shape))
            return StringComparer.IsWellKnownOrdinalComparer((IEqualityComparer<string?>)comparer, out _);

        return comparer == shape.DefaultComparer && StableKeyHash.IsStableByDefault(shape.Key.Type);
    }

    // A program may look up strings by spans, if its own comparer can.
    private sealed class OfKeys<T>(IEqualityComparer<T> inner, int mask)
        : TrialComparer(inner), IEqualityComparer<T>, IAlternateEqualityComparer<ReadOnlySpan<char>, T>
    {
        private readonly IEqualityComparer<T> _inner = inner;

        private IAlternateEqualityComparer<ReadOnlySpan<char>, T> OfSpans =>
            (IAlternateEqualityComparer<ReadOnlySpan<char>, T>)_inner;

        public bool Equals(T? x, T? y) => _inner.Equals(x, y);

        public int GetHashCode([DisallowNull] T obj) => mask ^ _inner.GetHashCode(obj);

        public bool Equals(ReadOnlySpan<char> alternate, T other) => OfSpans.Equals(alternate, other);

        public int GetHashCode(ReadOnlySpan<char> alternate) => mask ^ OfSpans.GetHashCode(alternate);

        public T Create(ReadOnlySpan<char> alternate) => OfSpans.Create(alternate);
    }
}
