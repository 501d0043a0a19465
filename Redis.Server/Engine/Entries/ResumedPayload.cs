namespace Redis.Server.Engine;

/// <summary>
/// The payload with which a node proposes a blocking command again. This is needed when the node was wrongly presumed
/// dead, so that its blocked commands were removed. The command keeps its original deadline. Layout: kind, deadline (8
/// bytes), inner payload. This header comes after the proposal id and user headers.
/// </summary>
/// <remarks>
/// From <see cref="GroupVersion.StrictTokens"/> on, a command with an idempotency token also carries the fingerprint of
/// the original request (8 bytes) after the deadline. The fingerprint cannot be recomputed, because the arguments may
/// have been rewritten when the command blocked (XREAD replaces <c>$</c> with an id).
/// </remarks>
internal static class ResumedPayload
{
    private const int HeaderSize = 1 + sizeof(long);

    /// <summary>Rebuilds the waiter's request, including its token, RESP version and database.</summary>
    public static byte[] Build(BlockedClient waiter, int groupVersion = GroupVersion.Newest)
    {
        ReadOnlyMemory<byte> payload = waiter.Frame;
        if (waiter.Once is { } once)
        {
            RequestParser parser = new() { MaxBulkLength = int.MaxValue };
            parser.Parse(waiter.Frame, out _);
            payload = FrameRewriting.Build([OnceCommand.Row.TopLevelName, once.Token], parser.Args(waiter.Frame), 0);
            payload = once.Version == 2 ? payload : OncePayload.Wrap(once.Version, [], payload.Span);
        }

        payload = DatabasePayload.Wrap(waiter.Database, payload);
        if (waiter.Once is { Fingerprint: var sum } && groupVersion >= GroupVersion.StrictTokens)
        {
            byte[] withFingerprint = new byte[HeaderSize + sizeof(long) + payload.Length];
            new PayloadWriter(withFingerprint).Put(EntryPayload.ResumedWithToken).Put(waiter.Deadline).Put((long)sum)
                .Put(payload.Span);
            return withFingerprint;
        }

        byte[] resumed = new byte[HeaderSize + payload.Length];
        new PayloadWriter(resumed).Put(EntryPayload.Resumed).Put(waiter.Deadline).Put(payload.Span);
        return resumed;
    }

    /// <summary>Strips the header and returns the deadline; 0 if there is no header.</summary>
    public static long Take(ref ReadOnlySpan<byte> payload, out ulong? fingerprint)
    {
        fingerprint = null;
        if (payload[0] is not (EntryPayload.Resumed or EntryPayload.ResumedWithToken))
            return 0;

        PayloadReader reader = new(payload, 1);
        long deadline = reader.Long();
        fingerprint = payload[0] == EntryPayload.ResumedWithToken ? (ulong)reader.Long() : null;
        payload = payload[(fingerprint is null ? HeaderSize : HeaderSize + sizeof(long))..];
        return deadline;
    }
}
