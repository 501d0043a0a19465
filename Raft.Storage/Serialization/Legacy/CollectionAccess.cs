using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;

namespace Raft.Storage.Serialization;

/// <summary>What JSON does not record about a set or dictionary: its class and its comparer.</summary>
internal sealed record CollectionKind(Type Type, object Comparer);

/// <summary>
/// Repairs collections that System.Text.Json has read, for the format of release 0.4.0: a set or dictionary has lost
/// its comparer, a stack is reversed, and a get-only collection must be filled in place. An instance holds the
/// reflected members of one collection type, because the type arguments are known only at run time.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = Kept)]
internal sealed class CollectionAccess
{
    private const string Kept = "The constructor's DynamicDependency attributes keep these members.";

    private const DynamicallyAccessedMemberTypes Keyed =
        DynamicallyAccessedMemberTypes.PublicConstructors | DynamicallyAccessedMemberTypes.PublicProperties;

    private const DynamicallyAccessedMemberTypes Methods = DynamicallyAccessedMemberTypes.PublicMethods;
    private const DynamicallyAccessedMemberTypes Properties = DynamicallyAccessedMemberTypes.PublicProperties;

    private static readonly ConcurrentDictionary<Type, CollectionAccess> Known = new();

    private readonly PropertyInfo? _comparer;
    private readonly PropertyInfo? _isReadOnly;
    private readonly ConstructorInfo? _create;
    private readonly MethodInfo? _withComparer;
    private readonly MethodInfo? _clear;
    private readonly MethodInfo? _add;

    [DynamicDependency(Methods | Properties, typeof(ICollection<>))]
    [DynamicDependency(Keyed, typeof(Dictionary<,>))]
    [DynamicDependency(Keyed, typeof(OrderedDictionary<,>))]
    [DynamicDependency(Keyed, typeof(SortedDictionary<,>))]
    [DynamicDependency(Keyed, typeof(SortedList<,>))]
    [DynamicDependency(Keyed, typeof(ConcurrentDictionary<,>))]
    [DynamicDependency(Keyed, typeof(HashSet<>))]
    [DynamicDependency(Keyed, typeof(SortedSet<>))]
    [DynamicDependency(Methods, typeof(Queue<>))]
    [DynamicDependency(Methods, typeof(Stack<>))]
    [DynamicDependency(Methods, typeof(ConcurrentQueue<>))]
    [DynamicDependency(Methods, typeof(ConcurrentStack<>))]
    [DynamicDependency(Methods, typeof(ImmutableStack<>))]
    [DynamicDependency(Methods | Properties, typeof(ImmutableDictionary<,>))]
    [DynamicDependency(Methods | Properties, typeof(ImmutableSortedDictionary<,>))]
    [DynamicDependency(Methods | Properties, typeof(ImmutableHashSet<>))]
    [DynamicDependency(Methods | Properties, typeof(ImmutableSortedSet<>))]
    private CollectionAccess(Type type)
    {
        Type? collection = Array.Find(type.GetInterfaces(), candidate => candidate.Is(typeof(ICollection<>)));
        _comparer = Array.Find(type.GetProperties(), property => property.Name is "Comparer" or "KeyComparer"
            && property.DeclaringType!.IsIn("System.Collections"));
        _create = _comparer is null ? null : type.GetConstructor([_comparer.PropertyType]);
        _withComparer = Method(type, "WithComparer", 1) ?? Method(type, "WithComparers", 1);
        _isReadOnly = collection?.GetProperty("IsReadOnly");
        _clear = Method(collection ?? type, "Clear", 0);
        _add = collection is null
            ? Method(type, "Push", 1) ?? Method(type, "Enqueue", 1) : Method(collection, "Add", 1);
    }

    public bool IsStack => _add?.Name == "Push";

    public bool HasComparer => _comparer is not null;

    public bool IsSorted => _comparer?.PropertyType.Is(typeof(IComparer<>)) == true;

    public static CollectionAccess Of(Type type) => Known.GetOrAdd(type, static key => new CollectionAccess(key));

