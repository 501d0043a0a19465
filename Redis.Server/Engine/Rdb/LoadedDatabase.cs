using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// A database that is being loaded from an RDB file. Every key must get back its original index in the keyspace, so
/// that key order is the same on all replicas. A key that the snapshot has saved early comes with its index.
/// </summary>
internal sealed class LoadedDatabase(Keyspace keyspace)
{
    private readonly List<(int Position, int Index)> _outOfOrder = [];
    private bool _hasKeys;

    public ulong Number => (ulong)keyspace.Number;

    /// <summary>
    /// Presizes the keyspace. Ignored after the first key, because from then on only the code that inserts the keys may
    /// touch the keyspace.
    /// </summary>
    public void Reserve(int keys)
    {
        if (!_hasKeys)
            keyspace.Reserve(keys);
    }

    /// <summary>Records that a key of this database was read, and returns the keyspace to insert it into.</summary>
    public Keyspace OpenForInsert()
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
        // For each position in the file, the key's original index; -1 while it is unassigned.
        int[] indexes = new int[keyspace.Count];
        bool[] isTaken = new bool[keyspace.Count];
        Array.Fill(indexes, -1);
        foreach ((int position, int index) in _outOfOrder)
        {
            if ((uint)position >= (uint)indexes.Length || (uint)index >= (uint)indexes.Length
                || indexes[position] >= 0 || isTaken[index])
            {
                throw new RdbFormatException("The order of keys is damaged");
            }

            indexes[position] = index;
            isTaken[index] = true;
        }

        int next = 0;
        foreach (ref int index in indexes.AsSpan())
        {
            if (index >= 0)
                continue;
            while (isTaken[next])
                next++;
            index = next++;
        }

        keyspace.Permute(indexes);
    }
}
