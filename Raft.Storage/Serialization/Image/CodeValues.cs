using System.Reflection;

namespace Raft.Storage.Serialization;

/// <summary>
/// Handles values that are code: a comparer made from a lambda, or a <see cref="Lazy{T}"/> that has not run. The name
/// of such a method may change with each build, so it cannot be stored. An image instead records where the program
/// creates equivalent code: in the constructor of the object that holds the value, or in the initial state.
/// </summary>
/// <remarks>
/// For example, a field is initialized with a SortedSet whose comparer is a lambda. The image has the set's elements,
/// and the origin "constructor" in place of the comparer. The reader runs the constructor of the field's class (the
/// holder) to get that comparer.
/// </remarks>
internal static class CodeValues
{
    /// <summary>
    /// The origin of a value that its holder's constructor creates. Any other origin names a member of the initial
    /// state.
    /// </summary>
    public const string FromConstructor = "constructor";

    // Captured values are followed through at most this many references. The limit also ends cycles.
    private const int MaxDepth = 8;

    /// <summary>
    /// Whether the constructor of a holder puts equivalent code into a field (slot), either as its value or as the
    /// comparer of its collection.
    /// </summary>
    public static bool IsMadeByConstructor(object code, ShapeCatalog catalog, object holder, Slot slot)
    {
        Initializers initializers = ((ObjectShape)catalog.Of(holder.GetType())).Initializers;

        // Construct a second object of the holder's type, the prototype, to see what the constructor creates. Its
        // arguments come from the holder's fields. Mutable values are replaced by null, because it could change them.
        object prototype = initializers.Prototype(Array.ConvertAll(initializers.ValuesOf(holder),
            value => value is not null && catalog.Of(value.GetType()).IsDeeplyImmutable ? value : null));

        // The code is either the field's value or the comparer of that value. Take the same from the prototype.
        object? made = slot.Field.GetValue(prototype);
        object? madeCode = slot.Field.GetValue(holder) == code ? made : ComparerOf(made, catalog);
        return AreEquivalent(code, madeCode, depth: 0);

        // Two values match if they are the same object, or have the same type and equivalent content. The holder also
        // matches the prototype, because a lambda that captures "this" refers to a different one in each.
        bool AreEquivalent(object? one, object? other, int depth) => one == other
            || (one == holder && other == prototype)
            || (one is not null && one.GetType() == other?.GetType() && depth < MaxDepth
                && HaveEquivalentContent(one, other, depth));

        // Scalars are compared by value, and other objects by their fields. Two distinct arrays never match.
        bool HaveEquivalentContent(object one, object? other, int depth) =>
            one is Delegate first && other is Delegate second ? AreEquivalentDelegates(first, second, depth)
            : catalog.Of(one.GetType()) is ScalarShape ? one.Equals(other)
            : one is not Array && HaveEquivalentFields(one, other, depth);

        bool AreEquivalentDelegates(Delegate first, Delegate second, int depth) =>
            first.Method == second.Method && AreEquivalent(first.Target, second.Target, depth + 1);

        bool HaveEquivalentFields(object one, object? other, int depth) => one.GetType().AllFields().All(
            field => AreEquivalent(field.GetValue(one), field.GetValue(other), depth + 1));
    }

    /// <summary>
    /// Flattens a comparer made from a lambda (a CodeShape) into a list, so that equal lists mean equal behavior.
    /// Returns null for other values, and if the lambda captures a mutable object, which ties it to one state.
    /// </summary>
    public static List<object?>? KeyOf(object code, ShapeCatalog catalog)
    {
        List<object?> key = [];
        return catalog.Of(code.GetType()) is CodeShape && Add(code, 0) ? key : null;

        // Appends a value and all that it captures to the key. Returns false if any of that is mutable or too deep.
        bool Add(object? value, int depth)
        {
            bool isLeaf = value is null || (value is not Delegate && catalog.Of(value.GetType()).IsDeeplyImmutable);
            key.Add(isLeaf ? value : (value as Delegate)?.Method ?? (MemberInfo)value!.GetType());
            return isLeaf || (depth < MaxDepth && AddCaptured(value!, depth));
        }

        // Descends into a delegate, the comparer itself (depth 0), or a closure that the compiler has generated. Any
        // other object here is mutable data, so there is no key.
        bool AddCaptured(object value, int depth) => value is Delegate function
            ? Add(function.Target, depth + 1)
            : (depth == 0 || value.GetType().IsGenerated()) && AddFields(value, depth);

        bool AddFields(object value, int depth) =>
            value.GetType().AllFields().All(field => Add(field.GetValue(value), depth + 1));
    }

    /// <summary>The comparer of a collection, or of an object that derives from one; null for the default.</summary>
    public static object? ComparerOf(object? collection, ShapeCatalog catalog) =>
        collection is not null ? AsCollection(catalog.Of(collection.GetType()))?.ComparerOf(collection) : null;

    private static CollectionShape? AsCollection(Shape shape) =>
        (shape as ObjectShape)?.Collection ?? shape as CollectionShape;
}
