using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// The log entry payload with which a node proposes a blocking command such as BLPOP again. When the cluster presumes a
/// node dead, it removes that node's blocked commands. If the node is in fact alive, it proposes them again with their
/// original deadlines. Layout: payload kind (1 byte), deadline (8 bytes), inner payload. In an entry, this header
/// follows the headers for the proposal id and the ACL user.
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
    /// </summary>
    public static byte[] Build(BlockedClient waiter, int groupVersion = GroupVersion.Newest)
    {
        ReadOnlyMemory<byte> payload = waiter.Frame;
        if (waiter.Once is { } once)
        {
            payload = FrameRewriting.Build(
                [OnceCommand.Row.TopLevelName, once.Token], RequestParser.ArgsOf(waiter.Frame), 0);
            // RESP2 is the default, and needs no header.
            if (once.Version != 2)
                payload = OncePayload.Wrap(once.Version, [], payload.Span);
        }

        payload = DatabasePayload.Wrap(waiter.Database, payload);
        if (waiter.Once is { Fingerprint: var fingerprint } && groupVersion >= GroupVersion.StrictTokens)
        {
            byte[] withFingerprint = new byte[HeaderSize + sizeof(long) + payload.Length];
            new ByteWriter(withFingerprint).Put(EntryPayload.ResumedWithToken).Put(waiter.Deadline)
                .Put((long)fingerprint).Put(payload.Span);
            return withFingerprint;
        }

        byte[] resumed = new byte[HeaderSize + payload.Length];
        new ByteWriter(resumed).Put(EntryPayload.Resumed).Put(waiter.Deadline).Put(payload.Span);
        return resumed;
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
        payload = payload[(fingerprint is null ? HeaderSize : HeaderSize + sizeof(long))..];
        return deadline;
    }
}
