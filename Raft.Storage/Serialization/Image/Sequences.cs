using System.Collections;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;

namespace Raft.Storage.Serialization;

/// <summary>
/// Supports a member whose collection type has changed between builds. Some collections are stored as their fields
/// (LinkedList) or as parts, the arguments from which they can be created again (ImmutableArray). This class creates
/// those from the elements of any other collection.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2055", Justification = Missing)]
[UnconditionalSuppressMessage("Trimming", "IL2067", Justification = Missing)]
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Missing)]
[UnconditionalSuppressMessage("AOT", "IL3050", Justification = Missing)]
internal static class Sequences
{
    private const string Missing = "If the code is missing, the data is refused.";

    private static readonly Type[] ArraysInStructs =
        [typeof(ImmutableArray<>), typeof(Memory<>), typeof(ReadOnlyMemory<>)];

    // Holds two mappings, both to the collection into which the stored elements are read. A class maps to the
    // collection that its constructor takes (for ContentOf). An interface maps to a class that implements it (for
    // ClassFor).
    private static readonly Dictionary<Type, Type> Sources = new()
    {
        [typeof(LinkedList<>)] = typeof(List<>),
        [typeof(Collection<>)] = typeof(List<>),
        [typeof(ReadOnlyCollection<>)] = typeof(List<>),
        [typeof(ReadOnlySet<>)] = typeof(HashSet<>),
        [typeof(ReadOnlyDictionary<,>)] = typeof(Dictionary<,>),
        [typeof(IImmutableList<>)] = typeof(ImmutableList<>),
        [typeof(IImmutableSet<>)] = typeof(ImmutableHashSet<>),
        [typeof(IImmutableQueue<>)] = typeof(ImmutableQueue<>),
        [typeof(IImmutableStack<>)] = typeof(ImmutableStack<>),
        [typeof(IImmutableDictionary<,>)] = typeof(ImmutableDictionary<,>),
    };

    /// <summary>Whether a stored type name is that of an ImmutableArray or a Memory, and not of an array.</summary>
    public static bool IsArrayInStruct(string? typeName) => typeName?.EndsWith("[]", StringComparison.Ordinal) == false
        && Array.Exists(ArraysInStructs, type => typeName.StartsWith($"{type.FullName}[", StringComparison.Ordinal));

    public static bool IsFSharpList(Type type) => type is { Namespace: FSharpShape.Namespace, Name: "FSharpList`1" };

    /// <summary>
    /// The shape for a stored value without a usable type name. That is normally the declared shape. An interface has a
    /// RefusedShape, because it cannot be instantiated; if it is in Sources, its class is used instead.
    /// </summary>
    public static Shape ClassFor(Place place, ShapeCatalog catalog) =>
        place.Shape is RefusedShape && place.Type.IsInterface ? SourceOf(place.Type, catalog) ?? place.Shape
        : place.Shape;

    /// <summary>The collection from which a value of a shape can be made; null if there is none.</summary>
    public static CollectionShape? ContentOf(Shape shape, ShapeCatalog catalog) => shape switch
    {
        // An ImmutableArray is stored as a single part, which is the array of its elements. So is a Memory, unless it
        // belongs to the replicated state.
        PartsShape parts when ArraysInStructs.Contains(shape.Type.Definition()) => parts.Parts[0].Shape as ArrayShape,

        // In the state, a Memory is stored field by field, so that it keeps sharing its array. Like an ArraySegment or
        // an F# list, it can be made from an array of its element type.
        ObjectShape when ArraysInStructs.Contains(shape.Type.Definition()) || shape.Type.Is(typeof(ArraySegment<>))
            || IsFSharpList(shape.Type) => catalog.Of(shape.Type.GenericTypeArguments[0].MakeArrayType()) as ArrayShape,

        ObjectShape fields => fields.Collection ?? SourceOf(shape.Type, catalog),
        _ => shape as CollectionShape,
    };

    /// <summary>Creates a collection from its elements, which have the shape from <see cref="ContentOf"/>.</summary>
    [DynamicDependency(DynamicallyAccessedMemberTypes.PublicConstructors, typeof(LinkedList<>))]
    [DynamicDependency(DynamicallyAccessedMemberTypes.PublicConstructors, typeof(Collection<>))]
    [DynamicDependency(DynamicallyAccessedMemberTypes.PublicConstructors, typeof(ObservableCollection<>))]
    public static object Create(Type type, object content)
    {
        if (IsFSharpList(type))
        {
            MethodInfo prepend = type.GetMethod("Cons")!;
            return ((IEnumerable)content).Cast<object?>().Reverse().Aggregate(
                type.GetProperty("Empty")!.GetValue(null)!, (tail, head) => prepend.Invoke(null, [head, tail])!);
        }

        if (type.IsFramework() || !type.IsAssignableTo(typeof(IList)))
            return Activator.CreateInstance(type, [content])!;

        // A derived class may lack a constructor that takes the elements, and its own may add initial ones.
        IList list = (IList)Activator.CreateInstance(type, nonPublic: true)!;
        list.Clear();
        foreach (object? item in (IEnumerable)content)
            list.Add(item);

        return list;
    }

    // Looks up a type or its nearest base in Sources, and applies the same type arguments to the result.
    private static CollectionShape? SourceOf(Type type, ShapeCatalog catalog) =>
        type.SelfAndBases().FirstOrDefault(level => Sources.ContainsKey(level.Definition())) is { } known
            ? catalog.Of(Sources[known.Definition()].MakeGenericType(known.GenericTypeArguments)) as CollectionShape
            : null;
}
