using System.Collections;
using System.Reflection;
using System.Runtime.CompilerServices;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>What a read's caller gets for a value. The state and its fields' objects are copied in any case.</summary>
internal enum Treatment
{
    /// <summary>The value itself, because it is immutable, or no data, such as a watch.</summary>
    Keep,

    /// <summary>A copy, because the state can hold such a value or its elements further down.</summary>
    Copy,

    /// <summary>The value itself, such as a new list of strings.</summary>
    CopyIfLive,

    /// <summary>A copy if the value is a view, such as a Memory, of an array that the state may hold.</summary>
    CopyIfArrayIsLive,

    /// <summary>A tuple or another object, with the same rules applied to each field.</summary>
    DetachFields,

    /// <summary>A collection that may hold opaque values, with the same rules applied to each element.</summary>
    DetachElements,

    /// <summary>One of the <see cref="OpaqueValues"/>, without its references to the state.</summary>
    DetachOpaque,
}

/// <summary>How the values of one type are detached from the state.</summary>
internal sealed record ResultRule(Treatment Treatment, Shape Shape)
{
    /// <summary>The fields that may refer to objects of the state.</summary>
    public FieldInfo[] Fields { get; init; } = [];

    /// <summary>Whether its fields are what a lambda, an iterator or an async stream has captured.</summary>
    public bool Captures { get; init; }

    /// <summary>Whether it consists only of fields, and is no class of the program's own.</summary>
    public bool IsPlainHolder { get; init; }

    /// <summary>Whether its declared types lead to a mutable one that the state has too.</summary>
    public bool MayReachHeldType { get; init; }
}

/// <summary>Decides by the types of a result and of the state what <see cref="ReadResults"/> does with it.</summary>
internal sealed class ResultRules(StateTypes types)
{
    private readonly Dictionary<Type, ResultRule> _rules = [];
    private readonly Dictionary<Type, bool> _heldArrays = [];
    private readonly Dictionary<Type, bool> _unrelatedClasses = [];

    private ShapeCatalog Catalog => types.Copier.Catalog;

    public ResultRule Of(Type type)
    {
        if (!_rules.TryGetValue(type, out ResultRule? rule))
            _rules[type] = rule = Create(type);

        return rule;
    }

    /// <summary>Whether the state may hold an array of this type, other than directly in one of its fields.</summary>
    public bool MayHoldArray(Type array)
    {
        if (!_heldArrays.TryGetValue(array, out bool mayHold))
            _heldArrays[array] = mayHold = MayBeHeld(array) || Array.Exists(types.Places, place => IsView(place.Type));

        return mayHold;
    }

    /// <summary>Whether the type is a class from outside .NET, for which the state has no place.</summary>
    public bool IsUnrelatedClass(Type type)
    {
        if (!_unrelatedClasses.TryGetValue(type, out bool isUnrelated))
            _unrelatedClasses[type] = isUnrelated = IsOwnClass(type) && !type.IsArray && !MayBeHeld(type);

        return isUnrelated;
    }

    /// <summary>Whether a value of this type may be the state or an object far down in it, or contain one.</summary>
    public bool IsHeldOrHolds(Type type) => Of(type).Treatment == Treatment.Copy
        || (type == types.Copier.Root.Type && Of(type).Treatment != Treatment.Keep);

    private static bool IsWatchOrNode(Type type) =>
        type.SelfAndBases().Any(level => level.Assembly == typeof(Shape).Assembly);

    private static bool IsTupleOrAnonymous(Type type) =>
        type.IsAssignableTo(typeof(ITuple)) || (type.IsGenerated() && !type.IsAssignableTo(typeof(IEnumerable)));

    private static bool IsView(Type type) =>
        type.Is(typeof(Memory<>)) || type.Is(typeof(ReadOnlyMemory<>)) || type == typeof(MemoryStream);

    private static bool IsOwnClass(Type type) => !type.IsValueType && !type.IsGenerated() && !type.IsFramework();

    private static bool IsOwnClassOrStruct(Place place) =>
        place.Type.IsValueType || !(place.Type.IsFramework() || place.Type.IsArray);

    private ResultRule Create(Type type)
    {
        Shape shape = Catalog.Of(type);
        Treatment treatment = Classify(type, shape);
        if (treatment == Treatment.Keep)
            return new ResultRule(treatment, shape);

        return new ResultRule(treatment, shape)
        {
            Fields = OpaqueValues.FieldsToFollow(type),
            Captures = OpaqueValues.Captures(type),
            IsPlainHolder = shape is ObjectShape { Collection: null } && !IsOwnClass(type),
            MayReachHeldType =
                types.PlacesWithin([shape]).Any(part => part.Type != typeof(object) && MayHoldLiveObject(part)),
        };
    }

    private Treatment Classify(Type type, Shape shape)
    {
        if (IsWatchOrNode(type))
            return Treatment.Keep;

        if (shape is RefusedShape or CodeShape)
            return OpaqueValues.MayReferToState(type) ? Treatment.DetachOpaque : Treatment.Keep;

        bool canChange = types.CanChange(shape);
        bool mayHoldOpaque = types.PlacesWithin([shape]).Any(part => OpaqueValues.MayBeAt(part) || IsView(part.Type));
        if (!canChange && !mayHoldOpaque)
            return Treatment.Keep;

        bool hasOnlyFields = shape is ObjectShape { Collection: null };
        if (hasOnlyFields && IsTupleOrAnonymous(type))
            return Treatment.DetachFields;

        if (canChange && MayBeHeld(type))
            return Treatment.Copy;

        if (hasOnlyFields)
            return Treatment.DetachFields;

        if (types.PlacesWithin([shape]).Any(MayHoldLiveObject))
            return Treatment.Copy;

        if (mayHoldOpaque)
            return shape is CollectionShape ? Treatment.DetachElements : Treatment.Copy;

        return IsView(type) ? Treatment.CopyIfArrayIsLive : Treatment.CopyIfLive;
    }

    // A collection that only the state's own fields can hold is recognized by its identity, so a new one is not copied.
    // A new object of the program's classes is copied all the same, because it may be a shallow clone.
    private bool MayBeHeld(Type type) =>
        Array.Exists(types.NestedPlaces, place => place.Type.IsAssignableFrom(type))
        || Array.Exists(types.Places, place => IsOwnClassOrStruct(place) && place.Type.IsAssignableFrom(type));

    private bool MayHoldLiveObject(Place part) => types.HoldsMutable(part) && Array.Exists(
        types.Places, held => held.Type.IsAssignableFrom(part.Type) || held.Type.IsAssignableTo(part.Type));
}
