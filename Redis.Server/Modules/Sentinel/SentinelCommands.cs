using System.Globalization;
using System.Text;
using Raft.Storage.Driver;

namespace Redis.Server.Modules.Sentinel;

/// <summary>
/// The SENTINEL subcommands with which client libraries discover the master. The Raft leader is reported as the master,
/// the other members as replicas, and every member as a sentinel. While there is no leader, the last one remains the
/// master for a time, and is flagged as down. Every node answers these commands, on its client ports and on
/// sentinel-port. https://redis.io/docs/latest/develop/reference/sentinel-clients/
/// </summary>
internal sealed class SentinelCommands(ServerOptions options, IGroupView group, ServerApplyLoop applyLoop,
    SentinelView view)
{
    public const string NoSuchMaster = "ERR No such master with that name";

    private const CommandFlags Flags = CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoBarrier;
    private const CommandFlags Admin = Flags | CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti;

    private delegate void MasterHandler(ClientConnection client, string name, RespWriter reply);

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("sentinel", -2, CommandFlags.None, AclCategories.None,
        [
            Row("get-master-addr-by-name", 3, self => self.Address),
            Row("masters", 2, self => self.Masters),
            Row("master", 3, self => self.ForMaster(self.Master)),
            Row("replicas", 3, self => self.ForMaster(self.Replicas)),
            Row("slaves", 3, self => self.ForMaster(self.Replicas)),
            Row("sentinels", 3, self => self.ForMaster(self.Sentinels)),
            new LocalCommand<SentinelCommands>("ckquorum", 3, Flags, AclCategories.None, self => self.CheckQuorum)
            {
                InTransaction = self => self.ForMaster(self.CheckQuorumInTransaction),
            },
            Row("myid", 2, self => self.MyId),
            new LocalCommand<SentinelCommands>("help", 2, Flags, AclCategories.None,
                _ => (_, _, reply) => WriteHelp(reply, GroupVersion.Newest))
            { AllowsPipelining = true, InScript = self => self.HelpForScript },
            Row("get-primary-addr-by-name", 3, self => self.Address, GroupVersion.ValkeyNames),
            Row("primaries", 2, self => self.Masters, GroupVersion.ValkeyNames),
            Row("primary", 3, self => self.ForMaster(self.Master), GroupVersion.ValkeyNames),
            new LocalCommand<SentinelFailover>("failover", -3, Admin, AclCategories.None, self => self.Run)
            { Since = GroupVersion.ValkeyNames },
        ]),
    ];

    private static LocalCommand<SentinelCommands> Row(string name, int arity,
        Func<SentinelCommands, LocalReplyHandler> run, int since = GroupVersion.Oldest) =>
        new(name, arity, Flags, AclCategories.None, run) { AllowsPipelining = true, Since = since };

    private static void WriteHelp(RespWriter reply, int groupVersion)
    {
        List<string> lines = [.. HelpReply.LinesOf("SENTINEL")];
        if (groupVersion >= GroupVersion.ValkeyNames)
            lines.AddRange(HelpReply.LinesOf("SENTINEL of Valkey"));

        HelpReply.Write(reply, "SENTINEL", lines);
    }

    private void HelpForScript(CommandArgs args, RespWriter reply) => WriteHelp(reply, group.AppliedVersion);

    /// <summary>
    /// Wraps a handler whose argument is a master name, and rejects unknown names. No name is accepted without a
    /// master, so the handler can rely on there being one.
    /// </summary>
    private LocalReplyHandler ForMaster(MasterHandler answer) => (client, args, reply) =>
    {
        string name = Encoding.UTF8.GetString(args[2]);
        if (view.TryAcceptName(name))
            answer(client, name, reply);
        else
            reply.Error(NoSuchMaster);
    };

    private void MyId(ClientConnection client, CommandArgs args, RespWriter reply) =>
        reply.BulkString(view.Group.NameOf(group.Self.NodeId));

    private void Address(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!view.TryAcceptName(Encoding.UTF8.GetString(args[2])))
        {
            reply.NullArray();
            return;
        }

        (string host, int port) = ClientPorts.EndpointOf(view.Master!.Address, client);
        reply.ArrayHeader(2);
        reply.BulkString(host);
        reply.BulkInteger(port);
    }

    private void Masters(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        // The one master may be known under several names.
        IReadOnlyList<string> names = view.ReportsMaster ? view.Names : [];
        reply.ArrayHeader(names.Count);
        foreach (string name in names)
            Master(client, name, reply);
    }

    private void Master(ClientConnection client, string name, RespWriter reply)
    {
        Raft.Core.Member master = view.Master!;
        int others = view.Group.LeaderFirst.Count - 1;
        Write(reply,
        [
            .. InstanceFields(name, ClientPorts.EndpointOf(master.Address, client), master,
                view.Group.Leader is null ? "s_down,o_down,master" : "master"),
            .. ReportedRoleFields("master"),
            ("config-epoch", view.Group.Term),
            ("num-slaves", others),
            ("num-other-sentinels", others),
            ("quorum", view.Majority),
            ("failover-timeout", DownAfterMilliseconds()),
            ("parallel-syncs", 1),
        ]);
    }

    private void Replicas(ClientConnection client, string name, RespWriter reply)
    {
        Raft.Core.Member master = view.Master!;
        Raft.Core.Member[] replicas = [.. view.Group.LeaderFirst.Where(member => member.Id != master.Id)];
        (string masterHost, int masterPort) = ClientPorts.EndpointOf(master.Address, client);
        reply.ArrayHeader(replicas.Length);
        foreach (Raft.Core.Member replica in replicas)
        {
            bool isUp = view.IsReachable(replica);
            (string host, int port) = ClientPorts.EndpointOf(replica.Address, client);
            Write(reply,
            [
                .. InstanceFields($"{host}:{port}", (host, port), replica,
                    isUp ? "slave" : "s_down,slave,disconnected"),
                .. ReportedRoleFields("slave"),
                ("master-link-down-time", 0),
                ("master-link-status", isUp && view.Group.Leader is not null ? "ok" : "err"),
                ("master-host", masterHost),
                ("master-port", masterPort),
                ("slave-priority", 100),
                ("slave-repl-offset", applyLoop.AppliedIndex),
                ("replica-announced", 1),
            ]);
        }
    }

    private void Sentinels(ClientConnection client, string name, RespWriter reply)
    {
        Raft.Core.Member[] others = [.. view.Group.LeaderFirst.Where(member => member.Id != view.Group.Self)];
        string leader = view.Group.Leader is { } known ? view.Group.NameOf(known.Id) : "?";
        reply.ArrayHeader(others.Length);
        foreach (Raft.Core.Member other in others)
        {
            // A client that asks on sentinel-port gets the other members' sentinel ports, not their client ports.
            (string, int) address = client.Info.ModulePort is SentinelPort
                ? view.SentinelOf(other) : ClientPorts.EndpointOf(other.Address, client);
            Write(reply,
            [
                .. InstanceFields(view.Group.NameOf(other.Id), address, other,
                    view.IsReachable(other) ? "sentinel" : "s_down,sentinel,disconnected"),
                ("last-hello-message", 0),
                ("voted-leader", leader),
                ("voted-leader-epoch", view.Group.Term),
            ]);
        }
    }

    private LocalResult CheckQuorum(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!view.TryAcceptName(Encoding.UTF8.GetString(args[2])))
        {
            reply.Error(NoSuchMaster);
            return LocalResult.Replied;
        }

        _ = CheckQuorumAsync(client, ReachableVoters());
        return LocalResult.Deferred;
    }

    /// <summary>
    /// Replies to CKQUORUM with the number of reachable voters that can vote. A member whose disk has stalled cannot
    /// vote, but one with a full disk can.
    /// </summary>
    private async Task CheckQuorumAsync(ClientConnection client, int[] reachable)
    {
        IReadOnlyDictionary<int, DiskState> disks = await group.SurveyDisksAsync(reachable).ConfigureAwait(false);
        int usable = reachable.Count(voter => disks.GetValueOrDefault(voter) != DiskState.Stalled);
        client.Complete(reply => WriteQuorum(reply, usable));
    }

    /// <summary>Ignores the disks, because EXEC cannot wait for their states.</summary>
    private void CheckQuorumInTransaction(ClientConnection client, string name, RespWriter reply) =>
        WriteQuorum(reply, ReachableVoters().Length);

    private int[] ReachableVoters() =>
        [.. view.Group.LeaderFirst.Where(member => member.IsVoter && view.IsReachable(member)).Select(one => one.Id)];

    private void WriteQuorum(RespWriter reply, int usable)
    {
        if (usable >= view.Majority)
        {
            string text = $"OK {usable} usable Sentinels. Quorum and failover authorization can be reached";
            reply.SimpleString(Encoding.ASCII.GetBytes(text));
            return;
        }

        reply.Error($"NOQUORUM {usable} usable Sentinels. "
            + "Not enough available Sentinels to reach the specified quorum for this master. "
            + "Not enough available Sentinels to reach the majority and authorize a failover");
    }

    /// <summary>The fields that Sentinel reports first for every master, replica and sentinel.</summary>
    private (string Name, object Value)[] InstanceFields(string name, (string Host, int Port) address,
        Raft.Core.Member member, string flags) =>
    [
        ("name", name),
        ("ip", address.Host),
        ("port", address.Port),
        ("runid", view.Group.NameOf(member.Id)),
        ("flags", flags),
        ("link-pending-commands", 0),
        ("link-refcount", 1),
        ("last-ping-sent", 0),
        ("last-ok-ping-reply", 0),
        ("last-ping-reply", 0),
        ("down-after-milliseconds", DownAfterMilliseconds()),
    ];

    private static (string Name, object Value)[] ReportedRoleFields(string role) =>
        [("info-refresh", 0), ("role-reported", role), ("role-reported-time", 0)];

    private long DownAfterMilliseconds() => (long)options.Raft.ElectionTimeout.TotalMilliseconds;

    /// <summary>Writes a map in which all values are strings, as Sentinel does.</summary>
    private static void Write(RespWriter reply, (string Name, object Value)[] fields)
    {
        reply.MapHeader(fields.Length);
        foreach ((string name, object value) in fields)
        {
            reply.BulkString(name);
            reply.BulkString(string.Create(CultureInfo.InvariantCulture, $"{value}"));
        }
    }
}
