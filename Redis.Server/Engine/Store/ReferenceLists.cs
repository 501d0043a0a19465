using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Store;

internal static class ReferenceLists
{
    /// <summary>
    /// Removes an instance, and returns whether it was there. List.Remove calls Equals for each item, which takes
    /// seconds when thousands of clients of one key leave together.
    /// </summary>
    public static bool RemoveInstance<T>(this List<T> list, T instance)
        where T : class
    {
        ReadOnlySpan<T> items = CollectionsMarshal.AsSpan(list);
        for (int i = 0; i < items.Length; i++)
        {
            if (ReferenceEquals(items[i], instance))
            {
                list.RemoveAt(i);
                return true;
            }
        }

        return false;
    }
}
