using Raft.Storage;

namespace Redis.Server.Entries;

/// <summary>
/// The payload of EXEC: kind, number of commands (4 bytes, little-endian), their RESP arrays. An EXEC with conditions
/// stands before them, uncounted, from <see cref="Data.GroupVersion.Redis88"/> on.
/// </summary>
internal static class TransactionPayload
{
    private const int HeaderSize = 5;

    /// <param name="frames">What was queued.</param>
    /// <param name="exec">EXEC itself, if it has conditions.</param>
    public static byte[] Build(IReadOnlyCollection<byte[]> frames, ReadOnlySpan<byte> exec = default)
    {
        byte[] payload = new byte[HeaderSize + exec.Length + frames.Sum(frame => frame.Length)];
        ByteWriter writer = new ByteWriter(payload).Put(EntryPayload.Transaction).Put(frames.Count).Put(exec);
        foreach (byte[] frame in frames)
            writer = writer.Put(frame);

        return payload;
    }

    public static (int Count, int FramesAt) Read(ReadOnlySpan<byte> payload) =>
        (new ByteReader(payload, 1).Int(), HeaderSize);
}
