using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Prefixes a log entry's payload with the ACL permissions of the user who sent it, if that user is restricted. Used
/// only for scripts and SORT, which check permissions while they are applied, and must get the same result on every
/// node.
/// </summary>
/// <remarks>
/// Layout: the type byte <see cref="EntryPayload.OnBehalf"/>, the text's length (4 bytes, little-endian), the text (the
/// user's name and ACL rules), and the inner payload.
/// </remarks>
internal static class CallerPayload
{
    private const int HeaderSize = 5;

    public static int LengthOf(int user) => HeaderSize + user;

    public static Span<byte> Write(Span<byte> to, ReadOnlySpan<byte> user)
    {
        new ByteWriter(to).Put(EntryPayload.OnBehalf).Put(user.Length).Put(user);
        return to[LengthOf(user.Length)..];
    }

    /// <summary>
    /// Strips the header and returns whether there was one. The user's name and rules are returned as text.
    /// </summary>
    public static bool Take(scoped ref ReadOnlySpan<byte> payload, out ReadOnlySpan<byte> user)
    {
        user = default;
        if (payload[0] != EntryPayload.OnBehalf)
            return false;

        user = payload.Slice(HeaderSize, new ByteReader(payload, 1).Int());
        payload = payload[(HeaderSize + user.Length)..];
        return true;
    }
}
