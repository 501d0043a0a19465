using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.Monitoring;

/// <summary>The media type and UTF-8 body of an HTTP response.</summary>
internal sealed record HttpResource(string Type, byte[] Body);

/// <summary>
/// The HTTP server on metrics-port: GET /metrics for Prometheus, GET /ready for load balancers, and GET / for a web
/// page with the cluster's status. It serves one request per connection. Protected mode applies as it does to Redis
/// clients.
/// </summary>
internal sealed class MetricsEndpoint(PrometheusText metrics, ClusterPage page, Func<NodeReadiness> readiness,
    ProtectedMode protection, ILogger logger) : IDisposable
{
    /// <summary>Connections beyond this limit are closed, so they cannot exhaust the node's file descriptors.</summary>
    public const int MaxConnections = 16;

    private const int MaxRequestLength = 8 * 1024;
    private const int Backlog = 16;
    private const string ProtectedModeError =
        "Protected mode: without a password only this machine is served. Set requirepass, or protected-mode no.\n";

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
                logger.LogInformation("Metrics at http://{Address}/metrics, and the cluster page at http://{Page}/",
                    socket.LocalEndPoint, socket.LocalEndPoint);
                _ = AcceptLoop.RunAsync(socket.AcceptAsync, OnAccepted, logger);
            }
        }
    }

    public void Dispose()
    {
        foreach (Socket socket in _sockets)
            socket.Dispose();
    }

    /// <summary>
    /// The response to /ready, whose body is the reply of RAFT.HEALTH. A member that was ready until recently passes,
    /// because an election would otherwise take all nodes out of the balancer at once.
    /// </summary>
    public static (string Status, HttpResource Answer) Verdict(NodeReadiness node)
    {
        bool passes = node.Role is not null && (node.NotReadyReason is null || node.WasRecentlyReady);
        return (passes ? "200 OK" : "503 Service Unavailable", Text($"{HealthCommand.Describe(node)}\n"));
    }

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
                (string status, HttpResource content) = protection.Rejects(client.RemoteEndPoint)
                    ? ("403 Forbidden", Text(ProtectedModeError))
                    : await RouteAsync(method, path).ConfigureAwait(false);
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

    private async ValueTask<(string Status, HttpResource Answer)> RouteAsync(string method, string path)
    {
        if (method is not ("GET" or "HEAD"))
            return ("405 Method Not Allowed", Text("Only GET and HEAD are supported\n"));
        if (path == "/ready")
            return Verdict(readiness());
        if (await FindAsync(path).ConfigureAwait(false) is { } found)
            return ("200 OK", found);
        return ("404 Not Found",
            Text("Metrics are at /metrics, readiness is at /ready, and the cluster page is at /\n"));
    }

    private async ValueTask<HttpResource?> FindAsync(string path) => path == "/metrics"
        ? new HttpResource("text/plain; version=0.0.4; charset=utf-8", Encoding.UTF8.GetBytes(metrics.Scrape()))
        : await page.FindAsync(path).ConfigureAwait(false);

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

    private static HttpResource Text(string text) => new("text/plain", Encoding.UTF8.GetBytes(text));

    private static byte[] Headers(string status, HttpResource content) => Encoding.ASCII.GetBytes(
        $"HTTP/1.1 {status}\r\nContent-Type: {content.Type}\r\nContent-Length: {content.Body.Length}\r\n"
        + $"Allow: GET, HEAD\r\n{SecurityHeaders}Connection: close\r\n\r\n");
}
