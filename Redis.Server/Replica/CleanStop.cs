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
    // How long the last replies get to leave this machine. The node then stays until a QuietTime brings no entry,
    // but for at most MaxLinger.
    private static readonly TimeSpan QuietTime = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan MaxLinger = TimeSpan.FromMilliseconds(300);

    /// <summary>
    /// Whether to stop without waiting for a script that makes the node BUSY. Pops (such as LPOP) that are queued after
    /// the script still remove their elements on the other nodes, but get no reply, so those elements are lost.
    /// </summary>
    public bool AbandonsBusyScript { get; set; }

    // The host has ended if this node has failed, or was removed from its cluster.
    private bool IsStuck => host.Ended.IsCompleted || (AbandonsBusyScript && scripts.BusyError is not null);

    /// <summary>
    /// Whether pending entries can still be applied: this node is not stuck, and reaches a majority or the leader.
    /// </summary>
    private bool CanCommit => !IsStuck && host.Consensus.Read(
        (server, _) => server.Configuration.HasMajority(
                voter => voter.Id == server.NodeId || host.Mesh.IsConnected(voter.Id))
            || (server.Leader != 0 && server.Leader != server.NodeId && host.Mesh.IsConnected(server.Leader)),
        otherwise: false);

    private long LastIndex => host.Consensus.Read(static (server, _) => server.Cursors.Last, otherwise: 0L);

    public async Task RunAsync(TimeSpan limit)
    {
        long began = Platform.TickCount;
        TimeSpan Elapsed() => TimeSpan.FromMilliseconds(Platform.TickCount - began);

        // Phase 1: hold back new requests, and drain those in flight. They finish fastest under the present leader.
        // This phase is short, so that a slow client does not delay the transfer of leadership.
        // StopAsync polls its callback, and waits while that returns true. Its result is whether all replies are sent.
        bool HasTime() => Elapsed() < limit / 2 && Elapsed() < options.ElectionTimeout;

        // A removed node (Ended) commits nothing. In a sharded cluster (Topology), it still waits for the requests that
        // it has relayed to other groups.
        bool CanFinishRequests() => CanCommit || (host.Ended.IsCompleted && host.Hooks.Topology is not null);
        bool isDrained = await clients.StopAsync(() => HasTime() && CanFinishRequests()).ConfigureAwait(false);

        // Close the port now only if all replies are sent. Otherwise it stays open until phase 4, because a load
        // balancer may cut all connections as soon as its check of the port fails.
        if (isDrained)
            listener.Dispose();

        // Phase 2: transfer leadership, if this node has it.
        await host.Membership.ResignAsync(limit > Elapsed() ? limit - Elapsed() : TimeSpan.Zero).ConfigureAwait(false);
        if (limit == TimeSpan.Zero)
            return;

        // Phase 3: drain the remaining requests.
        isDrained = await clients.StopAsync(() =>
        {
            // If draining takes long, close the clients whose requests are held back, so that they try another node.
            if (Elapsed() > options.ElectionTimeout)
                clients.ClosePaused();

            // Keep waiting for a pop even without a majority. On a busy machine, this node's links may be down for a
            // moment while the other nodes commit the pop, and its element is lost unless the reply is sent.
            return Elapsed() < limit && (CanCommit || (clients.MayLoseElements && !IsStuck));
        }).ConfigureAwait(false);
        if (!isDrained && Elapsed() >= limit)
            logger.LogWarning("Some clients have not received all their replies within shutdown-timeout");

        // Phase 4: close the port, if it is still open, and the idle connections. Pause first: a request that reaches a
        // closed socket resets the connection, which discards the replies that are still in transit.
        long last = LastIndex;
        await Platform.Delay(QuietTime).ConfigureAwait(false);
        listener.Dispose();
        clients.CloseIdle();

        // Phase 5: stay while entries still arrive. Nodes that are stopping at the same time need this node to commit
        // their last entries.
        TimeSpan until = Elapsed() + MaxLinger;
        bool HasNewEntries() => last != LastIndex || host.ApplyLoop.AppliedIndex < last;
        while (HasNewEntries() && CanCommit && Elapsed() < until && Elapsed() < limit)
        {
            last = LastIndex;
            await Platform.Delay(QuietTime).ConfigureAwait(false);
        }
    }
}
