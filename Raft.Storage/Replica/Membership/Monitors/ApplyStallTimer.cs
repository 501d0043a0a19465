namespace Raft.Storage.Membership;

/// <summary>Measures for how long the apply loop has had work without making progress. Not thread-safe.</summary>
internal sealed class ApplyStallTimer
{
    // For how long the apply loop has run one work item, and for how long it has applied no entry of its backlog.
    private Progress _itemProgress;
    private Progress _entryProgress;

    /// <summary>Called periodically. Returns the milliseconds without progress.</summary>
    public long Sample(ApplyLoop loop, long commitIndex)
    {
        // RunningItem identifies the current work item. Like AppliedIndex, it is only watched for a change.
        long applied = loop.AppliedIndex;

        // An entry with several commands reports progress after each. Adding the count of these reports makes both sums
        // change during such an entry, so that it is not taken for a stall. Their values mean nothing.
        long reports = loop.ProgressReports;
        long itemStall = _itemProgress.Sample(loop.RunningItem + reports); // the sum is null while the loop is idle
        bool hasBacklog = applied < commitIndex;
        long entryStall = _entryProgress.Sample(hasBacklog ? applied + reports : null);
        return Math.Max(itemStall, entryStall);
    }

    private struct Progress
    {
        private long? _position;
        private long _since;

        /// <summary>Returns the milliseconds spent at this position. Null means that there is nothing to do.</summary>
        public long Sample(long? position)
        {
            long now = Platform.TickCount;
            if (position is null || position != _position)
            {
                _position = position;
                _since = now;
            }

            return now - _since;
        }
    }
}
