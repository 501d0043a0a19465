using System.Globalization;
using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Memory;

/// <summary>
/// Builds the OOM error. The server stores the replies to RAFT.ONCE (idempotent) requests for retries, and deleting
/// keys does not free them. If they use significant memory, the error therefore reports their size. Older releases
/// measure that size on each node, so the error must not be stored in replicated state or passed to a script.
/// </summary>
internal static class OutOfMemoryReply
{
    private const int NegligibleBytes = 64 * 1024;

    private static readonly byte[] StandardError = [(byte)'-', .. Errors.OutOfMemory, .. "\r\n"u8];

    /// <summary>Returns the complete RESP error. Thread-safe.</summary>
    public static byte[] Build(Databases databases)
    {
        long replyBytes = databases.StoredReplies.CountedBytes;
        if (replyBytes <= Math.Max(NegligibleBytes, databases.UsedMemory / 10))
            return StandardError;

        string advice = string.Create(CultureInfo.InvariantCulture,
            $" Stored answers of RAFT.ONCE take {replyBytes} bytes: a shorter once-retention frees them.\r\n");
        return [(byte)'-', .. Errors.OutOfMemory, .. Encoding.ASCII.GetBytes(advice)];
    }
}
