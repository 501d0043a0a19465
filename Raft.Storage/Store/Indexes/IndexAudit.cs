using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>
/// Checks one index in the background, until the node stops. It compares all stored keys once with this build's
/// selector, because a sample misses rare rows. Then it keeps looking for duplicates in a unique index.
/// </summary>
internal sealed class IndexAudit(LocalIndex index, StoreEngine engine, RaftNode<long> node)
{
    private const int RowsPerStep = 5000;

    // A search for duplicates is followed by a pause that is so many times as long.
    private const int PauseFactor = 20;

    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(100);

    // No signal tells of a row that was mended, or of a duplicate that a build without the unique flag has added.
    private static readonly TimeSpan IntervalWithProblems = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Interval = TimeSpan.FromMinutes(5);

    private long _checkedGeneration;
    private (long Generation, long Changes) _searched;

    private bool HasDifference => index.Difference is not null;

    public async Task RunAsync()
    {
        while (true)
        {
            Task changed = engine.IndexesChanged.Next;
            if (node.Completion.IsCompleted)
                return;

            (long Generation, long Changes)? present = FindFilled();
            if (present is { Generation: long generation } && (generation != _checkedGeneration || HasDifference))
                await CheckSelectorAsync(generation).ConfigureAwait(false);

            long began = Platform.Timestamp;
            if (index.IsUnique && (present ?? default) != _searched)
                index.Duplicates = await FunctionThreads.RunAsync(FindDuplicates).ConfigureAwait(false);

            _searched = present ?? default;
            TimeSpan pause = MinPause + (PauseFactor * Platform.ElapsedSince(began));
            await Platform.Share(node.Completion).WaitAsync(pause, Platform.Time)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            bool hasProblem = index.Duplicates is not null || HasDifference;
            await changed.WaitAsync(hasProblem ? IntervalWithProblems : Interval, Platform.Time)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private (long Generation, long Changes)? FindFilled() =>
        index.FindIn(engine.Snapshot) is { IsFilled: true } stored ? (stored.Generation, stored.Changes) : null;

    private async Task CheckSelectorAsync(long generation)
    {
        // After a start, the node's state may lack most rows.
        Task barrier = node.Requests.ReadAsync(static _ => 0, 0, isLocal: false, CancellationToken.None).AsTask();
        await barrier.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!barrier.IsCompletedSuccessfully)
            return;

        object? finding = index.Difference;
        for (string? from = ""; from is not null && !node.Completion.IsCompleted;)
        {
            await engine.LoadedAsync(CancellationToken.None).ConfigureAwait(false);
            long began = Platform.Timestamp;
            from = await FunctionThreads.RunAsync(() => CheckRows(from, finding)).ConfigureAwait(false);
            await Platform.Delay(Platform.ElapsedSince(began)).ConfigureAwait(false);
        }

        _checkedGeneration = generation;
    }

    /// <summary>Returns the key at which to go on; null at the end, or at a difference.</summary>
    private string? CheckRows(string from, object? finding)
    {
        StoreState state = engine.Snapshot;
        if (index.FindIn(state) is not { } stored)
            return engine.IsLoading ? from : null;

        int left = RowsPerStep;
        foreach (StoreItem row in state.Scan(new KeyRange(index.Table, from)))
        {
            if (left-- == 0)
                return row.Key;

            if (!index.Check(stored, row))
                return null;
        }

        if (finding is not null)
            index.Forget(finding);

        return null;
    }

    private string? FindDuplicates()
    {
        StoreState state = engine.Snapshot;
        if (index.FindIn(state) is not { IsFilled: true } stored)
            return null;

        StoreItem? previous = null;
        foreach (StoreItem entry in stored.Scan(IndexPart.Keyed, IndexRange.All, state.Time))
        {
            if (entry.Table == previous?.Table)
            {
                return $"The rows '{previous.Key}' and '{entry.Key}' have the same key in the unique {index}. "
                    + "Change or remove one of them.";
            }

            previous = entry;
        }

        return null;
    }
}
