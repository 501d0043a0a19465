using System.Reflection;

namespace Raft.Storage.Typed;

/// <summary>
/// Handles values that are code: a comparer made from a lambda, or a <see cref="Lazy{T}"/> that has not run. The name
/// of such a method may change with each build, so it cannot be stored. An image (a serialized value) instead records
/// where the program creates equivalent code: in the constructor of the object that holds the value, or in the initial
/// state.
/// </summary>
internal static class CodeValues
{
    /// <summary>
    /// The origin of a value that its holder's constructor creates. Any other origin names a member of the initial
    /// state.
    /// </summary>
    public const string FromConstructor = "constructor";

    private const int MaxDepth = 8;

    /// <summary>
    /// Whether the constructor of a holder puts equivalent code into a field (slot), either as its value or as the
    /// comparer of its collection.
    /// </summary>
    public static bool IsMadeByConstructor(object code, ShapeCatalog catalog, object holder, Slot slot)
    {
        Initializers initializers = ((ObjectShape)catalog.Of(holder.GetType())).Initializers;

        // The constructor must not get hold of live objects that it could change.
        object prototype = initializers.Prototype(Array.ConvertAll(initializers.ValuesOf(holder),
            value => value is not null && catalog.Of(value.GetType()).IsDeeplyImmutable ? value : null));
        object? made = slot.Field.GetValue(prototype);
        return AreEquivalent(code, slot.Field.GetValue(holder) == code ? made : ComparerOf(made, catalog), 0);

        // Delegates are compared by method and target, scalars by value, and other objects field by field. Code that
        // captures the holder matches code that captures the prototype.
        bool AreEquivalent(object? one, object? other, int depth) => one == other
            || (one == holder && other == prototype)
            || (one is not null && one.GetType() == other?.GetType() && depth < MaxDepth
                && (one is Delegate first && other is Delegate second
                    ? first.Method == second.Method && AreEquivalent(first.Target, second.Target, depth + 1)
                    : catalog.Of(one.GetType()) is ScalarShape ? one.Equals(other)
                    : one is not Array && one.GetType().AllFields().All(
                        field => AreEquivalent(field.GetValue(one), field.GetValue(other), depth + 1))));
    }

    /// <summary>
    /// Identifies code that captures nothing mutable, and so can serve any state: equal keys mean equal behavior. Null
    /// for other code.
    /// </summary>
    public static List<object?>? KeyOf(object code, ShapeCatalog catalog)
    {
        List<object?> key = [];
        return catalog.Of(code.GetType()) is CodeShape && Add(code, 0) ? key : null;

        // Appends a value and all that it captures to the key. Below the top level, the only mutable objects allowed
        // are delegates and the compiler's closures, whose type names begin with '<'.
        bool Add(object? value, int depth)
        {
            bool isLeaf = value is null || (value is not Delegate && catalog.Of(value.GetType()).IsDeeplyImmutable);
            key.Add(isLeaf ? value : (value as Delegate)?.Method ?? (MemberInfo)value!.GetType());
            return isLeaf || (depth < MaxDepth && (value is Delegate function ? Add(function.Target, depth + 1)
                : (depth == 0 || value!.GetType().Name[0] == '<')
                    && value!.GetType().AllFields().All(field => Add(field.GetValue(value), depth + 1))));
        }
    }

    public static object? ComparerOf(object? collection, ShapeCatalog catalog) =>
        collection is not null && catalog.Of(collection.GetType()) is var shape
            ? ((shape as ObjectShape)?.Collection ?? shape as CollectionShape)?.ComparerOf(collection) : null;
}
