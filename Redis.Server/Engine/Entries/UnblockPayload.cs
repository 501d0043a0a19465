using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// The log entry that unblocks a waiter. Layout: the entry kind (1 byte), the term and index of the waiter's entry (8
/// bytes each, little-endian), the reason (1 byte). For <see cref="UnblockReason.Refused"/> the error text follows.
/// </summary>
internal static class UnblockPayload
{
    private const int Size = 1 + 8 + 8 + 1;

    public static byte[] Build(EntryPosition waiter, UnblockReason reason) => Build(waiter, reason, "");

    /// <summary>
    /// Builds an entry that marks a blocked command to fail with <paramref name="error"/> when its key becomes ready.
    /// The command stays blocked until then. An empty error removes the mark.
    /// </summary>
    public static byte[] BuildRefusal(EntryPosition waiter, string error) =>
        Build(waiter, UnblockReason.Refused, error);

    /// <summary>Returns the error text of a payload from <see cref="BuildRefusal"/>.</summary>
    public static ReadOnlySpan<byte> Error(ReadOnlySpan<byte> payload) => payload[Size..];

    private static byte[] Build(EntryPosition waiter, UnblockReason reason, string error)
    {
        byte[] payload = new byte[Size + error.Length];
        Encoding.Latin1.GetBytes(error, payload.AsSpan(Size));
        new ByteWriter(payload).Put(EntryPayload.Unblock).Put(waiter).Put((byte)reason);
        return payload;
    }

    public static (EntryPosition Waiter, UnblockReason Reason) Read(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 1);
        return (reader.Position(), (UnblockReason)reader.Byte());
    }
}
