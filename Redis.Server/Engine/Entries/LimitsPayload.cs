using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Prefixes a log entry's payload with its script limits and flags. Layout: the tag <see cref="EntryPayload.Limits"/>
/// (1 byte), flags (1 byte), instruction limit and memory limit (8 bytes each, little-endian), the revision of the
/// slots (8 bytes, only with its flag), inner payload.
/// The limits are in the entry so that all nodes enforce the same limits, even if their options differ.
/// </summary>
/// <remarks>Before <see cref="GroupVersion.RequestFlags"/>, the only flag is OutOfMemory.</remarks>
internal static class LimitsPayload
{
    private const int HeaderSize = 18;
    private const int OutOfMemory = 1, SpansGroups = 2, LacksReplicas = 4, ReleasesToken = 8, HasSlotRevision = 16;
    private const int DefaultChosen = 32;

    public static int LengthOf(RequestFlags flags) => HeaderSize + (flags.SlotRevision != 0 ? sizeof(long) : 0);

    public static Span<byte> Write(Span<byte> to, ScriptLimits limits, RequestFlags flags)
    {
        int bits = (flags.IsOutOfMemory ? OutOfMemory : 0) | (flags.SpansGroups ? SpansGroups : 0)
            | (flags.LacksReplicas ? LacksReplicas : 0) | (flags.ReleasesToken ? ReleasesToken : 0)
            | (flags.SlotRevision != 0 ? HasSlotRevision : 0) | (limits.IsDefaultChosen ? DefaultChosen : 0);
        ByteWriter writer = new ByteWriter(to).Put(EntryPayload.Limits).Put((byte)bits)
            .Put(limits.Instructions).Put(limits.Memory);
        if (flags.SlotRevision != 0)
            writer.Put(flags.SlotRevision);

        return to[LengthOf(flags)..];
    }

    /// <summary>Strips the header and returns its limits; null if there is no header.</summary>
    public static ScriptLimits? Take(scoped ref ReadOnlySpan<byte> payload, out RequestFlags flags)
    {
        flags = default;
        if (payload[0] != EntryPayload.Limits)
            return null;

        ByteReader reader = new(payload, 2);
        int bits = payload[1];
        ScriptLimits limits = new(Instructions: reader.Long(), Memory: reader.Long())
        {
            IsDefaultChosen = (bits & DefaultChosen) != 0,
        };
        bool hasRevision = (bits & HasSlotRevision) != 0;
        flags = new RequestFlags
        {
            IsOutOfMemory = (bits & OutOfMemory) != 0,
            SpansGroups = (bits & SpansGroups) != 0,
            LacksReplicas = (bits & LacksReplicas) != 0,
            ReleasesToken = (bits & ReleasesToken) != 0,
            SlotRevision = hasRevision ? reader.Long() : 0,
        };
        payload = payload[(HeaderSize + (hasRevision ? sizeof(long) : 0))..];
        return limits;
    }
}
