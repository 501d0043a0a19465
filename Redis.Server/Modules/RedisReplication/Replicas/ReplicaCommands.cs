using System.Text;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Modules.RedisReplication.ReplicaCommands>;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// REPLCONF, PSYNC and SYNC. With these commands an external Redis server, or redis-cli --rdb, replicates from any node
/// of the cluster.
/// </summary>
/// <remarks>https://redis.io/docs/latest/operate/oss_and_stack/management/replication/</remarks>
internal sealed class ReplicaCommands(CommandContext context, IGroupView group, NodeStatus nodeStatus,
    Replicas replicas, Promoter promoter)
{
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.NoScript;
    private const CommandFlags Sync = Admin | CommandFlags.NoAsyncLoading | CommandFlags.NoMulti;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new Local("replconf", -1, Admin | CommandFlags.Loading | CommandFlags.Stale | CommandFlags.AllowBusy
            | CommandFlags.NoBarrier,
            AclCategories.None, self => self.ReplConf),
        new Local("psync", -3, Sync, AclCategories.None, self => self.PSync)
        { WaitsAtFollowers = true, NeedsReplayedLogIf = self => self.IsUp },
        new Local("sync", 1, Sync, AclCategories.None,
            self => (client, _, reply) => self.Begin(client, null, 0, reply))
        { WaitsAtFollowers = true, NeedsReplayedLogIf = self => self.IsUp },
    ];

    private void ReplConf(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        ReplicaDescription replica = client.Info.Replica;
        if (args.Count % 2 == 0)
        {
            reply.Error(Errors.Syntax);
            return;
        }

        for (int i = 1; i < args.Count; i += 2)
        {
            ReadOnlySpan<byte> value = args[i + 1];
            if (args.Is(i, "listening-port"u8) && Numbers.TryParseInteger(value, out long port))
            {
                replica.Port = (int)port;
            }
            else if (args.Is(i, "ip-address"u8))
            {
                replica.Host = ByteText.Decode(value);
            }
            else if (args.Is(i, "capa"u8))
            {
                replica.SupportsPsync2 |= args.Is(i + 1, "psync2"u8);
                replica.SupportsEofMarker |= args.Is(i + 1, "eof"u8);
            }
            else if (args.Is(i, "rdb-filter-only"u8))
            {
                if (value.Length > 0 && !args.Is(i + 1, "functions"u8))
                {
                    reply.Error("ERR Unsupported rdb-filter-only option: "u8, value, default);
                    return;
                }

                // An empty filter asks for an RDB file without content.
                replica.Content = value.Length > 0 ? CopyContent.Functions : CopyContent.Nothing;
            }
            else if (args.Is(i, "ack"u8) || args.Is(i, "getack"u8))
            {
                return; // Redis sends no reply either
            }
            else if (args.Is(i, LoopDetection.Option))
            {
                // This server's own option: a cluster sends its identity, so that it cannot end up replicating from
                // itself.
                if (LoopDetection.WouldFormLoop(value, group.Self.ClusterId,
                    SourceState.Of(context).Source))
                {
                    reply.Error(LoopDetection.Loop);
                    return;
                }
            }
            else if (Ascii.EqualsIgnoreCase(args[i], Promoter.VoidOption))
            {
                if (!promoter.TryVoid(ByteText.Decode(value)))
                {
                    reply.Error(Errors.Syntax);
                    return;
                }
            }
            else if (args.Is(i, "rdb-only"u8))
            {
                replica.IsRdbOnly = args.Is(i + 1, "1"u8);
            }
            else if (!args.Is(i, "version"u8))
            {
                reply.Error("ERR Unrecognized REPLCONF option: "u8, args[i], default);
                return;
            }
        }

        reply.Ok();
    }

    private bool IsUp(CommandArgs args) => nodeStatus.State == NodeState.Up;

    private void PSync(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        bool promotes = args.Count > 3 && args.Is(3, "failover"u8);

        // PSYNC names the next byte that the replica needs, which is one more than the offset that it has reached.
        if (Numbers.TryParseInteger(args[2], out long next))
            Begin(client, ByteText.Decode(args[1]), next - 1, reply, promotes);
        else
            reply.Error(Errors.NotInteger);
    }

    /// <summary>
    /// Turns the connection into a replica's link. <paramref name="id"/> is the replication id from PSYNC, or null for
    /// SYNC.
    /// </summary>
    private void Begin(ClientConnection client, string? id, long offset, RespWriter reply, bool promotes = false)
    {
        if (nodeStatus.State != NodeState.Up)
        {
            reply.Error(Replicas.NoLeader);
            return;
        }

        ReplicaConnection connection = new(client, replicas, id, offset) { Promoter = promotes ? promoter : null };
        client.Replica = connection.RunAsync;
    }
}
