using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Looks after all connections. Ten times a second: whether they take more memory than maxmemory-clients, and whether
/// subscriptions that wait for a leader can begin; INFO's samples share the timer. Once a second: ends those that have
/// been idle for longer than `timeout`, and those whose output has been beyond its soft limit for too long although
/// nothing new came for them; takes the buffers of those that are quiet.
/// </summary>
internal sealed class ClientUpkeep(
    ClientRegistry clients, SubscriptionStarts subscriptions, ReportedRole role, Action sample, ServerOptions options,
    ILogger logger)
    : IDisposable
{
    private const int TicksPerSecond = 10;
    private const int QuietMilliseconds = 2000;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(100);

    private readonly ClientEviction _eviction = new(clients, options, logger);
    private INodeClock? _clock;
    private int _ticks;

    public void Start() => _clock = RaftClock.Start(static () => Interval, OnTick, "upkeep");

    public void Dispose() => _clock?.Dispose();

    private void OnTick()
    {
        sample();
        _eviction.Run();
        subscriptions.LookAgain();
        role.OnTick();
        if (++_ticks % TicksPerSecond == 0)
            CloseIdleAndSlow();
    }

    private void CloseIdleAndSlow()
    {
        long idle = (long)options.ClientTimeout.TotalMilliseconds;
        long now = Platform.TickCount;
        foreach (ClientConnection client in clients.InAnyOrder)
        {
            if (idle > 0 && now - client.Session.LastActiveAt > idle && client.MayTimeOut)
                client.Kill();
            else
                client.Local.KillIfTooSlow();

            client.Requests.TrimExcess();
            if (now - client.Session.LastActiveAt > QuietMilliseconds)
                client.Output.TrimExcess();
        }
    }
}
