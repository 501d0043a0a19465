namespace Redis.Server.Engine.Values;

/// <summary>
/// The collections of .NET never shrink, so one burst would cost its memory for the life of the process. These methods
/// give it back once a collection is mostly empty. Their cost is amortized over the removals.
/// </summary>
internal static class SpareCapacity
{
    private const int KeptElements = 1024;

    public static void TrimIfSparse<T>(this HashSet<T> set, int kept = KeptElements)
    {
        if (IsSparse(set.Count, set.Capacity, kept))
            set.TrimExcess();
    }

    public static void TrimIfSparse<TKey, TValue>(this Dictionary<TKey, TValue> table)
        where TKey : notnull
    {
        if (IsSparse(table.Count, table.Capacity, KeptElements))
            table.TrimExcess();
    }

    /// <summary>Empties a list that is reused for each command.</summary>
    public static void ClearAndTrim<T>(this List<T> list)
    {
        list.Clear();
        list.Capacity = Math.Min(list.Capacity, KeptElements);
    }

    private static bool IsSparse(int count, int capacity, int kept) => capacity > kept && count < capacity / 4;
}
