using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>One caller's claim to a lock: it waits for the lock, takes it, renews it and releases it.</summary>
/// <remarks>
/// The lock's row has the key "NAME\0", and holds its owner (8 bytes) and the milliseconds of its <see
/// cref="RowLease"/> (4). That row alone excludes others, and its version is the fence. Each waiter adds a
/// <i>ticket</i> after that key, once, and takes the free lock when its ticket is the first. Without tickets, the
/// leader's callers would always win.
/// </remarks>
internal sealed class LockClaim
{
    private const string Table = "locks\0claims";

    // Only frees the rows of a process that has died if nobody wants the lock again. No wrong clock comes near it.
    private static readonly TimeSpan RowLifetime = TimeSpan.FromDays(1);

    // How long a free lock is kept for the first waiter, which may have died.
    private static readonly TimeSpan TicketTimeout = TimeSpan.FromSeconds(2);

    private readonly RaftStore _store;
    private readonly string _name;
    private readonly string _key;
    private readonly TimeSpan _duration;
    private readonly byte[] _row = new byte[sizeof(long) + sizeof(int)];
    private readonly WatchLoop _loop;
    private Task _commit = Task.CompletedTask;
    private string? _ticket;
    private (long Stamp, TimeSpan SeenAt) _obstacle;
    private TimeSpan? _takenAt;
    private long? _fence; // set once the lock is held

    public LockClaim(RaftStore store, string name, TimeSpan duration)
    {
        _store = store;
        _name = name;
        _key = name + '\0';
        _duration = duration;
        _loop = new WatchLoop(store.Engine, Table, prefix: _key);
        new ByteWriter(_row).Put(Platform.Random.NextInt64()).Put((int)Math.Ceiling(duration.TotalMilliseconds)).End();
    }

    public async Task<RaftLock> AcquireAsync(CancellationToken cancellation)
    {
        using NodeMeter.Call? measured = _loop.Node.Meter.IsObserved ? _loop.Node.Meter.Begin("lock") : null;
        try
        {
            await _loop.RunAsync(() => StepAsync(cancellation), cancellation).ConfigureAwait(false);
            long fence = _fence ?? throw new OperationCanceledException(cancellation);
            measured?.Succeeded();
            RowLease lease = new(_store, $"the lock '{_name}'", _duration, _takenAt!.Value, Renew, lost: new());
            return new RaftLock(this, lease, fence);
        }
        catch
        {
            _ = ReleaseAsync();
            throw;
        }
    }

    /// <summary>Removes this claim's rows. If that fails, they lapse.</summary>
    public async Task ReleaseAsync()
    {
        await Platform.Share(_commit).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        try
        {
            await _store.RunAsync(tx =>
            {
                RemoveTicket(tx);
                if (IsOwn(tx.Read(Table, _key)))
                    tx.Write(Table, _key, null, null);
            }).ConfigureAwait(false);
        }
        catch (Exception exception) when (WatchLoop.IsOutage(exception))
        {
            // The waiters take over after the lease time.
        }
    }

    private async ValueTask<bool> StepAsync(CancellationToken cancellation)
    {
        StoreState state = _store.Engine.Snapshot;
        StoreItem? first = state.Scan(KeyRange.OfPrefix(Table, _key)).FirstOrDefault();
        bool isOwn = IsOwn(first?.Value);

        // After a slow commit, too little of the lease is left for the first renewal, so the lock is taken anew.
        if (isOwn && _takenAt is { } takenAt && _loop.Now - takenAt < _duration / 2)
        {
            _fence = first!.Version;
            return true;
        }

        Task? commit =
            first is null || isOwn || first.Key == _ticket ? TakeAsync()
            : _ticket is null || state.Find(Table, _ticket) is null ? AddTicketAsync(state)
            : HasLapsed(first) ? EvictAsync(first, state)
            : null;
        if (commit is null)
            return false;

        // A cancellation ends only the wait, so that the release can follow the commit.
        _commit = commit;
        _loop.Wake();
        await Platform.Share(commit).WaitAsync(cancellation).ConfigureAwait(false);
        return false;
    }

    private async Task TakeAsync()
    {
        TimeSpan sentAt = _loop.Now;
        _takenAt = null;
        if (!await _store.RunAsync(TryTake).ConfigureAwait(false))
            return;

        _takenAt = sentAt;
        _ticket = null;
    }

    private bool TryTake(RaftTransaction transaction)
    {
        if (transaction.Read(Table, _key) is { } holder && !IsOwn(holder))
            return false;

        transaction.Write(Table, _key, _row, RowLifetime);
        RemoveTicket(transaction);
        return true;
    }

    private bool Renew(RaftTransaction transaction) => IsOwn(transaction.Read(Table, _key)) && TryTake(transaction);

    private Task AddTicketAsync(StoreState state)
    {
        string ticket = _ticket ??= _key + JobKeys.NewId(state.Version, position: 0);
        return _store.RunAsync(tx => tx.Write(Table, ticket, [], RowLifetime));
    }

    private void RemoveTicket(RaftTransaction transaction)
    {
        if (_ticket is not null)
            transaction.Write(Table, _ticket, null, null);
    }

    /// <summary>Whether the lock's row, or the first ticket of a free lock, has been there for too long.</summary>
    private bool HasLapsed(StoreItem first)
    {
        if (first.Stamp != _obstacle.Stamp)
            _obstacle = (first.Stamp, _loop.Now);

        TimeSpan timeout = first.Key == _key
            ? TimeSpan.FromMilliseconds(new ByteReader(first.Value.AsSpan(), from: sizeof(long)).Int()) : TicketTimeout;
        _loop.WakeAt(_obstacle.SeenAt + timeout);
        return _loop.Now >= _obstacle.SeenAt + timeout;
    }

    /// <summary>A dead process may have many tickets, so all earlier ones go. A waiter adds its own again.</summary>
    private Task EvictAsync(StoreItem first, StoreState state)
    {
        StoreItem[] lapsed = first.Key == _key
            ? [first] : [.. state.Scan(new KeyRange(Table, first.Key, _ticket)).Take(_loop.BatchSize)];
        return _store.RunAsync(tx =>
        {
            // This node may have been cut off, and have missed the renewals.
            if (tx.ReadItem(Table, first.Key)?.Stamp == first.Stamp)
                Array.ForEach(lapsed, row => tx.Write(Table, row.Key, null, null));
        });
    }

    private bool IsOwn(byte[]? row) => row.AsSpan().SequenceEqual(_row);
}
