using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Tools.Metrics;

/// <summary>The media type and UTF-8 body of an HTTP response.</summary>
internal sealed record HttpResource(string Type, byte[] Body);

/// <summary>The HTTP server on the metrics port of a node or a proxy. It serves one request per connection.</summary>
internal abstract class HttpEndpoint(ILogger logger) : IDisposable
{
    /// <summary>Connections beyond this limit are closed, so they cannot exhaust the file descriptors.</summary>
    public const int MaxConnections = 16;

    protected const string Ok = "200 OK";
    protected const string NotFound = "404 Not Found";
    protected const string Unavailable = "503 Service Unavailable";

    private const int MaxRequestLength = 8 * 1024;
    private const int Backlog = 16;

    // The page loads only from this node, never executes data as script, and cannot be embedded by other sites.
    private const string SecurityHeaders =
        "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "
        + "connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'\r\n"
        + "Cross-Origin-Resource-Policy: same-origin\r\nX-Content-Type-Options: nosniff\r\n"
        + "Referrer-Policy: no-referrer\r\nCache-Control: no-store\r\n";

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(5);

    private readonly List<Socket> _sockets = [];
    private int _connections;

    /// <summary>Listens on the given addresses, which use the syntax of the bind option.</summary>
    /// <exception cref="SocketException">The port is in use.</exception>
    public void Start(IEnumerable<string> addresses, int port)
    {
        foreach (string address in addresses)
        {
            if (new BindAddress(address).Listen(port, Backlog, logger) is { } socket)
            {
                _sockets.Add(socket);
                logger.LogInformation("{Text}", Describe(socket.LocalEndPoint));
                _ = AcceptLoop.RunAsync(socket.AcceptAsync, OnAccepted, logger);
            }
        }
    }

    public virtual void Dispose()
    {
        foreach (Socket socket in _sockets)
            socket.Dispose();
    }

    protected static HttpResource Text(string text) => new("text/plain", Encoding.UTF8.GetBytes(text));

    /// <summary>Says for the log what is served at an address.</summary>
    protected abstract string Describe(EndPoint? address);

    protected abstract ValueTask<(string Status, HttpResource Answer)> GetAsync(string path, EndPoint? client);

    private void OnAccepted(Socket client)
    {
        if (Interlocked.Increment(ref _connections) <= MaxConnections)
        {
            _ = AnswerAsync(client);
        }
        else
        {
            Interlocked.Decrement(ref _connections);
            client.Dispose();
        }
    }

    private async Task AnswerAsync(Socket client)
    {
        // Leave the accepting thread, which also serves the other sockets.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        using (client)
        {
            try
            {
                using CancellationTokenSource timeout = Platform.NewTimeout(RequestTimeout);
                string request = await ReadRequestAsync(client, timeout.Token).ConfigureAwait(false);
                (string method, string path) = ParseRequestLine(request);
                (string status, HttpResource content) = method is "GET" or "HEAD"
                    ? await GetAsync(path, client.RemoteEndPoint).ConfigureAwait(false)
                    : ("405 Method Not Allowed", Text("Only GET and HEAD are supported\n"));
                byte[] response = [.. Headers(status, content), .. method == "HEAD" ? [] : content.Body];
                await client.SendAsync(response, SocketFlags.None, timeout.Token).ConfigureAwait(false);
                client.Shutdown(SocketShutdown.Send);
            }
            catch (Exception exception) when (exception is SocketException or OperationCanceledException or IOException)
            {
                logger.LogDebug("A request for metrics failed: {Reason}", exception.Message);
            }
            finally
            {
                Interlocked.Decrement(ref _connections);
            }
        }
    }

    /// <summary>Returns the method and the path without its query; both are empty for a malformed request.</summary>
    private static (string Method, string Path) ParseRequestLine(string request) =>
        request.Split(' ', 3) is [var method, var target, _] ? (method, target.Split('?')[0]) : ("", "");

    private static async Task<string> ReadRequestAsync(Socket client, CancellationToken cancellation)
    {
        byte[] buffer = new byte[MaxRequestLength];
        int length = 0;
        while (length < buffer.Length)
        {
            int received = await client.ReceiveAsync(buffer.AsMemory(length), SocketFlags.None, cancellation)
                .ConfigureAwait(false);
            length += received;
            string text = Encoding.ASCII.GetString(buffer, 0, length);
            if (received == 0 || text.Contains("\r\n\r\n", StringComparison.Ordinal))
                return text;
        }

        throw new IOException("the request is too long");
    }

    private static byte[] Headers(string status, HttpResource content) => Encoding.ASCII.GetBytes(
        $"HTTP/1.1 {status}\r\nContent-Type: {content.Type}\r\nContent-Length: {content.Body.Length}\r\n"
        + $"Allow: GET, HEAD\r\n{SecurityHeaders}Connection: close\r\n\r\n");
}
