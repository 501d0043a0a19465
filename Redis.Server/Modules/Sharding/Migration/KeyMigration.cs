using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>Keys that are migrated together. A large value is a batch of its own.</summary>
internal readonly record struct KeyBatch(List<byte[]> Keys, bool IsLarge);

/// <summary>
/// Migrates keys to the group that imports their slot. Runs on the source's leader, one migration at a time.
/// </summary>
/// <remarks>
/// <para>
/// A key must never be writable in both groups, and no write may be lost in between. So each batch takes three entries.
/// The source's Lock entry refuses further writes, and the keys are serialized right after it. The target's Import
/// entry stores them. The source's Moved entry deletes them, after which the source redirects clients with ASK.
/// </para>
/// <para>
/// If the import fails or times out, a Release entry unlocks the keys. A change of the source's leader also unlocks
/// them. If the import may still reach the target, it is in doubt. Then the source remembers the keys
/// (<see cref="MovingKeys"/>), and the target refuses imports older than the latest it has applied
/// (<see cref="Imports"/>). A large value is copied before it is locked (<see cref="LiveCopy"/>). Expiry times are
/// adjusted for the difference between the groups' clocks (TimeShift).
/// </para>
/// </remarks>
internal sealed class KeyMigration(
    ServerApplyLoop applyLoop, NodeClient nodeClient, ShardProposals proposals, ShardState state, Keyspace keyspace,
    GroupClocks clocks, ServerOptions options, ILogger logger)
{
    public const string BusyError = "ERR RedisRaft only supports one concurrent migration currently";
    public const string UnlockError = "ERR Unable to unlock/delete migrated keys, try again";

    // The batch size is a trade-off: a smaller batch keeps its keys locked for less time, but every batch costs three
    // log entries.
    private const long BatchBytes = 256 * 1024;
    private const int BatchKeys = 1000;

    // An import times out, and its keys are unlocked, after _importTimeout plus the transfer time at
    // MinBytesPerMillisecond. SendAsync adapts _importTimeout. A migration fails after MaxTimeouts timeouts in a row.
    private const int MinTimeoutMilliseconds = 60;
    private const int MinBytesPerMillisecond = 10_000;
    private const int TimeoutFactor = 3;
    private const int MaxTimeouts = 10;

    // After this many failed attempts to copy a large value unlocked, the key is locked for the whole transfer.
    private const int MaxCopies = 3;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(20);

    private int _busy;
    private long _heldUntil;
    private TimeSpan _importTimeout = TimeSpan.FromMilliseconds(MinTimeoutMilliseconds);
    private long _moved;
    private long _longestLock;

    // Why the last migration failed; null once the target has accepted something since.
    private volatile string? _failure;

    /// <summary>
    /// How long <see cref="Hold"/> lasts. It is short, because the tool that requested the hold may have crashed.
    /// </summary>
    public static TimeSpan HoldTime { get; } = TimeSpan.FromSeconds(2);

    /// <summary>The number of migrations begun since the process started. Apply thread only.</summary>
    public long Started { get; private set; }

    /// <summary>Whether a migration is running.</summary>
    public bool IsBusy => Volatile.Read(ref _busy) != 0;

    /// <summary>The number of keys migrated since the process started.</summary>
    public long Moved => Volatile.Read(ref _moved);

    /// <summary>The longest time for which a key was locked.</summary>
    public TimeSpan LongestLock => TimeSpan.FromTicks(Volatile.Read(ref _longestLock));

    /// <summary>
    /// The error for the reshard tool when <see cref="TryBegin"/> fails. While a migration runs, this is the previous
    /// migration's failure, if any. The tool treats <see cref="BusyError"/> as progress, and would otherwise never
    /// learn of a failure that occurs after its own request has timed out.
    /// </summary>
    public string BusyReason => (IsBusy ? _failure : null) ?? BusyError;

    private MigrationFailure InjectedFailure => options.Sharding.MigrationDebug;

    /// <summary>Begins a migration, unless one runs or <see cref="Hold"/> is in effect. Apply thread only.</summary>
    public bool TryBegin()
    {
        Affinity.Require(ThreadRole.Apply);
        if (Platform.TickCount < _heldUntil)
            return false;

        bool wasBusy = Interlocked.Exchange(ref _busy, 1) != 0;
        if (wasBusy)
            return false;

        Started++;
        return true;
    }

    /// <summary>Refuses new migrations for <see cref="HoldTime"/>, during a backup. Apply thread only.</summary>
    public void Hold() => _heldUntil = Platform.TickCount + (long)HoldTime.TotalMilliseconds;

    public void End() => Volatile.Write(ref _busy, 0);

    /// <summary>
    /// Splits keys into batches, large values first. Commands with several keys are refused while a slot's keys are
    /// split between two groups, and this order shortens that time. Apply thread only.
    /// </summary>
    public List<KeyBatch> Batches(IEnumerable<byte[]> keys)
    {
        Affinity.Require(ThreadRole.Apply);
        List<KeyBatch> large = [];
        List<KeyBatch> small = [];
        long bytes = 0;
        foreach (byte[] key in keys)
        {
            long size = keyspace.MemoryOf(key);
            if (size > (options.Sharding.LargeValueBytes ?? BatchBytes))
            {
                large.Add(new KeyBatch([key], IsLarge: true));
                continue;
            }

            if (small.Count == 0 || bytes + size > BatchBytes || small[^1].Keys.Count == BatchKeys)
            {
                small.Add(new KeyBatch([], IsLarge: false));
                bytes = 0;
            }

            small[^1].Keys.Add(key);
            bytes += size;
        }

        return [.. large, .. small];
    }

    /// <summary>Returns null once all keys have moved, or an error reply.</summary>
    /// <param name="batches">Keys of slots that have the same target.</param>
    /// <param name="login">The user for the target; null for the credentials that nodes use among themselves.</param>
    public async Task<string?> RunAsync(List<KeyBatch> batches, (string User, string Password)? login)
    {
        string? failure = await MoveAllAsync(batches, login).ConfigureAwait(false);
        _failure = failure;
        return failure;
    }

    private async Task<string?> MoveAllAsync(List<KeyBatch> batches, (string User, string Password)? login)
    {
        using ImportLink link = new(nodeClient, login, options.Raft.ConnectionTimeout);
        foreach (KeyBatch batch in batches)
        {
            int slot = KeySlot.Of(batch.Keys[0]);
            if (state.Table?.Owner(slot, SlotRole.Importing) is not { } target)
                return "ERR no RedisRaft cluster to import keys into";

            if (await ConnectAsync(link, target, slot).ConfigureAwait(false) is { } error)
                return error;

            ImportOutcome outcome = await MoveBatchAsync(link, target, batch).ConfigureAwait(false);
            if (!outcome.IsImported)
            {
                logger.LogWarning("Keys of slot {Slot} could not be moved to shard group {Group}: {Reason}", slot,
                    target.Id, outcome.Reason);
                return outcome.Reason;
            }
        }

        return null;
    }

    /// <summary>Returns null once connected, or an error reply.</summary>
    private async Task<string?> ConnectAsync(ImportLink link, ShardGroup target, int slot)
    {
        string? failure = InjectedFailure == MigrationFailure.Connect
            ? "raft.migration-debug is fail-connect"
            : await link.ConnectAsync(target).ConfigureAwait(false);
        if (failure is null)
            return null;

        logger.LogWarning("Keys of slot {Slot} cannot be moved to shard group {Group}: {Reason}", slot,
            target.Id, failure);
        return InjectedFailure == MigrationFailure.Connect
            ? "ERR failed to connect to import cluster, try again"
            : $"ERR failed to connect to cluster for migrate, please check logs: {failure}";
    }

    private async Task<ImportOutcome> MoveBatchAsync(ImportLink link, ShardGroup target, KeyBatch batch)
    {
        if (batch.IsLarge)
        {
            for (int attempt = 0; attempt < MaxCopies; attempt++)
            {
                if (await TryMoveInChunksAsync(link, target, batch.Keys[0]).ConfigureAwait(false) is { } finalOutcome)
                    return finalOutcome;
            }
        }

        // Small values, and a large one that could not be moved in chunks, are locked for the whole transfer.
        return await MoveWithRetriesAsync(link, target, batch.Keys).ConfigureAwait(false);
    }

    /// <summary>
    /// Copies a large value while clients use it, and locks it only for the last changes. Returns the final success or
    /// failure, or null to start over: for example, if the value cannot be split, if it was replaced in this group, or
    /// if the target group deleted the partial copy.
    /// </summary>
    private async Task<ImportOutcome?> TryMoveInChunksAsync(ImportLink link, ShardGroup target, byte[] key)
    {
        EntryId entryId = default;
        LiveCopy? copy = null;
        if (await proposals.RunAsync(new ShardWriter(ShardAction.BeginCopy).Keys([key]), OnCopyBegun)
            .ConfigureAwait(false) is { } refusal)
        {
            return ImportOutcome.Refused(refusal);
        }

        // OnCopyBegun has run by now. It begins no copy if the value is absent or cannot be split.
        if (copy is null)
            return null;

        try
        {
            bool isCaughtUp = false;
            for (int number = 1; !isCaughtUp; number++)
            {
                (byte[] chunk, bool isBroken, isCaughtUp) = await applyLoop
                    .RunAsync(() => (copy.Next(), copy.IsBroken, copy.IsCaughtUp)).ConfigureAwait(false);
                if (isBroken)
                    return null;

                byte[] request = ImportRequest.BuildChunk(state, new ImportNumber(entryId, number), key, chunk);
                ImportOutcome outcome = await link.SendAsync(target, request, options.Raft.ResponseTimeout)
                    .ConfigureAwait(false);
                if (!outcome.IsImported)
                {
                    bool isTargetUnresponsive = outcome.HasTimedOut || outcome.IsInDoubt;
                    return isTargetUnresponsive ? outcome : null;
                }

                _failure = null;
            }

            (TimeShift shift, string? failure) = await clocks.CompareAsync(link, target).ConfigureAwait(false);
            if (failure is not null)
                return ImportOutcome.Refused(failure);

            // Even an empty last chunk is sent, because its reply confirms that the target still has the earlier
            // chunks.
            ImportOutcome last = await LockAndMoveAsync(link, target, [key], BuildLastChunk).ConfigureAwait(false);

            // The copy may have broken before the lock, or the target may have lost the earlier chunks. Any failure
            // here restarts the whole copy, not only the last chunk.
            return last.IsImported ? last : null;

            // Chunks are numbered within an entry, and this is the only chunk of the Lock entry.
            byte[]? BuildLastChunk(EntryId entry) => copy.IsBroken
                ? null
                : ImportRequest.BuildChunk(state, new ImportNumber(entry, Chunk: 1), key, copy.Last(shift));
        }
        finally
        {
            applyLoop.Post(copy.Dispose);
        }

        void OnCopyBegun(EntryId entry)
        {
            entryId = entry;
            copy = state.BeginCopy(key);
        }
    }

    /// <summary>Migrates a batch, and halves it whenever its import times out.</summary>
    private async Task<ImportOutcome> MoveWithRetriesAsync(ImportLink link, ShardGroup target, List<byte[]> all)
    {
        (TimeShift shift, string? failure) = await clocks.CompareAsync(link, target).ConfigureAwait(false);
        if (failure is not null)
            return ImportOutcome.Refused(failure);

        Stack<List<byte[]>> pending = new([all]);
        int timeouts = 0;
        while (pending.TryPop(out List<byte[]>? keys))
        {
            ImportOutcome outcome = await LockAndMoveAsync(link, target, keys,
                entry => ImportRequest.Build(state, keyspace, entry, keys, shift)).ConfigureAwait(false);
            if (outcome.IsImported)
            {
                timeouts = 0;
                _failure = null;
                continue;
            }

            if (!outcome.HasTimedOut)
                return outcome;

            timeouts++;
            if (timeouts == MaxTimeouts)
                return outcome;

            await Platform.Delay(RetryDelay).ConfigureAwait(false);
            target = state.Table?.Find(target.Id) ?? target; // its leader may have changed
            await link.ConnectAsync(target).ConfigureAwait(false); // a failure is retried by the next import
            if (keys.Count > 1)
            {
                int half = keys.Count / 2;
                pending.Push(keys[half..]);
                pending.Push(keys[..half]);
            }
            else
            {
                pending.Push(keys);
            }
        }

        return ImportOutcome.Imported;
    }

    /// <summary>Locks keys and sends them, then deletes or unlocks them.</summary>
    /// <param name="link">The connection to the target.</param>
    /// <param name="target">The importing group.</param>
    /// <param name="keys">The batch. Keys that no longer exist are removed from it.</param>
    /// <param name="build">
    /// Serializes the keys. It runs right after the Lock entry is applied, so it sees exactly what was locked. If it
    /// returns null, nothing is sent, the keys are unlocked, and the outcome is a refusal.
    /// </param>
    private async Task<ImportOutcome> LockAndMoveAsync(ImportLink link, ShardGroup target, List<byte[]> keys,
        Func<EntryId, byte[]?> build)
    {
        EntryId entryId = default;
        byte[]? request = null;
        long lockedAt = 0;
        if (await proposals.RunAsync(new ShardWriter(ShardAction.Lock).Keys(keys), OnLocked).ConfigureAwait(false)
            is { } refusal)
        {
            return ImportOutcome.Refused(refusal);
        }

        // OnLocked has run by now. It has removed the keys that no longer exist, and built the request.
        if (keys.Count == 0)
            return ImportOutcome.Imported;

        // There is no request if a value was too large to serialize, or if a chunked copy broke. The error names only
        // the first cause, because TryMoveInChunksAsync discards it and starts over.
        ImportOutcome outcome;
        if (request is null)
            outcome = ImportOutcome.Refused("ERR a value is too large to be moved");
        else if (InjectedFailure == MigrationFailure.Import)
            outcome = ImportOutcome.Refused("ERR failed to submit RAFT.IMPORT command, try again");
        else
            outcome = await SendAsync(link, target, request).ConfigureAwait(false);

        if (outcome.IsImported && InjectedFailure == MigrationFailure.Unlock)
            outcome = new ImportOutcome(IsImported: false, IsInDoubt: true, UnlockError);

        ShardWriter lastEntry = outcome.IsImported
            ? new ShardWriter(ShardAction.Moved).Entry(entryId).Keys(keys)
            : new ShardWriter(ShardAction.Release).Entry(entryId).Flag(outcome.IsInDoubt);
        string? failure = await proposals.RunAsync(lastEntry, _ => OnUnlocked(outcome.IsImported ? keys.Count : 0))
            .ConfigureAwait(false);

        // If the Moved or Release entry was not committed, the next leader's first entry unlocks the keys.
        if (failure is not null && outcome.IsImported)
            return ImportOutcome.Refused($"{UnlockError} (not leader)");
        return outcome;

        void OnLocked(EntryId entry)
        {
            entryId = entry;
            lockedAt = Platform.Timestamp;
            keys.RemoveAll(key => !state.Moving.IsLockedBy(key, entry));
            try
            {
                request = keys.Count > 0 ? build(entry) : null;
            }
            catch (Exception exception) when (exception is OverflowException or OutOfMemoryException
                or ArgumentException)
            {
                logger.LogError("A value is longer than a request can be: {Reason}", exception.Message);
            }
        }

        void OnUnlocked(int moved)
        {
            Volatile.Write(ref _moved, _moved + moved);
            Volatile.Write(ref _longestLock, Math.Max(_longestLock, Platform.ElapsedSince(lockedAt).Ticks));
        }
    }

    /// <summary>Sends an import, and adapts the timeout for the next one.</summary>
    private async Task<ImportOutcome> SendAsync(ImportLink link, ShardGroup target, byte[] request)
    {
        long start = Platform.Timestamp;
        TimeSpan transfer = TimeSpan.FromMilliseconds(request.Length / MinBytesPerMillisecond);
        ImportOutcome outcome = await link.SendAsync(target, request, _importTimeout + transfer).ConfigureAwait(false);
        TimeSpan needed = outcome.HasTimedOut
            ? 2 * _importTimeout
            : TimeoutFactor * (Platform.ElapsedSince(start) - transfer);
        double longest = Math.Max(MinTimeoutMilliseconds, options.Raft.ConnectionTimeout.TotalMilliseconds);
        _importTimeout =
            TimeSpan.FromMilliseconds(Math.Clamp(needed.TotalMilliseconds, MinTimeoutMilliseconds, longest));
        return outcome;
    }
}
