using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Wraps a log entry's payload that is meant for a database other than 0, as the RESP request <c>SELECT number
/// payload</c>. The number is 4 bytes, little-endian.
/// </summary>
/// <remarks>
/// The wrapper is RESP so that release 0.1.0, which has only database 0, reads it as a SELECT with too many arguments
/// and changes nothing. Newer members likewise change nothing until all members support
/// <see cref="GroupVersion.Databases"/>. So the members agree during a rolling upgrade, and the proposing node need not
/// know which releases they run.
/// </remarks>
internal static class DatabasePayload
{
    private static ReadOnlySpan<byte> Begin => "*3\r\n$6\r\nSELECT\r\n$4\r\n"u8;

    // The inner payload's bulk string follows the number.
    private static int BulkOffset => Begin.Length + sizeof(int) + "\r\n".Length;

    public static bool Is(ReadOnlySpan<byte> payload) => payload.StartsWith(Begin);

    public static int LengthOf(int payload) => BulkOffset + PayloadBulk.LengthOf(payload);

    public static Span<byte> Write(Span<byte> to, int database, int payload)
    {
        new ByteWriter(to).Put(Begin).Put(database).Put("\r\n"u8);
        return PayloadBulk.Reserve(to[BulkOffset..], payload);
    }

    /// <summary>Strips the wrapper and returns the database number; 0 if there is no wrapper.</summary>
    public static int Take(ref ReadOnlySpan<byte> payload)
    {
        if (!Is(payload))
            return 0;

        int database = new ByteReader(payload, Begin.Length).Int();
        payload = payload[PayloadBulk.ContentsAt(payload, BulkOffset)];
        return database;
    }
}
