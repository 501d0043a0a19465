using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// The steps of a planned stop: answer the requests in flight, hand over leadership, let Redis replicas catch up, and
/// only then close. Together they take at most the given time.
/// </summary>
internal sealed class CleanStop(RaftHost host, Listener listener, ClientDrain clients, ScriptMonitor scripts,
    RaftSection options, ILogger logger)
{
    // How long the last replies get to leave this machine. The node then stays until a QuietTime brings no entry,
    // but for at most MaxLinger.
    private static readonly TimeSpan QuietTime = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan MaxLinger = TimeSpan.FromMilliseconds(300);

    private readonly ReplicaDrain _replicas = new(host, options, logger);

    /// <summary>
    /// Whether to stop without waiting for a script that makes the node BUSY. Pops that are queued after the script
    /// still remove their elements on the other nodes, but get no reply, so those elements are lost.
    /// </summary>
    public bool AbandonsBusyScript { get; set; }

    /// <summary>
    /// Whether a Redis depends on this stop. A replica of another member does too, because that member may have yet to
    /// learn of the last commits. The stream's offset is 0 while the group feeds no replica.
    /// </summary>
    public bool MustFinish => host.RedisFiles.IsInPlaceOfRedis || host.Hooks.ExternalReplication?.StreamEnd > 0;

    // The host has ended if this node has failed, or was removed from its cluster.
    private bool IsStuck => host.Ended.IsCompleted || (AbandonsBusyScript && scripts.BusyError is not null);

    /// <summary>
    /// Whether pending entries can still be applied: this node is not stuck, and reaches a majority or the leader.
    /// </summary>
    private bool CanCommit => !IsStuck
        && host.Consensus.Read((server, _) => ReachesMajority(server) || ReachesLeader(server), otherwise: false);

    // A removed node commits nothing, but in a sharded cluster it may have relayed requests to other groups.
    private bool MayAwaitOtherGroups => host.Ended.IsCompleted && host.Hooks.Topology is not null;

    private long LastIndex => host.Consensus.Read(static (server, _) => server.Cursors.Last, otherwise: 0L);

    /// <param name="limit">The time for the clients, the transfer of leadership and the replicas.</param>
    /// <param name="saves">Whether a node in place of a Redis then saves its data, which may take longer.</param>
    public async Task RunAsync(TimeSpan limit, bool saves)
    {
        long deadline = Platform.TickCount + (long)limit.TotalMilliseconds;
        await LeaveAsync(limit).ConfigureAwait(false);
        listener.Dispose();

        // The save comes first, because a service manager may kill a node that waits for a dead replica.
        if (saves && !IsStuck && host.RedisFiles.IsInPlaceOfRedis)
            await SaveAsync(isDrained: limit > TimeSpan.Zero).ConfigureAwait(false);

        if (limit > TimeSpan.Zero && !IsStuck)
            await _replicas.RunAsync(() => Platform.TickCount < deadline && !IsStuck).ConfigureAwait(false);

        // A CONFIG SET that still waits for a majority gets its error before the process exits.
        host.ApplyLoop.Post(host.GroupOptions.FailUnfinished);
        if (scripts.BusyError is null)
            await clients.FlushAsync(MaxLinger).ConfigureAwait(false);
    }

    private async Task SaveAsync(bool isDrained)
    {
        if (scripts.BusyError is not null)
        {
            host.RedisFiles.WarnOfStaleFiles("a script is still running");
            return;
        }

        // Otherwise a write in flight would be acknowledged during the save, which lacks it.
        long until = Platform.TickCount + (long)options.ElectionTimeout.TotalMilliseconds;
        if (!isDrained)
            await clients.StopAsync(() => Platform.TickCount < until && CanCommit).ConfigureAwait(false);

        await host.RedisFiles.SaveAsync().ConfigureAwait(false);
    }

    private async Task LeaveAsync(TimeSpan limit)
    {
        long began = Platform.TickCount;
        TimeSpan Elapsed() => TimeSpan.FromMilliseconds(Platform.TickCount - began);

        bool isDrained = await DrainBeforeTransferAsync(Elapsed, limit).ConfigureAwait(false);

        // The port stays open while replies are due, because a load balancer may cut all connections as soon as its
        // check of the port fails.
        if (isDrained)
            listener.Dispose();

        await host.Membership.ResignAsync(limit > Elapsed() ? limit - Elapsed() : TimeSpan.Zero).ConfigureAwait(false);
        if (limit == TimeSpan.Zero)
            return;

        isDrained = await DrainAfterTransferAsync(Elapsed, limit).ConfigureAwait(false);
        if (!isDrained && Elapsed() >= limit)
            logger.LogWarning("Some clients have not received all their replies within shutdown-timeout");

        // Pause before closing: a request that reaches a closed socket resets the connection, which discards the
        // replies that are still in transit.
        long seenIndex = LastIndex;
        await Platform.Delay(QuietTime).ConfigureAwait(false);
        listener.Dispose();
        clients.CloseIdle();
        await LingerAsync(seenIndex, Elapsed, limit).ConfigureAwait(false);
    }

    /// <summary>
    /// Holds new requests back, and waits for those in flight, which finish fastest under the present leader. The wait
    /// is short, so that a slow client does not delay the transfer of leadership. Returns whether all replies are sent.
    /// </summary>
    private Task<bool> DrainBeforeTransferAsync(Func<TimeSpan> elapsed, TimeSpan limit)
    {
        return clients.StopAsync(KeepsWaiting);

        bool KeepsWaiting() =>
            elapsed() < limit / 2 && elapsed() < options.ElectionTimeout && (CanCommit || MayAwaitOtherGroups);
    }

    /// <summary>Waits for the remaining requests. Returns whether all replies are sent.</summary>
    private Task<bool> DrainAfterTransferAsync(Func<TimeSpan> elapsed, TimeSpan limit) => clients.StopAsync(() =>
    {
        // If draining takes long, close the clients whose requests are held back, so that they try another node.
        if (elapsed() > options.ElectionTimeout)
            clients.ClosePaused();

        // Keep waiting for a pop even without a majority. On a busy machine, this node's links may be down for a
        // moment while the other nodes commit the pop, and its element is lost unless the reply is sent.
        return elapsed() < limit && (CanCommit || (clients.MayLoseElements && !IsStuck));
    });

    /// <summary>
    /// Stays while entries still arrive, because nodes that stop at the same time need this one to commit them.
    /// </summary>
    private async Task LingerAsync(long seenIndex, Func<TimeSpan> elapsed, TimeSpan limit)
    {
        TimeSpan lingerUntil = elapsed() + MaxLinger;
        bool HasNewEntries() => seenIndex != LastIndex || host.ApplyLoop.AppliedIndex < seenIndex;
        while (HasNewEntries() && CanCommit && elapsed() < lingerUntil && elapsed() < limit)
        {
            seenIndex = LastIndex;
            await Platform.Delay(QuietTime).ConfigureAwait(false);
        }
    }

    private bool ReachesMajority(RaftServer server) =>
        server.Configuration.HasMajority(voter => voter.Id == server.NodeId || host.Mesh.IsConnected(voter.Id));

    private bool ReachesLeader(RaftServer server) =>
        server.Leader != 0 && server.Leader != server.NodeId && host.Mesh.IsConnected(server.Leader);
}
