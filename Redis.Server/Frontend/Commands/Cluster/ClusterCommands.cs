using System.Globalization;
using System.Text;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.ClusterCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// The CLUSTER command. Each Raft group is presented as a shard whose master is its leader, so that cluster clients
/// find the leaders. Without sharding, the one group has all slots, and hooks.Topology is null.
/// </summary>
internal sealed class ClusterCommands(ServerOptions options, Databases databases, IGroupView group,
    ServerApplyLoop applyLoop, NodeStatus nodeStatus, ModuleHooks hooks, ReportedRole role, SlotIndexer slotIndexer)
{
    // NoBarrier lets a command reply without waiting until this node has applied every acknowledged write.
    private const CommandFlags Flags = CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoBarrier;
    private const int LastSlot = KeySlot.Count - 1;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("cluster", -2, CommandFlags.None, AclCategories.None,
        [
            HelpSubcommand.Create("CLUSTER"),
            SlotOwnershipCommand("slots", self => self.UnlessTopologyHidden(self.Slots)),
            SlotOwnershipCommand("shards", self => self.UnlessTopologyHidden(self.Shards)),
            SlotOwnershipCommand("nodes", self => self.UnlessTopologyHidden(self.Nodes)),
            new Local("replicas", 3, Flags | CommandFlags.Admin, AclCategories.None,
                self => self.RequireMembership(self.Replicas)) { AllowsPipelining = true },
            new Local("slaves", 3, Flags | CommandFlags.Admin, AclCategories.None,
                self => self.RequireMembership(self.Replicas)) { AllowsPipelining = true },
            SlotOwnershipCommand("info", self => self.Info),
            new Local("myid", 2, Flags, AclCategories.None, self => self.ClientIndependent(MyId))
            { AllowsPipelining = true },
            new Local("myshardid", 2, Flags, AclCategories.None, self => self.ClientIndependent(MyShardId))
            { AllowsPipelining = true },
            new Local("keyslot", 3, Flags, AclCategories.None, self => self.ClientIndependent(KeySlotOf))
            { AllowsPipelining = true },
            SlotKeysCommand("countkeysinslot", 3, CommandFlags.Stale, self => self.CountKeysInSlot),
            SlotKeysCommand("getkeysinslot", 4, CommandFlags.Stale, self => self.GetKeysInSlot),
            SlotKeysCommand("slot-stats", -4, CommandFlags.Loading | CommandFlags.Stale, self => self.SlotStats),
        ]),
        new Local("readonly", 1, CommandFlags.Fast | Flags, AclCategories.Connection,
            self => (client, _, reply) => self.SetFollowerReads(client, takesFollowerReads: true, reply)),
        new Local("readwrite", 1, CommandFlags.Fast | Flags, AclCategories.Connection,
            self => (client, _, reply) => self.SetFollowerReads(client, takesFollowerReads: false, reply)),
        new Local("asking", 1, CommandFlags.Fast | CommandFlags.NoBarrier, AclCategories.Connection,
            self => self.ConfirmAsking)
        { AllowsPipelining = true, IsNeverQueued = true, OnArrival = _ => (client, _) => client.IsAsking = true },
    ];

    private delegate void GroupHandler(ClientConnection client, GroupMembers members, CommandArgs args,
        RespWriter reply);

    private delegate void ClientIndependentHandler(GroupMembers members, CommandArgs args, RespWriter reply);

    private void ConfirmAsking(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        // The flag was set on arrival. It has no effect at a standalone node.
        if (!RefuseIfStandalone(client, reply))
            reply.Ok();
    }

    /// <summary>READONLY and READWRITE: whether a follower may answer this client's reads.</summary>
    private void SetFollowerReads(ClientConnection client, bool takesFollowerReads, RespWriter reply)
    {
        if (RefuseIfStandalone(client, reply))
            return;

        client.Requests.AllowsFollowerReads = takesFollowerReads;
        reply.Ok();
    }

    /// <summary>Wraps a subcommand that fails unless the node is in a cluster.</summary>
    private LocalReplyHandler RequireMembership(GroupHandler handler) => (client, args, reply) =>
    {
        if (!RefuseIfNoCluster(client, reply))
            handler(client, group.Members, args, reply);
    };

    /// <summary>
    /// Wraps a subcommand whose reply does not depend on the client, so that scripts can call it too.
    /// </summary>
    private NodeReplyHandler ClientIndependent(ClientIndependentHandler handler) => (args, reply) =>
    {
        if (!RefuseIfNoCluster(client: null, reply))
            handler(group.Members, args, reply);
    };

    /// <summary>
    /// Wraps a subcommand from which cluster clients learn the nodes and their roles. It may be refused to
    /// StackExchange.Redis, which would otherwise leave its configured address for the leader.
    /// </summary>
    private GroupHandler UnlessTopologyHidden(GroupHandler handler) => (client, members, args, reply) =>
    {
        if (role.HidesTopology(client.Info))
        {
            reply.Error(ReportedRole.NoClusterSupport);
            return;
        }

        // From now on, a follower must not present itself to this client as a master.
        client.Info.KnowsTopology = true;
        client.Requests.KnownGroups = hooks.Topology?.Groups.Count ?? 1;
        handler(client, members, args, reply);
    };

    /// <summary>
    /// Creates a subcommand without arguments that reports slot ownership. After a restart, the reply waits until the
    /// node has replayed its log; otherwise the node could claim slots that have since moved away. Inside MULTI the
    /// subcommand cannot wait, so it replies at once.
    /// </summary>
    private static Local SlotOwnershipCommand(
        string name, Func<ClusterCommands, GroupHandler> handler) =>
        new(name, 2, Flags, AclCategories.None, self => self.WhenCaughtUp(handler(self)))
        { Role = LocalRole.SlotQuery, InTransaction = self => self.RequireMembership(handler(self)) };

    private LocalHandler WhenCaughtUp(GroupHandler handler) => (client, _, reply) =>
    {
        if (RefuseIfNoCluster(client, reply))
            return LocalResult.Replied;

        void Answer(RespWriter writer) => handler(client, group.Members, args: default, writer);

        // Sharding may have been turned on since the request arrived, and it can then no longer be deferred.
        if (hooks.Router is { IsEnabled: true } router && client.Requests.Head is { IsFollowedByDrain: true })
            return router.AnswerWhenCaughtUp(client, reply, Answer);

        Answer(reply);
        return LocalResult.Replied;
    };

    /// <summary>
    /// Creates a subcommand about the keys of a slot. The index of keys by slot may have to be built first. That
    /// happens in short slices between other work, and the reply is deferred until the index is complete.
    /// </summary>
    private static Local SlotKeysCommand(
        string name, int arity, CommandFlags flags, Func<ClusterCommands, GroupHandler> handler) =>
        new(name, arity, flags, AclCategories.None, self => self.WhenIndexed(self.RequireMembership(handler(self))))
        {
            InTransaction = self => self.RequireMembership(handler(self)),
            ReadsReplicatedState = true,
            NeedsReplayedLogIf = _ => Command.Always,
        };

    private LocalHandler WhenIndexed(LocalReplyHandler answer) => (client, args, reply) =>
    {
        if (RefuseIfStandalone(client, reply))
            return LocalResult.Replied;

        if (slotIndexer.GetOrCreate().IsComplete)
        {
            answer(client, args, reply);
            return LocalResult.Replied;
        }

        byte[] frame = args.Frame.ToArray();
        IndexNextSlice(client, deferredReply =>
        {
            RequestParser parser = new();
            parser.Parse(frame, out _);
            answer(client, parser.Args(frame), deferredReply);
        });
        return LocalResult.Deferred;
    };

    // Post may run its action inline. Posting each slice from the thread pool keeps a network thread from running all
    // slices in a row.
    private void IndexNextSlice(ClientConnection client, Action<RespWriter> writeReply) =>
        Platform.Queue<object?>(_ =>
        {
            applyLoop.Post(() =>
            {
                slotIndexer.Step();
                if (slotIndexer.IsIndexing)
                    IndexNextSlice(client, writeReply);
                else
                    client.Complete(writeReply);
            });
        }, null);

    // Inside MULTI a subcommand has not waited for the index, so the rest of it is built at once.
    private SlotIndex GetCompleteIndex()
    {
        SlotIndex index = slotIndexer.GetOrCreate();
        index.Complete();
        return index;
    }

    /// <summary>Like RefuseIfStandalone, but also refuses while this node is not a member of a cluster yet.</summary>
    private bool RefuseIfNoCluster(ClientConnection? client, RespWriter reply)
    {
        if (RefuseIfStandalone(client, reply))
            return true;

        if (nodeStatus.State is not (NodeState.Uninitialized or NodeState.Joining))
            return false;

        reply.Raw(group.RefusalFor(Need.Leader) ?? Refusal.NoLeader.Reply);
        return true;
    }

    /// <summary>With raft.standalone, only this server's own tools get replies to cluster commands.</summary>
    private bool RefuseIfStandalone(ClientConnection? client, RespWriter reply)
    {
        bool isStandalone = role.IsStandalone || client is { Lifecycle.IsBehindProxy: true };
        if (!isStandalone || client?.Info.Name == ReportedRole.ToolName)
            return false;

        reply.Error(ReportedRole.NoClusterSupport);
        return true;
    }

    private void Slots(ClientConnection client, GroupMembers members, CommandArgs args, RespWriter reply)
    {
        if (members.Leader is null)
        {
            reply.Raw(Refusal.NoLeader.Reply);
            return;
        }

        IReadOnlyList<ShardView> shards = [.. ShardsOf(members).Where(shard => shard.Nodes.Count > 0)];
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

    private IReadOnlyList<ShardView> ShardsOf(GroupMembers members) => ShardView.Of(members, hooks.Topology, group);

    private void Shards(ClientConnection client, GroupMembers members, CommandArgs args, RespWriter reply)
    {
        IReadOnlyList<ShardView> shards = ShardsOf(members);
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
                WriteShardNode(node, options, reply);
        }
    }

    private static void WriteShardNode(in NodeView node, ServerOptions options, RespWriter reply)
    {
        // With both kinds of port, "port" is the plain one, and the other is reported as "tls-port".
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

    private void Nodes(ClientConnection client, GroupMembers members, CommandArgs args, RespWriter reply)
    {
        StringBuilder text = new();
        foreach (ShardView shard in ShardsOf(members))
        {
            foreach (NodeView node in shard.Nodes)
            {
                text.Append(Describe(client, node, shard, members));
                if (node.IsLeader)
                {
                    AppendSlots(text, shard);
                    if (IsSelf(node, members) && hooks.Topology is { } topology)
                        AppendMigrations(text, shard, topology);
                }

                text.Append('\n'); // no CR, which clients would read as part of the slot list
            }
        }

        reply.VerbatimString("txt"u8, Encoding.UTF8.GetBytes(text.ToString()));
    }

    /// <summary>CLUSTER REPLICAS node-id: the followers of a leader, as NODES shows them.</summary>
    private void Replicas(ClientConnection client, GroupMembers members, CommandArgs args, RespWriter reply)
    {
        string id = Encoding.Latin1.GetString(args[2]);
        if (ShardsOf(members).FirstOrDefault(shard => shard.Nodes.Any(node => node.Id == id)) is not { } shard)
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
            reply.BulkString(Describe(client, node, shard, members));
    }

    /// <summary>Formats a node's line of CLUSTER NODES, without the slots.</summary>
    private static string Describe(ClientConnection client, in NodeView node, ShardView shard, GroupMembers members)
    {
        (string host, int port) = ClientPorts.EndpointOf(node.Address, client);
        string flags = string.Concat(
            IsSelf(node, members) ? "myself," : "",
            node.IsLeader ? "master" : "slave",
            node.HasFailed ? ",fail" : "");
        string leader = node.IsLeader ? "-" : shard.Nodes.FirstOrDefault(one => one.IsLeader).Id ?? "-";
        string link = node.IsDisconnected ? "disconnected" : "connected";
        return string.Create(CultureInfo.InvariantCulture,
            $"{node.Id} {host}:{port}@{port} {flags} {leader} 0 0 {(shard.IsOwn ? members.Term : 0)} {link}");
    }

    private static bool IsSelf(in NodeView node, GroupMembers members) => node.Id == members.NameOf(members.Self);

    private static void AppendSlots(StringBuilder text, ShardView shard)
    {
        foreach (SlotRange range in shard.VisibleRanges)
        {
            text.Append(CultureInfo.InvariantCulture, $" {range.First}");
            text.Append(range.Last > range.First ? $"-{range.Last}" : "");
        }
    }

    private static void AppendMigrations(StringBuilder text, ShardView shard, ITopology topology)
    {
        foreach (SlotRange range in shard.Ranges.Where(range => range.Role != SlotRole.Stable))
        {
            bool isMigrating = range.Role == SlotRole.Migrating;
            SlotRole other = isMigrating ? SlotRole.Importing : SlotRole.Migrating;
            string arrow = isMigrating ? "->-" : "-<-";
            for (int slot = range.First; slot <= range.Last; slot++)
            {
                if (topology.Owner(slot, other) is { Nodes.Count: > 0 } otherGroup)
                    text.Append(CultureInfo.InvariantCulture, $" [{slot}{arrow}{otherGroup.Nodes[0].Id}]");
            }
        }
    }

    private void Info(ClientConnection client, GroupMembers members, CommandArgs args, RespWriter reply)
    {
        IReadOnlyList<ShardView> shards = ShardsOf(members);
        int assigned = hooks.Topology?.AssignedSlotCount ?? KeySlot.Count;
        string state = members.Leader is null || assigned < KeySlot.Count ? "fail" : "ok";
        string text = string.Create(CultureInfo.InvariantCulture,
            $"cluster_state:{state}\r\ncluster_slots_assigned:{assigned}\r\ncluster_slots_ok:{assigned}\r\ncluster_slots_pfail:0\r\n" +
            $"cluster_slots_fail:0\r\ncluster_known_nodes:{shards.Sum(shard => shard.Nodes.Count)}\r\ncluster_size:{shards.Count(shard => shard.VisibleRanges.Any())}\r\n" +
            $"cluster_current_epoch:{members.Term}\r\ncluster_my_epoch:{members.Term}\r\ncluster_stats_messages_sent:0\r\n" +
            $"cluster_stats_messages_received:0\r\ntotal_cluster_links_buffer_limit_exceeded:0\r\n");
        reply.VerbatimString("txt"u8, Encoding.UTF8.GetBytes(text));
    }

    private static void MyId(GroupMembers members, CommandArgs args, RespWriter reply) =>
        reply.BulkString(members.NameOf(members.Self));

    /// <summary>
    /// CLUSTER MYSHARDID. A node's name is the cluster id followed by its node id. The shard's name uses node id 0,
    /// which no member has.
    /// </summary>
    private static void MyShardId(GroupMembers members, CommandArgs args, RespWriter reply) =>
        reply.BulkString(members.NameOf(0));

    private static void KeySlotOf(GroupMembers members, CommandArgs args, RespWriter reply) =>
        reply.Integer(KeySlot.Of(args[2]));

    private void CountKeysInSlot(ClientConnection client, GroupMembers members, CommandArgs args, RespWriter reply)
    {
        if (!TryInteger(args[2], reply, out long slot))
            return;

        if (slot is < 0 or > LastSlot)
        {
            reply.Error("ERR Invalid slot"u8);
            return;
        }

        reply.Integer(GetCompleteIndex().CountOf((int)slot));
    }

    private void GetKeysInSlot(ClientConnection client, GroupMembers members, CommandArgs args, RespWriter reply)
    {
        if (!TryInteger(args[2], reply, out long slot) || !TryInteger(args[3], reply, out long count))
            return;

        if (slot is < 0 or > LastSlot || count < 0)
        {
            reply.Error("ERR Invalid slot or number of keys"u8);
            return;
        }

        Keyspace keyspace = databases[0];
        SlotIndex index = GetCompleteIndex();
        int[] keys =
            [.. index.KeysOf((int)slot).Where(i => !keyspace.IsExpiredAt(i)).Take((int)Math.Min(count, int.MaxValue))];
        reply.ArrayHeader(keys.Length);
        foreach (int key in keys)
            reply.BulkString(keyspace.KeyAt(key));
    }

    private void SlotStats(ClientConnection client, GroupMembers members, CommandArgs args, RespWriter reply)
    {
        SlotIndex index = GetCompleteIndex();
        SlotStatistics.Reply(
            ShardsOf(members).Where(static shard => shard.IsOwn).SelectMany(shard => shard.VisibleRanges),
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
