namespace Redis.Server.Engine;

/// <summary>
/// The earliest expiry time of each database, in a tournament tree, so that queries and updates take logarithmic time.
/// </summary>
internal sealed class DueTimes
{
    // Node 1 is the root, and the children of node n are 2n and 2n + 1. The second half of the array holds the leaves.
    private long[] _soonest = [long.MaxValue, long.MaxValue];
    private int _count = 1;

    /// <summary>The earliest expiry in any database, or long.MaxValue if there is none.</summary>
    public long Soonest => _soonest[1];

    private int FirstPlace => _soonest.Length / 2;

    /// <summary>Inserts a leaf for a new database, which has no expiries yet.</summary>
    public void Insert(int place)
    {
        if (_count == FirstPlace)
            Grow();
        ReadOnlySpan<long> shifted = _soonest.AsSpan(FirstPlace + place, _count - place).ToArray();
        _count++;
        Set(place, long.MaxValue);
        foreach (long time in shifted)
            Set(++place, time);
    }

    public void Set(int place, long time)
    {
        int node = FirstPlace + place;
        while (_soonest[node] != time)
        {
            _soonest[node] = time;
            if (node == 1)
                return;
            node /= 2;
            time = Math.Min(_soonest[2 * node], _soonest[(2 * node) + 1]);
        }
    }

    /// <summary>Returns the index of the first database with an expiry before the given time, or -1.</summary>
    public int FirstBefore(long time)
    {
        if (Soonest >= time)
            return -1;
        int node = 1;
        while (node < FirstPlace)
            node = (2 * node) + (_soonest[2 * node] < time ? 0 : 1);
        return node - FirstPlace;
    }

    /// <summary>Doubles the tree. The old tree becomes the left subtree of the new root.</summary>
    private void Grow()
    {
        long[] larger = new long[2 * _soonest.Length];
        Array.Fill(larger, long.MaxValue);
        larger[1] = Soonest;
        for (int level = 1; level < _soonest.Length; level *= 2)
            _soonest.AsSpan(level, level).CopyTo(larger.AsSpan(2 * level));
        _soonest = larger;
    }
}
