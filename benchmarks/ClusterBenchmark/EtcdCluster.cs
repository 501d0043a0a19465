using System.Diagnostics;

namespace Benchmarks.ClusterBenchmark;

/// <summary>Members of etcd with its defaults: writes are synced by a majority, reads are linearizable.</summary>
internal sealed class EtcdCluster : IDisposable
{
    /// <summary>The number of ports that three members need: a client port and a peer port per member.</summary>
    public const int Ports = 2 * Members;

    private const int Members = 3;

    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(20);

    private readonly Process[] _processes;
    private readonly int _firstPort;

    /// <summary>Starts the members. They reach a peer port at the port that <paramref name="proxyOf"/> gives.</summary>
    public EtcdCluster(
        string program, string directory, int firstPort, int members = Members, Func<int, int>? proxyOf = null)
    {
        _firstPort = firstPort;
        Directory.CreateDirectory(directory);
        string[] peers = [.. Enumerable.Range(firstPort + members, members)
            .Select(port => $"http://127.0.0.1:{proxyOf?.Invoke(port) ?? port}")];
        string all = string.Join(',', peers.Select((url, i) => $"m{i}={url}"));
        _processes = [.. Enumerable.Range(0, members).Select(i => Process.Start(program,
        [
            "--name", $"m{i}", "--data-dir", Path.Combine(directory, $"m{i}"), "--initial-cluster", all,
            "--listen-client-urls", UrlOf(i), "--advertise-client-urls", UrlOf(i),
            "--listen-peer-urls", UrlOf(members + i), "--initial-advertise-peer-urls", peers[i],
            "--logger", "zap", "--log-level", "error", "--log-outputs", Path.Combine(directory, $"m{i}.log"),
        ]))];
    }

    /// <summary>Returns the leader's client port.</summary>
    /// <exception cref="IOException">There is no leader.</exception>
    public int FindLeader()
    {
        using HttpClient client = new(new SocketsHttpHandler { UseProxy = false }) { Timeout = MaxWait };
        long start = Stopwatch.GetTimestamp();
        for (int i = 0; Stopwatch.GetElapsedTime(start) < MaxWait; i = (i + 1) % _processes.Length)
        {
            try
            {
                if (client.GetStringAsync($"{UrlOf(i)}/metrics").GetAwaiter().GetResult()
                    .Contains("\netcd_server_is_leader 1", StringComparison.Ordinal))
                {
                    return _firstPort + i;
                }
            }
            catch (HttpRequestException)
            {
                Thread.Sleep(50); // not listening yet
            }
        }

        throw new IOException("etcd has no leader");
    }

    /// <summary>The process of a member, counted from 0.</summary>
    public int ProcessIdOf(int member) => _processes[member].Id;

    public void Dispose()
    {
        foreach (Process process in _processes)
        {
            process.Kill();
            process.WaitForExit();
            process.Dispose();
        }
    }

    private string UrlOf(int offset) => $"http://127.0.0.1:{_firstPort + offset}";
}
