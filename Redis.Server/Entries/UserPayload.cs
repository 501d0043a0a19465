using Raft.Storage;
using Redis.Server.Data;
using Redis.Server.Security;

namespace Redis.Server.Entries;

/// <summary>Which user sent a request, and which state of the replicated users its node checked it against.</summary>
/// <param name="revision">See <see cref="SharedUsers.Revision"/>.</param>
/// <param name="isShared">Whether the user was one of the replicated users then.</param>
/// <param name="name">The name of the user.</param>
internal readonly ref struct RequestUser(long revision, bool isShared, ReadOnlySpan<byte> name)
{
    public long Revision { get; } = revision;

    public bool IsShared { get; } = isShared;

    public ReadOnlySpan<byte> Name { get; } = name;
}

/// <summary>
/// The header that names a request's user (<see cref="RequestUser"/>), from <see cref="GroupVersion.OrderedRights"/> on:
/// kind, revision (8 bytes), whether shared (1 byte), length of the name (4 bytes), the name. For the default user of a
/// cluster whose users have never changed, it is a single byte. The payload follows.
/// </summary>
internal static class UserPayload
{
    private const int NameAt = 1 + 8 + 1 + 4;

    private static readonly byte[] OfDefault = [EntryPayload.DefaultUser];

    public static byte[] Header(string user, long revision, bool isShared)
    {
        if (user == UserDirectory.DefaultName && revision == 0)
            return OfDefault;

        byte[] name = AclText.Bytes(user);
        byte[] header = new byte[NameAt + name.Length];
        new ByteWriter(header).Put(EntryPayload.User).Put(revision).Put((byte)(isShared ? 1 : 0)).Put(name.Length)
            .Put(name);
        return header;
    }

    /// <summary>Removes the header from the payload, and returns whether there was one.</summary>
    public static bool Take(scoped ref ReadOnlySpan<byte> payload, out RequestUser user)
    {
        user = default;
        if (payload[0] == EntryPayload.DefaultUser)
        {
            user = new RequestUser(revision: 0, isShared: false, "default"u8);
            payload = payload[1..];
            return true;
        }

        if (payload[0] != EntryPayload.User)
            return false;

        ByteReader reader = new(payload, 1);
        (long revision, bool isShared, int length) = (reader.Long(), reader.Byte() != 0, reader.Int());
        user = new RequestUser(revision, isShared, payload.Slice(NameAt, length));
        payload = payload[(NameAt + length)..];
        return true;
    }
}
