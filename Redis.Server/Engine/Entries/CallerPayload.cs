namespace Redis.Server.Engine;

/// <summary>
/// Wraps a payload with the permissions of a restricted user. Layout: kind, text length (4 bytes, little-endian), the
/// user's name and ACL rules as text (<see cref="CallerCache"/>), inner payload. Used only for scripts and
/// SORT, which check permissions while they are applied.
/// </summary>
internal static class CallerPayload
{
    private const int HeaderSize = 5;

    public static byte[] Build(ReadOnlySpan<byte> user, ReadOnlySpan<byte> payload)
    {
        byte[] built = new byte[HeaderSize + user.Length + payload.Length];
        new PayloadWriter(built).Put(EntryPayload.OnBehalf).Put(user.Length).Put(user).Put(payload);
        return built;
    }

    /// <summary>
    /// Strips the header and returns whether there was one. The user's name and rules are returned as text.
    /// </summary>
    public static bool Take(scoped ref ReadOnlySpan<byte> payload, out ReadOnlySpan<byte> user)
    {
        user = default;
        if (payload[0] != EntryPayload.OnBehalf)
            return false;

        user = payload.Slice(HeaderSize, new PayloadReader(payload, 1).Int());
        payload = payload[(HeaderSize + user.Length)..];
        return true;
    }
}
