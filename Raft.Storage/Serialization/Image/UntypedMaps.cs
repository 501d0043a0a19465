using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Dynamic;
using System.Reflection;

namespace Raft.Storage.Serialization;

/// <summary>
/// Serializes a <see cref="Hashtable"/> or an <see cref="ExpandoObject"/>: Split turns it into an array of storable
/// parts, and Join rebuilds it. A restored replica should iterate in the same order as the others. That order depends
/// on earlier removals, which only private fields show. If a runtime lacks such a field, the value is refused.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = "The collections use these fields themselves.")]
internal static class UntypedMaps
{
    /// <summary>
    /// The types of the six parts: the comparer (0), the load factor (1), the number of collisions (2), and the keys
    /// (3), values (4) and hash codes (5) of the buckets.
    /// </summary>
    public static Type[] HashtableParts =>
        [typeof(IEqualityComparer), typeof(float), typeof(int), typeof(object[]), typeof(object[]), typeof(int[])];

    /// <summary>The types of the two parts: all names that the object has ever had (0), and its members (1).</summary>
    public static Type[] ExpandoParts => [typeof(string[]), typeof(Dictionary<string, object>)];

    public static object?[] Split(Hashtable table)
    {
        // A key of any other type might still be incomplete when a reader needs its hash code.
        if (table.Keys.Cast<object>().Any(key => !key.GetType().IsScalar()))
            throw new NotSupportedException("A Hashtable needs keys such as strings or numbers. Use a Dictionary.");

        // Hashtable marks a removed entry by using the bucket array itself as its key. Such a key is stored as null.
        Array buckets = (Array)Get(table, "_buckets")!;
        object[] all = [.. buckets.Cast<object>()];
        return
        [
            Get(table, "_keycomparer"), Get(table, "_loadFactor"), Get(table, "_occupancy"),
            Array.ConvertAll(all, bucket => Get(bucket, "key") is var key && key != buckets ? key : null),
            Array.ConvertAll(all, bucket => Get(bucket, "val")),
            Array.ConvertAll(all, bucket => (int)Get(bucket, "hash_coll")!),
        ];
    }

    public static Hashtable JoinHashtable(object?[] parts)
    {
        (object?[] keys, object?[] values) = ((object?[])parts[3]!, (object?[])parts[4]!);
        int[] codes = (int[])parts[5]!;
        Hashtable table = new((IEqualityComparer?)parts[0]);
        Array buckets = Array.CreateInstanceFromArrayType(Get(table, "_buckets")!.GetType(), keys.Length);
        for (int i = 0; i < keys.Length; i++)
        {
            // A negative code marks a collision, so a search continues past this bucket. If such a bucket has no key,
            // its entry was removed, and it gets that marker back.
            object bucket = buckets.GetValue(i)!;
            Set(bucket, "key", keys[i] ?? (codes[i] < 0 ? buckets : null));
            Set(bucket, "val", values[i]);
            Set(bucket, "hash_coll", codes[i]);
            buckets.SetValue(bucket, i);
        }

        Set(table, "_buckets", buckets);
        Set(table, "_count", keys.Count(key => key is not null));
        Set(table, "_loadFactor", parts[1]);
        Set(table, "_loadsize", (int)((float)parts[1]! * keys.Length));
        Set(table, "_occupancy", parts[2]);

        // Rehash if a key cannot be found. Strings have different hash codes in each process, so their order cannot be
        // kept.
        return keys.All(key => key is null || table.ContainsKey(key))
            ? table : new Hashtable(table, (IEqualityComparer?)parts[0]);
    }

    public static object?[] Split(ExpandoObject members) =>
    [
        ((string[])Get(Get(Get(members, "_data")!, "Class")!, "_keys")!).ToArray(),
        new Dictionary<string, object?>(members),
    ];

    public static ExpandoObject JoinExpando(object?[] parts)
    {
        Dictionary<string, object?> values = (Dictionary<string, object?>)parts[1]!;
        ExpandoObject joined = new();
        IDictionary<string, object?> members = joined;

        // A removed name keeps its position in case it returns, so it is added and removed again.
        foreach (string name in (string[])parts[0]!)
        {
            members[name] = values.GetValueOrDefault(name);
            if (!values.ContainsKey(name))
                members.Remove(name);
        }

        return joined;
    }

    private static object? Get(object holder, string name) => Field(holder, name).GetValue(holder);

    private static void Set(object holder, string name, object? value) => Field(holder, name).SetValue(holder, value);

    private static FieldInfo Field(object holder, string name) => holder.GetType().GetField(name, TypeFacts.Declared)
        ?? throw new NotSupportedException($"This version of .NET has no field {name} in {holder.GetType().Name}.");
}
