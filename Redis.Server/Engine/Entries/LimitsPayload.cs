using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Prefixes a log entry's payload with non-default script limits. Layout: the tag <see cref="EntryPayload.Limits"/> (1
/// byte), flags (1 byte), instruction limit and memory limit (8 bytes each, little-endian), the revision of the slots
/// (8 bytes, only with its flag), inner payload.
/// The limits are in the entry so that all nodes enforce the same limits, even if their options differ.
/// </summary>
/// <remarks>
/// OutOfMemory says that the node had no memory for more data when it accepted the request. It is unrelated to the
/// memory limit, which is for Lua. Any flag is enough to require a header. The other flags need
/// <see cref="GroupVersion.RequestFlags"/>, because earlier releases take any value but 0 for OutOfMemory.
/// </remarks>
internal static class LimitsPayload
{
    private const int HeaderSize = 18;
    private const int OutOfMemory = 1, SpansGroups = 2, LacksReplicas = 4, ReleasesToken = 8, HasSlotRevision = 16;

    /// <summary>Wraps the payload, or returns it unchanged if the limits are the defaults.</summary>
    public static ReadOnlyMemory<byte> Wrap(in ScriptLimits limits, ReadOnlyMemory<byte> payload)
    {
        if (limits == ScriptLimits.Default)
            return payload;

        bool hasRevision = limits.SlotRevision != 0;
        byte[] wrapped = new byte[HeaderSize + (hasRevision ? sizeof(long) : 0) + payload.Length];
        int flags = (limits.IsOutOfMemory ? OutOfMemory : 0) | (limits.SpansGroups ? SpansGroups : 0)
            | (limits.LacksReplicas ? LacksReplicas : 0) | (limits.ReleasesToken ? ReleasesToken : 0)
            | (hasRevision ? HasSlotRevision : 0);
        ByteWriter writer = new ByteWriter(wrapped).Put(EntryPayload.Limits).Put((byte)flags)
            .Put(limits.Instructions).Put(limits.Memory);
        if (hasRevision)
            writer = writer.Put(limits.SlotRevision);

        writer.Put(payload.Span);
        return wrapped;
    }

    /// <summary>
    /// Removes the limits from the payload and returns them. Returns the defaults if the payload has none.
    /// </summary>
    public static ScriptLimits Take(ref ReadOnlySpan<byte> payload)
    {
        if (payload[0] != EntryPayload.Limits)
            return ScriptLimits.Default;

        ByteReader reader = new(payload, 2);
        int flags = payload[1];
        bool hasRevision = (flags & HasSlotRevision) != 0;
        ScriptLimits limits = new(Instructions: reader.Long(), Memory: reader.Long(), (flags & OutOfMemory) != 0)
        {
            SpansGroups = (flags & SpansGroups) != 0,
            LacksReplicas = (flags & LacksReplicas) != 0,
            ReleasesToken = (flags & ReleasesToken) != 0,
            SlotRevision = hasRevision ? reader.Long() : 0,
        };
        payload = payload[(HeaderSize + (hasRevision ? sizeof(long) : 0))..];

        // A header can hold exactly the default values if a release with other defaults wrote it. It must not be
        // mistaken for a missing header, which gets fewer instructions in older group versions (ScriptLimits.In).
        // IsStated takes part in the record's ==, so setting it makes these limits unequal to Default.
        return limits with { IsStated = limits == ScriptLimits.Default };
    }
}
