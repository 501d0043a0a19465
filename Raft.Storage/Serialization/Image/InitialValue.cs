using System.Collections;
using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Numerics;
using System.Reflection;
using System.Reflection.Metadata;
using System.Runtime.CompilerServices;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// The value that a field has until the application sets it, such as 3 for "int Priority = 3". A field that still has
/// this value is "unset". The serializer notes that with the data, so that an older build without the field may drop it
/// instead of refusing the data.
/// </summary>
/// <remarks>The values are read from a sample, an object that is created only for this purpose.</remarks>
/// <param name="Name">The member's name in the <see cref="ImageNotes"/>.</param>
/// <param name="Number">Identifies that name within its catalog.</param>
/// <param name="Value">The value of its initializer, or else the default.</param>
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = TypeFacts.Trimmed)]
internal sealed record InitialValue(JsonEncodedText Name, int Number, object? Value)
{
    private const int MaxDepth = 8;

    private bool? _hasComparer;

    /// <summary>The member's name without its class.</summary>
    public required string StoredName { get; init; }

    public CollectionShape? Kind { get; private init; }

    /// <summary>Whether the value is a collection with another comparer than the default.</summary>
    public bool HasComparer => _hasComparer ??= Kind?.ComparerOf(Value!) is not null;

    /// <summary>
    /// Whether the member is a collection that starts as null or as an empty ImmutableArray. Both null and any empty
    /// collection then count as unset.
    /// </summary>
    private bool IsUnsetIfEmpty { get; init; }

    /// <summary>
    /// Returns the initial value of each slot. An element is null if the slot gets no note, so that a reader takes only
    /// null, 0 and false to be unset.
    /// </summary>
    public static InitialValue?[] Of(ObjectShape shape, ShapeCatalog catalog)
    {
        // No sample object is created of the framework's or the compiler's types, or of a class whose finalizer would
        // then run on it.
        if (shape.Type.IsFramework() || shape.Type.IsGenerated() || HasOwnFinalizer(shape))
            return new InitialValue?[shape.Slots.Length];

        object sample = shape.Initializers.CreateSample(MayConstruct(shape, catalog));

        // Classes with the same name share their notes. All their members are tracked, so that one class cannot note a
        // member as unset in which another has data.
        bool sharesName = shape.Type.IsGenericType || catalog.Names.Classes[shape.Type.Name].Count() > 1;
        return Array.ConvertAll(shape.Slots, slot =>
        {
            object? value = slot.Field.GetValue(sample);
            string name = ImageNotes.NameOf(shape.Type, slot.StoredName);
            bool isUnsetIfEmpty = LacksCollection(slot, value, catalog);
            return !sharesName && !isUnsetIfEmpty && IsDefaultOf(slot, value) ? null
                : new InitialValue(JsonEncodedText.Encode(name, ImageWriter.Encoder), catalog.NumberOf(name), value)
                {
                    StoredName = slot.StoredName,
                    IsUnsetIfEmpty = isUnsetIfEmpty,
                    Kind = value is null ? null : catalog.Of(value.GetType()) as CollectionShape,
                };
        });
    }

    /// <summary>Whether a value is null, false or 0. A decimal such as 0.00 is not: it keeps its scale.</summary>
    public static bool IsZero(object? value) => value
        is null or false or 0 or 0L or 0u or 0ul or 0d or 0f or (byte)0 or (sbyte)0 or (short)0 or (ushort)0
        or (decimal and 0m and { Scale: 0 })
        || (value is BFloat16 or Decimal32 or Decimal64 or Decimal128
            && ((IFormattable)value).ToString(null, CultureInfo.InvariantCulture) == "0");

    /// <summary>Whether a member with this value holds nothing that a build without the member would lose.</summary>
    public bool IsUnset(object? value, ShapeCatalog catalog) =>
        IsUnsetIfEmpty ? value is null || IsEmpty(value, catalog) : AreSame(Value, value, catalog);

    /// <summary>Whether two values have the same content. The answer is false for deep or cyclic ones.</summary>
    public static bool AreSame(object? one, object? other, ShapeCatalog catalog, int depth = 0) => one == other
        || (one is not null && one.GetType() == other?.GetType() && depth < MaxDepth
            && (IsComparedByEquals(one)
                ? one.Equals(other)
                : HaveSameContent(one, other, catalog.Of(one.GetType()), catalog, depth + 1)));

    private static bool HasOwnFinalizer(ObjectShape shape) =>
        shape.Type.GetMethod("Finalize", TypeFacts.Instance, [])?.DeclaringType?.IsFramework() == false;

    private static bool LacksCollection(Slot slot, object? value, ShapeCatalog catalog) =>
        slot.Type != typeof(string) && slot.Type.IsAssignableTo(typeof(IEnumerable))
        && (value is null || (slot.Type.Is(typeof(ImmutableArray<>)) && IsEmpty(value, catalog)));

    // A shortcut for common scalars. The others reach Equals at the end of HaveSameContent.
    private static bool IsComparedByEquals(object value) => value is string or Enum or int or bool or Guid;

