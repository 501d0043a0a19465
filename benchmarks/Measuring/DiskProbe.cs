using System.Diagnostics;
using Raft.Storage;

namespace Benchmarks.Measuring;

/// <summary>
/// Repeatedly writes and syncs one page of a separate file to measure disk stalls, during which no node can acknowledge
/// anything.
/// </summary>
internal sealed class DiskProbe : IDisposable
{
    private static readonly TimeSpan Rest = TimeSpan.FromMilliseconds(10);

    private readonly IDiskFile _file;
    private readonly Thread _thread;
    private readonly Lock _lock = new();
    private TimeSpan _longest;
    private volatile bool _isOver;

    public DiskProbe(string directory)
    {
        Directory.CreateDirectory(directory);
        _file = new PosixDisk().Open(Path.Combine(directory, "probe"), DiskOpen.Create);
        _thread = new Thread(Run) { IsBackground = true };
        _thread.Start();
    }

    /// <summary>The longest sync since the last call, in milliseconds.</summary>
    public double TakeLongest()
    {
        lock (_lock)
        {
            (TimeSpan longest, _longest) = (_longest, default);
            return longest.TotalMilliseconds;
        }
    }

    public void Dispose()
    {
        _isOver = true;
        _thread.Join();
        _file.Dispose();
    }

    private void Run()
    {
        byte[] page = new byte[4096];
        while (!_isOver)
        {
            long began = Stopwatch.GetTimestamp();
            _file.Write(page, 0);
            _file.Sync();
            TimeSpan took = Stopwatch.GetElapsedTime(began);
            lock (_lock)
                _longest = took > _longest ? took : _longest;

            Thread.Sleep(Rest);
        }
    }
}
