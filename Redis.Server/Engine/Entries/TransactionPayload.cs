using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// The log entry payload of a MULTI/EXEC transaction. Layout: payload kind (1 byte), number of queued commands (4
/// bytes, little-endian), the commands as RESP arrays.
/// </summary>
/// <remarks>
/// From <see cref="GroupVersion.Redis88"/> on, EXEC may have conditions (IFEQ, NX, …). The EXEC request itself is then
/// stored before the queued commands, and is not counted among them.
/// </remarks>
internal static class TransactionPayload
{
    private const int HeaderSize = 5;

    /// <param name="frames">The queued commands.</param>
    /// <param name="exec">The EXEC frame if it has conditions; otherwise empty.</param>
    public static byte[] Build(IReadOnlyCollection<byte[]> frames, ReadOnlySpan<byte> exec = default)
    {
        byte[] payload = new byte[HeaderSize + exec.Length + frames.Sum(frame => frame.Length)];
        ByteWriter writer = new ByteWriter(payload).Put(EntryPayload.Transaction).Put(frames.Count).Put(exec);
        foreach (byte[] frame in frames)
            writer = writer.Put(frame);

        return payload;
    }

    /// <summary>Returns the number of queued commands, and the offset of the first RESP array.</summary>
    public static (int Count, int FramesAt) Read(ReadOnlySpan<byte> payload) =>
        (new ByteReader(payload, 1).Int(), HeaderSize);
}
