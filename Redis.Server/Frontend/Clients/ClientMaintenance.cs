using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>Periodic maintenance of client connections.</summary>
internal sealed class ClientMaintenance(
    ClientRegistry clients, SubscriptionBarrier subscriptions, ReportedRole role, Action sampleRates,
    ClientEviction eviction, Action checkTlsMemory, ClientEvents events, ProxyHistory history, ServerOptions options)
    : IDisposable
{
    private const int TicksPerSecond = 10;

    // A connection that has been inactive for this long releases its spare output buffers.
    private const int QuietMilliseconds = 2000;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(100);

    private IDisposable? _timer;
    private int _ticks;

    public void Start() => _timer = Platform.Repeat("upkeep", Interval, OnTick);

    public void Dispose() => _timer?.Dispose();

    private void OnTick()
    {
        sampleRates();
        eviction.Run();
        checkTlsMemory();
        subscriptions.OnTick();
        clients.Order.OnTick(options.Raft.ForwardingTimeout);
        role.OnTick();
        events.OnTick();
        history.UpdateLimits();
        if (++_ticks % TicksPerSecond == 0)
        {
            CloseIdleAndSlow();
            history.OnSecond();
        }
    }

    private void CloseIdleAndSlow()
    {
        long idleTimeout = (long)options.ClientTimeout.TotalMilliseconds;
        long now = Platform.TickCount;
        foreach (ClientConnection client in clients.InAnyOrder)
        {
            if (idleTimeout > 0 && client.SampleIdleTime(now) > idleTimeout)
                client.KillForIdleness();
            else
                LocalClient.Of(client).KillIfTooSlow();

            client.Requests.TrimExcess();
            if (now - client.Info.LastActiveAt > QuietMilliseconds)
                client.Output.TrimExcess();
        }
    }
}
