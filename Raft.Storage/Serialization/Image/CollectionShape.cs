using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.Serialization;

namespace Raft.Storage.Serialization;

/// <summary>What a collection is built from.</summary>
/// <param name="Items">The elements in the order of iteration. Keys and values alternate.</param>
/// <param name="Comparer">Null for the default.</param>
/// <param name="Layout">See <see cref="CollectionShape.LayoutOf"/>.</param>
internal readonly record struct CollectionContent(IList Items, object? Comparer, int[]? Layout);

/// <summary>
/// Describes how a collection class of .NET is serialized. A collection is stored as its elements and built again,
/// because its fields hold hash codes that are valid only in one process. All access is by reflection, since Native AOT
/// cannot instantiate generic code for it.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2072", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = Kept)]
internal abstract class CollectionShape : Shape
{
    protected const string Kept = "The DynamicDependency attributes of For keep these members.";

    private const DynamicallyAccessedMemberTypes Used = DynamicallyAccessedMemberTypes.PublicConstructors
        | DynamicallyAccessedMemberTypes.PublicMethods | DynamicallyAccessedMemberTypes.PublicProperties
        | DynamicallyAccessedMemberTypes.PublicFields | DynamicallyAccessedMemberTypes.NonPublicFields;

    private static readonly HashSet<Type> Mutable =
    [
        typeof(List<>), typeof(Queue<>), typeof(Stack<>), typeof(HashSet<>), typeof(SortedSet<>),
        typeof(Dictionary<,>), typeof(SortedDictionary<,>), typeof(SortedList<,>), typeof(OrderedDictionary<,>),
        typeof(PriorityQueue<,>), typeof(ConcurrentDictionary<,>), typeof(ConcurrentQueue<>), typeof(ConcurrentStack<>),
        typeof(ConcurrentBag<>), typeof(ArrayList), typeof(Queue), typeof(Stack),
    ];

    private static readonly HashSet<Type> Immutable =
    [
        typeof(ImmutableList<>), typeof(ImmutableQueue<>), typeof(ImmutableStack<>), typeof(ImmutableHashSet<>),
        typeof(ImmutableSortedSet<>), typeof(ImmutableDictionary<,>), typeof(ImmutableSortedDictionary<,>),
    ];

    private static readonly HashSet<Type> OrderedByHash =
    [
        typeof(ImmutableHashSet<>), typeof(ImmutableHashSet<>.Builder), typeof(ImmutableDictionary<,>),
        typeof(ImmutableDictionary<,>.Builder), typeof(FrozenSet<>), typeof(FrozenDictionary<,>),
        typeof(ConcurrentDictionary<,>),
    ];

    private readonly PropertyInfo? _comparerProperty;
    private readonly PropertyInfo? _countProperty;
    private readonly MethodInfo? _containsMethod;

    protected CollectionShape(ShapeCatalog catalog, Type type)
        : base(type)
    {
        Type[] arguments = ItemTypesOf(type);
        Key = new Place(catalog, arguments[0], "[]");
        Value = arguments.Length == 2 ? new Place(catalog, arguments[1], "[]") : null;
        _comparerProperty = type.GetProperty("Comparer") ?? type.GetProperty("KeyComparer");
        Comparer = _comparerProperty is null ? null : new Place(catalog, _comparerProperty.PropertyType, ".Comparer");
        IsOrderedByHash = OrderedByHash.Contains(type.Definition());
        _countProperty = type.GetProperty("Count");
        _containsMethod = _comparerProperty is null ? null
            : type.GetMethod(Value is null ? "Contains" : "ContainsKey", [arguments[0]]);
    }

    /// <summary>The place of the elements, or of the keys if the elements are pairs.</summary>
    public Place Key { get; }

    /// <summary>The place of the values or priorities; null unless the elements are pairs.</summary>
    public Place? Value { get; }

    /// <summary>How many items of a content make one element: two for a key and its value, or else one.</summary>
    public int ItemsPerElement => Value is null ? 1 : 2;

    /// <summary>Null unless the class can be given a comparer.</summary>
    public Place? Comparer { get; }

    /// <summary>The instance that the framework shares for all empty collections of the type, if any.</summary>
    public object? Empty { get; protected init; }

    /// <summary>Whether hash codes decide its order. They do not in a Dictionary or a HashSet.</summary>
    public bool IsOrderedByHash { get; }

    /// <summary>Whether Build compares keys, which must then be fully read. Also true for F# maps and sets.</summary>
    public virtual bool ComparesKeys => Comparer is not null;

