using Raft.Storage;
using Redis.Server.Data;

namespace Redis.Server.Entries;

/// <summary>
/// Limits of the scripts in another payload, where they are not the usual: kind, whether memory was full, instructions,
/// bytes (8 each, little-endian), then that payload. What a script may use is part of its entry, so that options of
/// nodes may differ.
/// </summary>
internal static class LimitsPayload
{
    private const int HeaderSize = 18;

    /// <summary>The payload, with limits before it if they are not the usual.</summary>
    public static ReadOnlyMemory<byte> Wrap(in ScriptLimits limits, ReadOnlyMemory<byte> payload)
    {
        if (limits == ScriptLimits.Default)
            return payload;

        byte[] wrapped = new byte[HeaderSize + payload.Length];
        new ByteWriter(wrapped).Put(EntryPayload.Limits).Put(limits.IsOutOfMemory ? (byte)1 : (byte)0)
            .Put(limits.Instructions).Put(limits.Memory).Put(payload.Span);
        return wrapped;
    }

    /// <summary>Removes the limits from the payload and returns them.</summary>
    public static ScriptLimits Take(ref ReadOnlySpan<byte> payload)
    {
        if (payload[0] != EntryPayload.Limits)
            return ScriptLimits.Default;

        ByteReader reader = new(payload, 2);
        ScriptLimits limits = new(reader.Long(), reader.Long(), payload[1] != 0);
        payload = payload[HeaderSize..];
        return limits;
    }
}
