using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>Refuses REPLICAOF requests that would harm the cluster. Runs on network threads.</summary>
/// <remarks>
/// Once the cluster has replicated from a Redis, the Sentinels that monitor that Redis regard the cluster as one of its
/// replicas. A Sentinel may promote the cluster (REPLICAOF NO ONE) unless replica-priority is 0. It may not point the
/// cluster at another master, because that would replace the cluster's data. Nobody may point the cluster at one of its
/// own members.
/// </remarks>
internal sealed class ReplicaOfFilter(IGroupView group, SourceState state, AnnouncedMembers announced,
    NodeClient nodes, ServerOptions options, ILogger logger)
{
    // In milliseconds. Sentinels retry every ten seconds, so the warning is limited to once an hour.
    private const long WarningInterval = 3600_000;

    private long _warnedAt = -WarningInterval;

    /// <summary>Returns the error for a refused REPLICAOF; null for an accepted one and for other commands.</summary>
    public byte[]? Refusal(ClientConnection client, Command command, CommandArgs args)
    {
        Affinity.Require(ThreadRole.Network);
        if (!command.Has(CommandFlags.Logged) || !ReplicaOfCommands.Rows.Contains(command) || args.Count != 3)
            return null;

        if (state.AwaitsWithdrawal)
            return "-TRYAGAIN the cluster is discarding a copy that does not fit in memory\r\n"u8.ToArray();

        SentinelClient? sentinel = client.Info.Sentinel;
        if (args.Is(1, "no"u8) && args.Is(2, "one"u8))
            return sentinel is null ? null : AdmitPromotion(sentinel);

        string master = $"{ByteText.Decode(args[1])}:{ByteText.Decode(args[2])}";
        if (sentinel is not null)
        {
            sentinel.OnDemotion(master);
            return RefuseSentinel(client, master);
        }

        if (IsMember(master))
            return ByteText.Encode($"-ERR {master} is a member of this cluster\r\n");
        return null;
    }

    /// <summary>A Sentinel chooses by the priority that it has last read, which may be outdated.</summary>
    private byte[]? AdmitPromotion(SentinelClient sentinel)
    {
        if (options.Replication.Priority == 0)
            return "-ERR this cluster has replica-priority 0, so a Sentinel cannot promote it\r\n"u8.ToArray();

        sentinel.OnPromotion();
        RequestLeadership();

        // The priority may be outdated, and the entry would lift a fence. A cluster that is a master needs no entry.
        return group.IsReplayingLog ? "-LOADING the replica-priority is not known yet\r\n"u8.ToArray() : null;
    }

    private byte[] RefuseSentinel(ClientConnection client, string master)
    {
        // Each failover between members makes a Sentinel point the others at the new master, which is harmless.
        long now = Platform.TickCount;
        if (!IsMember(master) && now - Interlocked.Read(ref _warnedAt) >= WarningInterval)
        {
            Interlocked.Exchange(ref _warnedAt, now);
            logger.LogWarning(
                "The Sentinel at {Address} takes this cluster for a replica of {Master}, and was refused: "
                + "remove that master from the Sentinels (SENTINEL REMOVE)",
                client.Info.Address, master);
        }

        return "-ERR only an operator can make this cluster follow another Redis, not a Sentinel\r\n"u8.ToArray();
    }

    /// <summary>A Sentinel has chosen this node as the master, so leadership is transferred to it.</summary>
    private void RequestLeadership()
    {
        GroupMembers members = group.Members;
        if (members.Leader is { } leader && leader.Id != members.Self)
            _ = RequestTransferAsync(leader.Address, members.Self);
    }

    private async Task RequestTransferAsync(string leader, int self)
    {
        using CancellationTokenSource timeout = Platform.NewTimeout(options.Raft.ForwardingTimeout);
        try
        {
            await nodes.CallAsync(leader, ["RAFT.TRANSFER_LEADER", $"{self}"], timeout.Token)
                .ConfigureAwait(false);
        }
        catch (IOException)
        {
            // The Sentinel will see that this node is not a master, and choose again.
        }
    }

    /// <summary>
    /// Whether an address is recognizably that of a cluster member. A member under another name is detected later, in
    /// the replication handshake (<see cref="LoopDetection"/>).
    /// </summary>
    private bool IsMember(string address)
    {
        if (group.Members.LeaderFirst.Any(member => announced.IsAddressOf(member, address)))
            return true;
        if (!HostPort.TryParse(address, out string host, out int port) || !LocalAddresses.IsLoopback(host))
            return false;
        return port == options.Port || port == options.Tls.Port;
    }
}