    /// <summary>Whether it is sorted by keys that the default comparer cannot compare.</summary>
    public bool NeedsComparer => Comparer?.Type.Is(typeof(IComparer<>)) == true
        && Comparer.Type.GenericTypeArguments[0] is { IsAbstract: false } key && key != typeof(object)
        && !IsComparable(key);

    public override IEnumerable<Place> Places => Value is null ? [Key] : [Key, Value];

    /// <summary>The comparer of a collection that was built without one.</summary>
    public object? DefaultComparer => field ??= ComparerInUse(Build(new(CreateBuffer(), null, null)));

    private FieldInfo[] Fields => field ??= [.. Type.AllFields()];

    /// <summary>Null if the type is not one of the known collections.</summary>
    [DynamicDependency(Used, typeof(List<>))]
    [DynamicDependency(Used, typeof(Queue<>))]
    [DynamicDependency(Used, typeof(Stack<>))]
    [DynamicDependency(Used, typeof(HashSet<>))]
    [DynamicDependency(Used, typeof(SortedSet<>))]
    [DynamicDependency(Used, typeof(Dictionary<,>))]
    [DynamicDependency(Used, typeof(SortedDictionary<,>))]
    [DynamicDependency(Used, typeof(SortedList<,>))]
    [DynamicDependency(Used, typeof(OrderedDictionary<,>))]
    [DynamicDependency(Used, typeof(PriorityQueue<,>))]
    [DynamicDependency(Used, typeof(ConcurrentDictionary<,>))]
    [DynamicDependency(Used, typeof(ConcurrentQueue<>))]
    [DynamicDependency(Used, typeof(ConcurrentStack<>))]
    [DynamicDependency(Used, typeof(ConcurrentBag<>))]
    [DynamicDependency("#ctor", typeof(ArrayList))]
    [DynamicDependency(nameof(ArrayList.Add), typeof(ArrayList))]
    [DynamicDependency(Used, typeof(Queue))]
    [DynamicDependency(Used, typeof(Stack))]
    [DynamicDependency(Used, typeof(ImmutableList<>))]
    [DynamicDependency(Used, typeof(ImmutableQueue<>))]
    [DynamicDependency(Used, typeof(ImmutableStack<>))]
    [DynamicDependency(Used, typeof(ImmutableHashSet<>))]
    [DynamicDependency(Used, typeof(ImmutableSortedSet<>))]
    [DynamicDependency(Used, typeof(ImmutableDictionary<,>))]
    [DynamicDependency(Used, typeof(ImmutableSortedDictionary<,>))]
    [DynamicDependency(Used, typeof(ImmutableList<>.Builder))]
    [DynamicDependency(Used, typeof(ImmutableHashSet<>.Builder))]
    [DynamicDependency(Used, typeof(ImmutableSortedSet<>.Builder))]
    [DynamicDependency(Used, typeof(ImmutableDictionary<,>.Builder))]
    [DynamicDependency(Used, typeof(ImmutableSortedDictionary<,>.Builder))]
    [DynamicDependency(Used, typeof(FrozenSet<>))]
    [DynamicDependency(Used, typeof(FrozenDictionary<,>))]
    public static CollectionShape? For(ShapeCatalog catalog, Type type) =>
        type.IsArray ? new ArrayShape(catalog, type)
        : Mutable.Contains(type.Definition()) ? new MutableCollectionShape(catalog, type)
        : Immutable.Contains(type.Definition()) ? new ImmutableCollectionShape(catalog, type)
        : IsImmutableBuilder(type) ? new BuilderShape(catalog, type)
        : IsFSharpMapOrSet(type) ? new FSharpShape(catalog, type)
        : IsFrozen(type) ? new FrozenShape(catalog, type)
        : null;

    /// <summary>The comparer that the program has chosen; null for the default.</summary>
    public virtual object? ComparerOf(object collection) =>
        SubstituteComparer.Unwrap(ComparerInUse(collection)) is { } comparer && comparer != DefaultComparer
            ? comparer : null;

    /// <summary>The comparer that the collection calls, which may be a <see cref="SubstituteComparer"/>.</summary>
    public object? ComparerInUse(object collection) => _comparerProperty?.GetValue(collection);

    public int CountOf(object collection) => (int)_countProperty!.GetValue(collection)!;

    /// <summary>Whether this is the instance that stands for all empty collections of the type.</summary>
    public virtual bool IsSharedEmpty(object collection) => collection == Empty;

