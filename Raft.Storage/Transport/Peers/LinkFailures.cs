using System.Net.Sockets;

namespace Raft.Storage.Links;

internal static class LinkFailures
{
    /// <summary>Whether the peer or the network caused the exception.</summary>
    public static bool IsExpected(Exception exception) => exception is IOException or SocketException
        or ObjectDisposedException or OperationCanceledException or FormatException;

    public static string ReasonOf(Exception exception) => exception switch
    {
        OperationCanceledException => "no answer in time",
        ObjectDisposedException => "the connection was closed",
        _ => exception.Message,
    };
}
