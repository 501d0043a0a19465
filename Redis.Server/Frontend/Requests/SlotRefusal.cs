using System.Text;

namespace Redis.Server.Frontend;

/// <summary>Replies that say of a request: nothing has happened, ask elsewhere or a little later.</summary>
internal static class SlotRefusal
{
    private static readonly byte[][] Beginnings =
    [
        "-MOVED "u8.ToArray(), "-ASK "u8.ToArray(), "-TRYAGAIN\r"u8.ToArray(), "-TRYAGAIN Leadership "u8.ToArray(),
        Admission.NoLeader, "-NOTLEADER "u8.ToArray(), "-LOADING "u8.ToArray(), "-NOCLUSTER "u8.ToArray(),
        "-CLUSTERDOWN The coordinator "u8.ToArray(),
    ];

    public static bool IsOne(ReadOnlySpan<byte> reply)
    {
        if (reply is not [(byte)'-', ..])
            return false;

        foreach (byte[] beginning in Beginnings)
        {
            if (reply.StartsWith(beginning))
                return true;
        }

        return false;
    }

    /// <summary>
    /// Whether it is not, or not only, about a key that is on its way: then the node may refuse everything for now.
    /// </summary>
    public static bool IsOfNode(ReadOnlySpan<byte> reply) =>
        IsOne(reply) && !IsAsk(reply) && !reply.StartsWith("-TRYAGAIN\r"u8);

    /// <summary>Whether the node that is named is to be asked with ASKING.</summary>
    public static bool IsAsk(ReadOnlySpan<byte> reply) => reply.StartsWith("-ASK "u8);

    /// <summary>Where MOVED and ASK send a client; null: it is another refusal.</summary>
    public static string? AddressIn(ReadOnlySpan<byte> reply) => IsAsk(reply) || reply.StartsWith("-MOVED "u8)
        ? Encoding.ASCII.GetString(reply[(reply.LastIndexOf((byte)' ') + 1)..]).TrimEnd()
        : null;
}
