using System.Net.Sockets;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.LowLevel;

/// <summary>Accepts connections from a listening socket, and survives the errors of single connections.</summary>
internal static class AcceptLoop
{
    // Prevents a busy loop while the process has no free file descriptor.
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    /// <summary>Runs until the listener is closed.</summary>
    /// <param name="accept">Accepts the listener's next connection.</param>
    /// <param name="onAccepted">Takes ownership of each socket. Must not block.</param>
    /// <param name="logger">Gets a warning for the first of consecutive failures.</param>
    public static async Task RunAsync(Func<Task<Socket>> accept, Action<Socket> onAccepted, ILogger logger)
    {
        int failures = 0;
        while (true)
        {
            try
            {
                Dispatch(await accept().ConfigureAwait(false), onAccepted, logger);
                failures = 0;
            }
            catch (Exception exception) when (exception is ObjectDisposedException
                or SocketException { SocketErrorCode: SocketError.OperationAborted })
            {
                return;
            }
            catch (SocketException exception)
            {
                // The process is out of descriptors, or the client has aborted. The listener still works. Retry the
                // first failure at once, and pause before further retries.
                failures++;
                if (failures == 1)
                {
                    logger.LogWarning("Could not accept a connection: {Reason}", exception.Message);
                    continue;
                }

                await Task.Delay(RetryDelay).ConfigureAwait(false);
            }
        }
    }

    private static void Dispatch(Socket socket, Action<Socket> onAccepted, ILogger logger)
    {
        try
        {
            onAccepted(socket);
        }
        catch (Exception exception)
        {
            logger.LogDebug("Error accepting a client connection: {Reason}", exception.Message);
            socket.Dispose();
        }
    }
}
