using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Limits the memory of the tracking table, which records the keys that clients have cached (CLIENT TRACKING). The
/// table has its own share of the heap, even on a full node, and also borrows memory that the data does not use. It
/// returns the borrowed memory by invalidating keys: step by step as the data grows, or all at once if the heap fills.
/// </summary>
internal sealed class TrackingLimit
{
    private readonly Invalidations _invalidations;
    private readonly ServerApplyLoop _applyLoop;
    private readonly Action _trim;
    private int _isTrimQueued;

    public TrackingLimit(ServerOptions options, CommandContext context, ServerApplyLoop applyLoop, HeapPressure heap)
    {
        _invalidations = applyLoop.Observers.Invalidations;
        _applyLoop = applyLoop;
        _trim = Trim;
        long maxData = HeapBudget.MaxMemoryFor(options.Heap.Bytes);
        DataReplacement replacement = DataReplacement.Of(context);

        // The table may borrow half of the unused capacity for data. During a restore or a full sync from a Redis, the
        // incoming dataset (Copy) takes capacity too.
        _invalidations.SpareBytes = () =>
            (maxData - context.Budget.UsedBytes - (replacement.Copy?.UsedMemory ?? 0)) / HeapBudget.TrackingLoanDivisor;
        ApplyOptions();
        options.Table.Changed += _ => applyLoop.Post(ApplyOptions);
        applyLoop.EntriesApplied += () =>
        {
            if (_invalidations.IsOverLimit)
                QueueTrim();
        };

        // If the heap fills while the table is borrowing, invalidate everything at once. One message for each key would
        // take more memory than the table frees.
        heap.Add(() => _invalidations.IsBorrowing, _invalidations.InvalidateAll);

        void ApplyOptions() =>
            _invalidations.SetLimits(options.TrackingTableMaxKeys, options.Heap.Bytes / HeapBudget.TrackingDivisor);
    }

    /// <summary>
    /// Continues trimming, which takes one short step at a time, and also drops the items of clients that have left
    /// (stale items). Called at each tick of the Raft clock, on its thread.
    /// </summary>
    public void OnTick()
    {
        if (_invalidations.IsBorrowing || _invalidations.HasStaleItems)
            QueueTrim();
    }

    private void QueueTrim()
    {
        if (Interlocked.Exchange(ref _isTrimQueued, 1) == 0)
            _applyLoop.Post(_trim);
    }

    private void Trim()
    {
        Volatile.Write(ref _isTrimQueued, 0);
        _invalidations.Trim();
    }
}
