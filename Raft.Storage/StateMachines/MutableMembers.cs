using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Looks for a sign in a state's types that commands change it in place: a settable member, or a mutable collection.
/// Arrays and read-only interfaces are no such sign, because immutable programs use them too.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
internal static class MutableMembers
{
    // Generic types may expand forever.
    private const int MaxTypes = 4096;

    /// <summary>Describes the first such member, as a sentence without its period; null if there is none.</summary>
    /// <param name="catalog">Has the stored fields, so that a marked cache does not count.</param>
    /// <param name="state">The type of the state.</param>
    public static string? Find(ShapeCatalog catalog, Type state)
    {
        HashSet<Type> seen = [];
        Queue<(Type Declared, string Member)> open = new([(state, "The state")]);
        while (seen.Count < MaxTypes && open.TryDequeue(out (Type Declared, string Member) next))
        {
            Type declared = Nullable.GetUnderlyingType(next.Declared) ?? next.Declared;
            foreach (Type type in catalog.Names.KnownSubclassesOf(declared).Prepend(declared).Where(seen.Add))
            {
                if (Examine(type, catalog.WithoutConverter(type), next.Member, open) is { } finding)
                    return finding;
            }
        }

        return null;
    }

    /// <summary>Describes how a value of a type can change, or else queues the types of its parts.</summary>
    private static string? Examine(Type type, Shape shape, string member, Queue<(Type, string)> open)
    {
        IEnumerable<Type>? elements = ElementsOfTrusted(type);
        if (elements is null && IsMutableKind(type, shape))
            return $"{member} has the type {type.DisplayName()}, whose values may change";

        if (elements is not null || shape is not ObjectShape fields || type.IsFramework())
        {
            foreach (Type part in elements ?? shape.Places.Select(place => place.Type))
                open.Enqueue((part, member));

            return null;
        }

        foreach (Slot slot in fields.Slots)
        {
            string name = slot.Field.DeclaringType!.DisplayName() + slot.Name;
            if (!type.IsValueType && IsSettable(slot.Field))
                return $"{name} can be set";

            open.Enqueue((slot.Type, name));
        }

        return null;
    }

    private static bool IsMutableKind(Type type, Shape shape) => shape switch
    {
        _ when type == typeof(object) || type == typeof(Random) || IsWritableInterface(type) => true,
        ObjectShape fields => fields.Collection is not null || (type.IsFramework() && fields.IsMutable),
        CollectionShape or PartsShape => shape.IsMutable,
        _ => false,
    };

    /// <summary>The types within a container that counts as immutable, whatever its fields; or else null.</summary>
    private static IEnumerable<Type>? ElementsOfTrusted(Type type)
    {
        if (type.IsArray)
            return [type.GetElementType()!];

        // A union keeps its value in a field of type object, and has a constructor for each case.
        if (type.IsDefined(typeof(UnionAttribute), inherit: false))
            return type.GetConstructors().SelectMany(one => one.GetParameters()).Select(one => one.ParameterType);

        bool isReadOnly = type.IsInterface ? !IsWritableInterface(type)
            : type.Name.StartsWith("ReadOnly", StringComparison.Ordinal) || type.Is(typeof(Memory<>))
                || type.Is(typeof(Lazy<>));
        return (isReadOnly && type.IsFramework()) || type.Namespace == FSharpShape.Namespace
            ? type.GenericTypeArguments : null;
    }

    private static bool IsWritableInterface(Type type) => type.IsInterface && type.GetInterfaces().Append(type).Any(
        contract => contract.Is(typeof(ICollection<>)) || contract == typeof(IList) || contract == typeof(IDictionary));

    // F# marks no field of a record as read-only. It appends @ to the name, and gives only a mutable one a setter.
    [UnconditionalSuppressMessage("Trimming", "IL2075", Justification = TypeFacts.Trimmed)]
    private static bool IsSettable(FieldInfo field) => field.Name.EndsWith('@')
        ? field.DeclaringType!.GetProperty(field.Name[..^1], TypeFacts.Declared)?.CanWrite != false : !field.IsInitOnly;
}
