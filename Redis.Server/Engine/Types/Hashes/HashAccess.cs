using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Looks up hashes, taking field expiry into account. A hash whose fields have all expired is absent. A write command
/// first removes a bounded number of expired fields, and also any expired field among its arguments. The background
/// expiry cycle removes the rest.
/// </summary>
/// <remarks>An entry must keep its result when it is replayed, so the rules of older versions remain.</remarks>
internal static class HashAccess
{
    /// <summary>The most expired fields that a write removes in addition to the fields among its arguments.</summary>
    public const int ExpiriesPerWrite = 256;

    /// <summary>
    /// Finds the hash at <paramref name="key"/> for reading; null if it is absent. Returns false after a WRONGTYPE
    /// reply.
    /// </summary>
    public static bool TryRead(CommandContext context, ReadOnlySpan<byte> key, out HashValue? hash)
    {
        if (!context.TryRead(key, out hash))
            return false;

        // Expiry is null if no field has an expiry time. Fields that expire before ExpiryCutoff count as expired.
        if (hash?.Expiry != null && hash.CountAt(context.ExpiryCutoff) == 0)
            hash = null;
        return true;
    }

    /// <summary>
    /// Like <see cref="TryRead"/>, but finds the hash at args[1] for modification in place. It also removes expired
    /// fields, publishes their events, and deletes the key if no field is left.
    /// </summary>
    public static bool TryWrite(CommandContext context, CommandArgs args, out HashValue? hash)
    {
        ReadOnlySpan<byte> key = args[1];
        if (!context.TryWrite(key, out hash))
            return false;
        // A small hash of the encoding "hashtable" is normally stored "flat", as a list without buckets. Entries of
        // release 0.1.0 need a real table: their HSCAN exposes the order within each bucket, which a flat hash does not
        // preserve when fields are removed.
        if (context.Version == GroupVersion.Oldest)
            hash?.Unflatten();
        // Before this group version, a write removes all expired fields at once.
        int budget = context.Version >= GroupVersion.BoundedFieldExpiry ? ExpiriesPerWrite : int.MaxValue;
        if (hash?.Expiry == null)
            return true;
        int removed = hash.RemoveExpired(context.ExpiryCutoff, budget, context.Keyspace, key);
        if (removed == 0)
            return true;

        // The budget may have left expired fields behind. Command handlers treat every stored field as live, so remove
        // the expired fields that this command names. Every argument is tried as a field name: if a value happens to
        // match an expired field, removing that field is harmless.
        for (int index = 2; index < args.Count && hash.EarliestExpiry < context.ExpiryCutoff; index++)
        {
            if (hash.IsExpired(args[index], context.ExpiryCutoff))
            {
                context.Keyspace.OnFieldExpiring(key, args[index]);
                hash.Remove(args[index]);
            }
        }

        context.Keyspace.ScheduleFieldExpiry(key, hash);
        context.Keyspace.SignalFieldsExpired(key);
        RemoveIfEmpty(context, key, hash);
        if (hash.Count == 0)
            hash = null;
        return true;
    }

    /// <summary>Publishes the event for modified fields and reschedules their expiry.</summary>
    public static void OnFieldsChanged(CommandContext context, ReadOnlySpan<byte> key, HashValue hash,
        ReadOnlySpan<byte> eventName)
    {
        context.Keyspace.ScheduleFieldExpiry(key, hash);
        context.Keyspace.SignalModified(key, EventClass.Hash, eventName);
    }

    /// <summary>As <see cref="TryWrite"/>; an absent hash is created. False after a WRONGTYPE reply.</summary>
    public static bool TryWriteOrCreate(CommandContext context, CommandArgs args, out HashValue hash)
    {
        hash = null!;
        if (!TryWrite(context, args, out HashValue? found))
            return false;
        hash = found ?? Create(context, args[1]);
        return true;
    }

    /// <summary>Stores an empty hash at a key that is absent.</summary>
    public static HashValue Create(CommandContext context, ReadOnlySpan<byte> key)
    {
        HashValue hash = new();
        context.Keyspace.Set(key, new RedisValue(hash));
        return hash;
    }

    /// <summary>Publishes the events for removed fields, and deletes the key if the hash is empty.</summary>
    public static void OnFieldsRemoved(CommandContext context, ReadOnlySpan<byte> key, HashValue hash,
        ReadOnlySpan<byte> eventName)
    {
        OnFieldsChanged(context, key, hash, eventName);
        RemoveIfEmpty(context, key, hash);
    }

    private static void RemoveIfEmpty(CommandContext context, ReadOnlySpan<byte> key, HashValue hash)
    {
        if (hash.Count > 0)
            return;
        context.Keyspace.Remove(key);
        context.Keyspace.Notify(EventClass.Generic, "del"u8, key);
    }
}
