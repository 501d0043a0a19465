using System.Net.Sockets;

namespace Raft.Storage;

/// <summary>How connections to other nodes end without a mistake of this program's.</summary>
internal static class LinkFailures
{
    /// <summary>Whether the other side, or the way to it, is the cause.</summary>
    public static bool IsOne(Exception exception) => exception is IOException or SocketException
        or ObjectDisposedException or OperationCanceledException or FormatException;

    /// <summary>For the operator.</summary>
    public static string ReasonOf(Exception exception) => exception switch
    {
        OperationCanceledException => "no answer in time",
        ObjectDisposedException => "the connection was closed",
        _ => exception.Message,
    };
}
