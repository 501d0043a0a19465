namespace Redis.Server.Runtime;

/// <summary>
/// Ends the process when a hung disk blocks the node. That can happen in two ways. A few rare operations use the disk
/// under the consensus lock, so the node would stop responding forever. Also, a stopping node waits for the log's last
/// sync.
/// </summary>
/// <remarks>
/// The watchdog counts its own checks instead of reading a clock, so that a pause of the whole process is not mistaken
/// for a hang.
/// </remarks>
internal sealed class HangWatchdog : IDisposable
{
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(2);

    // Both limits are far above the sync time of a disk that is merely slow, because an exit disconnects every client.
    private static readonly TimeSpan LongestSilence = TimeSpan.FromSeconds(60), LongestSync = TimeSpan.FromSeconds(10);

    private IDisposable? _thread;
    private volatile bool _isStopping;
    private long _ticks;
    private TimeSpan _silentFor;
    private TimeSpan _stoppingFor;

    /// <summary>
    /// Starts the checks. Call it only after the node has loaded its data, because until then the node may hold the
    /// consensus lock for a long time.
    /// </summary>
    public void Start(INode node, ServerOptions options, Action<string> onHang) =>
        _thread = Platform.Repeat("watchdog", Interval, () =>
        {
            if (Check(node.Ticks, node.DiskWait, options.ShutdownTimeout + options.Raft.PeriodicInterval) is { } reason)
                onHang(reason);
        });

    public void OnStopping() => _isStopping = true;

    /// <summary>Returns why the process must end, or null. Called once in each <see cref="Interval"/>.</summary>
    /// <param name="ticks">See <see cref="INode.Ticks"/>.</param>
    /// <param name="diskWait">See <see cref="INode.DiskWait"/>.</param>
    /// <param name="stopTime">How long the node may take to hand over and to answer its clients.</param>
    public string? Check(long ticks, TimeSpan diskWait, TimeSpan stopTime)
    {
        _silentFor = ticks == _ticks ? _silentFor + Interval : TimeSpan.Zero;
        if (_isStopping)
            _stoppingFor += Interval;

        _ticks = ticks;
        if (_stoppingFor > stopTime && diskWait > LongestSync)
            return $"The files cannot be closed, because a write to disk has taken {(long)diskWait.TotalSeconds} s";

        // stopTime includes the interval between ticks, so that a long interval is not mistaken for a hang.
        return _silentFor >= LongestSilence && _silentFor > 2 * stopTime
            ? $"The node has been blocked for {(long)_silentFor.TotalSeconds} s, probably by its disk" : null;
    }

    public void Dispose() => _thread?.Dispose();
}
