namespace Redis.Server.Engine;

/// <summary>
/// The payload of EXEC. Layout: kind, number of commands (4 bytes, little-endian), their RESP arrays. From
/// <see cref="GroupVersion.Redis88"/> on, an EXEC with conditions (IFEQ, NX, …) is stored before the commands, and is
/// not included in their number.
/// </summary>
internal static class TransactionPayload
{
    private const int HeaderSize = 5;

    /// <param name="frames">The queued commands.</param>
    /// <param name="exec">The EXEC frame if it has conditions; otherwise empty.</param>
    public static byte[] Build(IReadOnlyCollection<byte[]> frames, ReadOnlySpan<byte> exec = default)
    {
        byte[] payload = new byte[HeaderSize + exec.Length + frames.Sum(frame => frame.Length)];
        PayloadWriter writer = new PayloadWriter(payload).Put(EntryPayload.Transaction).Put(frames.Count).Put(exec);
        foreach (byte[] frame in frames)
            writer = writer.Put(frame);

        return payload;
    }

    public static (int Count, int FramesAt) Read(ReadOnlySpan<byte> payload) =>
        (new PayloadReader(payload, 1).Int(), HeaderSize);
}
