using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>Keys that go together.</summary>
/// <param name="Keys">Their names.</param>
/// <param name="IsLarge">Whether it is one whose value takes long.</param>
internal readonly record struct KeyBatch(List<byte[]> Keys, bool IsLarge);

/// <summary>
/// Takes keys to the group that takes their slot over, on the leader. Some at a time are locked by an entry, sent as
/// they are then, and removed by another entry once they have arrived. Whatever goes wrong or takes long, an entry
/// unlocks them: they are served here until the next attempt. Of a large value a copy goes first (<see
/// cref="LiveCopy"/>).
/// </summary>
internal sealed class KeyMigration(
    IApplyLoop application, NodeClient nodeClient, ShardProposals proposals, ShardState state, Keyspace keyspace,
    GroupClocks clocks, ServerOptions options, ILogger logger)
{
    public const string BusyError = "ERR RedisRaft only supports one concurrent migration currently";
    public const string UnlockError = "ERR Unable to unlock/delete migrated keys, try again";

    // Keys are locked for as long as their bytes travel, and three entries are written for each batch.
    private const long BatchBytes = 256 * 1024;
    private const int BatchKeys = 1000;

    // How long keys are locked before their clients get their turn again, and how many bytes travel in a millisecond at
    // the least. Where everything takes longer, they are locked for a few times as long as the last ones needed.
    private const int LockMilliseconds = 60;
    private const int BytesAMillisecond = 10_000;
    private const int Leeway = 3;
    private const int MostLate = 10;

    // A large value that is exchanged all the time is locked in the end.
    private const int MostCopies = 3;

    private static readonly TimeSpan Respite = TimeSpan.FromMilliseconds(20);

    private int _busy;
    private long _heldUntil;
    private TimeSpan _patience = TimeSpan.FromMilliseconds(LockMilliseconds);
    private long _moved;
    private long _longestLock;

    /// <summary>Short, because whoever has asked may be gone.</summary>
    public static TimeSpan HoldTime { get; } = TimeSpan.FromSeconds(2);

    /// <summary>How many callers have begun, since start. Application's turn.</summary>
    public long Started { get; private set; }

    /// <summary>Whether one of them has not ended.</summary>
    public bool IsBusy => Volatile.Read(ref _busy) != 0;

    /// <summary>Keys that have gone, since start.</summary>
    public long Moved => Volatile.Read(ref _moved);

    /// <summary>For how long clients could not change a key, at the most.</summary>
    public TimeSpan LongestLock => TimeSpan.FromTicks(Volatile.Read(ref _longestLock));

    private MigrationFailure Wanted => options.Sharding.MigrationDebug;

    /// <summary>Whether this caller may begin; only one at a time may. Application's turn.</summary>
    public bool TryBegin()
    {
        bool begins = Platform.TickCount >= _heldUntil && Interlocked.Exchange(ref _busy, 1) == 0;
        Started += begins ? 1 : 0;
        return begins;
    }

    /// <summary>Nobody may begin for <see cref="HoldTime"/>; who has, goes on. Application's turn.</summary>
    public void Hold() => _heldUntil = Platform.TickCount + (long)HoldTime.TotalMilliseconds;

    public void End() => Volatile.Write(ref _busy, 0);

    /// <summary>
    /// Cuts the keys into batches that are quickly on their way, large values first: commands about several keys can
    /// run once all of them are in one group again. Application's turn.
    /// </summary>
    public List<KeyBatch> Batches(IEnumerable<byte[]> keys)
    {
        List<KeyBatch> large = [];
        List<KeyBatch> small = [];
        long bytes = 0;
        foreach (byte[] key in keys)
        {
            long size = keyspace.MemoryOf(key);
            if (size > BatchBytes)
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

    /// <summary>Null when all have arrived; otherwise an error reply.</summary>
    /// <param name="batches">The keys, all of slots that go the same way.</param>
    /// <param name="login">As whom to import; null: as nodes come.</param>
    public async Task<string?> RunAsync(List<KeyBatch> batches, (string User, string Password)? login)
    {
        using ImportLink link = new(nodeClient, login, options.Raft.ConnectionTimeout);
        foreach (KeyBatch batch in batches)
        {
            int slot = KeySlot.Of(batch.Keys[0]);
            if (state.Table?.Owner(slot, SlotRole.Importing) is not { } target)
                return "ERR no RedisRaft cluster to import keys into";

            string? failure = Wanted == MigrationFailure.Connect ? "raft.migration-debug is fail-connect"
                : await link.ConnectAsync(target).ConfigureAwait(false);
            if (failure is not null)
            {
                logger.LogWarning("Keys of slot {Slot} cannot be moved to shard group {Group}: {Reason}", slot,
                    target.Id, failure);
                return Wanted == MigrationFailure.Connect ? "ERR failed to connect to import cluster, try again"
                    : $"ERR failed to connect to cluster for migrate, please check logs: {failure}";
            }

            ImportOutcome? outcome = null;
            for (int i = 0; batch.IsLarge && i < MostCopies && outcome is null; i++)
                outcome = await CopyAsync(link, target, batch.Keys[0]).ConfigureAwait(false);

            outcome ??= await MoveAsync(link, target, batch.Keys).ConfigureAwait(false);
            if (!outcome.Value.IsImported)
            {
                logger.LogWarning("Keys of slot {Slot} could not be moved to shard group {Group}: {Reason}", slot,
                    target.Id, outcome.Value.Reason);
                return outcome.Value.Reason;
            }
        }

        return null;
    }

    /// <summary>
    /// Takes a large value away while it is used, and locks it for the last changes. Null: it was exchanged meanwhile, or
    /// removed there, or cannot go in this way.
    /// </summary>
    private async Task<ImportOutcome?> CopyAsync(ImportLink link, ShardGroup target, byte[] key)
    {
        EntryId number = default;
        LiveCopy? copy = null;
        if (await proposals.RunAsync(new ShardWriter(ShardAction.Copy).Keys([key]), Begin).ConfigureAwait(false)
            is { } refusal)
        {
            return ImportOutcome.Refused(refusal);
        }

        if (copy is null)
            return null;

        try
        {
            byte[] piece = [];
            bool isReady = false;
            bool isBroken = false;
            for (int part = 1; !isReady; part++)
            {
                await application.RunAsync(() =>
                    (piece, isBroken, isReady) =
                        (copy.Next(), copy.IsBroken, copy.IsWhole && copy.Changes == 0)).ConfigureAwait(false);
                if (isBroken)
                    return null;

                byte[] request = ImportRequest.BuildChunk(state, new ImportNumber(number, part), key, piece);
                ImportOutcome outcome = await link.SendAsync(target, request, options.Raft.ResponseTimeout)
                    .ConfigureAwait(false);
                if (!outcome.IsImported)
                    return outcome.HasTimedOut || outcome.IsInDoubt ? outcome : null;
            }

            (TimeShift shift, string? failure) = await clocks.CompareAsync(link, target).ConfigureAwait(false);
            if (failure is not null)
                return ImportOutcome.Refused(failure);

            // The last piece goes also where it is empty: the other group says whether it still has the others.
            return await TryMoveAsync(link, target, [key], entry => copy.IsBroken ? null
                : ImportRequest.BuildChunk(state, new ImportNumber(entry, 1), key, copy.Last(shift)))
                .ConfigureAwait(false) is { IsImported: true } arrived ? arrived : null;
        }
        finally
        {
            application.Post(copy.Dispose);
        }

        void Begin(EntryId entry)
        {
            number = entry;
            copy = state.BeginCopy(key);
        }
    }

    /// <summary>Takes keys away, some of them at a time if they are too many to be locked for a short time.</summary>
    private async Task<ImportOutcome> MoveAsync(ImportLink link, ShardGroup target, List<byte[]> all)
    {
        (TimeShift shift, string? failure) = await clocks.CompareAsync(link, target).ConfigureAwait(false);
        if (failure is not null)
            return ImportOutcome.Refused(failure);

        Stack<List<byte[]>> left = new([all]);
        int late = 0;
        while (left.TryPop(out List<byte[]>? keys))
        {
            ImportOutcome outcome = await TryMoveAsync(link, target, keys,
                entry => ImportRequest.Build(state, keyspace, entry, keys, shift)).ConfigureAwait(false);
            if (outcome.IsImported)
            {
                late = 0;
                continue;
            }

            if (!outcome.HasTimedOut || ++late == MostLate)
                return outcome;

            await Platform.Delay(Respite).ConfigureAwait(false);
            target = state.Table?.Find(target.Id) ?? target; // it may have another leader by now
            await link.ConnectAsync(target).ConfigureAwait(false); // if not, it is tried again while the keys are locked
            int half = keys.Count / 2;
            if (half > 0)
                left.Push(keys[half..]);

            left.Push(half > 0 ? keys[..half] : keys);
        }

        return ImportOutcome.Imported;
    }

    /// <summary>Locks keys, sends them and removes them, or unlocks them.</summary>
    /// <param name="link">The way to the other group.</param>
    /// <param name="target">That group.</param>
    /// <param name="keys">Those that are not there any more are taken out.</param>
    /// <param name="build">What to send once they are locked by an entry; null: they stay. Application's
    /// turn, before anything else is applied: what is sent is what was locked.</param>
    private async Task<ImportOutcome> TryMoveAsync(ImportLink link, ShardGroup target, List<byte[]> keys,
        Func<EntryId, byte[]?> build)
    {
        EntryId number = default;
        byte[]? request = null;
        long lockedAt = 0;
        if (await proposals.RunAsync(new ShardWriter(ShardAction.Lock).Keys(keys), Locked).ConfigureAwait(false)
            is { } refusal)
        {
            return ImportOutcome.Refused(refusal);
        }

        if (keys.Count == 0)
            return ImportOutcome.Imported;

        ImportOutcome outcome = request is null ? ImportOutcome.Refused("ERR a value is too large to be moved")
            : Wanted == MigrationFailure.Import
                ? ImportOutcome.Refused("ERR failed to submit RAFT.IMPORT command, try again")
            : await SendAsync(link, target, request).ConfigureAwait(false);
        if (outcome.IsImported && Wanted == MigrationFailure.Unlock)
        {
            outcome = new ImportOutcome(false, IsInDoubt: true, UnlockError);
        }

        ShardWriter end = outcome.IsImported
            ? new ShardWriter(ShardAction.Moved).Entry(number).Keys(keys)
            : new ShardWriter(ShardAction.Release).Entry(number).Flag(outcome.IsInDoubt);
        bool isNoted = await proposals.RunAsync(end, _ => Unlocked(outcome.IsImported ? keys.Count : 0))
            .ConfigureAwait(false)
            is null;
        return isNoted || !outcome.IsImported ? outcome
            // whoever leads has unlocked them
            : ImportOutcome.Refused($"{UnlockError} (not leader)");

        void Locked(EntryId entry)
        {
            number = entry;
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

        void Unlocked(int moved)
        {
            Volatile.Write(ref _moved, _moved + moved);
            Volatile.Write(ref _longestLock, Math.Max(_longestLock, Platform.ElapsedSince(lockedAt).Ticks));
        }
    }

    /// <summary>Sends keys that are locked.</summary>
    private async Task<ImportOutcome> SendAsync(ImportLink link, ShardGroup target, byte[] request)
    {
        long start = Platform.Timestamp;
        TimeSpan travel = TimeSpan.FromMilliseconds(request.Length / BytesAMillisecond);
        ImportOutcome outcome = await link.SendAsync(target, request, _patience + travel).ConfigureAwait(false);
        TimeSpan needed = outcome.HasTimedOut ? 2 * _patience : Leeway * (Platform.ElapsedSince(start) - travel);
        _patience = TimeSpan.FromMilliseconds(Math.Clamp(needed.TotalMilliseconds, LockMilliseconds,
            Math.Max(LockMilliseconds, options.Raft.ConnectionTimeout.TotalMilliseconds)));
        return outcome;
    }
}
