using System.Collections.Concurrent;
using System.Globalization;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// Samples the memory of Linux processes that the kernel cannot drop. It stands in for a container's limit, which only
/// root could set.
/// </summary>
internal sealed class ResidentPeak : IDisposable
{
    private readonly ConcurrentDictionary<int, bool> _processes = [];
    private readonly Thread _sampler;
    private volatile bool _isStopped;
    private long _bytes;

    public ResidentPeak()
    {
        _sampler = new Thread(Run) { IsBackground = true };
        _sampler.Start();
    }

    /// <summary>The most that one of the processes has had.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>The most that leaves a container 8 MB and 2 % for the program's code and its sockets.</summary>
    public static long AllowedIn(long container) => container - (container / 50) - (8 << 20);

    /// <summary>What a process has now.</summary>
    public static long Measure(int process) => 1024 * File.ReadLines($"/proc/{process}/status")
        .Select(line => line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries))
        .Where(words => words is ["RssAnon:" or "RssShmem:", ..])
        .Sum(words => long.Parse(words[1], CultureInfo.InvariantCulture));

    public void Watch(int process) => _processes[process] = true;

    public void Dispose()
    {
        _isStopped = true;
        _sampler.Join();
    }

    private void Run()
    {
        for (; !_isStopped; Thread.Sleep(20))
        {
            foreach (int process in _processes.Keys)
            {
                try
                {
                    Volatile.Write(ref _bytes, Math.Max(_bytes, Measure(process)));
                }
                catch (IOException)
                {
                    _processes.TryRemove(process, out _); // it has ended
                }
            }
        }
    }
}
