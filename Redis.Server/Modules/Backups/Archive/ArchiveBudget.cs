using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Keeps a group's archived log within its budget: backup-archive-max-size, or less if the store is short of space.
/// </summary>
internal sealed class ArchiveBudget(ModuleContext node, ILogger logger, IBackupStore store, ArchiveInventory inventory,
    Func<bool> isCurrent, Action<long> writeBaseAfter)
{
    private const long Unlimited = long.MaxValue;

    // A check lists the store, so it runs only on request, or once this fraction of the budget has been added.
    private const int ChecksPerBudget = 8;

    private static readonly TimeSpan SnapshotPollInterval = TimeSpan.FromMilliseconds(50);

    private long _bytesUntilCheck = Unlimited;
    private bool _isCheckRequested;

    private TimeSpan UploadInterval => node.Options.Backups.ArchiveEvery;

    public void OnStored(long bytes) => _bytesUntilCheck -= bytes;

    public void RequestCheck() => _isCheckRequested = true;

    /// <summary>Called after each upload. If a check is due, measures the archive and shrinks it as needed.</summary>
    /// <exception cref="IOException">The store has failed.</exception>
    public void Enforce()
    {
        bool isCheckDue = _isCheckRequested || _bytesUntilCheck < 0;
        if (!isCheckDue || !isCurrent())
            return;

        long maxSize = node.Options.Backups.ArchiveMaxSize;
        long budget = maxSize > 0 ? maxSize : Unlimited;

        // There is no limit if none is configured and the store does not report its free space.
        if (budget == Unlimited && store.FreeBytes is null)
            return;

        // Set the next check first, so that a failure of the store is not retried after every upload.
        _isCheckRequested = false;
        _bytesUntilCheck = budget / ChecksPerBudget;
        inventory.Refresh();

        // If measuring the files takes too long, continue after the next upload.
        if (!inventory.TryFetchSizes(UploadInterval / 2))
        {
            _isCheckRequested = true;
            return;
        }

        if (store.FreeBytes is { } free)
            budget = Math.Min(budget, SpaceForLog(free));

        _bytesUntilCheck = budget / ChecksPerBudget;

        // Shrink deletes nothing below the budget, but from half of it on may store the base that a deletion needs.
        if (TotalLogBytes() > budget / 2)
            Shrink(budget);
    }

    /// <summary>
    /// Deletes the oldest files that exceed the budget. Entries can only be deleted up to a backup or base, so this
    /// also stores a new base once the entries after the newest one exceed both half the budget and the size of a
    /// snapshot.
    /// </summary>
    private void Shrink(long budget)
    {
        DeleteOldestBeyond(budget);
        long start = inventory.NewestStart()?.Index ?? 0;
        if (inventory.LogBytesAfter(start) > Math.Max(budget / 2, node.Control.Snapshots.Latest.Size))
        {
            TakeSnapshot();
            writeBaseAfter(start);
            inventory.Refresh();
            DeleteOldestBeyond(budget);
        }
    }

    private void DeleteOldestBeyond(long budget)
    {
        while (TotalLogBytes() > budget && isCurrent())
        {
            if (inventory.DeleteOldest() is not { } newStart)
                return;

            logger.LogInformation("The log archive exceeded {Budget}, and now begins at {Time}",
                InfoText.HumanBytes(budget), LogPoint.Format(newStart.Time));
        }
    }

    /// <summary>
    /// How much of the store the archived log may take. It leaves space for the next backup, and for a snapshot of the
    /// node in case this is its own disk.
    /// </summary>
    private long SpaceForLog(long freeBytes)
    {
        long space = freeBytes + TotalLogBytes();
        long reserve = Math.Clamp(2 * node.Control.Snapshots.Latest.Size, min: space / 5, max: space / 2);
        return space - reserve;
    }

    private long TotalLogBytes() => inventory.LogBytesAfter(0);

    /// <summary>Waits for a new snapshot, but not so long that uploads are delayed. An older one serves too.</summary>
    public void TakeSnapshot()
    {
        long startedAt = Platform.Timestamp;
        Task<string?> taken = node.Control.Snapshots.TakeAsync(keepsTail: true); // keeps entries for lagging followers
        while (!taken.IsCompleted && isCurrent() && Platform.ElapsedSince(startedAt) < UploadInterval)
            Platform.Sleep(SnapshotPollInterval);
    }
}
