using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// The user who sent a request, and the ACL revision (a count of the changes to users) against which the receiving node
/// checked the request.
/// </summary>
/// <param name="revision">See <see cref="ReplicatedUsers.Revision"/>.</param>
/// <param name="isShared">
/// Whether the user was stored in the replicated state at that revision, and not only in the node's configuration.
/// </param>
/// <param name="name">The user name.</param>
internal readonly ref struct RequestUser(long revision, bool isShared, ReadOnlySpan<byte> name)
{
    public long Revision { get; } = revision;

    public bool IsShared { get; } = isShared;

    public ReadOnlySpan<byte> Name { get; } = name;

    /// <summary>
    /// The time, by the leader's clock, at which the connection was accepted without a password; 0 if not applicable.
    /// The request is rejected if a password was already required at that time
    /// (<see cref="ReplicatedUsers.LocksOut"/>).
    /// </summary>
    public long AdmittedAt { get; init; }

    /// <summary>The hash of the client's password if its node may have missed a revocation; otherwise empty.</summary>
    public ReadOnlySpan<byte> UnconfirmedPassword { get; init; }

    /// <summary>What the login with that password needs from the replicated users.</summary>
    public LoginNeeds Needs { get; init; }
}

/// <summary>
/// The header of a log entry's payload that identifies the request's user (<see cref="RequestUser"/>). It is written
/// only once all members support <see cref="GroupVersion.OrderedRights"/>. Its first byte, the kind, selects one of
/// three layouts.
/// </summary>
/// <remarks>
/// <para>
/// User, the general layout: kind, revision (8 bytes), flags (1), name length (4), name, inner payload. From
/// <see cref="GroupVersion.CurrentPasswords"/> on, a flag can announce a password's hash (64) after the name. The flags
/// then include the <see cref="LoginNeeds"/>.
/// </para>
/// <para>
/// DefaultUser: the kind alone. It stands for the default user of a cluster whose users have never changed.
/// </para>
/// <para>
/// Anonymous: kind, revision (8 bytes), and the time at which the connection was accepted without a password (8). A
/// lagging node may accept such a connection because it has not yet applied the entry that set a password. The recorded
/// time lets every node detect this case. The accepting node uses this layout until it has applied an entry at least as
/// recent as that time.
/// </para>
/// </remarks>
internal static class UserPayload
{
    private const int NameAt = 1 + 8 + 1 + 4;
    private const int AnonymousSize = 1 + 8 + 8;
    private const int SharedFlag = 1;
    private const int PasswordFlag = 2;

    private static readonly byte[] DefaultUserHeader = [EntryPayload.DefaultUser];

    public static byte[] Header(
        string user, long revision, bool isShared, string unconfirmedPassword = "", LoginNeeds needs = LoginNeeds.None)
    {
        bool hasPassword = unconfirmedPassword.Length > 0;
        if (user == AclUser.DefaultName && revision == 0 && !hasPassword)
            return DefaultUserHeader;

        byte[] text = AclText.Bytes(user + unconfirmedPassword);
        byte[] header = new byte[NameAt + text.Length];
        int flags = (isShared ? SharedFlag : 0) | (hasPassword ? PasswordFlag | (int)needs : 0);
        new ByteWriter(header).Put(EntryPayload.User).Put(revision).Put((byte)flags).Put(user.Length).Put(text);
        return header;
    }

    /// <summary>The same header for a request whose login has already passed its check.</summary>
    public static byte[]? WithoutPassword(byte[]? header)
    {
        ReadOnlySpan<byte> bytes = header;
        if (bytes.IsEmpty || !Take(ref bytes, out RequestUser user) || user.UnconfirmedPassword.IsEmpty)
            return header;

        return Header(AclText.Decode(user.Name), user.Revision, user.IsShared);
    }

    public static byte[] AnonymousHeader(long revision, long admittedAt)
    {
        byte[] header = new byte[AnonymousSize];
        new ByteWriter(header).Put(EntryPayload.Anonymous).Put(revision).Put(admittedAt);
        return header;
    }

    /// <summary>The header length for the two kinds that imply the default user; otherwise 0.</summary>
    public static int LengthIfDefault(byte kind) => kind switch
    {
        EntryPayload.DefaultUser => 1,
        EntryPayload.Anonymous => AnonymousSize,
        _ => 0,
    };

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

        if (payload[0] == EntryPayload.Anonymous)
        {
            ByteReader fields = new(payload, 1);
            user = new RequestUser(fields.Long(), isShared: false, "default"u8) { AdmittedAt = fields.Long() };
            payload = payload[AnonymousSize..];
            return true;
        }

        if (payload[0] != EntryPayload.User)
            return false;

        ByteReader reader = new(payload, 1);
        long revision = reader.Long();
        int flags = reader.Byte();
        int length = reader.Int();
        int passwordLength = (flags & PasswordFlag) != 0 ? AclPassword.HashLength : 0;
        user = new RequestUser(revision, (flags & SharedFlag) != 0, payload.Slice(NameAt, length))
        {
            UnconfirmedPassword = payload.Slice(NameAt + length, passwordLength),
            Needs = (LoginNeeds)(flags & ~(SharedFlag | PasswordFlag)),
        };
        payload = payload[(NameAt + length + passwordLength)..];
        return true;
    }
}
