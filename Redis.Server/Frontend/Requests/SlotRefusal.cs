using System.Text;

namespace Redis.Server.Frontend;

/// <summary>
/// Recognizes the error replies which guarantee that a request had no effect. Such a request can safely be retried or
/// sent to another node.
/// </summary>
internal static class SlotRefusal
{
    // A TRYAGAIN without further text means that the request's keys are being migrated. Its prefix ends with a carriage
    // return, so that it matches no other TRYAGAIN.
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
    /// Whether other requests to the same node may be refused too. False for ASK and for TRYAGAIN without text, which
    /// concern only keys in migration.
    /// </summary>
    public static bool AppliesToWholeNode(ReadOnlySpan<byte> reply) =>
        IsRetryable(reply) && !IsAsk(reply) && !reply.StartsWith("-TRYAGAIN\r"u8);

    public static bool IsAsk(ReadOnlySpan<byte> reply) => reply.StartsWith("-ASK "u8);

    /// <summary>The address in MOVED or ASK; null for any other reply.</summary>
    public static string? AddressIn(ReadOnlySpan<byte> reply) => IsAsk(reply) || reply.StartsWith("-MOVED "u8)
        ? Encoding.ASCII.GetString(reply[(reply.LastIndexOf((byte)' ') + 1)..]).TrimEnd()
        : null;
}
