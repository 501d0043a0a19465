using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.Serialization;

namespace Raft.Storage.Serialization;

// These classes take collections apart for serialization and rebuild them. Copying a hash table's fields would not
// work, because hash codes are valid only in one process.
//
// To rebuild a collection, the reader adds its "items" to the list from CreateBuffer, and passes that to Build. A set
// {a, b} has the items [a, b], and its shape's Value is null. A dictionary {a: 1, b: 2} has the items [a, 1, b, 2]. The
// "layout" is any further numbers that affect behavior, such as the free slots that a hash table will reuse.
//
// An element may refer back to its own collection. The reader then needs a "shell", an instance without content, before
// it reads the items. The order is CreateShell, Build, and Move, which copies the built content to the shell.

/// <summary>
/// An array. Its layout is the length of each dimension, followed by the lower bounds: [2, 3, 0, 0] for new int[2, 3].
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2060", Justification = Kept)]
[UnconditionalSuppressMessage("AOT", "IL3050", Justification = "Without the instantiation, there is a slower way.")]
internal sealed class ArrayShape : CollectionShape
{
    private readonly Type _bufferType;

    public ArrayShape(ShapeCatalog catalog, Type type)
        : base(catalog, type)
    {
        Type element = type.GetElementType()!;
        _bufferType = RuntimeFeature.IsDynamicCodeSupported
            ? typeof(List<>).MakeGenericType(element) : typeof(ArrayList);
        try
        {
            Empty = type.IsSZArray
                ? typeof(Array).GetMethod(nameof(Array.Empty))!.MakeGenericMethod(element).Invoke(null, null) : null;
        }
        catch (NotSupportedException)
        {
            // Native AOT has not compiled Array.Empty for this type, so the program cannot be using that instance.
        }
    }

    public override bool IsMutable => true;

    public static int[] BoundsOf(Array array) =>
        [.. Enumerable.Range(0, array.Rank).Select(array.GetLength),
            .. Enumerable.Range(0, array.Rank).Select(array.GetLowerBound)];

    // An SZ array (one dimension, from index 0) needs no layout. The exception is an empty one other than the shared
    // Array.Empty instance: without a layout, Build would replace it with that instance.
    public override int[]? LayoutOf(object collection) =>
        Type.IsSZArray && (((Array)collection).Length > 0 || collection == Empty) ? null : BoundsOf((Array)collection);

    public override bool Accepts(int[] layout, int count) => !Type.IsSZArray || layout.SequenceEqual([count, 0]);

    [UnconditionalSuppressMessage("Trimming", "IL2077", Justification = Kept)]
    public override IList CreateBuffer() => (IList)Activator.CreateInstance(_bufferType)!;

    public override object? CreateShell(int[]? layout) => layout is null ? null
        : Array.CreateInstanceFromArrayType(Type, layout[..(layout.Length / 2)], layout[(layout.Length / 2)..]);

    public override object ShallowCopy(object collection) => ((Array)collection).Clone();

    public override void Move(object built, object shell) =>
        Array.Copy((Array)built, (Array)shell, ((Array)built).Length);

    public override object Build(CollectionContent content)
    {
        IList items = content.Items;
        Array array = (Array)(CreateShell(content.Layout) ?? CreateWithoutLayout(items));
        if (array.Length != items.Count)
            throw new SerializationException("The array has another length than its elements.");

        if (Type.IsSZArray && items is not ArrayList) // the buffer is a List of the element type
        {
            items.CopyTo(array, 0);
            return array;
        }

        // Convert i into one index per dimension. The last varies fastest: item 4 of new int[2, 3] is at [1, 1].
        int[] position = new int[array.Rank];
        for (int i = 0; i < items.Count; i++)
        {
            for (int dimension = array.Rank - 1, rest = i; dimension >= 0; rest /= array.GetLength(dimension--))
                position[dimension] = array.GetLowerBound(dimension) + (rest % array.GetLength(dimension));

            array.SetValue(items[i], position);
        }

        return array;
    }

