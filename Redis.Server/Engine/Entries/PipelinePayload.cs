using System.Buffers.Binary;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Consecutive writes of one connection that share a log entry. Each is applied as if it had an entry of its own.
/// Layout: the tag <see cref="EntryPayload.Pipeline"/>, the number of requests (1 byte), and for each request its
/// length (2 bytes, little-endian) and its payload with all headers but the proposal id.
/// </summary>
/// <remarks>The methods that read treat any other payload as a pipeline of one request.</remarks>
internal static class PipelinePayload
{
    /// <summary>A higher limit would save little, and make a point-in-time restore coarser.</summary>
    public const int MaxRequests = 32;

    /// <summary>The limit of the whole payload, so that several fit into one pooled block.</summary>
    public const int MaxLength = 16 * 1024;

    public const int HeaderSize = 2;

    /// <summary>The bytes before each request.</summary>
    public const int PrefixSize = sizeof(ushort);

    /// <summary>Writes the header, and returns the space after it.</summary>
    public static Span<byte> WriteHeader(Span<byte> payload, int count)
    {
        payload[0] = EntryPayload.Pipeline;
        payload[1] = checked((byte)count);
        return payload[HeaderSize..];
    }

    /// <summary>Takes the space for the next request from <paramref name="rest"/>.</summary>
    public static Span<byte> Reserve(scoped ref Span<byte> rest, int length)
    {
        BinaryPrimitives.WriteUInt16LittleEndian(rest, checked((ushort)length));
        Span<byte> request = rest.Slice(PrefixSize, length);
        rest = rest[(PrefixSize + length)..];
        return request;
    }

    public static int CountOf(ReadOnlySpan<byte> payload) => payload[0] == EntryPayload.Pipeline ? payload[1] : 1;

    /// <summary>
    /// Finds the next request. <paramref name="offset"/> begins at 0, and is the payload's length after the last one.
    /// </summary>
    public static Range Next(ReadOnlySpan<byte> payload, ref int offset)
    {
        if (payload[0] != EntryPayload.Pipeline)
        {
            offset = payload.Length;
            return ..offset;
        }

        int prefix = Math.Max(offset, HeaderSize);
        offset = prefix + PrefixSize + BinaryPrimitives.ReadUInt16LittleEndian(payload[prefix..]);
        return (prefix + PrefixSize)..offset;
    }
}
