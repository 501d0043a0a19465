using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>A request that waits for its turn to be asked again: the length of its refusal (4 bytes), that, the payload.</summary>
internal static class RefusedRequest
{
    public static byte[] Join(ReadOnlySpan<byte> refusal, ReadOnlySpan<byte> asked)
    {
        byte[] joined = new byte[sizeof(int) + refusal.Length + asked.Length];
        new ByteWriter(joined).Put(refusal.Length).Put(refusal).Put(asked);
        return joined;
    }

    public static (ReadOnlyMemory<byte> Refusal, ReadOnlyMemory<byte> Asked) Split(ReadOnlyMemory<byte> joined)
    {
        ByteReader reader = new(joined, 0);
        return (reader.Bytes(reader.Int()), reader.Rest());
    }
}
