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
    public const int HeaderSize = 18;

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

    /// <summary>The payload as it would be if memory were full, or not, where it was taken.</summary>
    public static ReadOnlyMemory<byte> Judge(ReadOnlyMemory<byte> payload, bool isOutOfMemory)
    {
        bool hasLimits = payload.Span[0] == EntryPayload.Limits;
        ScriptLimits limits = hasLimits ? Read(payload.Span) : ScriptLimits.Default;
        return limits.IsOutOfMemory == isOutOfMemory ? payload
            : Wrap(limits with { IsOutOfMemory = isOutOfMemory }, hasLimits ? payload[HeaderSize..] : payload);
    }

    public static ScriptLimits Read(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 2);
        return new ScriptLimits(reader.Long(), reader.Long(), payload[1] != 0);
    }
}
