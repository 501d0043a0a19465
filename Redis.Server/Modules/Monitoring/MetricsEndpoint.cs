using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Modules.Monitoring;

/// <summary>What a path of metrics-port answers with.</summary>
/// <param name="Type">Media type.</param>
/// <param name="Body">UTF-8.</param>
internal sealed record HttpAnswer(string Type, byte[] Body);

/// <summary>
/// metrics-port: answers GET /metrics with the node's figures for Prometheus, and GET / with a page about the cluster.
/// HEAD gets the same headers. One request for each connection. Protected mode applies as it does to clients.
/// </summary>
internal sealed class MetricsEndpoint(
    PrometheusText figures, ClusterPage page, ProtectedMode protection, ILogger logger) : IDisposable
{
    /// <summary>Requests that are answered at the same time; others are turned away.</summary>
    public const int MostAtOnce = 16;

    private const int MaxRequestLength = 8 * 1024;
    private const int Backlog = 16;
    private const string Protected =
        "Protected mode: without a password only this machine is served. Set requirepass, or protected-mode no.\n";

    // Browsers get nothing from elsewhere, run nothing that stands in the data, and show it to no other site.
    private const string Rules = "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "
        + "connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'\r\n"
        + "Cross-Origin-Resource-Policy: same-origin\r\nX-Content-Type-Options: nosniff\r\n"
        + "Referrer-Policy: no-referrer\r\nCache-Control: no-store\r\n";

    private static readonly TimeSpan RequestLimit = TimeSpan.FromSeconds(5);

    private readonly List<Socket> _sockets = [];
    private int _underWay;

    /// <summary>Listens on these addresses, written as in bind.</summary>
    /// <exception cref="SocketException">The port is in use.</exception>
    public void Start(IEnumerable<string> addresses, int port)
    {
        foreach (string address in addresses)
        {
            if (new BindAddress(address).Listen(port, Backlog, logger) is { } socket)
            {
                _sockets.Add(socket);
                logger.LogInformation("Metrics at http://{Address}/metrics, and a page about the cluster at http://{Page}/",
                    socket.LocalEndPoint, socket.LocalEndPoint);
                _ = AcceptLoop.RunAsync(socket.AcceptAsync, Welcome, logger);
            }
        }
    }

    public void Dispose()
    {
        foreach (Socket socket in _sockets)
            socket.Dispose();
    }

    /// <summary>Limited, so that these connections cannot take the descriptors that the node needs.</summary>
    private void Welcome(Socket client)
    {
        if (Interlocked.Increment(ref _underWay) <= MostAtOnce)
        {
            _ = AnswerAsync(client);
        }
        else
        {
            Interlocked.Decrement(ref _underWay);
            client.Dispose();
        }
    }

    private async Task AnswerAsync(Socket client)
    {
        // leaves the accepting thread, which serves all sockets
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        using (client)
        {
            try
            {
                using CancellationTokenSource limit = new(RequestLimit);
                string request = await ReadRequestAsync(client, limit.Token).ConfigureAwait(false);
                (string method, string path) = ParseRequestLine(request);
                (string status, HttpAnswer answer) = protection.Refuses(client.RemoteEndPoint)
                    ? ("403 Forbidden", Text(Protected))
                    : await RouteAsync(method, path).ConfigureAwait(false);
                byte[] response = [.. Headers(status, answer), .. method == "HEAD" ? [] : answer.Body];
                await client.SendAsync(response, SocketFlags.None, limit.Token).ConfigureAwait(false);
                client.Shutdown(SocketShutdown.Send);
            }
            catch (Exception exception) when (exception is SocketException or OperationCanceledException or IOException)
            {
                logger.LogDebug("A request for metrics failed: {Reason}", exception.Message);
            }
            finally
            {
                Interlocked.Decrement(ref _underWay);
            }
        }
    }

    private async ValueTask<(string Status, HttpAnswer Answer)> RouteAsync(string method, string path) =>
        method is not ("GET" or "HEAD") ? ("405 Method Not Allowed", Text("Only GET and HEAD are supported\n"))
        : await FindAsync(path).ConfigureAwait(false) is { } found ? ("200 OK", found)
        : ("404 Not Found", Text("The figures are at /metrics, and a page about the cluster at /\n"));

    private async ValueTask<HttpAnswer?> FindAsync(string path) => path == "/metrics"
        ? new HttpAnswer("text/plain; version=0.0.4; charset=utf-8", Encoding.UTF8.GetBytes(figures.Scrape()))
        : await page.FindAsync(path).ConfigureAwait(false);

    /// <summary>The method, and the path without a query; both empty if the request is malformed.</summary>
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

        throw new IOException("a request that is too long");
    }

    private static HttpAnswer Text(string text) => new("text/plain", Encoding.UTF8.GetBytes(text));

    private static byte[] Headers(string status, HttpAnswer answer) => Encoding.ASCII.GetBytes(
        $"HTTP/1.1 {status}\r\nContent-Type: {answer.Type}\r\nContent-Length: {answer.Body.Length}\r\n"
        + $"Allow: GET, HEAD\r\n{Rules}Connection: close\r\n\r\n");
}
