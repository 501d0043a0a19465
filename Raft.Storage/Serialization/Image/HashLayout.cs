using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.Serialization;

namespace Raft.Storage.Serialization;

/// <summary>
/// Saves and restores a hash table's layout: the internal numbers that decide where later elements appear in its order
/// of iteration. A node that has restored a snapshot must iterate in the same order as the other nodes.
/// </summary>
/// <remarks>
/// For example, add a, b and c to a HashSet, and remove a. The next element reuses slot 0, and so comes first, whereas
/// it would come last in a set rebuilt from b and c. The layout [0] records that free slot. No public member shows the
/// layout, so this class alone uses the collections' private fields. If a runtime lacks one, the collection is refused.
/// </remarks>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2080", Justification = Kept)]
internal abstract class HashLayout
{
    private const string Kept = "The collections use these fields themselves, and CollectionShape keeps the rest.";

    public static HashLayout? For(Type type) =>
        type.Is(typeof(Dictionary<,>)) || type.Is(typeof(HashSet<>)) ? new FreeSlots(type)
        : type.Is(typeof(ConcurrentDictionary<,>)) ? new Buckets(type) : null;

    /// <summary>Null if adding the elements to a new collection gives the same layout.</summary>
    public abstract int[]? Read(object collection);

    /// <inheritdoc cref="CollectionShape.Accepts"/>
    public abstract bool Accepts(int[] layout, int count);

    /// <summary>
    /// Creates a collection with a layout. The callback gets the collection and an element's position, and adds that
    /// element.
    /// </summary>
    public abstract object Build(CollectionContent content, int count, Action<object, int> add);

    private static FieldInfo Field(Type type, string name) =>
        type.GetField(name, TypeFacts.Declared | BindingFlags.IgnoreCase)
        ?? throw new NotSupportedException($"This version of .NET has no field {name} in {type.DisplayName()}.");

    /// <summary>The slots that removals have freed, in the order in which additions reuse them.</summary>
    private sealed class FreeSlots(Type type) : HashLayout
    {
        // A free entry holds this number minus the next free slot, which is -1 at the end.
        private const int StartOfFreeList = -3;

        private readonly FieldInfo _entries = Field(type, "_entries");
        private readonly FieldInfo _count = Field(type, "_count");
        private readonly FieldInfo _freeCount = Field(type, "_freeCount");
        private readonly FieldInfo _freeList = Field(type, "_freeList");
        private readonly FieldInfo _next = Field(Field(type, "_entries").FieldType.GetElementType()!, "next");

        // The free slots must be distinct, and lie within a table that holds both them and the elements.
        public override bool Accepts(int[] layout, int count) =>
            layout.Distinct().Count(slot => slot >= 0 && slot < count + layout.Length) == layout.Length;

        public override int[]? Read(object collection)
        {
            if ((int)_freeCount.GetValue(collection)! is not (> 0 and int count))
                return null;

            Array entries = (Array)_entries.GetValue(collection)!;
            int[] free = new int[count];
            free[0] = (int)_freeList.GetValue(collection)!;
            for (int i = 1; i < count; i++)
                free[i] = StartOfFreeList - (int)_next.GetValue(entries.GetValue(free[i - 1]))!;

            return free;
        }

        public override object Build(CollectionContent content, int count, Action<object, int> add)
        {
            int[] free = content.Layout!;

            // Maps each free slot to the next one in the free list.
            Dictionary<int, int> next = free.Zip([.. free.Skip(1), -1]).ToDictionary();
            object collection = type.GetConstructor([typeof(int), type.GetProperty("Comparer")!.PropertyType])!
                .Invoke([count + free.Length, content.Comparer]);
            int added = 0;
            for (int slot = 0; slot < count + free.Length; slot++)
            {
                if (!next.TryGetValue(slot, out int successor))
                {
                    add(collection, added++);
                    continue;
                }

                // Mark the slot as free, and count it as used. The collection's free list is set only at the end, so
                // the next addition goes after this slot.
                Array entries = (Array)_entries.GetValue(collection)!;
                object entry = entries.GetValue(slot)!;
                _next.SetValue(entry, StartOfFreeList - successor);
                entries.SetValue(entry, slot);
                // The count falls short if an earlier addition has found its key present.
                if ((int)_count.GetValue(collection)! != slot)
                    throw new SerializationException($"Two keys of a {type.DisplayName()} are equal.");

                _count.SetValue(collection, slot + 1);
            }

            _freeList.SetValue(collection, free[0]);
            _freeCount.SetValue(collection, free.Length);
            return collection;
        }
    }

    /// <summary>The numbers of buckets and locks of a concurrent dictionary, and when it adds more.</summary>
    private sealed class Buckets(Type type) : HashLayout
    {
        private readonly FieldInfo _tables = Field(type, "_tables");
        private readonly FieldInfo _budget = Field(type, "_budget");
        private readonly FieldInfo _addsLocks = Field(type, "_growLockArray");
        private readonly FieldInfo _buckets = Field(Field(type, "_tables").FieldType, "_buckets");
        private readonly FieldInfo _locks = Field(Field(type, "_tables").FieldType, "_locks");

        // The layout is: locks, buckets, the budget (elements per lock before the table grows), and 1 if growth adds
        // locks.
        public override bool Accepts(int[] layout, int count) => layout is [> 0, > 0, >= 0, 0 or 1];

        public override int[] Read(object collection)
        {
            object tables = _tables.GetValue(collection)!;
            return
            [
                ((Array)_locks.GetValue(tables)!).Length, ((Array)_buckets.GetValue(tables)!).Length,
                (int)_budget.GetValue(collection)!, (bool)_addsLocks.GetValue(collection)! ? 1 : 0,
            ];
        }

        public override object Build(CollectionContent content, int count, Action<object, int> add)
        {
            if (content.Layout is not [int locks, int buckets, int budget, int addsLocks])
                throw new SerializationException($"The data is not that of a {type.DisplayName()}.");

            object collection = type
                .GetConstructor([typeof(int), typeof(int), type.GetProperty("Comparer")!.PropertyType])!
                .Invoke([locks, buckets, content.Comparer]);

            // An unlimited budget keeps the table from growing while it is filled.
            _budget.SetValue(collection, int.MaxValue);
            for (int i = 0; i < count; i++)
                add(collection, i);

            _budget.SetValue(collection, budget);
            _addsLocks.SetValue(collection, addsLocks == 1);
            return collection;
        }
    }
}