    /// <summary>The class and comparer of a set or dictionary; null for any other value.</summary>
    public static CollectionKind? KindOf(object? value) =>
        value is IEnumerable && Of(value.GetType())._comparer?.GetValue(value) is { } comparer
            ? new CollectionKind(value.GetType(), comparer) : null;

    /// <summary>
    /// Whether a collection compares like one that was created without a comparer. The default comparers are the
    /// classes of System.Collections.Generic, except those that wrap a delegate or compare references. For strings, the
    /// default equality is ordinal, but the default order is not.
    /// </summary>
    public static bool HasDefaultComparer(CollectionKind kind) =>
        (kind.Comparer == StringComparer.Ordinal && !Of(kind.Type).IsSorted)
        || (kind.Comparer.GetType() is var type && type.IsIn("System.Collections.Generic")
            && type.Name
                is not ("ComparisonComparer`1" or "DelegateEqualityComparer`1" or "ReferenceEqualityComparer"));

    /// <summary>Whether a value is a collection that can be added to. An immutable one's Clear is not void.</summary>
    public static bool IsMutable([NotNullWhen(true)] object? value) => value is IEnumerable and not Array
        && Of(value.GetType()) is { _add: not null } access && access._clear?.ReturnType == typeof(void)
        && access._isReadOnly?.GetValue(value) is not true;

    /// <summary>Replaces a collection's elements, keeping the given order. False if it cannot hold them.</summary>
    public static bool TryFill(object? target, IEnumerable source)
    {
        if (target is Array array && source is Array other && array.GetType() == other.GetType()
            && array.Length == other.Length)
        {
            other.CopyTo(array, 0);
            return true;
        }

        if (!IsMutable(target))
            return false;

        CollectionAccess access = Of(target.GetType());
        Type element = access._add!.GetParameters()[0].ParameterType;
        object?[] items = [.. source];
        if (!Array.TrueForAll(items, item => item is null || element.IsInstanceOfType(item)))
            return false;

        if (access.IsStack)
            Array.Reverse(items);

        access.Replace(target, items);
        return true;
    }

    /// <summary>Reverses a stack by pushing its elements again, top first. A mutable one changes in place.</summary>
    public static object Reverse(object stack) => Of(stack.GetType()).Replace(stack, [.. (IEnumerable)stack]);

    /// <summary>Creates an empty mutable collection; null if the class has no constructor for that.</summary>
    public static object? Create(CollectionKind kind) => Of(kind.Type)._create?.Invoke([kind.Comparer]);

    /// <summary>
    /// Gives a collection that JSON has read the class and comparer that it should have. Returns the value itself if it
    /// already has a custom comparer, already is of that kind, cannot be converted, or would lose elements that the new
    /// comparer finds equal.
    /// </summary>
    public static object Convert(IEnumerable value, CollectionKind kind)
    {
        if (KindOf(value) is { } own
            && (!HasDefaultComparer(own) || (own.Type == kind.Type && HasDefaultComparer(kind))))
        {
            return value;
        }

        try
        {
            // An immutable collection of the same class can change its comparer. Any other is copied into a new one.
            object? converted = value.GetType() == kind.Type && Of(kind.Type)._withComparer is { } withComparer
                ? withComparer.Invoke(value, [kind.Comparer])
                : CopyAs(value, kind);
            return converted is IEnumerable items && items.Cast<object>().Count() == value.Cast<object>().Count()
                ? converted : value;
        }
        catch (TargetInvocationException exception) when (exception.InnerException is ArgumentException)
        {
            return value; // two keys are equal by this comparer, so the saved collection had another
        }
    }

    private static object? CopyAs(IEnumerable value, CollectionKind kind) =>
        Create(kind) is { } empty && TryFill(empty, value) ? empty : null;

    private static MethodInfo? Method(Type type, string name, int parameters) => Array.Find(
        type.GetMethods(), method => method.Name == name && method.GetParameters().Length == parameters
            && method.DeclaringType!.IsIn("System.Collections"));

    // Clears the collection, adds each item, and returns the result.
    // The methods of an immutable collection return the new collection, and the others nothing.
    private object Replace(object collection, object?[] items) => items.Aggregate(
        _clear!.Invoke(collection, null) ?? collection, (filled, item) => _add!.Invoke(filled, [item]) ?? filled);
}
