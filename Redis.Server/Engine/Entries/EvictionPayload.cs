using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// The keys that the leader has chosen to evict, least valuable first. Layout: <see cref="EntryPayload.Eviction"/>, and
/// for each key its database and length (4 bytes each, little-endian) and its name.
/// </summary>
/// <remarks>
/// Other entries may have overtaken the choice, such as PERSIST, DEL or a change of the policy. So the entry only
/// proposes: whether a key may and must still go is decided when it is applied.
/// </remarks>
internal static class EvictionPayload
{
    private const int MaxQuickLength = 16 * 1024;

    public static byte[] Build(IReadOnlyList<Victim> victims)
    {
        ByteBuilder payload = new ByteBuilder().Put(EntryPayload.Eviction);
        foreach ((Keyspace keyspace, int index) in victims)
            payload.Put(keyspace.Number).PutWord(keyspace.KeyAt(index));
        return payload.ToArray();
    }

    public static bool IsQuick(ReadOnlySpan<byte> payload) => payload.Length <= MaxQuickLength;

    public static void Apply(ReadOnlySpan<byte> payload, CommandContext context)
    {
        bool needsExpiry = context.Options.Eviction == EvictionScope.Volatile;
        ByteReader reader = new(payload, 1);
        for (int prefetched = 0; !reader.IsAtEnd && context.Budget.MeasureBytesToEvict() > 0; prefetched--)
        {
            if (Prefetch.IsSupported && prefetched == 0)
                prefetched = PrefetchNext(reader, context.Databases);
            int database = reader.Int();
            ReadOnlySpan<byte> key = reader.Take(reader.Int());
            if (context.State.Slots?.IsSettled(key) != false && context.Databases[database].Evict(key, needsExpiry))
                ReservedKeys.Of(context)?.OnDeleted(database, key);
        }
    }

    /// <summary>
    /// Victims are cold, so their removal is mostly cache misses. This overlaps those of the next few keys of one
    /// database, and returns their number.
    /// </summary>
    private static int PrefetchNext(ByteReader reader, Databases databases)
    {
        Span<uint> hashes = stackalloc uint[Prefetch.MaxKeys];
        int database = reader.Int(), count = 0;
        do
        {
            hashes[count++] = KeyTable.HashOf(reader.Take(reader.Int()));
        }
        while (count < hashes.Length && !reader.IsAtEnd && reader.Int() == database);
        databases.Find(database)?.PrefetchRemovals(hashes[..count]);
        return count;
    }
}
