using System.Net.Sockets;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// A node behind a proxy. A fault that stops it holds its <see cref="LifecycleLock"/> until it is restarted or
/// permanently removed.
/// </summary>
internal sealed class ChaosNode : IDisposable
{
    private const int DiskMegabytes = 200;

    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(2);

    private readonly SmallDisk? _disk;
    private volatile bool _isPaused;
    private volatile bool _isStarting;

    public ChaosNode(int number, FaultyNetwork network, string root, bool isOnDiskOfItsOwn, params string[] options)
    {
        Number = number;
        _disk = isOnDiskOfItsOwn ? SmallDisk.TryMount(DiskMegabytes, out _) : null;
        int port = LoopbackPorts.Next();
        Proxy = new FaultProxy(network, number, port);
        Server = new TestNode(_disk?.Path ?? Path.Combine(root, $"node{number}"), options)
        {
            Advertised = Proxy.Address,
            Port = port
        };
    }

    /// <summary>The node's number in the test network, which is not its Raft node id.</summary>
    public int Number { get; }

    public TestNode Server { get; }

    public FaultProxy Proxy { get; }

    public SemaphoreSlim LifecycleLock { get; } = new(1);

    public string? DiskPath => _disk?.Path;

    /// <summary>Whether it proxies client requests to the leader (raft.follower-proxy).</summary>
    public bool ProxiesRequests { get; init; }

    /// <summary>Receives the log lines of each of its processes.</summary>
    public Action<string>? Printed { get; init; }

    /// <summary>Whether it was added to the cluster and has not been removed.</summary>
    public bool IsMember { get; set; }

    /// <summary>Whether it may be down now, because a fault stopped it or the cluster removed it.</summary>
    public bool MayBeDown { get; set; }

    public bool IsUp => Server.IsRunning && !_isPaused;

    /// <summary>Whether it has also loaded its data, which takes seconds on a busy machine.</summary>
    public bool IsLoaded => IsUp && !_isStarting;

    /// <summary>Since when it has been healthy, by <see cref="Journal.Now"/>; 0 while it is not.</summary>
    public long HealthySince { get; set; }

    /// <summary>Whether the process exited unexpectedly.</summary>
    public bool HasFailed => IsMember && !MayBeDown && !Server.IsRunning;

    public async Task StartAsync()
    {
        HealthySince = 0; // closes by its previous process are noticed late
        _isStarting = true;

        // Large machines run several socket loops, so that network threads race with each other and the apply thread.
        Server.Start(new Dictionary<string, string> { [SocketLoop.CountVariable] = Number % 2 == 1 ? "4" : "1" });
        Server.Process.Printed = Printed;
        MayBeDown = false;
        await Server.ReadyAsync();
        _ = EndStartAsync(Server.Process);
    }

    private async Task EndStartAsync(ServerProcess process)
    {
        while (!process.HasExited && await TryInfoAsync() is null or { State: "loading" })
            await Task.Delay(20);

        _isStarting &= process != Server.Process; // unless it was killed and restarted
    }

    public void Kill()
    {
        MayBeDown = true;
        Server.Process.Kill();
        _isPaused = false;
    }

    public void Pause()
    {
        _isPaused = true;
        Server.Process.Stop();
    }

    public void Resume()
    {
        if (_isPaused)
            Server.Process.Continue();
        _isPaused = false;
    }

    /// <summary>INFO raft, bypassing the proxy; null if the node does not reply.</summary>
    public async Task<RaftInfo?> TryInfoAsync()
    {
        try
        {
            return IsUp ? await Server.InfoAsync().WaitAsync(MaxWait) : null;
        }
        catch (Exception exception) when (exception is SocketException or IOException or TimeoutException
            or InvalidOperationException)
        {
            return null;
        }
    }

    /// <summary>Sends a command, bypassing the proxy. Returns an error text if there is no reply.</summary>
    public async Task<string> TryAskAsync(TimeSpan maxWait, params string[] words)
    {
        try
        {
            return IsUp ? await Server.AskAsync(words).WaitAsync(maxWait) : "-down";
        }
        catch (Exception exception) when (exception is SocketException or IOException or TimeoutException
            or InvalidOperationException)
        {
            return $"-{exception.Message}";
        }
    }

    public void Dispose()
    {
        Resume();
        Server.Dispose();
        Proxy.Dispose();
        _disk?.Dispose();
    }
}
