namespace Redis.Server.Engine.Entries;

/// <summary>
/// Wraps a transaction that has a token and commands with node-local replies, as the RESP request
/// <c>RAFT.LOCALS transaction</c>. The wrapper directly follows the token's header.
/// </summary>
/// <remarks>
/// The transaction may be relayed to a shard group with members of an earlier release, each of which would store its
/// own reply. They all refuse an unknown command alike.
/// </remarks>
internal static class LocalRepliesPayload
{
    private static ReadOnlySpan<byte> Prefix => "*2\r\n$11\r\nRAFT.LOCALS\r\n"u8;

    public static byte[] Wrap(ReadOnlySpan<byte> transaction)
    {
        byte[] wrapped = new byte[Prefix.Length + PayloadBulk.LengthOf(transaction.Length)];
        Prefix.CopyTo(wrapped);
        transaction.CopyTo(PayloadBulk.Reserve(wrapped.AsSpan(Prefix.Length), transaction.Length));
        return wrapped;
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
