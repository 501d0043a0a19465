using System.Globalization;
using System.Text;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// The CLUSTER command. Each Raft group is presented as a shard whose master is its leader, so that cluster clients
/// find the leaders. Without sharding, the one group has all slots.
/// </summary>
internal static class ClusterCommands
{
    private const CommandFlags Flags = CommandFlags.Loading | CommandFlags.Stale;
    private const int LastSlot = KeySlot.Count - 1;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("cluster", -2, CommandFlags.None, AclCategories.None,
        [
            HelpSubcommand.Create("CLUSTER"),
            SlotOwnershipCommand("slots", Topology(Slots)),
            SlotOwnershipCommand("shards", Topology(Shards)),
            SlotOwnershipCommand("nodes", Topology(Nodes)),
            new LocalCommand(
                "replicas", 3, Flags | CommandFlags.Admin, AclCategories.None, RequireMembership(Replicas)),
            new LocalCommand("slaves", 3, Flags | CommandFlags.Admin, AclCategories.None, RequireMembership(Replicas)),
            SlotOwnershipCommand("info", Info),
            LocalCommand.ClientIndependent("myid", 2, Flags, AclCategories.None, ClientIndependent(MyId)),
            LocalCommand.ClientIndependent("myshardid", 2, Flags, AclCategories.None, ClientIndependent(MyShardId)),
            LocalCommand.ClientIndependent("keyslot", 3, Flags, AclCategories.None, ClientIndependent(KeySlotOf)),
            SlotKeysCommand("countkeysinslot", 3, CommandFlags.Stale, CountKeysInSlot),
            SlotKeysCommand("getkeysinslot", 4, CommandFlags.Stale, GetKeysInSlot),
            SlotKeysCommand("slot-stats", -4, Flags, SlotStats),
        ]),
        new LocalCommand("readonly", 1, CommandFlags.Fast | Flags, AclCategories.Connection,
            (client, _, reply) => SetFollowerReads(client, true, reply)),
        new LocalCommand("readwrite", 1, CommandFlags.Fast | Flags, AclCategories.Connection,
            (client, _, reply) => SetFollowerReads(client, false, reply)),
        new LocalCommand("asking", 1, CommandFlags.Fast, AclCategories.Connection, Ask) { IsNeverQueued = true },
    ];

    private delegate void GroupHandler(ClientConnection client, GroupView group, CommandArgs args, RespWriter reply);

    private delegate void ClientIndependentHandler(ClientServices services, GroupView group, CommandArgs args,
        RespWriter reply);

    private static void Ask(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RefuseIfStandalone(client.Services, client.Session, reply))
            return;

        client.IsAsking = true;
        reply.Ok();
    }

    /// <summary>READONLY and READWRITE: whether a follower may answer this client's reads.</summary>
    private static void SetFollowerReads(ClientConnection client, bool takesFollowerReads, RespWriter reply)
    {
        if (RefuseIfStandalone(client.Services, client.Session, reply))
            return;

        client.Requests.AllowsFollowerReads = takesFollowerReads;
        reply.Ok();
    }

    /// <summary>Wraps a subcommand that fails unless the node is in a cluster.</summary>
    private static LocalReplyHandler RequireMembership(GroupHandler handler) => (client, args, reply) =>
    {
        if (!RefuseIfNoCluster(client.Services, client.Session, reply))
            handler(client, client.Services.Host.Group, args, reply);
    };

    /// <summary>
    /// Wraps a subcommand whose reply does not depend on the client, so that scripts can call it too.
    /// </summary>
    private static NodeReplyHandler ClientIndependent(ClientIndependentHandler handler) => (services, args, reply) =>
    {
        if (!RefuseIfNoCluster(services, session: null, reply))
            handler(services, services.Host.Group, args, reply);
    };

    /// <summary>Wraps a subcommand from which cluster clients learn the nodes and their roles.</summary>
    private static GroupHandler Topology(GroupHandler handler) => (client, group, args, reply) =>
    {
        if (client.Services.Role.HidesTopology(client.Session))
        {
            reply.Error(ReportedRole.NoClusterSupport);
            return;
        }

        client.Session.KnowsTopology = true;
        handler(client, group, args, reply);
    };

    /// <summary>
    /// Creates a subcommand without arguments that reports slot ownership. After a restart, the reply waits until the
    /// node has replayed its log; otherwise the node could claim slots that have since moved away. Inside MULTI the
    /// subcommand cannot wait, so it replies at once.
    /// </summary>
    private static LocalCommand SlotOwnershipCommand(string name, GroupHandler handler)
    {
        return new LocalCommand(name, 2, Flags, AclCategories.None, Ask)
        {
            InTransaction = (client, args, reply) =>
            {
                RequireMembership(handler)(client, args, reply);
                return true;
            },
        };

        // Returns false if the reply is deferred.
        bool Ask(ClientConnection client, CommandArgs args, RespWriter reply) =>
            RefuseIfNoCluster(client.Services, client.Session, reply) || client.Services.SlotQueryBarrier.Answer(
                client, reply, answer => handler(client, client.Services.Host.Group, default, answer));
    }

    /// <summary>
    /// Creates a subcommand about the keys of a slot. The index of keys by slot may have to be built first. That
    /// happens in short slices between other work, and the reply is deferred until the index is complete.
    /// </summary>
    private static LocalCommand SlotKeysCommand(string name, int arity, CommandFlags flags, GroupHandler handler)
    {
        LocalReplyHandler answer = RequireMembership(handler);
        return new LocalCommand(name, arity, flags, AclCategories.None, Ask)
        {
            InTransaction = (client, args, reply) =>
            {
                answer(client, args, reply);
                return true;
            },
        };

        bool Ask(ClientConnection client, CommandArgs args, RespWriter reply)
        {
            if (RefuseIfStandalone(client.Services, client.Session, reply))
                return true;

            if (SlotIndexOf(client).IsComplete)
            {
                answer(client, args, reply);
                return true;
            }

            byte[] frame = args.Frame.ToArray();
            Extend(client, deferredReply =>
            {
                RequestParser parser = new();
                parser.Parse(frame, out _);
                answer(client, parser.Args(frame), deferredReply);
            });
            return false;
        }

        // Post may run its action inline. Posting each slice from the thread pool keeps a network thread from running
        // all slices in a row.
        static void Extend(ClientConnection client, Action<RespWriter> answer) =>
            Platform.Queue<object?>(_ =>
            {
                IApplyLoop applyLoop = client.Services.Host.ApplyLoop;
                applyLoop.Post(() =>
                {
                    client.Services.SlotIndexer.Step();
                    if (client.Services.SlotIndexer.IsIndexing)
                        Extend(client, answer);
                    else
                        applyLoop.Complete(client.Requests, answer);
                });
            }, null);
    }

    private static SlotIndex SlotIndexOf(ClientConnection client) => client.Services.SlotIndexer.GetOrCreate();

    /// <summary>Replies with an error and returns true if this node is not a cluster member yet.</summary>
    private static bool RefuseIfNoCluster(ClientServices services, ClientSession? session, RespWriter reply)
    {
        if (RefuseIfStandalone(services, session, reply))
            return true;

        Admission admission = services.Host.Admission;
        if (admission.State is not (NodeState.Uninitialized or NodeState.Joining))
            return false;

        reply.Raw(admission.Refusal(null)!);
        return true;
    }

    private static bool RefuseIfStandalone(ClientServices services, ClientSession? session, RespWriter reply)
    {
        if (!services.Role.IsStandalone || session?.Name == ReportedRole.ToolName)
            return false;

        reply.Error(ReportedRole.NoClusterSupport);
        return true;
    }

    private static void Slots(ClientConnection client, GroupView group, CommandArgs args, RespWriter reply)
    {
        if (group.Leader is null)
        {
            reply.Raw(Admission.NoLeader);
            return;
        }

        IReadOnlyList<ShardView> shards = [.. ShardsOf(client, group).Where(shard => shard.Nodes.Count > 0)];
        reply.ArrayHeader(shards.Sum(shard => shard.VisibleRanges.Count()));
        foreach (ShardView shard in shards)
        {
            foreach (SlotRange range in shard.VisibleRanges)
            {
                reply.ArrayHeader(2 + shard.Nodes.Count);
                reply.Integer(range.First);
                reply.Integer(range.Last);
                foreach (NodeView node in shard.Nodes)
                {
                    (string host, int port) = ClientPorts.EndpointOf(node.Address, client);
                    reply.ArrayHeader(4);
                    reply.BulkString(host);
                    reply.Integer(port);
                    reply.BulkString(node.Id);
                    reply.MapHeader(0);
                }
            }
        }
    }

    private static IReadOnlyList<ShardView> ShardsOf(ClientConnection client, GroupView group) =>
        ShardView.Of(group, client.Services.Topology, client.Services.Host.Mesh);

    private static void Shards(ClientConnection client, GroupView group, CommandArgs args, RespWriter reply)
    {
        IReadOnlyList<ShardView> shards = ShardsOf(client, group);
        reply.ArrayHeader(shards.Count);
        foreach (ShardView shard in shards)
        {
            SlotRange[] ranges = [.. shard.VisibleRanges];
            reply.MapHeader(2);
            reply.BulkString("slots"u8);
            reply.ArrayHeader(2 * ranges.Length);
            foreach (SlotRange range in ranges)
            {
                reply.Integer(range.First);
                reply.Integer(range.Last);
            }

            reply.BulkString("nodes"u8);
            reply.ArrayHeader(shard.Nodes.Count);
            foreach (NodeView node in shard.Nodes)
                ShowNode(node, client.Services.Options, reply);
        }
    }

    private static void ShowNode(in NodeView node, ServerOptions options, RespWriter reply)
    {
        bool hasBoth = ClientPorts.HasPlainAndTls(options);
        (string host, int port) =
            ClientPorts.EndpointOf(node.Address, options, withTls: !hasBoth && options.PeersUseTls);
        reply.MapHeader(hasBoth ? 8 : 7);
        reply.BulkString("id"u8);
        reply.BulkString(node.Id);
        reply.BulkString("port"u8);
        reply.Integer(port);
        if (hasBoth)
        {
            reply.BulkString("tls-port"u8);
            reply.Integer(ClientPorts.EndpointOf(node.Address, options, withTls: true).Port);
        }

        reply.BulkString("ip"u8);
        reply.BulkString(host);
        reply.BulkString("endpoint"u8);
        reply.BulkString(host);
        reply.BulkString("role"u8);
        reply.BulkString(node.IsLeader ? "master" : "replica");
        reply.BulkString("replication-offset"u8);
        reply.Integer(0);
        reply.BulkString("health"u8);
        reply.BulkString(node.HasFailed ? "fail"u8 : "online"u8);
    }

    private static void Nodes(ClientConnection client, GroupView group, CommandArgs args, RespWriter reply)
    {
        StringBuilder text = new();
        foreach (ShardView shard in ShardsOf(client, group))
        {
            foreach (NodeView node in shard.Nodes)
            {
                text.Append(Describe(client, node, shard, group));
                if (node.IsLeader)
                    AppendSlots(text, shard, IsSelf(node, group) ? client.Services.Topology : null);

                text.Append('\n'); // no CR, which clients would read as part of the slot list
            }
        }

        reply.VerbatimString("txt"u8, Encoding.UTF8.GetBytes(text.ToString()));
    }

    /// <summary>CLUSTER REPLICAS node-id: the followers of a leader, as NODES shows them.</summary>
    private static void Replicas(ClientConnection client, GroupView group, CommandArgs args, RespWriter reply)
    {
        string id = Encoding.Latin1.GetString(args[2]);
        if (ShardsOf(client, group).FirstOrDefault(shard => shard.Nodes.Any(node => node.Id == id)) is not { } shard)
        {
            reply.Error("ERR Unknown node "u8, args[2], ""u8);
            return;
        }

        if (!shard.Nodes.Any(node => node.Id == id && node.IsLeader))
        {
            reply.Error("ERR The specified node is not a master"u8);
            return;
        }

        NodeView[] replicas = [.. shard.Nodes.Where(node => !node.IsLeader)];
        reply.ArrayHeader(replicas.Length);
        foreach (NodeView node in replicas)
            reply.BulkString(Describe(client, node, shard, group));
    }

    /// <summary>Formats a node's line of CLUSTER NODES, without the slots.</summary>
    private static string Describe(ClientConnection client, in NodeView node, ShardView shard, GroupView group)
    {
        (string host, int port) = ClientPorts.EndpointOf(node.Address, client);
        string flags =
            $"{(IsSelf(node, group) ? "myself," : "")}{(node.IsLeader ? "master" : "slave")}{(node.HasFailed ? ",fail" : "")}";
        string leader = node.IsLeader ? "-" : shard.Nodes.FirstOrDefault(one => one.IsLeader).Id ?? "-";
        string link = node.IsDisconnected ? "disconnected" : "connected";
        return string.Create(CultureInfo.InvariantCulture,
            $"{node.Id} {host}:{port}@{port} {flags} {leader} 0 0 {(shard.IsOwn ? group.Term : 0)} {link}");
    }

    private static bool IsSelf(in NodeView node, GroupView group) => node.Id == group.NameOf(group.Self);

    /// <summary>
    /// Appends a leader's slots. <paramref name="topology"/> is passed only for this node's own line, which also lists
    /// its migrating and importing slots.
    /// </summary>
    private static void AppendSlots(StringBuilder text, ShardView shard, ITopology? topology)
    {
        foreach (SlotRange range in shard.VisibleRanges)
        {
            text.Append(CultureInfo.InvariantCulture, $" {range.First}");
            text.Append(range.Last > range.First ? $"-{range.Last}" : "");
        }

        foreach (SlotRange range in topology is null ? [] : shard.Ranges.Where(range => range.Role != SlotRole.Stable))
        {
            (SlotRole other, string arrow) = range.Role == SlotRole.Migrating
                ? (SlotRole.Importing, "->-") : (SlotRole.Migrating, "-<-");
            for (int slot = range.First; slot <= range.Last; slot++)
            {
                if (topology!.Owner(slot, other) is { Nodes: [{ Id: var node }, ..] })
                    text.Append(CultureInfo.InvariantCulture, $" [{slot}{arrow}{node}]");
            }
        }
    }

    private static void Info(ClientConnection client, GroupView group, CommandArgs args, RespWriter reply)
    {
        IReadOnlyList<ShardView> shards = ShardsOf(client, group);
        int assigned = client.Services.Topology?.AssignedSlotCount ?? KeySlot.Count;
        string state = group.Leader is null || assigned < KeySlot.Count ? "fail" : "ok";
        string text = string.Create(CultureInfo.InvariantCulture,
            $"cluster_state:{state}\r\ncluster_slots_assigned:{assigned}\r\ncluster_slots_ok:{assigned}\r\ncluster_slots_pfail:0\r\n" +
            $"cluster_slots_fail:0\r\ncluster_known_nodes:{shards.Sum(shard => shard.Nodes.Count)}\r\ncluster_size:{shards.Count(shard => shard.VisibleRanges.Any())}\r\n" +
            $"cluster_current_epoch:{group.Term}\r\ncluster_my_epoch:{group.Term}\r\ncluster_stats_messages_sent:0\r\n" +
            $"cluster_stats_messages_received:0\r\ntotal_cluster_links_buffer_limit_exceeded:0\r\n");
        reply.VerbatimString("txt"u8, Encoding.UTF8.GetBytes(text));
    }

    private static void MyId(ClientServices services, GroupView group, CommandArgs args, RespWriter reply) =>
        reply.BulkString(group.NameOf(group.Self));

    /// <summary>
    /// CLUSTER MYSHARDID. A node's name is the cluster id followed by its node id. The shard's name uses node id 0,
    /// which no member has.
    /// </summary>
    private static void MyShardId(ClientServices services, GroupView group, CommandArgs args, RespWriter reply) =>
        reply.BulkString(group.NameOf(0));

    private static void KeySlotOf(ClientServices services, GroupView group, CommandArgs args, RespWriter reply) =>
        reply.Integer(KeySlot.Of(args[2]));

    private static void CountKeysInSlot(ClientConnection client, GroupView group, CommandArgs args, RespWriter reply)
    {
        if (!TryInteger(args[2], reply, out long slot))
            return;

        if (slot is < 0 or > LastSlot)
        {
            reply.Error("ERR Invalid slot"u8);
            return;
        }

        SlotIndex index = SlotIndexOf(client);
        index.Complete();
        reply.Integer(index.CountOf((int)slot));
    }

    private static void GetKeysInSlot(ClientConnection client, GroupView group, CommandArgs args, RespWriter reply)
    {
        if (!TryInteger(args[2], reply, out long slot) || !TryInteger(args[3], reply, out long count))
            return;

        if (slot is < 0 or > LastSlot || count < 0)
        {
            reply.Error("ERR Invalid slot or number of keys"u8);
            return;
        }

        Keyspace keyspace = client.Services.Databases[0];
        SlotIndex index = SlotIndexOf(client);
        index.Complete();
        int[] keys =
            [.. index.KeysOf((int)slot).Where(i => !keyspace.IsExpiredAt(i)).Take((int)Math.Min(count, int.MaxValue))];
        reply.ArrayHeader(keys.Length);
        foreach (int key in keys)
            reply.BulkString(keyspace.KeyAt(key));
    }

    private static void SlotStats(ClientConnection client, GroupView group, CommandArgs args, RespWriter reply)
    {
        SlotIndex index = SlotIndexOf(client);
        index.Complete();
        SlotStatistics.Reply(
            ShardsOf(client, group).Where(static shard => shard.IsOwn).SelectMany(shard => shard.VisibleRanges),
            index, args, reply);
    }

    private static bool TryInteger(ReadOnlySpan<byte> text, RespWriter reply, out long number)
    {
        bool isInteger = Numbers.TryParseInteger(text, out number);
        if (!isInteger)
            reply.Error(Errors.NotInteger);

        return isInteger;
    }
}
