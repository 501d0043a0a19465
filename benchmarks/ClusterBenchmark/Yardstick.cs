using System.Diagnostics;
using System.Globalization;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;

namespace Benchmarks.ClusterBenchmark;

/// <summary>The reference for comparisons: one redis-server that syncs every write to its append-only file.</summary>
internal sealed class Yardstick : IDisposable
{
    private readonly Process _process;

    private readonly int _plainPort;

    private Yardstick(Process process, int plainPort, int port) =>
        (_process, _plainPort, Port) = (process, plainPort, port);

    public int Port { get; }

    public int ProcessId => _process.Id;

    /// <param name="directory">The data directory.</param>
    /// <param name="port">The port. With <paramref name="tlsOptions"/> the next port is used too.</param>
    /// <param name="tlsOptions">The certificate options, if the load uses TLS.</param>
    public static Yardstick Start(string directory, int port, params IReadOnlyList<string> tlsOptions)
    {
        string[] tls = tlsOptions.Count > 0
            ? ["--tls-port", (port + 1).ToString(CultureInfo.InvariantCulture), .. tlsOptions] : [];
        return Start("redis-server", directory, port, tls.Length > 0 ? port + 1 : port,
            ["--appendonly", "yes", "--appendfsync", "always", .. tls]);
    }

    /// <summary>Starts a Redis that RedisRaft's module makes durable instead.</summary>
    public static Yardstick StartRedisRaft(string program, string module, string directory, int port) =>
        Start(program, directory, port, port, ["--loadmodule", module, "--raft.addr", $"127.0.0.1:{port}"]);

    /// <summary>The version of the redis-server on the PATH, such as "8.8.0".</summary>
    public static string Version()
    {
        using Process process =
            Process.Start(new ProcessStartInfo("redis-server", "--version") { RedirectStandardOutput = true })!;
        return process.StandardOutput.ReadToEnd().Split(' ').First(word => word is ['v', '=', ..])[2..];
    }

    public void Dispose()
    {
        _process.Kill(entireProcessTree: true); // a child may be rewriting the append-only file
        _process.WaitForExit();
        _process.Dispose();
    }

    private static Yardstick Start(string program, string directory, int plainPort, int port, string[] options)
    {
        Directory.CreateDirectory(directory);
        ProcessStartInfo start = new(program,
        [
            "--port", plainPort.ToString(CultureInfo.InvariantCulture), "--bind", "127.0.0.1", "--dir", directory,
            "--save", "", "--logfile", "redis.log", .. options,
        ]);
        Yardstick yardstick = new(Process.Start(start)!, plainPort, port);
        try
        {
            yardstick.WaitUntilReady();
            return yardstick;
        }
        catch
        {
            yardstick.Dispose();
            throw;
        }
    }

    private void WaitUntilReady()
    {
        long start = Stopwatch.GetTimestamp();
        while (Stopwatch.GetElapsedTime(start) < TimeSpan.FromSeconds(10) && !_process.HasExited)
        {
            try
            {
                using RespClient connection = RespDialer.Open("127.0.0.1", _plainPort, TimeSpan.FromSeconds(1));
                if (!connection.Call("INFO", "server").IsError)
                    return;
            }
            catch (IOException)
            {
                Thread.Sleep(20); // not listening yet
            }
        }
        throw new IOException($"redis-server does not answer on port {_plainPort}");
    }
}
