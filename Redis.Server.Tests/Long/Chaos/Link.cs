namespace Redis.Server.Tests.Chaos;

/// <summary>One direction between two endpoints of the network, and its current faults.</summary>
internal sealed class Link
{
    private readonly Lock _lock = new();
    private TaskCompletionSource _open = Opened();

    /// <summary>The added latency.</summary>
    public TimeSpan Delay { get; set; }

    /// <summary>The bandwidth limit; 0 for none.</summary>
    public int BytesPerSecond { get; set; }

    /// <summary>Whether new connections are refused. Existing ones are not affected.</summary>
    public bool Refuses { get; set; }

    /// <summary>Whether all data is delivered, possibly late.</summary>
    public bool IsOpen
    {
        get
        {
            lock (_lock)
                return !Refuses && _open.Task.IsCompleted;
        }
    }

    /// <summary>
    /// Silently stops delivering anything, including the close of a connection. Data waits until <see cref="Release"/>,
    /// as if TCP were retransmitting it.
    /// </summary>
    public void Hold()
    {
        lock (_lock)
        {
            if (_open.Task.IsCompleted)
                _open = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }
    }

    public void Release()
    {
        lock (_lock)
            _open.TrySetResult();
    }

    /// <summary>Clears all faults.</summary>
    public void Heal()
    {
        (Delay, BytesPerSecond, Refuses) = (TimeSpan.Zero, 0, false);
        Release();
    }

    /// <summary>Completes when the given number of bytes would have crossed the link.</summary>
    public async Task PassAsync(int bytes, CancellationToken stop)
    {
        TimeSpan delay = Delay;
        if (BytesPerSecond is > 0 and int rate)
            delay += TimeSpan.FromSeconds((double)bytes / rate);
        if (delay > TimeSpan.Zero)
            await Task.Delay(delay, stop);
        Task open;
        lock (_lock)
            open = _open.Task;
        await open.WaitAsync(stop);
    }

    private static TaskCompletionSource Opened()
    {
        TaskCompletionSource open = new();
        open.SetResult();
        return open;
    }
}
