using Raft.Storage.Store;

namespace Raft.Storage;

/// <summary>A lock of the whole cluster. It renews itself until it is disposed of, which releases it.</summary>
public sealed class RaftLock : IAsyncDisposable
{
    private readonly LockClaim _claim;
    private readonly RowLease _lease;
    private bool _isDisposed;

    internal RaftLock(LockClaim claim, RowLease lease, long fence)
    {
        _claim = claim;
        _lease = lease;
        Fence = fence;
    }

    /// <summary>
    /// Greater than that of every earlier holder, also after a backup was restored. A paused process may not yet know
    /// that it has lost the lock. So send this number to the guarded resource, and let that refuse lower ones.
    /// </summary>
    public long Fence { get; }

    /// <summary>
    /// Cancelled before anybody else can get the lock: when it could not be renewed in time, or is released.
    /// </summary>
    public CancellationToken Lost => _lease.Lost;

    /// <summary>Releases the lock. If the cluster cannot be reached, it is free after its lease time.</summary>
    public async ValueTask DisposeAsync()
    {
        RaftTransaction.ThrowIfRunning();
        if (Interlocked.Exchange(ref _isDisposed, true))
            return;

        await _lease.EndAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _claim.ReleaseAsync().ConfigureAwait(false);
    }
}
