using System.Text;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Eviction;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.ClientCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// CLIENT and its subcommands. LIST, KILL, UNBLOCK, PAUSE and UNPAUSE can also reach the clients of other members.
/// Only a direct call waits for those: one that is neither part of a transaction nor a request of another member.
/// </summary>
internal sealed class ClientCommands(IGroupView group, IProposer proposer, ServerApplyLoop applyLoop,
    UserDirectory users, ClientRegistry clients, ModuleHooks hooks, GroupClients groupClients, InvalidationRelay relay,
    UsageExchange usage, GroupPause pause)
{
    private const CommandFlags Flags = CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale;
    private const CommandFlags NonAdmin = Flags | CommandFlags.NoBarrier;
    private const CommandFlags Admin = Flags | CommandFlags.Admin;

    /// <summary>
    /// CLIENT UNBLOCK. If the target waits in a command such as BLPOP, its wait is replicated state. The request then
    /// goes through the log instead of this handler (<see cref="UnblockEntry"/>).
    /// </summary>
    public static LocalCommand Unblock { get; } =
        GroupClients.Row<ClientCommands>("unblock", -3, Admin, self => self.EndWait,
            LocalRole.Unblock);

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("client", -2, CommandFlags.None, AclCategories.None,
        [
            new Local("id", 2, NonAdmin, AclCategories.Connection,
                _ => (client, _, reply) => reply.Integer(client.Info.Id)) { AllowsPipelining = true },
            new Local("getname", 2, NonAdmin, AclCategories.Connection, _ => GetName) { AllowsPipelining = true },
            new Local("setname", 3, NonAdmin, AclCategories.Connection, _ => SetName) { AllowsPipelining = true },
            new Local("setinfo", 4, NonAdmin, AclCategories.Connection, _ => SetInfo) { AllowsPipelining = true },
            new Local("capa", -3, NonAdmin | CommandFlags.AllowBusy, AclCategories.Connection,
                _ => (_, _, reply) => reply.Ok()) { AllowsPipelining = true, Since = GroupVersion.ValkeyNames },
            new Local("info", 2, NonAdmin, AclCategories.Connection,
                _ => (client, _, reply) =>
                    reply.VerbatimString("txt"u8, Encoding.Latin1.GetBytes(ClientDescription.Describe(client) + "\n"))),
            GroupClients.Row<ClientCommands>("list", -2, Admin, self => self.List),
            GroupClients.Row<ClientCommands>("kill", -3, Admin, self => self.Kill),
            Unblock,
            GroupClients.Row<ClientCommands>("pause", -3, Admin, self => self.Pause),
            GroupClients.Row<ClientCommands>("unpause", 2, Admin, self => self.Unpause),
            new Local("reply", 3, NonAdmin, AclCategories.Connection, _ => SetReplyMode) { AllowsPipelining = true },
            new Local("no-evict", 3, Admin, AclCategories.Connection, _ => SetNoEvict) { AllowsPipelining = true },
            new Local("no-touch", 3, NonAdmin, AclCategories.Connection, _ => SetNoTouch) { AllowsPipelining = true },
            new Local("help", 2, CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoBarrier,
                AclCategories.Connection, _ => (_, _, reply) => HelpReply.Write(reply, "CLIENT"))
            { AllowsPipelining = true },
            .. TrackingCommands.Rows,
        ]),
    ];

    public static bool IsValidName(string name) => name.All(c => c is >= '!' and <= '~');

    /// <summary>
    /// Handles <c>RAFT.NODE CLIENTS cluster-id node-id verb args</c>, with which another member reaches this node's
    /// clients. Besides subcommands of CLIENT, its verbs carry the use of keys for eviction, and invalidations.
    /// </summary>
    public LocalResult RunForPeer(ClientConnection peer, CommandArgs args, RespWriter reply)
    {
        NodeIdentity self = group.Self;
        if (args.Count <= GroupClients.VerbPosition || !Ascii.Equals(args[2], self.ClusterId)
            || !args[3].SequenceEqual(GroupClients.Digits(self.NodeId)))
        {
            return reply.Fail("ERR the request is not for this node"u8);
        }

        clients.Remove(peer); // like any link between nodes, it is neither listed nor killed
        args = args.From(GroupClients.VerbPosition - 1); // the verb is now where CLIENT has it
        if (args.Is(1, "list"u8))
            return List(peer, args, reply, ClientCall.FromPeer);
        if (args.Is(1, "kill"u8) && args.Count > 2)
            return Kill(peer, args, reply, ClientCall.FromPeer);
        if (args.Is(1, "unblock"u8) && args.Count > 2)
            return EndWait(peer, args, reply, ClientCall.FromPeer);
        if (args.Is(1, "pause"u8))
            return pause.Receive(peer, args, reply);
        if (args.Is(1, "used"u8) && args.Count == 3)
            return usage.Receive(args[2], reply);
        if (args.Is(1, "flush"u8) && args.Count == 3)
            return relay.Flush(peer, args[2], reply);
        if (!args.Is(1, "invalidate"u8))
            return reply.Fail(Errors.Syntax);

        relay.Receive(args.From(2), reply);
        return LocalResult.Replied;
    }

    private static void GetName(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (client.Info.Name.Length == 0)
            reply.Null();
        else
            reply.BulkString(client.Info.Name);
    }

    private static void SetName(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        string name = Encoding.Latin1.GetString(args[2]);
        if (!IsValidName(name))
        {
            reply.Error("ERR Client names cannot contain spaces, newlines or special characters."u8);
            return;
        }

        client.Info.Name = name;
        reply.Ok();
    }

    private static void SetInfo(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        string value = Encoding.Latin1.GetString(args[3]);
        string attribute = Encoding.Latin1.GetString(args[2]);
        if (!IsValidName(value))
        {
            reply.Error($"ERR {attribute} cannot contain spaces, newlines or special characters.");
        }
        else if (args.Is(2, "lib-name"u8))
        {
            client.Info.LibraryName = value;
            reply.Ok();
        }
        else if (args.Is(2, "lib-ver"u8))
        {
            client.Info.LibraryVersion = value;
            reply.Ok();
        }
        else
        {
            reply.Error($"ERR Unrecognized option '{attribute}'");
        }
    }

    private static void SetNoEvict(ClientConnection client, CommandArgs args, RespWriter reply) =>
        client.Info.IsExemptFromEviction = ParseOnOffAndReply(args, reply, client.Info.IsExemptFromEviction);

    private static void SetNoTouch(ClientConnection client, CommandArgs args, RespWriter reply) =>
        client.Requests.IsNoTouch = ParseOnOffAndReply(args, reply, client.Requests.IsNoTouch);

    /// <summary>
    /// Parses ON or OFF, writes the reply, and returns the new setting. After a syntax error it returns
    /// <paramref name="before"/>.
    /// </summary>
    private static bool ParseOnOffAndReply(CommandArgs args, RespWriter reply, bool before)
    {
        if (args.Is(2, "on"u8) || args.Is(2, "off"u8))
        {
            reply.Ok();
            return args.Is(2, "on"u8);
        }

        reply.Error(Errors.Syntax);
        return before;
    }

    private LocalResult List(ClientConnection client, CommandArgs args, RespWriter reply, ClientCall call)
    {
        IEnumerable<ClientConnection>? chosen = null;
        List<long> ids = [];
        if (args.Count == 4 && args.Is(2, "type"u8))
        {
            string type = Encoding.Latin1.GetString(args[3]).ToLowerInvariant();
            if (!ClientFilter.IsType(type))
            {
                reply.Error("ERR Unknown client type '"u8, args[3], "'"u8);
                return LocalResult.Replied;
            }

            chosen = clients.All.Where(c => c.IsOfType(type));
        }
        else if (args.Count > 3 && args.Is(2, "id"u8))
        {
            List<ClientConnection> named = []; // keeps the order and duplicates of the arguments
            for (int i = 3; i < args.Count; i++)
            {
                if (!Numbers.TryParseInteger(args[i], out long id))
                    return reply.Fail("ERR Invalid client ID"u8);

                ids.Add(id);
                if (clients.Find(id) is { } found)
                    named.Add(found);
            }

            chosen = named;
        }
        else if (args.Count > 2)
        {
            return reply.Fail(Errors.Syntax);
        }

        string[] lines = [.. (chosen ?? clients.All).Select(ClientDescription.Describe)];
        if (call == ClientCall.Direct && ListsOtherMembers(ids))
        {
            return groupClients.Ask(client, GroupClients.WordsOf(args),
                isEnough: found => ids.Count == 1 && found.Text.Length > 0,
                write: (replies, writer) => WriteList(writer, Merge(lines, replies, ids)));
        }

        WriteList(reply, lines);
        return LocalResult.Replied;
    }

    /// <summary>Whether CLIENT LIST must ask the other members. The list is empty if there is no ID filter.</summary>
    private bool ListsOtherMembers(List<long> ids) =>
        ids.Count > 0 ? ids.Exists(groupClients.MayBeElsewhere) : groupClients.CoversGroup;

    /// <summary>Adds the lines of the members that have answered. If ids were given, they decide the order.</summary>
    private static IEnumerable<string> Merge(string[] own, List<MemberReply> replies, List<long> ids)
    {
        IEnumerable<string> lines = own.Concat(replies.OrderBy(static one => one.Member.Id).SelectMany(LinesOf));
        if (ids.Count == 0)
            return lines;

        ILookup<string, string> byId = lines.ToLookup(static line => line.Split(' ', 2)[0]);
        return ids.SelectMany(id => byId[$"id={id}"].Take(1));
    }

    // The reply was decoded as UTF-8, whereas this node's own lines use Latin-1.
    private static string[] LinesOf(MemberReply member) =>
        Encoding.Latin1.GetString(Encoding.UTF8.GetBytes(member.Reply?.Text ?? ""))
            .Split('\n', StringSplitOptions.RemoveEmptyEntries);

    private static void WriteList(RespWriter reply, IEnumerable<string> lines) => reply.VerbatimString(
        "txt"u8, Encoding.Latin1.GetBytes(string.Concat(lines.Select(static line => line + "\n"))));

    private LocalResult Kill(ClientConnection client, CommandArgs args, RespWriter reply, ClientCall call)
    {
        if (args.Count == 3)
            return KillByAddress(client, args, reply, call);

        if (!ClientFilter.TryParse(args, users, reply, out ClientFilter? filter))
            return LocalResult.Replied;

        bool isElsewhere = filter.Id is { } id && groupClients.MayBeElsewhere(id);
        if (isElsewhere && call == ClientCall.InTransaction)
            return GroupClients.RefuseInTransaction(reply);

        ClientConnection[] targets = [.. filter.CandidatesIn(clients).Where(c => filter.Matches(c, client))];
        foreach (ClientConnection target in targets)
            Disconnect(client, target);

        if (call == ClientCall.Direct && KillsAtOtherMembers(filter, isElsewhere))
        {
            return groupClients.AskForCount(client, GroupClients.WordsOf(args), namesOneClient: isElsewhere,
                (count, writer) => writer.Integer(targets.Length + count));
        }

        if (call == ClientCall.InTransaction && filter is { NamesUser: true, Id: null })
            groupClients.Tell(groupClients.Peers, GroupClients.WordsOf(args));

        reply.Integer(targets.Length);
        return LocalResult.Replied;
    }

    private bool KillsAtOtherMembers(ClientFilter filter, bool isIdElsewhere) => filter switch
    {
        { MatchesNobody: true } => false,
        { Id: not null } => isIdElsewhere,
        { NamesUser: true } => groupClients.Peers.Any(), // a user who is locked out must not stay at another node
        _ => groupClients.CoversGroup,
    };

    /// <summary>The old form: CLIENT KILL address.</summary>
    private LocalResult KillByAddress(ClientConnection client, CommandArgs args, RespWriter reply, ClientCall call)
    {
        string address = Encoding.Latin1.GetString(args[2]);
        ClientConnection? found = clients.All.FirstOrDefault(c => c.Info.Address == address);
        if (found is null && call == ClientCall.Direct && groupClients.CoversGroup)
        {
            return groupClients.AskForCount(
                client, [[.. "KILL"u8], [.. "ADDR"u8], args[2].ToArray()], namesOneClient: true,
                static (count, writer) => writer.Raw(count > 0 ? "+OK\r\n"u8 : "-ERR No such client\r\n"u8));
        }

        if (found is null)
            return reply.Fail("ERR No such client"u8);

        reply.Ok();
        Disconnect(client, found);
        return LocalResult.Replied;
    }

    private LocalResult Pause(ClientConnection client, CommandArgs args, RespWriter reply, ClientCall call)
    {
        if (args.Count > 4)
        {
            reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1],
                "'. Try CLIENT HELP."u8);
            return LocalResult.Replied;
        }

        PauseKind kind = args.Count == 4 && args.Is(3, "write"u8) ? PauseKind.Write : PauseKind.All;
        if (args.Count == 4 && kind == PauseKind.All && !args.Is(3, "all"u8))
            return reply.Fail("ERR CLIENT PAUSE mode must be WRITE or ALL"u8);
        if (!Numbers.TryParseInteger(args[2], out long milliseconds))
            return reply.Fail("ERR timeout is not an integer or out of range"u8);
        if (milliseconds < 0)
            return reply.Fail("ERR timeout is negative"u8);
        if (milliseconds > long.MaxValue - Platform.UnixMilliseconds)
            return reply.Fail("ERR timeout is out of range"u8);

        return pause.Run(client, kind, milliseconds, reply, call);
    }

    private LocalResult Unpause(ClientConnection client, CommandArgs args, RespWriter reply, ClientCall call) =>
        pause.Run(client, PauseKind.None, milliseconds: 0, reply, call);

    private static void SetReplyMode(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (args.Is(2, "on"u8))
        {
            client.Requests.ReplyMode = ReplyMode.On;
            reply.IsMuted = !client.Lifecycle.SendsReplies;
            reply.Ok();
        }
        else if (args.Is(2, "off"u8))
        {
            client.Requests.ReplyMode = ReplyMode.Off;
            reply.IsMuted = true; // as in Redis, this takes effect at once, even inside EXEC
        }
        else if (!args.Is(2, "skip"u8))
        {
            reply.Error(Errors.Syntax);
        }
        else if (client.Requests.ReplyMode != ReplyMode.Off)
        {
            client.Requests.ReplyMode = ReplyMode.SkipNext;
        }
    }

    private LocalResult EndWait(ClientConnection client, CommandArgs args, RespWriter reply, ClientCall call)
    {
        if (args.Count > 4)
        {
            reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1],
                "'. Try CLIENT HELP."u8);
            return LocalResult.Replied;
        }

        if (UnblockEntry.ReasonOf(args, 3) is not { } reason)
            return reply.Fail("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"u8);

        if (!Numbers.TryParseInteger(args[2], out long id))
            return reply.Fail(Errors.NotInteger);

        if (call != ClientCall.FromPeer && groupClients.MayBeElsewhere(id))
        {
            if (call == ClientCall.InTransaction)
                return GroupClients.RefuseInTransaction(reply);

            return groupClients.AskForCount(client, GroupClients.WordsOf(args), namesOneClient: true,
                static (count, writer) => writer.Integer(count));
        }

        bool wasWaiting = clients.Find(id) is { } target && TryEndWait(target.Requests, reason);

        // The caller is at another node, and its next write must not overtake the entry that ends the wait. So propose
        // an entry without a command (a tick) after it, and reply only when that proposal has ended.
        if (wasWaiting && call == ClientCall.FromPeer)
        {
            bool isProposed = proposer.ProposeViaLeader(
                EntryPayload.TickBytes, _ => client.Complete(static writer => writer.Integer(1)));
            if (isProposed)
                return LocalResult.Deferred;
        }

        reply.Integer(wasWaiting);
        return LocalResult.Replied;
    }

    // The client may be waiting in WAIT, in a blocking command here, or in a command sent to another shard group.
    private bool TryEndWait(RequestQueue requests, UnblockReason reason) =>
        WaitCommands.End(requests, reason)
        || applyLoop.Blocked.Unblock(requests, reason)
        || hooks.Router?.Unblock(requests, reason) == true;

    private static void Disconnect(ClientConnection caller, ClientConnection target)
    {
        if (target == caller)
        {
            if (caller.Lifecycle.IsBehindProxy)
                LocalClient.Of(caller).Push(ProxyProtocol.KillNotice);

            caller.End(ConnectionState.Closing);
        }
        else
        {
            target.Kill();
            LocalClient.Of(target).EndPushes(); // ends its subscriptions, MONITOR and key tracking
        }
    }
}
