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
        for (ReadOnlySpan<byte> left = payload[1..]; !left.IsEmpty && context.Budget.MeasureBytesToEvict() > 0;)
        {
            ByteReader reader = new(left, 0);
            int database = reader.Int();
            ReadOnlySpan<byte> key = reader.Take(reader.Int());
            left = left[((2 * sizeof(int)) + key.Length)..];
            if (context.State.Slots?.IsSettled(key) != false && context.Databases[database].Evict(key, needsExpiry))
                ReservedKeys.Of(context)?.OnDeleted(database, key);
        }
    }
}
