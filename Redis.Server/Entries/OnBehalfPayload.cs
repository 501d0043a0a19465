using Raft.Storage;

namespace Redis.Server.Entries;

/// <summary>
/// A payload on behalf of a restricted user: kind, length of a text (4 bytes, little-endian), the text, which is the
/// user's name and ACL rules (<see cref="Security.CallerRights"/>), then the actual payload. Only for commands that
/// check rights while they are applied: scripts, SORT.
/// </summary>
internal static class OnBehalfPayload
{
    private const int HeaderSize = 5;

    public static byte[] Build(ReadOnlySpan<byte> user, ReadOnlySpan<byte> payload)
    {
        byte[] built = new byte[HeaderSize + user.Length + payload.Length];
        new ByteWriter(built).Put(EntryPayload.OnBehalf).Put(user.Length).Put(user).Put(payload);
        return built;
    }

    /// <summary>Removes the user's text from the payload, and returns whether there was one.</summary>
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
