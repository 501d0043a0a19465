using System.IO.Pipelines;
using System.Net.Sockets;
using System.Net.WebSockets;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Raft.Core;
using Raft.Storage;

namespace Embedding;

/// <summary>Carries the connections of one Raft group as WebSockets, on the web server's port.</summary>
public sealed class WebSocketTransport(string group, string secret) : RaftTransport
{
    private const string SecretHeader = "Raft-Secret";

    // Pings detect a peer that has vanished without closing its connection.
    private static readonly TimeSpan KeepAlive = TimeSpan.FromSeconds(5);

    public string Path => $"/raft/{group}";

    public override async ValueTask<IDuplexPipe> ConnectAsync(string address, CancellationToken cancellationToken)
    {
        ClientWebSocket socket = new() { Options = { KeepAliveInterval = KeepAlive, KeepAliveTimeout = KeepAlive } };
        socket.Options.Proxy = null;
        socket.Options.SetRequestHeader(SecretHeader, secret);

        // Outside a trusted network, give Kestrel a certificate and use wss.
        await socket.ConnectAsync(new Uri($"ws://{address}{Path}"), cancellationToken);
        return PipeOf(socket);
    }

    /// <summary>The endpoint for the other nodes. Whoever passes this check can change the replicated state.</summary>
    public async Task ServeAsync(HttpContext http, IHostApplicationLifetime host)
    {
        byte[] given = Encoding.UTF8.GetBytes(http.Request.Headers[SecretHeader].ToString());
        if (!CryptographicOperations.FixedTimeEquals(given, Encoding.UTF8.GetBytes(secret))
            || !http.WebSockets.IsWebSocketRequest)
        {
            http.Response.StatusCode = StatusCodes.Status403Forbidden;
            return;
        }

        WebSocket socket = await http.WebSockets.AcceptWebSocketAsync(
            new WebSocketAcceptContext { KeepAliveInterval = KeepAlive, KeepAliveTimeout = KeepAlive });

        // Without the token, Kestrel would wait for this request when it shuts down.
        await AcceptAsync(PipeOf(socket), host.ApplicationStopping);
    }

    /// <summary>When the node completes the pipe, that disposes the stream and the socket.</summary>
    private static DuplexPipe PipeOf(WebSocket socket)
    {
        Stream stream = WebSocketStream.Create(socket, WebSocketMessageType.Binary, closeTimeout: TimeSpan.Zero);
        return new DuplexPipe(PipeReader.Create(stream, new(bufferSize: 64 * 1024)), PipeWriter.Create(stream));
    }

    private sealed record DuplexPipe(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}

/// <summary>The state machine: a set of names. Adding one is idempotent, so a client can retry.</summary>
public sealed class NameSet : IStateMachine<bool>
{
    public SortedSet<string> Names { get; private set; } = new(StringComparer.Ordinal);

    public bool Apply(in LogEntry entry) => Names.Add(Encoding.UTF8.GetString(entry.Payload.Span));

    public void Save(Stream snapshot) => JsonSerializer.Serialize(snapshot, Names);

    public void Restore(Stream snapshot) =>
        Names = new(JsonSerializer.Deserialize<string[]>(snapshot)!, StringComparer.Ordinal);
}

/// <summary>A web service with two Raft groups. Its one port serves the HTTP API and the nodes of both.</summary>
public static class SharedPortService
{
    /// <summary>Runs one node, with the settings in the section Raft of the configuration.</summary>
    public static async Task<int> Main(string[] arguments)
    {
        try
        {
            await RunAsync(arguments);
            return 0;
        }
        catch (Exception e) when (e is SocketException or IOException or StorageException or ArgumentException)
        {
            Console.Error.WriteLine(e.Message); // a port or the directory is in use, or a setting is wrong
            return 1;
        }
    }

    private static async Task RunAsync(string[] arguments)
    {
        WebApplicationBuilder builder = WebApplication.CreateBuilder(arguments);
        string secret = builder.Configuration["Secret"] is { Length: > 0 } configured
            ? configured : throw new ArgumentException("Pass --Secret=TEXT, with the same text on all nodes.");
        Dictionary<string, WebSocketTransport> transports = [];
        foreach (string group in (string[])["orders", "customers"])
        {
            WebSocketTransport transport = transports[group] = new(group, secret);
            builder.Services.AddRaftNode<NameSet, bool>(group).BindConfiguration("Raft").PostConfigure(options =>
            {
                options.ClusterName = group;
                options.Adjust(node => node with { Directory = $"{node.Directory}/{group}", Transport = transport });
            });
        }

        WebApplication app = builder.Build();
        app.UseWebSockets();
        foreach ((string group, WebSocketTransport transport) in transports)
        {
            IRaftNode<bool> node = app.Services.GetRequiredKeyedService<IRaftNode<bool>>(group);
            NameSet set = app.Services.GetRequiredKeyedService<NameSet>(group);
            app.Map(transport.Path, transport.ServeAsync);
            app.MapPut($"/{group}/{{name}}", (string name) => node.ProposeAsync(Encoding.UTF8.GetBytes(name)));
            app.MapGet($"/{group}", () => node.ReadAsync(() => new { node.IsLeader, Names = set.Names.ToArray() }));
        }

        app.Lifetime.ApplicationStarted.Register(() => Console.WriteLine(
            $"Type 'curl -X PUT {app.Urls.First()}/orders/first', and open {app.Urls.First()}/orders."));
        await app.RunAsync();
    }
}
