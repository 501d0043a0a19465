using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.RegularExpressions;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// Stands in front of a node, and discards the replies to chosen writes until it resets its connections. Such a reply
/// proves that its write was committed.
/// </summary>
internal sealed partial class CuttingRelay : IDisposable
{
    private const int BufferSize = 64 * 1024;

    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly Lock _lock = new();
    private readonly HashSet<Link> _links = [];
    private readonly HashSet<string> _lost = [];
    private readonly int _target;
    private string[] _patterns = [];

    public CuttingRelay(int target)
    {
        _target = target;
        _listener.Start();
        _ = AcceptAsync();
    }

    public string Address => $"{_listener.LocalEndpoint}";

    public int Connections
    {
        get
        {
            lock (_lock)
                return _links.Count;
        }
    }

    /// <summary>A connection gets no further replies once one is for a request that matches a pattern.</summary>
    public void DropRepliesTo(string[] patterns)
    {
        lock (_lock)
            _patterns = patterns;
    }

    /// <summary>Resets the connections that have lost replies, and returns the patterns of their writes.</summary>
    public string[] Cut()
    {
        lock (_lock)
        {
            string[] lost = [.. _lost];
            _lost.Clear();
            _patterns = [];
            foreach (Link link in _links.Where(link => link.Pattern is not null).ToArray())
                link.Reset();
            return lost;
        }
    }

    public void Dispose()
    {
        _listener.Dispose();
        lock (_lock)
            Array.ForEach([.. _links], link => link.Reset());
    }

    private static bool IsClosed(Exception exception) =>
        exception is SocketException or ObjectDisposedException or InvalidOperationException;

    /// <summary>A number, string or array: neither an error nor QUEUED.</summary>
    [GeneratedRegex(@"(^|\n)[:$*]\d")]
    private static partial Regex Result();

    /// <summary>The reply of a pop that has found nothing.</summary>
    [GeneratedRegex(@"(^|\n)([$*]-1|_)\r\n\z")]
    private static partial Regex Null();

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
                _ = ServeAsync(await _listener.AcceptSocketAsync());
        }
        catch (Exception exception) when (IsClosed(exception))
        {
            // The test is over.
        }
    }

    private async Task ServeAsync(Socket client)
    {
        using Socket node = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        client.NoDelay = true;
        Link link = new(client, node);
        lock (_lock)
            _links.Add(link);
        try
        {
            await node.ConnectAsync(IPAddress.Loopback, _target);
            Task requests = PassAsync(client, node, text => OnRequests(link, text));
            Task replies = PassAsync(node, client, text => OnReplies(link, text));
            await await Task.WhenAny(requests, replies);
            await Task.WhenAll(requests, replies);
            client.Dispose();
        }
        catch (Exception exception) when (IsClosed(exception))
        {
            link.Reset();
        }

        lock (_lock)
            _links.Remove(link);
    }

    private static async Task PassAsync(Socket from, Socket to, Func<string, bool> mayPass)
    {
        byte[] buffer = new byte[BufferSize];
        while (await from.ReceiveAsync(buffer) is > 0 and int count)
        {
            if (mayPass(Encoding.Latin1.GetString(buffer, 0, count)))
                await to.SendAsync(buffer.AsMemory(0, count));
        }

        to.Shutdown(SocketShutdown.Send);
    }

    private bool OnRequests(Link link, string text)
    {
        lock (_lock)
            link.Requests += text;
        return true;
    }

    private bool OnReplies(Link link, string text)
    {
        lock (_lock)
        {
            if (link.Pattern is null && !Null().IsMatch(text))
                link.Pattern = Array.Find(_patterns, one => Regex.IsMatch(link.Requests, one, RegexOptions.IgnoreCase));
            link.Requests = "";
            if (link.Pattern is not null && Result().IsMatch(text))
                _lost.Add(link.Pattern);
            return link.Pattern is null;
        }
    }

    private sealed class Link(Socket client, Socket node)
    {
        /// <summary>What the client has sent since the latest reply.</summary>
        public string Requests { get; set; } = "";

        /// <summary>The pattern that has stopped its replies.</summary>
        public string? Pattern { get; set; }

        /// <summary>An orderly close would pass for one that the node has meant.</summary>
        public void Reset()
        {
            client.Close(timeout: 0);
            node.Close(timeout: 0);
        }
    }
}
