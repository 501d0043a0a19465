using System.Text;

namespace Redis.Server.Frontend;

/// <summary>
/// Recognizes error replies after which a request has had no effect, and may be sent elsewhere or again.
/// </summary>
internal static class SlotRefusal
{
    private static readonly byte[][] Prefixes =
    [
        "-MOVED "u8.ToArray(), "-ASK "u8.ToArray(), "-TRYAGAIN\r"u8.ToArray(), "-TRYAGAIN Leadership "u8.ToArray(),
        Admission.NoLeader, "-NOTLEADER "u8.ToArray(), "-LOADING "u8.ToArray(), "-NOCLUSTER "u8.ToArray(),
        "-CLUSTERDOWN The coordinator "u8.ToArray(),
    ];

    /// <summary>Whether the reply is one of these errors.</summary>
    public static bool IsRetryable(ReadOnlySpan<byte> reply)
    {
        if (reply is not [(byte)'-', ..])
            return false;

        foreach (byte[] beginning in Prefixes)
        {
            if (reply.StartsWith(beginning))
                return true;
        }

        return false;
    }

    /// <summary>
    /// Whether the refusal may apply to all requests to the node that sent it, and not just to a key in migration.
    /// </summary>
    public static bool AppliesToWholeNode(ReadOnlySpan<byte> reply) =>
        IsRetryable(reply) && !IsAsk(reply) && !reply.StartsWith("-TRYAGAIN\r"u8);

    public static bool IsAsk(ReadOnlySpan<byte> reply) => reply.StartsWith("-ASK "u8);

    /// <summary>The address in MOVED or ASK; null for any other reply.</summary>
    public static string? AddressIn(ReadOnlySpan<byte> reply) => IsAsk(reply) || reply.StartsWith("-MOVED "u8)
        ? Encoding.ASCII.GetString(reply[(reply.LastIndexOf((byte)' ') + 1)..]).TrimEnd()
        : null;
}
