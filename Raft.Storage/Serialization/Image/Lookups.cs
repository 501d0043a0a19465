using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;

namespace Raft.Storage.Serialization;

/// <summary>
/// Serializes the results of LINQ's ToLookup and GroupBy. Their fields hold hash codes, which are valid in only one
/// process. So a value is split into parts, such as its keys and elements, which a reader groups again.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2060", Justification = "The methods have no constraints.")]
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = "An interface that the state uses is kept.")]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = "A lookup uses its comparer itself.")]
[UnconditionalSuppressMessage("AOT", "IL3050", Justification = "A type whose code is missing is refused.")]
internal static class Lookups
{
    /// <summary>The ILookup or IGrouping that one of LINQ's own classes implements; null for other types.</summary>
    public static Type? InterfaceOf(Type type) => type.IsClass && type.Assembly == typeof(Enumerable).Assembly
        ? Array.Find(type.GetInterfaces(), IsKnown) : null;

    /// <summary>How a lookup or a group is split into stored parts and joined again; null for other types.</summary>
    public static PartsShape? PartsOf(ShapeCatalog catalog, Type type) => !IsKnown(type)
        ? null
        : (PartsShape)FactoryFor(type).Invoke(null, [catalog])!;

    // OfLookup or OfGroup, for the key and element types of the given type.
    private static MethodInfo FactoryFor(Type type) =>
        typeof(Lookups).GetMethod(type.Is(typeof(ILookup<,>)) ? nameof(OfLookup) : nameof(OfGroup))!
            .MakeGenericMethod(type.GenericTypeArguments);

    // The framework's class has no public constructor, so a group is rebuilt with GroupBy. The comparer treats all keys
    // as equal, which yields one group without calling the key's own GetHashCode.
    public static PartsShape OfGroup<TKey, TElement>(ShapeCatalog catalog) => new(
        typeof(IGrouping<TKey, TElement>), FrameworkTypes.Places(catalog, typeof(TKey), typeof(TElement[])),
        group => [((IGrouping<TKey, TElement>)group).Key, ((IGrouping<TKey, TElement>)group).ToArray()],
        parts => ((TElement[])parts[1]!)
            .GroupBy(_ => (TKey)parts[0]!, EqualityComparer<TKey>.Create((_, _) => true, _ => 0)).Single());

    public static PartsShape OfLookup<TKey, TElement>(ShapeCatalog catalog)
    {
        // The parts are the comparer (0), the keys (1), and the elements of each key (2).
        return new PartsShape(
            typeof(ILookup<TKey, TElement>),
            FrameworkTypes.Places(catalog, typeof(IEqualityComparer<TKey>), typeof(TKey[]), typeof(TElement[][])),
            Split, Join);

        object?[] Split(object value)
        {
            ILookup<TKey, TElement> lookup = (ILookup<TKey, TElement>)value;
            object? comparer = value is not Lookup<TKey, TElement> ? null // the shared empty one
                : typeof(Lookup<TKey, TElement>).GetField("_comparer", TypeFacts.Declared)!.GetValue(value);
            comparer = SubstituteComparer.Unwrap(comparer);
            TKey[] keys = [.. lookup.Select(group => group.Key)];
            return IsSettled(comparer) && ((IEnumerable)keys).Cast<object?>().All(IsSettled)
                ? [comparer, keys, lookup.Select(group => group.ToArray()).ToArray()]
                : throw new NotSupportedException("A lookup needs keys that cannot change. Use a Dictionary.");
        }

        static object Join(object?[] parts) => ((TKey[])parts[1]!)
            .Zip((TElement[][])parts[2]!, (key, elements) => elements.Select(element => (key, element)))
            .SelectMany(pairs => pairs)
            .ToLookup(pair => pair.key, pair => pair.element, (IEqualityComparer<TKey>?)parts[0]);

        // Whether a key or comparer is sure to be complete as soon as it has been read, when Join hashes the keys. A
        // mutable one may be part of a cycle, and a callback such as OnDeserialized may run later.
        bool IsSettled(object? value) => value is null or StringComparer || value == EqualityComparer<TKey>.Default
            || IsImmutableWithoutCallbacks(value, catalog);
    }

    private static bool IsImmutableWithoutCallbacks(object value, ShapeCatalog catalog) =>
        catalog.Of(value.GetType()) is { IsDeeplyImmutable: true } and not ObjectShape { Callbacks: { } };

    private static bool IsKnown(Type type) => type.Is(typeof(ILookup<,>)) || type.Is(typeof(IGrouping<,>));
}
