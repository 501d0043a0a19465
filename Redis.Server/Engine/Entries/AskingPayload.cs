namespace Redis.Server.Engine.Entries;

/// <summary>
/// Marks the log entry payload of a request that the client preceded with Redis Cluster's ASKING. The marker is one
/// byte in front of the original payload.
/// </summary>
internal static class AskingPayload
{
    public static byte[] Wrap(ReadOnlySpan<byte> payload) => [EntryPayload.Asking, .. payload];

    public static bool Take(ref ReadOnlySpan<byte> payload)
    {
        bool isAsking = payload[0] == EntryPayload.Asking;
        if (isAsking)
            payload = payload[1..];
        return isAsking;
    }
}