    // Null for a reference, or zero for a value that cannot be null. A reader assumes these without a note.
    private static bool IsDefaultOf(Slot slot, object? value) =>
        value is null ? slot.IsReference : !slot.AllowsNull && IsZero(value);

    public static bool IsEmpty(object value, ShapeCatalog catalog) => catalog.Of(value.GetType()) switch
    {
        CollectionShape items => value is ICollection counted ? counted.Count == 0 : !items.Entries(value).Any(),
        // A struct around one array, such as an ImmutableArray.
        PartsShape { Parts: [{ Shape: ArrayShape }] } array => array.Split(value)[0] is null or Array { Length: 0 },
        ObjectShape { Type: var wrapper } =>
            (wrapper.IsFramework() || wrapper.IsGenerated()) && value is ICollection { Count: 0 },
        _ => false,
    };

    private static bool HaveSameContent(object one, object other, Shape shape, ShapeCatalog catalog, int depth)
    {
        switch (shape)
        {
            case ObjectShape fields:
                foreach (Slot slot in fields.Slots)
                {
                    if (!AreSame(slot.Field.GetValue(one), slot.Field.GetValue(other), catalog, depth))
                        return false;
                }

                return fields.Collection is null || HaveSameContent(one, other, fields.Collection, catalog, depth);
            case CollectionShape when one is ICollection { Count: 0 }:
                return ((ICollection)other).Count == 0;
            case CollectionShape items:
                return AreAllSame(Flatten(items, one), Flatten(items, other), catalog, depth);
            case PartsShape { IsCode: { } isCode } when isCode(one) || isCode(other):
                return isCode(one) && isCode(other); // two Lazy values that have not run count as the same
            case PartsShape parts:
                try
                {
                    return AreAllSame(parts.Split(one), parts.Split(other), catalog, depth);
                }
                catch (Exception exception) when (exception is not OutOfMemoryException)
                {
                    return false; // an initial value need not be one that can be stored
                }

            case ConvertedShape:
                return HaveSameContent(one, other, catalog.WithoutConverter(shape.Type), catalog, depth);
            default:
                return one.Equals(other) && (one as DateTime?)?.Kind == (other as DateTime?)?.Kind;
        }

        static IEnumerable<object?> Flatten(CollectionShape items, object collection) =>
            StableComparer.EntriesInOneOrder(items, collection).SelectMany(entry => new[] { entry.Key, entry.Value });
    }

    private static bool AreAllSame(
        IEnumerable<object?> one, IEnumerable<object?> other, ShapeCatalog catalog, int depth) =>
        one.SequenceEqual(other, EqualityComparer<object?>.Create((a, b) => AreSame(a, b, catalog, depth)));

    /// <summary>
    /// Whether a constructor may run just to reveal the initial values. It must not if it counts or registers its
    /// instances in a static field. Native AOT has no IL to show that, so there the class must have a public
    /// constructor and no static instances.
    /// </summary>
    private static bool MayConstruct(ObjectShape shape, ShapeCatalog catalog) => !RuntimeFeature.IsDynamicCodeSupported
        ? shape.Type.GetConstructors().Length > 0 && shape.Statics is null
        : !shape.Type.GetConstructors(TypeFacts.Declared)
            .Any(constructor => MayChangeStatics(MethodBodies.Trace(constructor, followsAll: true), catalog));

    // The steps are the calls and field accesses in the IL of a constructor and of the program's methods that it calls.
    private static bool MayChangeStatics(List<(ILOpCode Code, MemberInfo Operand)> steps, ShapeCatalog catalog)
    {
        // Looks for a static field of the program that may be assigned, or whose mutable object is used.
        return steps.Where((step, i) => step.Operand is FieldInfo { IsStatic: true, DeclaringType: { } holder } field
            && !holder.IsFramework() && !holder.IsGenerated()
            && (MayBeAssigned(field, step.Code) || (HoldsMutableObject(field) && !IsOnlyCopied(field, i)))).Any();

        // Ldsfld only loads the value. The other instructions store one, or take the field's address.
        static bool MayBeAssigned(FieldInfo source, ILOpCode code) => code != ILOpCode.Ldsfld && !source.IsInitOnly;

        bool HoldsMutableObject(FieldInfo source) =>
            catalog.ImpliedBy(source.FieldType) is { IsMutable: true } and (MutableCollectionShape or ObjectShape);

        // Whether the static field is only copied into a member that the constructor does not use otherwise, as in the
        // initializer "= Settings.Default". The next step must store it (Stfld). The two type checks make sure that it
        // can be the stored value, and cannot be the object that is changed, as in "Last.Next = this".
        bool IsOnlyCopied(FieldInfo source, int index) =>
            steps.ElementAtOrDefault(index + 1) is (ILOpCode.Stfld, FieldInfo target)
            && source.FieldType.IsAssignableTo(target.FieldType)
            && !source.FieldType.IsAssignableTo(target.DeclaringType)
            && steps.Count(step => step.Operand == target) == 1;
    }
}
