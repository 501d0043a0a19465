using System.Buffers.Binary;

namespace Raft.Storage.Node;

/// <summary>
/// Encodes log entries that carry an idempotency token. Such an entry has a header before its payload: a fixed 16-byte
/// magic prefix and the 16-byte token.
/// </summary>
/// <remarks>
/// An entry without a token normally has no header. But a payload that happens to begin with the magic prefix would be
/// misread. Such a payload is escaped: it gets a header with the reserved token <see cref="NoToken"/>. Another reserved
/// token marks the node's own entry that raises the application version, which no payload can therefore imitate.
/// The last byte of the prefix says whether a refusal of the entry is remembered (<see cref="RefusalRules"/>).
/// </remarks>
internal static class TokenEntry
{
    public const int HeaderSize = 2 * FieldSize;

    /// <summary>The reserved token of an escaped entry, which means "no token".</summary>
    public static readonly Guid NoToken = new("5d0f3c7a-91be-0e42-36a8-c4d7720be91f");

    private const int FieldSize = 16;

    // The last byte of the prefix.
    private const int RuleAt = FieldSize - 1;
    private const byte ForgetsRefusalRule = 0x2F;
    private const byte RemembersRefusalRule = 0x30;

    // Precedes an application version (4 bytes).
    private static readonly Guid VersionToken = new("b7a41e62-0c5d-0f93-28d1-6e9f43a7c085");

    private static ReadOnlySpan<byte> Magic =>
        [0x8E, 0x52, 0x46, 0x54, 0x54, 0x4F, 0x4B, 0x31, 0xD3, 0x1C, 0x9A, 0x77, 0xB0, 0x65, 0xE4];

    public static byte[] Wrap(Guid token, ReadOnlySpan<byte> payload)
    {
        byte[] entry = new byte[HeaderSize + payload.Length];
        Write(entry, token, payload);
        return entry;
    }

    public static bool IsReserved(Guid token) => token == NoToken || token == VersionToken;

    /// <summary>The entry that raises the application version.</summary>
    public static byte[] ForVersion(int version)
    {
        Span<byte> number = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(number, version);
        return Wrap(VersionToken, number);
    }

    /// <summary>The application version that an entry raises the cluster to; null for any other entry.</summary>
    public static int? VersionOf(ReadOnlySpan<byte> entry) =>
        entry.Length == HeaderSize + sizeof(int) && HasHeader(entry) && TokenOf(entry) == VersionToken
            ? BinaryPrimitives.ReadInt32LittleEndian(entry[HeaderSize..]) : null;

    /// <summary>Writes an entry, with a header unless the token is null.</summary>
    public static void Write(Span<byte> entry, Guid? token, ReadOnlySpan<byte> payload)
    {
        if (token is { } given)
        {
            Magic.CopyTo(entry);
            entry[RuleAt] = ForgetsRefusalRule;
            given.TryWriteBytes(entry[FieldSize..]);
        }

        payload.CopyTo(token is null ? entry : entry[HeaderSize..]);
    }

    /// <summary>Whether <see cref="TryRead"/> would change a payload that is not escaped.</summary>
    public static bool NeedsEscape(ReadOnlySpan<byte> payload) => HasHeader(payload);

    /// <summary>Whether an entry has the program's token, and not a reserved one.</summary>
    public static bool HasToken(ReadOnlySpan<byte> entry) => HasHeader(entry) && !IsReserved(TokenOf(entry));

    public static void MarkAsRememberingRefusal(Span<byte> entryWithToken) =>
        entryWithToken[RuleAt] = RemembersRefusalRule;

    public static bool RemembersRefusal(ReadOnlySpan<byte> entryWithToken) =>
        entryWithToken[RuleAt] == RemembersRefusalRule;

    public static int PayloadLength(ReadOnlySpan<byte> entry) => entry.Length - (HasHeader(entry) ? HeaderSize : 0);

    /// <summary>Removes the header, if there is one, and returns whether the entry has a token.</summary>
    public static bool TryRead(ReadOnlyMemory<byte> entry, out Guid token, out ReadOnlyMemory<byte> payload)
    {
        bool hasHeader = HasHeader(entry.Span);
        token = hasHeader ? TokenOf(entry.Span) : NoToken;
        payload = hasHeader ? entry[HeaderSize..] : entry;
        return token != NoToken;
    }

    private static bool HasHeader(ReadOnlySpan<byte> entry) =>
        entry.Length >= HeaderSize && entry.StartsWith(Magic)
        && entry[RuleAt] is ForgetsRefusalRule or RemembersRefusalRule;

    private static Guid TokenOf(ReadOnlySpan<byte> entry) => new(entry[FieldSize..HeaderSize]);
}
