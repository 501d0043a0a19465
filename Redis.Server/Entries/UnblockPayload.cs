using System.Text;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Data;

namespace Redis.Server.Entries;

/// <summary>
/// The payload that ends a wait: kind, the waiter's term and index (8 bytes each, little-endian), reason. With the
/// reason <see cref="UnblockReason.Refused"/> the error follows.
/// </summary>
internal static class UnblockPayload
{
    private const int Size = 1 + 8 + 8 + 1;

    public static byte[] Build(EntryId waiter, UnblockReason reason) => Build(waiter, reason, "");

    /// <param name="waiter">Which.</param>
    /// <param name="error">The reply it gets when its turn comes; empty: it is served after all.</param>
    public static byte[] BuildRefusal(EntryId waiter, string error) => Build(waiter, UnblockReason.Refused, error);

    /// <summary>The error of a refusal.</summary>
    public static ReadOnlySpan<byte> Error(ReadOnlySpan<byte> payload) => payload[Size..];

    private static byte[] Build(EntryId waiter, UnblockReason reason, string error)
    {
        byte[] payload = new byte[Size + error.Length];
        Encoding.Latin1.GetBytes(error, payload.AsSpan(Size));
        new ByteWriter(payload).Put(EntryPayload.Unblock).Put(waiter).Put((byte)reason);
        return payload;
    }

    public static (EntryId Waiter, UnblockReason Reason) Read(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 1);
        return (reader.Id(), (UnblockReason)reader.Byte());
    }
}