    // An ordinary array with room for the items, or the shared Empty if there are none.
    private object CreateWithoutLayout(IList items) =>
        (items.Count == 0 ? Empty : null) ?? Array.CreateInstanceFromArrayType(Type, items.Count);
}

/// <summary>A collection that is rebuilt by adding to an empty one, such as a List, Dictionary or Stack.</summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = Kept)]
internal sealed class MutableCollectionShape : CollectionShape
{
    private readonly ConstructorInvoker _create;
    private readonly MethodInvoker _add;
    private readonly PropertyInfo? _priorityQueueItems;
    private readonly HashLayout? _hashLayout;
    private readonly bool _isList;
    private readonly bool _listsNewestFirst;

    public MutableCollectionShape(ShapeCatalog catalog, Type type)
        : base(catalog, type)
    {
        MethodInfo add = AdderOf(type, ItemsPerElement);
        _add = MethodInvoker.Create(add);
        _create = ConstructorInvoker.Create(type.GetConstructor(Comparer is null ? [] : [Comparer.Type])!);
        _priorityQueueItems = type.GetProperty(nameof(PriorityQueue<,>.UnorderedItems));
        _hashLayout = HashLayout.For(type);
        _isList = type.Is(typeof(List<>));

        // These enumerate the newest element first (ConcurrentDictionary does so within each bucket), so Build adds the
        // elements in reverse to restore their order.
        _listsNewestFirst =
            add.Name == "Push" || type.Is(typeof(ConcurrentBag<>)) || type.Is(typeof(ConcurrentDictionary<,>));
    }

    public override bool IsMutable => true;

    public override int[]? LayoutOf(object collection) => _hashLayout?.Read(collection);

    public override bool Accepts(int[] layout, int count) => _hashLayout?.Accepts(layout, count) == true;

    // A priority queue lists its elements in the order of its heap. If they are enqueued in that order, none moves, so
    // elements of equal priority are later dequeued in the same order as from the original.
    public override IEnumerable<(object? Key, object? Value)> Entries(object collection) => _priorityQueueItems is null
        ? base.Entries(collection)
        : ((IEnumerable)_priorityQueueItems.GetValue(collection)!).Cast<ITuple>().Select(pair => (pair[0], pair[1]));

    public override IList CreateBuffer() => _isList ? (IList)_create.Invoke() : base.CreateBuffer();

    public override object Build(CollectionContent content)
    {
        // For a list, CreateBuffer has returned the list itself.
        if (_isList)
            return content.Items;

        IList items = content.Items;
        int width = ItemsPerElement;
        int count = items.Count / width;
        object built = content.Layout is { } layout && Accepts(layout, count)
            ? _hashLayout!.Build(content, count, Add)
            : Fill(CreateEmpty(content));
        EnsureKeysWereDistinct(built, items);
        return built;

        object Fill(object collection)
        {
            for (int i = 0; i < count; i++)
                Add(collection, i);

            return collection;
        }

        void Add(object collection, int number)
        {
            int index = width * (_listsNewestFirst ? count - 1 - number : number);
            _ = width == 1 ? _add.Invoke(collection, items[index])
                : _add.Invoke(collection, items[index], items[index + 1]);
        }
    }

    private object CreateEmpty(CollectionContent content) =>
        Comparer is null ? _create.Invoke() : _create.Invoke(content.Comparer);
}

