namespace Redis.Server.Engine.Entries;

/// <summary>
/// Wraps a transaction that has a token and commands with node-local replies, as the RESP request
/// <c>RAFT.LOCALS transaction</c>. The wrapper directly follows the token's header.
/// </summary>
internal static class LocalRepliesPayload
{
    private static ReadOnlySpan<byte> Prefix => "*2\r\n$11\r\nRAFT.LOCALS\r\n"u8;

    public static int LengthOf(int transaction) => Prefix.Length + PayloadBulk.LengthOf(transaction);

    public static Span<byte> Write(Span<byte> to, int transaction)
    {
        Prefix.CopyTo(to);
        return PayloadBulk.Reserve(to[Prefix.Length..], transaction);
    }

    /// <summary>Strips the wrapper, and returns whether there was one.</summary>
    public static bool Take(scoped ref ReadOnlySpan<byte> payload)
    {
        if (!payload.StartsWith(Prefix))
            return false;

        payload = payload[PayloadBulk.ContentsAt(payload, Prefix.Length)];
        return true;
    }
}
