using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Limits the memory of the tracking table for client-side caching. The table has its own share of the heap, even on a
/// full node, and also borrows memory that the data does not use. It returns the borrowed memory step by step as the
/// data grows, or all at once if the heap fills.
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

        // The table may borrow a part of what is left beside the data, and beside a copy that is to replace the data.
        _invalidations.SpareBytes = () =>
            (maxData - context.Budget.UsedBytes - (replacement.Copy?.UsedMemory ?? 0)) / HeapBudget.TrackingLoanDivisor;
        ApplyOptions();
        options.Table.Changed += _ => applyLoop.Post(ApplyOptions);
        applyLoop.EntriesApplied += () =>
        {
            if (_invalidations.IsOverLimit)
                QueueTrim();
        };

        // If the heap fills, invalidate everything at once. One message for each key would take more memory than the
        // table frees.
        heap.Add(() => _invalidations.IsBorrowing, _invalidations.InvalidateAll);

        void ApplyOptions() =>
            _invalidations.SetLimits(options.TrackingTableMaxKeys, options.Heap.Bytes / HeapBudget.TrackingDivisor);
    }

    /// <summary>Called at each tick of the Raft clock, on its thread.</summary>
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
