namespace Redis.Server.Engine;

/// <summary>
/// A database that is being loaded from a file. Every key must get back the index that it had in the keyspace, so that
/// key order is the same on all replicas. A snapshot saves a key early if a write is about to change it, so this class
/// collects the original indexes of such keys.
/// </summary>
internal sealed class LoadedDatabase(Keyspace keyspace)
{
    private readonly List<(int Place, int Number)> _outOfOrder = [];
    private bool _hasKeys;

    public ulong Number => (ulong)keyspace.Number;

    /// <summary>
    /// Presizes the keyspace. Ignored after the first key, because the loader then owns the keyspace.
    /// </summary>
    public void Reserve(int keys)
    {
        if (!_hasKeys)
            keyspace.Reserve(keys);
    }

    /// <summary>Records that a key of this database was read, and returns the keyspace to insert it into.</summary>
    public Keyspace Add()
    {
        _hasKeys = true;
        return keyspace;
    }

    /// <summary>
    /// Records that the key at position <paramref name="position"/> in the file had the index <paramref name="index"/>.
    /// </summary>
    public void RecordOutOfOrder(int position, int index) => _outOfOrder.Add((position, index));

    /// <summary>
    /// Moves the keys that were saved out of order to their original indexes. The others fill the remaining indexes in
    /// file order.
    /// </summary>
    public void RestoreOrder()
    {
        if (_outOfOrder.Count == 0)
            return;
        int[] indexes = new int[keyspace.Count];
        bool[] isTaken = new bool[keyspace.Count];
        Array.Fill(indexes, -1);
        foreach ((int place, int number) in _outOfOrder)
        {
            if ((uint)place >= (uint)indexes.Length || (uint)number >= (uint)indexes.Length
                || indexes[place] >= 0 || isTaken[number])
            {
                throw new RdbFormatException("The order of keys is damaged");
            }

            indexes[place] = number;
            isTaken[number] = true;
        }

        int next = 0;
        foreach (ref int number in indexes.AsSpan())
        {
            if (number >= 0)
                continue;
            while (isTaken[next])
                next++;
            number = next++;
        }

        keyspace.Permute(indexes);
    }
}
