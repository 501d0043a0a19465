namespace Redis.Server.Modules.Backups;

/// <summary>Combines sequences that are too long to be sorted in memory.</summary>
internal static class SortedSequences
{
    /// <summary>Merges sorted sequences lazily. Of equal elements, that of the earlier sequence comes first.</summary>
    public static IEnumerable<T> Merge<T>(IEnumerable<IEnumerable<T>> sequences, IComparer<T> order)
    {
        List<IEnumerator<T>> cursors = [.. sequences.Select(sequence => sequence.GetEnumerator())];

        // The queue holds the numbers of the sequences, in the order of their current elements.
        PriorityQueue<int, int> heads = new(Comparer<int>.Create(CompareHeads));
        try
        {
            for (int i = 0; i < cursors.Count; i++)
                Advance(i);

            while (heads.TryDequeue(out int next, out _))
            {
                yield return cursors[next].Current;
                Advance(next);
            }
        }
        finally
        {
            cursors.ForEach(cursor => cursor.Dispose());
        }

        int CompareHeads(int a, int b)
        {
            int result = order.Compare(cursors[a].Current, cursors[b].Current);
            return result != 0 ? result : a - b;
        }

        void Advance(int sequence)
        {
            if (cursors[sequence].MoveNext())
                heads.Enqueue(sequence, sequence);
        }
    }
}
