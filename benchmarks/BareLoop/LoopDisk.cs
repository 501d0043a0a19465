namespace Benchmarks.BareLoop;

/// <summary>Syncs the leader's log on a separate thread, in parallel with the followers.</summary>
internal sealed class LoopDisk
{
    // A node is a process, and has one disk.
    private static readonly AutoResetEvent Given = new(false);

    private readonly LoopLog _log;
    private ReadOnlyMemory<byte> _entries;
    private long _synced;
    private volatile bool _isBusy;

    public LoopDisk(LoopLog log)
    {
        _log = log;
        new Thread(Work) { IsBackground = true, Name = "disk" }.Start();
    }

    /// <summary>Becomes readable when a sync has ended.</summary>
    public int Signal { get; } = LinuxCalls.CreateSignal(0, 0x800);

    public bool IsBusy => _isBusy;

    public long Synced => Volatile.Read(ref _synced);

    /// <summary>
    /// Writes and syncs entries up to <paramref name="last"/>. The caller must not reuse the memory until then.
    /// </summary>
    public void Give(ReadOnlyMemory<byte> entries, long last)
    {
        _entries = entries;
        _isBusy = true;
        Last = last;
        Given.Set();
    }

    private long Last { get; set; }

    private void Work()
    {
        while (true)
        {
            Given.WaitOne();
            _log.Write(_entries.Span);
            _log.Sync();
            Volatile.Write(ref _synced, Last);
            _isBusy = false;
            LinuxCalls.Raise(Signal, 1, sizeof(long));
        }
    }
}
