namespace Redis.Server.Engine.Store;

/// <summary>
/// The earliest expiry time of each database, in a tournament tree: each leaf is a database, and each inner node holds
/// the minimum of its children. Queries and updates take logarithmic time.
/// </summary>
internal sealed class EarliestExpiryTree
{
    // Node 1 is the root, and the children of node n are 2n and 2n + 1. The second half of the array holds the leaves.
    private long[] _earliest = [long.MaxValue, long.MaxValue];
    private int _count = 1;

    /// <summary>The earliest expiry in any database, or long.MaxValue if there is none.</summary>
    public long Earliest => _earliest[1];

    private int FirstLeaf => _earliest.Length / 2;

    /// <summary>Inserts a leaf for a new database, which has no expiries yet.</summary>
    public void Insert(int index)
    {
        if (_count == FirstLeaf)
            Grow();
        ReadOnlySpan<long> shifted = _earliest.AsSpan(FirstLeaf + index, _count - index).ToArray();
        _count++;
        Set(index, long.MaxValue);
        foreach (long time in shifted)
            Set(++index, time);
    }

    public void Set(int index, long time)
    {
        int node = FirstLeaf + index;
        while (_earliest[node] != time)
        {
            _earliest[node] = time;
            if (node == 1)
                return;
            node /= 2;
            time = Math.Min(_earliest[2 * node], _earliest[(2 * node) + 1]);
        }
    }

    /// <summary>Returns the index of the first database with an expiry before the given time, or -1.</summary>
    public int FirstBefore(long time)
    {
        if (Earliest >= time)
            return -1;
        int node = 1;
        while (node < FirstLeaf)
            node = (2 * node) + (_earliest[2 * node] < time ? 0 : 1);
        return node - FirstLeaf;
    }

    /// <summary>Doubles the tree. The old tree becomes the left subtree of the new root.</summary>
    private void Grow()
    {
        long[] larger = new long[2 * _earliest.Length];
        Array.Fill(larger, long.MaxValue);
        larger[1] = Earliest;
        // Each level of the old tree starts at the node whose number equals the level's width, and moves one level
        // down.
        for (int width = 1; width < _earliest.Length; width *= 2)
            _earliest.AsSpan(width, width).CopyTo(larger.AsSpan(2 * width));
        _earliest = larger;
    }
}
