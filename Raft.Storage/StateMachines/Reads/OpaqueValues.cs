using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Recognizes the values that no image can hold, but through which a result may refer to the state: queries, views,
/// tasks, functions and the results of web requests. Any other, such as a channel or a stream, is a tool of the
/// process, which a copy would break.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
internal static class OpaqueValues
{
    private static readonly string[] WebResults =
    [
        "Microsoft.AspNetCore.Http.IResult", "Microsoft.AspNetCore.Mvc.IActionResult",
        "Microsoft.AspNetCore.Mvc.Infrastructure.IConvertToActionResult",
    ];

    public static bool MayReferToState(Type type) =>
        type.IsAssignableTo(typeof(IEnumerable)) || IsAsyncStream(type) || IsFunction(type) || IsTaskWithResult(type)
        || Implements(type, contract => contract.Is(typeof(IComparer<>)) || WebResults.Contains(contract.FullName));

    /// <summary>Whether a place may have such a value, although its type does not show a mutable object.</summary>
    public static bool MayBeAt(Place place)
    {
        Type type = place.Type;
        if (!type.IsFramework() || type.Namespace == "System.Collections.Immutable")
            return false;

        return type.Is(typeof(IEnumerable<>)) || type.Is(typeof(ICollection<>))
            || type.Is(typeof(IReadOnlyCollection<>)) || (place.Shape is RefusedShape && MayReferToState(type));
    }

    /// <summary>Whether the value is a Lazy that has not run, and so holds a function.</summary>
    public static bool IsUnevaluated(object value, Shape shape) =>
        shape is PartsShape { IsCode: { } isCode } && isCode(value);

    /// <summary>Whether the type's fields may be objects of the caller, which code has captured.</summary>
    public static bool Captures(Type type) => IsAsyncStream(type)
        || (type.IsGenerated() && (type.IsAssignableTo(typeof(IEnumerator)) || type.Name.Contains("DisplayClass")));

    /// <summary>The fields that may hold references. Of a task, only its result.</summary>
    public static FieldInfo[] FieldsToFollow(Type type) =>
    [
        .. type.AllFields().Where(field => !field.FieldType.IsScalar() && !field.FieldType.IsPointer
            && (!IsTaskWithResult(type) || field.DeclaringType!.Is(typeof(Task<>)))),
    ];

    /// <summary>The IEnumerable that a result of AsQueryable implements; null for other types.</summary>
    public static Type? SequenceOfQueryable(Type type) => type.Definition().FullName == "System.Linq.EnumerableQuery`1"
        ? Array.Find(type.GetInterfaces(), contract => contract.Is(typeof(IEnumerable<>))) : null;

    /// <summary>The collection from which a view of .NET derives, as for GetViewBetween; or else null.</summary>
    public static CollectionShape? CollectionOfView(Type type, ShapeCatalog catalog) =>
        type.IsFramework() && type.BaseType is { } collection ? catalog.Of(collection) as CollectionShape : null;

    private static bool IsAsyncStream(Type type) =>
        Implements(type, contract => contract.Is(typeof(IAsyncEnumerable<>)));

    private static bool IsTaskWithResult(Type type) => type.SelfAndBases().Any(level => level.Is(typeof(Task<>)));

    // A delegate without a result is meant to have an effect, such as ending a subscription.
    private static bool IsFunction(Type type) =>
        type.IsAssignableTo(typeof(Delegate)) && DelegateCheck.MayHoldFunction(type);

    private static bool Implements(Type type, Predicate<Type> isContract) =>
        isContract(type) || Array.Exists(type.GetInterfaces(), isContract);
}
