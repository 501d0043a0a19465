namespace Raft.Storage.Store;

/// <summary>Finds the jobs whose worker has stopped renewing its <see cref="RowLease"/>. Not thread-safe.</summary>
/// <param name="table">The queue's leased jobs.</param>
/// <param name="interval">The time between two looks while there are any.</param>
/// <param name="loop">The worker's loop. A new lease wakes it, because that removes a waiting job.</param>
internal sealed class LapsedLeases(string table, TimeSpan interval, WatchLoop loop)
{
    private const string Error = "The worker has stopped renewing its lease. Its process may have ended.";

    private Dictionary<(string Key, long Stamp), TimeSpan> _lapsesAt = [];
    private TimeSpan _nextLook;

    /// <summary>Reports each lapse once. Called in each step, with a state from before the call.</summary>
    public void Find(StoreState state, Action<JobOutcome> report)
    {
        TimeSpan now = loop.Now;
        if (_lapsesAt.Count == 0 || now >= _nextLook)
        {
            _nextLook = now + interval;
            _lapsesAt = state.Scan(new KeyRange(table))
                .ToDictionary(lease => (lease.Key, lease.Stamp), lease => Check(lease, now, report));
        }

        if (_lapsesAt.Count > 0)
            loop.WakeAt(_nextLook);
    }

    private TimeSpan Check(StoreItem lease, TimeSpan now, Action<JobOutcome> report)
    {
        JobRow row = JobRow.Read(lease.Value!);
        if (!_lapsesAt.TryGetValue((lease.Key, lease.Stamp), out TimeSpan lapsesAt))
            return now + TimeSpan.FromMilliseconds(row.LeaseMilliseconds);

        if (now < lapsesAt)
            return lapsesAt;

        report(new JobOutcome(lease.Key, row.Claim, JobEnding.Failed, Error, lease.Stamp));
        return TimeSpan.MaxValue;
    }
}
