using System.Diagnostics;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.Proxy;

internal sealed record TlsFiles(string Cert, string Key, string Ca);

/// <summary>A process between the clients and the nodes: the proxy, or HAProxy.</summary>
internal sealed class Forwarder : IDisposable
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(60);

    private readonly Process _process;

    private Forwarder(int port, string program, params string[] arguments)
    {
        Port = port;
        _process = Process.Start(new ProcessStartInfo(program, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        })!;
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
        try
        {
            WriteUntilAcknowledged().Dispose();
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public int Port { get; }

    public int ProcessId => _process.Id;

    public static Forwarder StartProxy(string server, int[] nodes, TlsFiles? tls = null)
    {
        int port = FreePorts.Next(1);
        string[] secure = tls is null ? [] : ["--tls", "--cacert", tls.Ca, "--cert", tls.Cert, "--key", tls.Key];
        return new Forwarder(port, server,
            ["proxy", .. nodes.Select(node => $"{LocalClusterPlan.Host}:{node}"), "--port", $"{port}", .. secure]);
    }

    /// <summary>
    /// Starts HAProxy with the manual's configuration. It uses the first of the nodes that is up. Like the proxy, it
    /// speaks TLS only to the nodes.
    /// </summary>
    public static Forwarder StartHaproxy(string directory, int[] nodes, TlsFiles? tls = null)
    {
        int port = FreePorts.Next(1);
        string path = Path.Combine(directory, $"haproxy-{port}.cfg");
        string text = File.ReadAllText(Path.Combine("docs", "deploy", "haproxy.cfg"))
            .Replace("bind :6379", $"bind {LocalClusterPlan.Host}:{port}", StringComparison.Ordinal)
            .Replace("balance leastconn", "balance first", StringComparison.Ordinal);
        if (tls is not null)
        {
            File.WriteAllText($"{path}.pem", File.ReadAllText(tls.Cert) + File.ReadAllText(tls.Key));
            text = Regex.Replace(
                text, "# default-server check-ssl.*", _ => $"default-server ssl ca-file {tls.Ca} crt {path}.pem");
        }

        File.WriteAllText(path, Regex.Replace(
            text, @"10\.0\.0\.(\d):6379", node => $"{LocalClusterPlan.Host}:{nodes[node.Groups[1].Value[0] - '1']}"));
        return new Forwarder(port, "haproxy", "-db", "-f", path);
    }

    /// <summary>Writes as a library does that reconnects at once, and returns the connection that succeeded.</summary>
    /// <exception cref="IOException">No write succeeded in time.</exception>
    public RespClient WriteUntilAcknowledged(RespClient? client = null)
    {
        for (long start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < Limit; Thread.Sleep(5))
        {
            try
            {
                client ??= RespDialer.Open(LocalClusterPlan.Host, Port, Limit);
                if (!client.Call("SET", "key", "value").IsError)
                    return client;
            }
            catch (Exception exception) when (exception is IOException or SocketException)
            {
                client?.Dispose();
                client = null;
            }
        }

        throw new IOException($"no write succeeded through port {Port}");
    }

    public void Dispose()
    {
        _process.Kill();
        _process.Dispose();
    }
}
