using System.Collections;
using System.Collections.Immutable;
using System.Reflection;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>Gives other comparers to the hash tables within an object graph. Not thread-safe.</summary>
/// <remarks>
/// A mutable object is changed in place, because the program may refer to it. An immutable one is copied, because it
/// may be shared with other threads, or be a key whose hash code must not change. A constant in a static field stays as
/// it is, because the program may recognize it by its identity. So does an object that its converter looks up.
/// </remarks>
/// <param name="types">Describes the graph.</param>
/// <param name="chooseComparer">
/// Gets a table's class, the table, and whether a converter stores it. Returns its new comparer, or null.
/// </param>
internal sealed class TableRewriter(StateTypes types, Func<CollectionShape, object, bool, object?> chooseComparer)
{
    // An object below this depth is changed in place and later, so that a long chain does not overflow the stack.
    private const int MaxDepth = 200;

    private readonly Dictionary<Place, bool> _mayHoldTable = [];
    private bool? _mayFindTables;
    private Walk? _idleWalk;

    /// <summary>Whether the declared types allow for a hash table anywhere in the graph.</summary>
    public bool MayFindTables => _mayFindTables ??= MayHoldTable(types.Copier.Root);

    /// <summary>The number of values that all calls have examined, as a measure of their work.</summary>
    public long Visits { get; private set; }

    /// <summary>The number of comparers that all calls have replaced.</summary>
    public long Replacements { get; private set; }

    /// <summary>Whether one of those tables had several keys, so that its order may have changed.</summary>
    public bool HasMovedKeys { get; private set; }

    private ShapeCatalog Catalog => types.Copier.Catalog;

    public T Rewrite<T>(T root)
    {
        if (!MayFindTables || root is null)
            return root;

        Walk walk = _idleWalk ?? new Walk();
        _idleWalk = null;
        object rewritten = Visit(walk.Root = root, types.Copier.Root, walk, depth: 0)!;
        while (walk.ToChangeInPlace.TryDequeue(out (object Value, bool IsConverted) next))
        {
            walk.IsConverted = next.IsConverted;
            Change(next.Value, ShapeOf(next.Value), walk, depth: 0, isInPlace: true);
        }

        _idleWalk = walk.TryClear() ? walk : null;
        return (T)rewritten;
    }

    private static bool IsGenericBase(Type type) =>
        type is { IsGenericType: true, IsSealed: false } && !type.IsFramework();

    private static bool IsInterfaceOfTables(Type type) => type.IsInterface && type.IsAssignableTo(typeof(IEnumerable))
        && !type.Is(typeof(IReadOnlyList<>)) && !type.Is(typeof(IList<>)) && !type.Is(typeof(IImmutableList<>));

    // An empty table in a static field is only a start for others, like the Empty of .NET.
    private static bool IsConstant(object value, Shape shape) => shape.Statics?.NameOf(value) is not null
        && !(shape is CollectionShape { IsOrderedByHash: true, IsMutable: false } && value is ICollection { Count: 0 });

    // A field that is not stored may be a cache, but also a service, whose objects are no part of the state.
    private static bool IsForeign(Place place) =>
        place is Slot { Shape: not CollectionShape } slot && ObjectShape.IsIgnored(slot.Field);

    private Shape ShapeOf(object value) => Catalog.WithoutConverter(value.GetType());

    // The classes that derive from a generic one are unknown, so they may hold anything.
    private bool MayBeTable(Place place) =>
        place.Type == typeof(object) || IsInterfaceOfTables(place.Type) || IsGenericBase(place.Type)
        || Catalog.WithoutConverter(place.Type)
            is CollectionShape { IsOrderedByHash: true } or ObjectShape { Collection.IsOrderedByHash: true };

    private bool MayHoldTable(Place place)
    {
        if (!_mayHoldTable.TryGetValue(place, out bool mayHold))
            _mayHoldTable[place] = mayHold = !IsForeign(place) && types.PlacesFrom(place).Any(MayBeTable);

        return mayHold;
    }

    private object? Visit(object? value, Place place, Walk walk, int depth)
    {
        Visits++;
        if (value is null || !MayHoldTable(place))
            return value;

        if ((place.Shape as ConvertedShape ?? Catalog.Of(value.GetType())) is not ConvertedShape converter)
            return VisitParts(value, walk, depth);

        bool wasConverted = walk.IsConverted;
        walk.IsConverted = true;
        object rewritten = VisitParts(value, walk, depth);
        walk.IsConverted = wasConverted;

        // An empty table is read back as the same instance too, but must pass a comparer on to its successors.
        bool isCopiedObject = rewritten != value && ShapeOf(value) is ObjectShape { Type.IsValueType: false };
        return isCopiedObject && converter.KeepsIdentity(value) ? walk.Results[value] = value : rewritten;
    }