    /// <summary>
    /// Returns the layout: the numbers that affect the collection's behavior besides its elements, such as an array's
    /// bounds or a hash table's free slots. Null if none need to be stored.
    /// </summary>
    public virtual int[]? LayoutOf(object collection) => null;

    /// <summary>Whether a stored layout fits. It may not, if the member's class has changed since.</summary>
    public virtual bool Accepts(int[] layout, int count) => false;

    /// <summary>The elements in the order of iteration, each with its value if they are pairs.</summary>
    public virtual IEnumerable<(object? Key, object? Value)> Entries(object collection)
    {
        if (Value is null)
        {
            foreach (object? item in (IEnumerable)collection)
                yield return (item, null);
        }
        else
        {
            for (IDictionaryEnumerator pairs = ((IDictionary)collection).GetEnumerator(); pairs.MoveNext();)
                yield return (pairs.Key, pairs.Value);
        }
    }

    public virtual IList CreateBuffer() => new List<object?>();

    public abstract object Build(CollectionContent content);

    /// <summary>
    /// Creates a shell: an empty object that others can refer to before its content is known, as they must in a cycle.
    /// Null if the content decides the class.
    /// </summary>
    public virtual object? CreateShell(int[]? layout) => RuntimeHelpers.GetUninitializedObject(Type);

    /// <summary>Hands the content of a new collection over to a shell, or to an object of a derived class.</summary>
    public virtual void Move(object built, object shell)
    {
        foreach (FieldInfo field in Fields)
            field.SetValue(shell, field.GetValue(built));
    }

    /// <summary>A collection with the same elements, comparer and layout.</summary>
    public virtual object ShallowCopy(object collection) => Rebuild(collection, Entries(collection), comparer: null);

    /// <summary>A collection with the same layout and the given entries. Null keeps the comparer.</summary>
    public object Rebuild(object collection, IEnumerable<(object? Key, object? Value)> entries, object? comparer)
    {
        object? chosen = ComparerOf(collection); // throws if a new collection could not get all its comparers
        comparer ??= ComparerInUse(collection) as SubstituteComparer ?? chosen;
        IList items = CreateBuffer();
        foreach ((object? key, object? value) in entries)
        {
            items.Add(key);
            if (Value is not null)
                items.Add(value);
        }

        return Build(new CollectionContent(items, comparer, LayoutOf(collection)));
    }

    /// <summary>
    /// Throws if a key has changed since it was added. Such a key is at the wrong place in its collection, which a
    /// restore cannot reproduce.
    /// </summary>
    public void EnsureKeysAreInPlace(object collection)
    {
        if (_containsMethod is null)
            return;

        if (Entries(collection).Any(entry => _containsMethod.Invoke(collection, [entry.Key]) is false))
            throw new SerializationException("A key has changed since it was added. Remove it before changing it.");

        ShallowCopy(collection); // fails if two keys have become equal
    }

    /// <summary>Finds the method that adds an element. It returns a new collection if the type is immutable.</summary>
    protected static MethodInfo AdderOf(Type type, int parameters) => type.GetMethods().First(method =>
        method.Name is "Add" or "TryAdd" or "Enqueue" or "Push" && method.GetParameters().Length == parameters);

    protected void EnsureKeysWereDistinct(object built, IList items)
    {
        int count = Value is null ? items.Count : items.Count / 2;
        if (ComparesKeys && _countProperty?.GetValue(built) is int actual && actual != count)
        {
            throw new SerializationException($"Two keys of a {Type.DisplayName()} are equal. Remove one of them before "
                + "you change a key, its equality, or the type of the collection.");
        }
    }

    private static Type[] ItemTypesOf(Type type) =>
        type.IsArray ? [type.GetElementType()!]
        : type.IsGenericType ? type.GenericTypeArguments
        : [typeof(object)];

    private static bool IsImmutableBuilder(Type type) =>
        type is { Name: "Builder", DeclaringType: { } built } && Immutable.Contains(built);

    private static bool IsFSharpMapOrSet(Type type) =>
        type is { Namespace: FSharpShape.Namespace, Name: "FSharpMap`2" or "FSharpSet`1" };

    private static bool IsFrozen(Type type) => type.Is(typeof(FrozenSet<>)) || type.Is(typeof(FrozenDictionary<,>));

    private static bool IsComparable(Type key) => (Nullable.GetUnderlyingType(key) ?? key).GetInterfaces().Any(
        contract => contract == typeof(IComparable) || contract.Is(typeof(IComparable<>)));
}
