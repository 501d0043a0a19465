using System.Collections;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Typed;

/// <summary>
/// Keeps the result of a read from sharing objects with a mutable state. Copying every result would slow all reads, and
/// would cut a watch off from its node, so the result's type decides. Used on the apply loop.
/// </summary>
/// <remarks>
/// <code>
/// result                                                        what the caller gets
/// immutable, or no data (a watch, a task)                       the result itself
/// the state, or the object in one of its fields                 a copy
/// of a type that the state can hold further down                a copy
/// a query, or a collection whose elements the state can hold    a copy
/// a tuple, or any other object with fields                      the same, with these rules applied to each field
/// any other collection, such as a new list of strings           the result itself
/// </code>
/// </remarks>
internal sealed class ReadResults(StateTypes types)
{
    // Limits the search through fields, which may form cycles.
    private const int MaxDepth = 6;

    private readonly Dictionary<Type, Treatment> _treatments = [];

    private enum Treatment
    {
        Keep,
        Copy,
        CopyIfLive,
        DetachFields,
    }

    private ShapeCatalog Catalog => types.Copier.Catalog;

    public T Detach<T, TState>(T result, TState state)
    {
        if (!RuntimeHelpers.IsReferenceOrContainsReferences<T>() || result is null or string)
            return result;

        // Decide before a struct is boxed.
        Type type = default(T) is null ? result.GetType() : typeof(T);
        if (TreatmentOf(type) == Treatment.Keep)
            return result;

        try
        {
            return (T)Detach(result, typeof(T), state, depth: 0);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            types.Copier.Warn($"The {type.DisplayName()} of a read cannot be copied, so it must share nothing mutable "
                + $"with the state. {exception.Message}");
            return result;
        }
    }

    private static bool IsWatchOrNode(Type type) =>
        type.IsAsyncStream() || type.SelfAndBases().Any(level => level.Assembly == typeof(Shape).Assembly);

    private static bool IsTupleOrAnonymous(Type type) =>
        type.IsAssignableTo(typeof(ITuple)) || (type.IsGenerated() && !type.IsAssignableTo(typeof(IEnumerable)));

    private object Detach(object value, Type declared, object? state, int depth)
    {
        Treatment treatment = TreatmentOf(value.GetType());
        if (treatment == Treatment.Keep)
            return value;

        // The declared type lets a query become a list.
        if (treatment == Treatment.Copy || IsStateOrItsField(value, state))
            return types.Copier.Copy(value, new Place(Catalog, declared, ""))!;

        return treatment == Treatment.DetachFields && depth < MaxDepth ? DetachFields(value, state, depth) : value;
    }

    /// <summary>Returns the object itself, or a shallow copy if one of its fields needs another value.</summary>
    private object DetachFields(object value, object? state, int depth)
    {
        ObjectShape shape = (ObjectShape)Catalog.Of(value.GetType());
        object? copy = null;
        foreach (Slot slot in shape.Slots)
        {
            if (slot.Shape is ScalarShape || slot.Field.GetValue(value) is not { } part)
                continue;

            object detached = Detach(part, slot.Type, state, depth + 1);
            if (detached == part)
                continue;

            if (copy is null)
            {
                copy = shape.CreateUninitialized();
                Initializers.MoveContent(shape, value, copy);
            }

            slot.Field.SetValue(copy, detached);
        }

        return copy ?? value;
    }

    private bool IsStateOrItsField(object value, object? state)
    {
        if (value == state)
            return true;

        if (state is null || Catalog.Of(state.GetType()) is not ObjectShape shape)
            return false;

        foreach (Slot slot in shape.Slots)
        {
            if (slot.Type.IsInstanceOfType(value) && slot.Field.GetValue(state) == value)
                return true;
        }

        return false;
    }

    private Treatment TreatmentOf(Type type)
    {
        if (!_treatments.TryGetValue(type, out Treatment treatment))
            _treatments[type] = treatment = Classify(type);

        return treatment;
    }

    private Treatment Classify(Type type)
    {
        Shape shape = Catalog.Of(type);
        if (IsWatchOrNode(type) || !types.CanChange(shape))
            return Treatment.Keep;

        bool hasOnlyFields = shape is ObjectShape { Collection: null };
        if (hasOnlyFields && IsTupleOrAnonymous(type))
            return Treatment.DetachFields;

        bool isQuery = shape is RefusedShape;
        if (isQuery || MayBeHeld(type))
            return Treatment.Copy;

        if (hasOnlyFields)
            return Treatment.DetachFields;

        return types.PlacesWithin([shape]).Any(MayHoldLiveObject) ? Treatment.Copy : Treatment.CopyIfLive;
    }

    // A collection that only the state's own fields can hold is recognized by its identity, so a new one is not copied.
    // A new object of the program's classes is copied all the same, because it may be a shallow clone.
    private bool MayBeHeld(Type type) =>
        Array.Exists(types.NestedPlaces, place => place.Type.IsAssignableFrom(type))
        || Array.Exists(types.Places, place => IsOwnClassOrStruct(place) && place.Type.IsAssignableFrom(type));

    private static bool IsOwnClassOrStruct(Place place) =>
        place.Type.IsValueType || !(place.Type.IsFramework() || place.Type.IsArray);

    private bool MayHoldLiveObject(Place part) => types.HoldsMutable(part) && Array.Exists(
        types.Places, held => held.Type.IsAssignableFrom(part.Type) || held.Type.IsAssignableTo(part.Type));
}
