using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Whose REPLICAOF counts. Sentinels watch a Redis, and take the cluster that has followed it for one of its replicas:
/// they may make it a master, but the data are not theirs to replace. Network threads.
/// </summary>
internal sealed class SourceOrders(
    IConsensus consensus, NodeIdentity identity, NodeClient nodes, ServerOptions options, ILogger logger)
{
    // They ask again every ten seconds.
    private const long Silence = 3600_000;

    // How every Sentinel calls its connections, with eight characters of its id and a purpose.
    private const string SentinelsName = "sentinel-";

    private long _toldAt = -Silence;

    /// <summary>The error for an order that does not count; null: it does, or it is another command.</summary>
    public byte[]? Refusal(ClientConnection client, Command command, CommandArgs args)
    {
        if (!command.Has(CommandFlags.Logged) || !ReplicaOfCommands.Rows.Contains(command) || args.Count != 3)
            return null;

        bool isSentinel = client.Session.Name.StartsWith(SentinelsName, StringComparison.Ordinal);
        if (args.Is(1, "no"u8) && args.Is(2, "one"u8))
        {
            if (isSentinel)
                TakeOffice();

            return null;
        }

        string wanted = $"{ByteText.Of(args[1])}:{ByteText.Of(args[2])}";
        return isSentinel ? RefuseSentinel(client, wanted)
            : IsMember(wanted) ? ByteText.Bytes($"-ERR {wanted} is a member of this cluster\r\n")
            : null;
    }

    private byte[] RefuseSentinel(ClientConnection client, string wanted)
    {
        long now = Platform.TickCount;
        if (now - Interlocked.Read(ref _toldAt) >= Silence)
        {
            Interlocked.Exchange(ref _toldAt, now);
            logger.LogWarning(
                "The Sentinel at {Address} takes this cluster for a replica of {Wanted}, and was refused: remove that master from the Sentinels (SENTINEL REMOVE)",
                client.Session.Address, wanted);
        }

        return "-ERR only an operator can make this cluster follow another Redis, not a Sentinel\r\n"u8.ToArray();
    }

    /// <summary>A Sentinel has chosen this node as the master: if another one leads, it hands over.</summary>
    private void TakeOffice()
    {
        GroupView group = GroupView.Of(consensus, identity);
        if (group.Leader is { } leader && leader.Id != group.Self)
            _ = AskForOfficeAsync(leader.Address, group.Self);
    }

    private async Task AskForOfficeAsync(string leader, int self)
    {
        using CancellationTokenSource limit = Platform.NewTimeout(options.Raft.ProxyResponseTimeout);
        try
        {
            await nodes.AskAsync(leader, ["RAFT.TRANSFER_LEADER", $"{self}"], limit.Token)
                .ConfigureAwait(false);
        }
        catch (IOException)
        {
            // The Sentinel sees that this node is no master, and goes on.
        }
    }

    /// <summary>
    /// Whether it is plain to see. What else leads back to this cluster shows when the connection is there.
    /// </summary>
    private bool IsMember(string address) =>
        GroupView.Of(consensus, identity).LeaderFirst.Any(member => HostPort.AreSame(member.Address, address))
        || (HostPort.TryParse(address, out string host, out int port) && OwnAddresses.IsLoopback(host)
            && (port == options.Port || port == options.Tls.Port));
}