[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2072", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = Kept)]
internal sealed class ImmutableCollectionShape : CollectionShape
{
    // Records compare their collections by reference, so all formats share one of these for each type, as with Empty.
    private static readonly ConcurrentDictionary<Type, object> StableEmpties = new();

    private readonly MethodInfo? _withComparer;
    private readonly MethodInfo? _toBuilder;
    private readonly MethodInfo? _toImmutable;
    private readonly PropertyInfo? _valueComparer;
    private readonly MethodInfo _add;

    public ImmutableCollectionShape(ShapeCatalog catalog, Type type)
        : base(catalog, type)
    {
        Empty = type.GetField("Empty")?.GetValue(null) ?? type.GetProperty("Empty")!.GetValue(null);
        _withComparer = Comparer is null ? null
            : type.GetMethod(Value is null ? "WithComparer" : "WithComparers", [Comparer.Type]);
        _toBuilder = type.GetMethod("ToBuilder");
        _toImmutable = _toBuilder?.ReturnType.GetMethod("ToImmutable");
        _valueComparer = type.GetProperty("ValueComparer");
        _add = AdderOf(_toBuilder?.ReturnType ?? type, ItemsPerElement);
    }

    // The empty collection with the stable substitute for the default comparer, or else Empty.
    private object StableEmpty => field ??= StableComparer.For(this, comparer: null, count: 0) is { } stable
        ? StableEmpties.GetOrAdd(Type, _withComparer!.Invoke(Empty, [stable])!) : Empty!;

    public override bool IsSharedEmpty(object collection) => collection == Empty || collection == StableEmpty;

    public override object? ComparerOf(object collection) =>
        HasDefaultValueComparer(collection) ? base.ComparerOf(collection)
        : throw new SerializationException("A comparer for the values of a dictionary cannot be stored.");

    // Empty has the default ValueComparer. Only dictionaries have that property; for other types, both sides are null.
    private bool HasDefaultValueComparer(object collection) =>
        _valueComparer?.GetValue(collection) == _valueComparer?.GetValue(Empty);

    public override object Build(CollectionContent content)
    {
        IList items = content.Items;
        object built = content.Comparer is null ? Empty! : EmptyWith(content.Comparer);
        if (items.Count == 0)
            return built;

        // Most types are filled through a builder. A stack or a queue has none, so each addition returns a new
        // collection.
        object target = _toBuilder?.Invoke(built, null) ?? built;
        for (int i = 0; i < items.Count; i += ItemsPerElement)
        {
            object?[] arguments = Value is not null ? [items[i], items[i + 1]] : [ElementToAdd(items, i)];
            object? added = _add.Invoke(target, arguments);
            if (_toBuilder is null)
                target = added!;
        }

        built = _toImmutable?.Invoke(target, null) ?? target;
        EnsureKeysWereDistinct(built, items);
        return built;
    }

    private object EmptyWith(object comparer) =>
        comparer is StableComparer && comparer == ComparerInUse(StableEmpty)
            ? StableEmpty : _withComparer!.Invoke(Empty, [comparer])!;

    // A stack lists its top first, and is therefore filled in reverse.
    private object? ElementToAdd(IList items, int i) => items[_add.Name == "Push" ? items.Count - 1 - i : i];
}

/// <summary>The Builder of an immutable collection. It is rebuilt as that collection, followed by ToBuilder.</summary>
[UnconditionalSuppressMessage("Trimming", "IL2055", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = Kept)]
[UnconditionalSuppressMessage("AOT", "IL3050", Justification = "A builder has a field of this type.")]
internal sealed class BuilderShape : CollectionShape
{
    private readonly CollectionShape _immutable;
    private readonly MethodInfo _toBuilder;
    private readonly MethodInfo _toImmutable;

    public BuilderShape(ShapeCatalog catalog, Type type)
        : base(catalog, type)
    {
        _immutable = For(catalog, type.DeclaringType!.MakeGenericType(type.GenericTypeArguments))!;
        _toBuilder = _immutable.Type.GetMethod("ToBuilder")!;
        _toImmutable = type.GetMethod("ToImmutable")!;
    }

    public override bool IsMutable => true;

    public override object? ComparerOf(object collection) =>
        Comparer is null ? null : _immutable.ComparerOf(_toImmutable.Invoke(collection, null)!);

    public override object Build(CollectionContent content) => _toBuilder.Invoke(_immutable.Build(content), null)!;
}

/// <summary>
/// A frozen set or dictionary, which is rebuilt by freezing a HashSet or Dictionary. It can have no shell, because .NET
/// chooses the concrete class from the keys.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2055", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2060", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Kept)]
[UnconditionalSuppressMessage("AOT", "IL3050", Justification = "The program has frozen a collection of this type.")]
internal sealed class FrozenShape : CollectionShape
{
    private readonly CollectionShape _unfrozen;
    private readonly MethodInfo _freeze;

    public FrozenShape(ShapeCatalog catalog, Type type)
        : base(catalog, type)
    {
        Type[] arguments = type.GenericTypeArguments;
        Empty = type.GetProperty("Empty")!.GetValue(null);
        _unfrozen =
            For(catalog, (Value is null ? typeof(HashSet<>) : typeof(Dictionary<,>)).MakeGenericType(arguments))!;
        _freeze = (Value is null ? typeof(FrozenSet).GetMethods() : typeof(FrozenDictionary).GetMethods())
            .Single(FreezesWithComparer)
            .MakeGenericMethod(arguments);
    }

    // Selects the overload that takes a source and a comparer.
    private static bool FreezesWithComparer(MethodInfo method) =>
        method.Name is nameof(FrozenSet.ToFrozenSet) or nameof(FrozenDictionary.ToFrozenDictionary)
        && method.GetParameters().Length == 2;

    public override object? CreateShell(int[]? layout) => null;

    /// <summary>
    /// Restores the stored order. Some frozen classes keep the order of keys that share a bucket, and others reverse
    /// it. So if the first attempt gives another order, the entries are frozen again in reverse.
    /// </summary>
    public override object Build(CollectionContent content)
    {
        object?[][] entries = [.. content.Items.Cast<object?>().Chunk(ItemsPerElement)];
        object frozen = Freeze(entries);
        return HasOrderOf(frozen, entries) ? frozen : Freeze(Enumerable.Reverse(entries));

        object Freeze(IEnumerable<object?[]> order) => _freeze.Invoke(null,
            [_unfrozen.Build(content with { Items = order.SelectMany(entry => entry).ToList() }), content.Comparer])!;
    }

    private bool HasOrderOf(object frozen, object?[][] entries) =>
        Entries(frozen).Select(entry => entry.Key).SequenceEqual(entries.Select(entry => entry[0]));
}

/// <summary>
/// An F# Map or Set. As in System.Text.Json, it is enumerated and built through its public members. Its elements are
/// stored in the ImageFormat, because System.Text.Json supports neither unions nor all keys.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = "A type without the constructor is refused.")]
[UnconditionalSuppressMessage("Trimming", "IL2062", Justification = "A type without the constructor is refused.")]
[UnconditionalSuppressMessage("Trimming", "IL2072", Justification = "A type without the constructor is refused.")]
[UnconditionalSuppressMessage("AOT", "IL3050", Justification = "A type whose code is missing is refused.")]
internal sealed class FSharpShape(ShapeCatalog catalog, Type type) : CollectionShape(catalog, type)
{
    public const string Namespace = "Microsoft.FSharp.Collections";

    /// <summary>The only field that release 0.5.0 stored for these types. Its value is always null.</summary>
    public const string EarlierField = "serializedData";

    private readonly ConstructorInfo _create = type.GetConstructors().Single();

    // The key field and the value field of a Map's KeyValuePair.
    private FieldInfo[]? _pairFields;

    public override bool ComparesKeys => true;

    public override IEnumerable<(object? Key, object? Value)> Entries(object collection) => Value is null
        ? base.Entries(collection)
        : ((IEnumerable)collection).Cast<object>().Select(pair => SplitPair(pair));

    public override object Build(CollectionContent content)
    {
        // The constructor takes a sequence of elements, which for a Map are tuples of key and value.
        Type element = _create.GetParameters()[0].ParameterType.GenericTypeArguments[0];
        IList items = content.Items;
        Array source = Array.CreateInstance(element, Value is null ? items.Count : items.Count / 2);
        for (int i = 0; i < source.Length; i++)
        {
            source.SetValue(
                Value is null ? items[i] : Activator.CreateInstance(element, items[2 * i], items[(2 * i) + 1]), i);
        }

        object built = _create.Invoke([source]);
        EnsureKeysWereDistinct(built, items);
        return built;
    }

    private (object? Key, object? Value) SplitPair(object pair)
    {
        _pairFields ??= [.. pair.GetType().OwnFields()];
        return (_pairFields[0].GetValue(pair), _pairFields[1].GetValue(pair));
    }
}
