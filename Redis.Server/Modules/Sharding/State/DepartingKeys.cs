using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Locks and deletes the keys that leave this shard group, and redirects the clients that are blocked on them. The
/// methods that apply an entry return an error reply, or Success. Apply thread only.
/// </summary>
/// <remarks>
/// Keys migrate through these entries:
/// <code>
/// BeginCopy   source   notes that keys are being copied while they are still unlocked
/// Lock        source   locks keys against writes; the id of this entry identifies the attempt
/// Import      target   stores the keys
/// Moved       source   deletes the keys of an attempt that has succeeded
/// Release     source   unlocks the keys of an attempt that has failed, or whose outcome is "in doubt"
/// </code>
/// </remarks>
internal sealed class DepartingKeys(CommandContext context, ShardState state)
{
    /// <summary>A sharded cluster has only database 0, like Redis Cluster.</summary>
    private Keyspace Keyspace => context.Databases[0];

    public string Lock(List<byte[]> keys) => MarkKeys(keys, key => state.Moving.Lock(key, context.Step.Entry.Id));

    /// <summary>Applies BeginCopy: from now on, the target may have a copy of these keys.</summary>
    public string MarkPossiblyCopied(List<byte[]> keys) => MarkKeys(keys, key => state.Moving.MarkPossiblyCopied(key));

    /// <summary>Applies Moved, provided that the attempt still holds the lock of every key.</summary>
    public string RemoveMoved(EntryId lockEntry, List<byte[]> keys)
    {
        if (!keys.TrueForAll(key => state.Moving.IsLockedBy(key, lockEntry)))
            return KeyMigration.UnlockError;

        foreach (byte[] key in keys)
        {
            state.Moving.Remove(key);
            RemoveKey(key);
        }

        RedirectBlockedClients();
        return ShardState.Success;
    }

    public string Release(EntryId lockEntry, bool isInDoubt)
    {
        state.Moving.Release(lockEntry, isInDoubt);
        return ShardState.Success;
    }

    /// <summary>
    /// Updates keys and clients after a change of the slot table. <paramref name="before"/> is null if this group was
    /// alone and had all slots.
    /// </summary>
    public void OnSlotsChanged(ShardTable? before, ShardTable next)
    {
        // Keys left behind when a slot was given away are outdated once the slot is imported again.
        RemoveKeysOf(slot => before?.PlaceOf(slot) == SlotPlace.Elsewhere && next.PlaceOf(slot) == SlotPlace.Importing);

        // The journal lacks what has happened to a slot's keys in another group. It does have those that leave.
        if (Enumerable.Range(0, KeySlot.Count).Any(Arrives))
            context.Databases.Journal.Clear();

        // Invalidate client-side caches if any slot departs, and end shard subscriptions in slots that are elsewhere.
        context.Observers.OnSlotsChanged(Departs, slot => next.PlaceOf(slot) == SlotPlace.Elsewhere);
        RedirectBlockedClients();

        // Put back the elements of migrating slots that are reserved for blocked clients. Later their key may already
        // have moved to the target group.
        context.State.Waiting.ReleaseWhere(waiter => next.PlaceOf(KeySlot.Of(waiter.Keys[0])) == SlotPlace.Migrating);

        bool Arrives(int slot) => (before?.PlaceOf(slot) ?? SlotPlace.Here, next.PlaceOf(slot)) switch
        {
            (_, SlotPlace.Elsewhere) or (SlotPlace.Here, SlotPlace.Migrating) => false,
            var (from, to) => from != to,
        };

        // Whether the slot's keys have left this group, or begin to leave it.
        bool Departs(int slot)
        {
            SlotPlace from = before?.PlaceOf(slot) ?? SlotPlace.Here;
            return next.PlaceOf(slot) switch
            {
                SlotPlace.Elsewhere => from != SlotPlace.Elsewhere,
                SlotPlace.Migrating => from == SlotPlace.Here,
                SlotPlace.Importing => from is SlotPlace.Here or SlotPlace.Migrating,
                _ => false,
            };
        }
    }

    /// <summary>Deletes all keys of the slots for which <paramref name="isOutdated"/> returns true.</summary>
    public void RemoveKeysOf(Func<int, bool> isOutdated)
    {
        // The index of keys by slot is always enabled while the group has a slot table.
        if (Keyspace.Slots is not { } index)
            return;

        List<int> keyIndexes = [];
        foreach (int slot in Enumerable.Range(0, KeySlot.Count).Where(isOutdated))
        {
            if (state.Table?.PlaceOf(slot) is SlotPlace.Here or SlotPlace.Migrating)
                throw new RaftInvariantException("The keys of a slot that this group serves are never outdated.");

            index.Complete(); // the index of keys by slot is built gradually
            keyIndexes.AddRange(index.KeysOf(slot));
        }

        // Removing a key moves the keyspace's last key into its place. Descending order keeps the remaining
        // indexes valid, and gives the same key order on all replicas.
        foreach (int keyIndex in keyIndexes.OrderDescending())
            RemoveKey(Keyspace.KeyAt(keyIndex).ToArray());
    }

    private string MarkKeys(List<byte[]> keys, Action<byte[]> mark)
    {
        if (!keys.TrueForAll(key => state.Table?.PlaceOf(KeySlot.Of(key)) == SlotPlace.Migrating))
            return ShardState.NotMigratingError;

        foreach (byte[] key in keys.Where(state.HasKeyToMigrate))
            mark(key);

        return ShardState.Success;
    }

    private void RemoveKey(byte[] key)
    {
        if (Keyspace.Remove(key))
            Keyspace.SignalModified(key, EventClass.Generic, "del"u8);
    }

    /// <summary>Redirects clients that are blocked on keys which another group now serves.</summary>
    private void RedirectBlockedClients()
    {
        if (state.Table is not null)
            context.State.Waiting.FailWhere(state.Guard.RefusalOf);
    }
}
