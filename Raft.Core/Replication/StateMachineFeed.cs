namespace Raft.Core;

/// <summary>
/// Passes committed entries to the state machine, in order and once each. Delivery pauses while
/// <see cref="RaftOptions.MaxUnappliedBytes"/> of delivered entries are not yet applied, while the log loads a large
/// entry, and before a damaged one. Confirmed reads are released to the host between the entries, so a read sees
/// exactly the entries delivered before it.
/// </summary>
internal sealed class StateMachineFeed(RaftState state, LeaderReads leaderReads, FollowerReads followerReads)
{
    private const int BatchEntries = 1024;
    private const long BatchBytes = 1024 * 1024;

    /// <summary>Bytes counted for each entry in addition to its payload.</summary>
    public const long EntryOverhead = 64;

    // The delivered batches that are not yet applied, each with its last index and its size.
    private readonly RingBuffer<(long Last, long Bytes)> _batches = new();
    private long _unappliedBytes;

    /// <summary>Whether the state machine has enough to do, or a snapshot is about to replace its state.</summary>
    private bool IsPaused =>
        _unappliedBytes >= state.Options.MaxUnappliedBytes || state.Installing is not null || state.NeedsSnapshot;

    /// <summary>Whether committed entries wait for the host to report progress. A limit of 0 is deliberate.</summary>
    public bool AwaitsApplied => state.Delivered < state.Deliverable
        && state.Options.MaxUnappliedBytes > 0 && _unappliedBytes >= state.Options.MaxUnappliedBytes;

    public void DeliverCommitted()
    {
        while (state.Delivered < state.Deliverable && !IsPaused)
        {
            long next = state.Delivered + 1;
            if (!state.Log.TryPrefetch(next))
                break;

            int count = (int)Math.Min(state.Deliverable - state.Delivered, BatchEntries);
            ReadOnlySpan<LogEntry> entries = state.Log.SliceIfIntact(next, count, BatchBytes).Span;
            if (entries.IsEmpty)
                state.DamagedAt = next;
            else
                DeliverBatch(entries);
        }

        leaderReads.Release();
        followerReads.Release();
    }

    public void Applied(long index)
    {
        if (index > state.Applied)
            state.Monitor.OnApplied();

        state.Applied = Math.Max(state.Applied, index);
        while (_batches.Count > 0 && _batches[0].Last <= state.Applied)
            _unappliedBytes -= _batches.Take().Bytes;
    }

    private void DeliverBatch(ReadOnlySpan<LogEntry> entries)
    {
        state.Monitor.OnDelivering(entries);
        long bytes = 0;
        foreach (ref readonly LogEntry entry in entries)
        {
            leaderReads.ReleaseBefore(entry.Index);
            bytes += entry.Payload.Length;
            state.Leadership?.RemoveWaiting(entry);
            state.Callbacks.Apply(entry);
            state.Delivered = entry.Index;
        }

        long batchBytes = bytes + (entries.Length * EntryOverhead);
        _batches.Add((state.Delivered, batchBytes));
        _unappliedBytes += batchBytes;
    }
}
