using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// The keys that the leader has chosen to evict, least valuable first. Layout: <see cref="EntryPayload.Eviction"/>, and
/// for each key its database and length (4 bytes each, little-endian) and its name. If the data must fall below
/// maxmemory, -1 (4 bytes) and that target (8 bytes) come before the keys.
/// </summary>
/// <remarks>
/// Other entries, such as PERSIST, DEL or a change of the policy, may be applied between the leader's choice and this
/// entry. The keys are therefore only candidates. Whether each one can still be evicted, and whether that is still
/// necessary, is decided when the entry is applied.
/// </remarks>
internal static class EvictionPayload
{
    private const int MaxQuickLength = 16 * 1024;
    private const int TargetMarker = -1;

    // A random search ends after this many keys that cannot be evicted, such as those of a migrating slot.
    private const int MaxMisses = 64;

    public static byte[] Build(IReadOnlyList<Victim> victims, long target = MemoryBudget.Unlimited)
    {
        ByteBuilder payload = new ByteBuilder().Put(EntryPayload.Eviction);
        if (target != MemoryBudget.Unlimited)
            payload.Put(TargetMarker).Put(target);
        foreach ((Keyspace keyspace, int index) in victims)
            payload.Put(keyspace.Number).PutWord(keyspace.KeyAt(index));
        return payload.ToArray();
    }

    // Whether the entry is short enough to be applied on a network thread.
    public static bool IsQuick(ReadOnlySpan<byte> payload) => payload.Length <= MaxQuickLength;

    public static void Apply(ReadOnlySpan<byte> payload, CommandContext context)
    {
        ByteReader reader = new(payload, 1);
        long target = MemoryBudget.Unlimited;
        if (!reader.IsAtEnd && reader.Int() == TargetMarker)
            target = reader.Long();
        else
            reader = new ByteReader(payload, 1); // there is no target, so go back to the first key

        int prefetchedKeys = 0;
        while (!reader.IsAtEnd && context.Budget.MeasureBytesToEvict(target) > 0)
        {
            if (Prefetch.IsSupported && prefetchedKeys == 0)
                prefetchedKeys = PrefetchNext(reader, context.Databases);

            Keyspace keyspace = context.Databases[reader.Int()];
            ReadOnlySpan<byte> key = reader.Take(reader.Int());
            if (!IsProtected(context, keyspace, key))
                Evict(context, keyspace, key);

            prefetchedKeys--;
        }
    }

    /// <summary>
    /// Evicts random keys, as the last resort before a write would get OOM. The leader cannot always evict enough in
    /// advance, because it cannot foresee what a script or SETRANGE adds. The keys are random because their access
    /// times and counts are not replicated.
    /// </summary>
    public static void EvictDownTo(long target, CommandContext context)
    {
        EvictionScope scope = context.Options.Eviction;
        int misses = 0;
        // MeasureBytesToEvict is 0 if nothing can be evicted. It aims a little below the target, so UsedBytes is
        // checked too.
        while (misses < MaxMisses && context.Budget.MeasureBytesToEvict(target) > 0
            && context.Budget.UsedBytes > target)
        {
            (Keyspace keyspace, int index) = DrawKey(context, scope);
            ReadOnlySpan<byte> key = keyspace.KeyAt(index);
            if (IsProtected(context, keyspace, key))
            {
                misses++;
            }
            else
            {
                Evict(context, keyspace, key);
                misses = 0;
            }
        }
    }

    private static (Keyspace Keyspace, int Index) DrawKey(CommandContext context, EvictionScope scope)
    {
        // Draw a position among the evictable keys of all databases, and skip to the database that has it.
        ReadOnlySpan<Keyspace> keyspaces = context.Databases.Used;
        long position = context.Step.Random.Next(context.Databases.CountEvictable(scope));
        while (position >= keyspaces[0].CountEvictable(scope))
        {
            position -= keyspaces[0].CountEvictable(scope);
            keyspaces = keyspaces[1..];
        }

        int index = scope == EvictionScope.Volatile ? DrawExpiring(context, keyspaces[0]) : (int)position;
        return (keyspaces[0], index);
    }

    /// <summary>
    /// Returns the index of a random key that has an expiry. It draws from all keys, because the order of the expiring
    /// ones differs between nodes. The key that expires first is only the fallback, because it is often a lock.
    /// </summary>
    private static int DrawExpiring(CommandContext context, Keyspace keyspace)
    {
        for (int misses = 0; misses < MaxMisses; misses++)
        {
            int index = context.Step.Random.Next(keyspace.Count);
            if (keyspace.ExpiryAt(index) >= 0)
                return index;
        }

        return keyspace.IndexOfFirstExpiring;
    }

    /// <summary>Whether the key's slot is migrating, or the key is the stream of changes.</summary>
    private static bool IsProtected(CommandContext context, Keyspace keyspace, ReadOnlySpan<byte> key) =>
        context.State.Slots?.IsSettled(key) == false || context.State.Changes.IsPinned(keyspace, key);

    /// <summary>Evicts a key if it still exists and the policy covers it.</summary>
    private static void Evict(CommandContext context, Keyspace keyspace, ReadOnlySpan<byte> key)
    {
        if (keyspace.Evict(key, needsExpiry: context.Options.Eviction == EvictionScope.Volatile))
            ReservedKeys.Of(context)?.OnDeleted(keyspace.Number, key);
        context.State.Changes.AppendIfMany();
    }

    /// <summary>
    /// Prefetches the next few keys of one database, and returns their number. Keys to evict are rarely in the
    /// processor's cache, so their removal is mostly cache misses, which prefetching overlaps. The reader is a copy,
    /// so the caller's does not advance.
    /// </summary>
    private static int PrefetchNext(ByteReader reader, Databases databases)
    {
        Span<uint> hashes = stackalloc uint[Prefetch.MaxKeys];
        int database = reader.Int();
        int count = 0;
        do
        {
            hashes[count++] = KeyTable.HashOf(reader.Take(reader.Int()));
        }
        while (count < hashes.Length && !reader.IsAtEnd && reader.Int() == database);
        databases.Find(database)?.PrefetchRemovals(hashes[..count]);
        return count;
    }
}
