using System.Text;

namespace Redis.Server.Tests.Simulation;

/// <summary>What an error reply promises.</summary>
internal static class Replies
{
    private static readonly byte[][] Unavailable = Prefixes("CLUSTERDOWN", "LOADING", "TRYAGAIN Leader",
        "TRYAGAIN Too many", "TIMEOUT", "MISCONF", "HELD", "TRYAGAIN the node", "TRYAGAIN The slots");

    private static readonly byte[][] Refusals = Prefixes(
        "CLUSTERDOWN", "LOADING", "TRYAGAIN Leader", "TRYAGAIN Too many", "TIMEOUT no quorum", "MISCONF", "OOM command",
        "NOPERM", "NOAUTH", "NOSCRIPT", "BUSY ", "EXECABORT", "NOCLUSTER", "NOTLEADER", "ERR the token belongs",
        "READONLY", "CROSSSLOT", "TRYAGAIN\r", "HELD", "UNBLOCKED", "TRYAGAIN the node", "TRYAGAIN The slots");

    private static readonly byte[][] Unknown = Prefixes(
        "TIMEOUT not committed", "TIMEOUT no reply", "ERR done in this shard group", "TIMEOUT outcome unknown");

    /// <summary>
    /// Whether it says that the request had no effect. The error of a command inside a script does not.
    /// </summary>
    public static bool IsRefusal(ReadOnlySpan<byte> reply) =>
        StartsWithAny(reply, Refusals) && reply.IndexOf(" script: "u8) < 0;

    /// <summary>Whether it says that the request may or may not take effect.</summary>
    public static bool IsUnknown(ReadOnlySpan<byte> reply) => StartsWithAny(reply, Unknown);

    /// <summary>Whether it blames the state of the cluster.</summary>
    public static bool IsUnavailable(ReadOnlySpan<byte> reply) => StartsWithAny(reply, Unavailable);

    /// <summary>Whether it is neither an error nor null.</summary>
    public static bool HasData(ReadOnlySpan<byte> reply) =>
        reply is [not ((byte)'-' or (byte)'_'), not (byte)'-', ..];

    public static bool IsNullArray(ReadOnlySpan<byte> reply) =>
        reply.SequenceEqual("*-1\r\n"u8) || reply is [(byte)'_', ..];

    private static byte[][] Prefixes(params string[] errors) =>
        [.. errors.Select(error => Encoding.ASCII.GetBytes($"-{error}"))];

    private static bool StartsWithAny(ReadOnlySpan<byte> reply, byte[][] prefixes)
    {
        if (reply is not [(byte)'-', ..])
            return false;

        foreach (byte[] prefix in prefixes)
        {
            if (reply.StartsWith(prefix))
                return true;
        }

        return false;
    }
}