    private object VisitParts(object value, Walk walk, int depth)
    {
        Shape shape = ShapeOf(value);
        if (shape is not (ObjectShape or CollectionShape or PartsShape))
            return value;

        if (shape.Type.IsValueType)
            return Change(value, shape, walk, depth + 1, isInPlace: false);

        if (value != walk.Root && IsConstant(value, shape))
            return value;

        if (!walk.Results.TryAdd(value, null))
        {
            if (walk.Results[value] is null)
                walk.InCycles.Add(value);

            return walk.Results[value] ?? value;
        }

        if (!shape.IsMutable && (depth < MaxDepth || shape is not ObjectShape))
            return walk.Results[value] = Change(value, shape, walk, depth + 1, isInPlace: false);

        walk.ToChangeInPlace.Enqueue((value, walk.IsConverted));
        return walk.Results[value] = value;
    }

    private object Change(object value, Shape shape, Walk walk, int depth, bool isInPlace)
    {
        if (shape is ObjectShape fields)
            return ChangeObject(value, fields, walk, depth, isInPlace);

        if (shape is PartsShape wrapper && shape.Type.Is(typeof(ImmutableArray<>)))
            Visit(wrapper.Split(value)[0], wrapper.Parts[0], walk, depth); // its array, which is changed in place

        if (shape is not CollectionShape collection || TryRebuild(value, collection, walk, depth) is not { } rebuilt)
            return value;

        if (!isInPlace)
            return rebuilt;

        collection.Move(rebuilt, value);
        return value;
    }

    private object ChangeObject(object value, ObjectShape shape, Walk walk, int depth, bool isInPlace)
    {
        List<(FieldInfo Field, object? Value)>? changes = null;
        foreach (Slot slot in shape.Slots)
        {
            if (!MayHoldTable(slot))
                continue;

            object? part = slot.Field.GetValue(value);
            if (Visit(part, slot, walk, depth) is var changed && changed != part)
                (changes ??= []).Add((slot.Field, changed));
        }

        if (shape.Collection is { } elements)
            Change(value, elements, walk, depth, isInPlace: true);

        if (changes is null)
            return value;

        // The objects in a cycle already refer to this one.
        object target = isInPlace || walk.InCycles.Contains(value) ? value : value.ShallowClone();
        foreach ((FieldInfo field, object? changed) in changes)
            field.SetValue(target, changed);

        return target;
    }

    /// <summary>Returns a new collection if the comparer or an element changes, and otherwise null.</summary>
    private object? TryRebuild(object value, CollectionShape shape, Walk walk, int depth)
    {
        object? comparer = shape.IsOrderedByHash ? chooseComparer(shape, value, walk.IsConverted) : null;
        if (comparer is null && !MayHoldTable(shape.Key) && !(shape.Value is { } values && MayHoldTable(values)))
            return null;

        List<(object? Key, object? Value)> entries = [];
        bool isChanged = comparer is not null;
        foreach ((object? key, object? item) in shape.Entries(value))
        {
            object? newKey = Visit(key, shape.Key, walk, depth);
            object? newItem = shape.Value is null ? null : Visit(item, shape.Value, walk, depth);
            isChanged |= newKey != key || newItem != item;
            entries.Add((newKey, newItem));
        }

        if (!isChanged)
            return null;

        Replacements += comparer is null ? 0 : 1;
        HasMovedKeys |= comparer is not null && entries.Count > 1;
        try
        {
            return shape.Rebuild(value, (comparer as StableComparer)?.Sort(entries) ?? entries, comparer);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null; // for example, two keys have become equal; the collection then stays as it was
        }
    }

    /// <summary>The progress of one call. A small one is reused, because each command may need one.</summary>
    private sealed class Walk
    {
        private const int MaxReusedObjects = 64;

        public object? Root { get; set; }

        /// <summary>What each object has become; null while its parts are being visited.</summary>
        public Dictionary<object, object?> Results { get; } = new(ReferenceEqualityComparer.Instance);

        public HashSet<object> InCycles { get; } = new(ReferenceEqualityComparer.Instance);

        public Queue<(object Value, bool IsConverted)> ToChangeInPlace { get; } = new();

        /// <summary>Whether a converter stores the value that is being visited, or one that holds it.</summary>
        public bool IsConverted { get; set; }

        public bool TryClear()
        {
            if (Results.Count > MaxReusedObjects)
                return false;

            Root = null;
            IsConverted = false;
            Results.Clear();
            InCycles.Clear();
            return true;
        }
    }
}
