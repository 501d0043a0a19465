namespace Redis.Server.Entries;

/// <summary>The payload of a client that has sent ASKING before: kind, then that payload.</summary>
internal static class AskingPayload
{
    public static byte[] Wrap(ReadOnlySpan<byte> payload) => [EntryPayload.Asking, .. payload];

    /// <summary>Removes the mark, and returns whether there was one.</summary>
    public static bool Take(ref ReadOnlySpan<byte> payload)
    {
        bool isAsking = payload[0] == EntryPayload.Asking;
        payload = isAsking ? payload[1..] : payload;
        return isAsking;
    }
}
