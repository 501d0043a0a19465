using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// The steps of a planned stop: answer the requests in flight, hand over leadership, and only then close. Together they
/// take at most the given time.
/// </summary>
internal sealed class CleanStop(RaftHost host, Listener listener, ClientEvents clients, ScriptMonitor scripts,
    RaftSection options, ILogger logger)
{
    // The time that the last replies get to leave this machine, and for which the log must have been idle.
    private static readonly TimeSpan QuietTime = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan MaxLinger = TimeSpan.FromMilliseconds(300);

    /// <summary>
    /// Whether the stop does not wait for a script that makes the node BUSY. Pops behind it then lose their elements.
    /// </summary>
    public bool AbandonsBusyScript { get; set; }

    private bool IsStuck => host.Ended.IsCompleted || (AbandonsBusyScript && scripts.BusyError is not null);

    /// <summary>Whether it is worth waiting for entries to be applied.</summary>
    private bool CanCommit => !IsStuck && host.Consensus.Read(
        (server, _) => server.Configuration.HasMajority(
                voter => voter.Id == server.NodeId || host.Mesh.IsConnected(voter.Id))
            || (server.Leader != 0 && server.Leader != server.NodeId && host.Mesh.IsConnected(server.Leader)),
        false);

    private long LastIndex => host.Consensus.Read(static (server, _) => server.Cursors.Last, 0L);

    public async Task RunAsync(TimeSpan limit)
    {
        long began = Platform.TickCount;
        TimeSpan Elapsed() => TimeSpan.FromMilliseconds(Platform.TickCount - began);

        // Requests finish fastest under the present leader, but a slow client must not hold up the transfer. A removed
        // node commits nothing, and uses this time for the requests that it has relayed to other groups.
        bool HasTime() => Elapsed() < limit / 2 && Elapsed() < options.ElectionTimeout;
        bool CanFinishRequests() => CanCommit || (host.Ended.IsCompleted && host.Hooks.Topology is not null);
        bool isDrained = await clients.StopAsync(() => HasTime() && CanFinishRequests()).ConfigureAwait(false);

        // The port stays open so long, because a load balancer may cut all connections when its check fails.
        if (isDrained)
            listener.Dispose();

        await host.Membership.ResignAsync(limit > Elapsed() ? limit - Elapsed() : TimeSpan.Zero).ConfigureAwait(false);
        if (limit == TimeSpan.Zero)
            return;

        isDrained = await clients.StopAsync(() =>
        {
            if (Elapsed() > options.ElectionTimeout)
                clients.CloseIdle(onlyHeldBack: true); // they need not wait for the slow ones

            // On a busy machine, links are down for a moment while the others go on and commit this node's pops.
            return Elapsed() < limit && (CanCommit || (clients.MayLoseElements && !IsStuck));
        }).ConfigureAwait(false);
        if (!isDrained && Elapsed() >= limit)
            logger.LogWarning("Some clients have not received all their replies within shutdown-timeout");

        // A request that reaches a closed socket resets the connection, which discards replies that are under way.
        long last = LastIndex;
        await Platform.Delay(QuietTime).ConfigureAwait(false);
        listener.Dispose();
        clients.CloseIdle(onlyHeldBack: false);

        // Nodes that are being stopped at the same time need this one for their last entries.
        TimeSpan until = Elapsed() + MaxLinger;
        bool HasNewEntries() => last != LastIndex || host.ApplyLoop.AppliedIndex < last;
        while (HasNewEntries() && CanCommit && Elapsed() < until && Elapsed() < limit)
        {
            last = LastIndex;
            await Platform.Delay(QuietTime).ConfigureAwait(false);
        }
    }
}
