using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// The log entry payload with which a node proposes a blocking command such as BLPOP again. When the cluster presumes a
/// node dead, it removes that node's blocked commands. If the node is in fact alive, it proposes them again with their
/// original deadlines. Layout: payload kind (1 byte), deadline (8 bytes), inner payload.
/// </summary>
/// <remarks>
/// From <see cref="GroupVersion.StrictTokens"/> on, a command with a token also carries the fingerprint of the original
/// request (8 bytes) after the deadline. The fingerprint cannot be recomputed, because the arguments may have been
/// rewritten when the command blocked (XREAD replaces <c>$</c> with an id).
/// </remarks>
internal static class ResumedPayload
{
    private const int HeaderSize = 1 + sizeof(long);

    /// <summary>
    /// Rebuilds a blocked client's request, including its idempotency token (RAFT.ONCE), RESP version and database.
    /// These are added to the given headers.
    /// </summary>
    public static byte[] Build(BlockedClient waiter, RequestHeaders headers = default)
    {
        headers.ResumedDeadline = waiter.Deadline;
        headers.Database = waiter.Database;
        if (waiter.Once is not { } once)
            return headers.Wrap(waiter.Frame);

        headers.ResumedFingerprint = once.Fingerprint;
        headers.ReplyVersion = once.Version;
        return headers.Wrap(OnceCommand.Build(once.Token, [], RequestParser.ArgsOf(waiter.Frame)));
    }

    public static int LengthOf(ulong? fingerprint) => HeaderSize + (fingerprint is null ? 0 : sizeof(long));

    public static Span<byte> Write(Span<byte> to, long deadline, ulong? fingerprint)
    {
        if (fingerprint is { } known)
            new ByteWriter(to).Put(EntryPayload.ResumedWithToken).Put(deadline).Put((long)known);
        else
            new ByteWriter(to).Put(EntryPayload.Resumed).Put(deadline);

        return to[LengthOf(fingerprint)..];
    }

    /// <summary>Strips the header and returns the deadline; 0 if there is no header.</summary>
    public static long Take(ref ReadOnlySpan<byte> payload, out ulong? fingerprint)
    {
        fingerprint = null;
        if (payload[0] is not (EntryPayload.Resumed or EntryPayload.ResumedWithToken))
            return 0;

        ByteReader reader = new(payload, 1);
        long deadline = reader.Long();
        fingerprint = payload[0] == EntryPayload.ResumedWithToken ? (ulong)reader.Long() : null;
        payload = payload[LengthOf(fingerprint)..];
        return deadline;
    }
}
