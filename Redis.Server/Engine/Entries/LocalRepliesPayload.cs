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
        using RespWriter wrapped = new();
        wrapped.Raw(Prefix);
        wrapped.BulkString(transaction);
        return wrapped.Written.ToArray();
    }

    /// <summary>Strips the wrapper, and returns whether there was one.</summary>
    public static bool Take(scoped ref ReadOnlySpan<byte> payload)
    {
        if (!payload.StartsWith(Prefix))
            return false;

        ReadOnlySpan<byte> bulk = payload[Prefix.Length..];
        payload = bulk[(bulk.IndexOf((byte)'\n') + 1)..^"\r\n".Length];
        return true;
    }
}
