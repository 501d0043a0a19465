using Raft.Storage;
using Redis.Server.Data;
using Redis.Server.Protocol;

namespace Redis.Server.Entries;

/// <summary>
/// A command that goes on waiting after its wait was ended without need, until the time that it was to wait for first:
/// kind, that time (8 bytes), the payload. Behind the name.
/// </summary>
internal static class ResumedPayload
{
    private const int HeaderSize = 1 + sizeof(long);

    /// <summary>What the waiter's client asked, as it entered the log: with its token, and how that is answered.</summary>
    public static byte[] Build(BlockedClient waiter)
    {
        ReadOnlyMemory<byte> payload = waiter.Frame;
        if (waiter.Once is { } once)
        {
            RequestParser parser = new() { MaxBulkLength = int.MaxValue };
            parser.Parse(waiter.Frame, out _);
            payload = FrameRewriting.Build([OnceCommand.Row.OwnName, once.Token], parser.Args(waiter.Frame), 0);
            payload = once.Version == 2 ? payload : OncePayload.Wrap(once.Version, [], payload.Span);
        }

        payload = DatabasePayload.Wrap(waiter.Database, payload);
        byte[] resumed = new byte[HeaderSize + payload.Length];
        new ByteWriter(resumed).Put(EntryPayload.Resumed).Put(waiter.Deadline).Put(payload.Span);
        return resumed;
    }

    /// <summary>Removes the time and returns it; 0: there is none.</summary>
    public static long Take(ref ReadOnlySpan<byte> payload)
    {
        if (payload[0] != EntryPayload.Resumed)
            return 0;

        long deadline = new ByteReader(payload, 1).Long();
        payload = payload[HeaderSize..];
        return deadline;
    }
}
