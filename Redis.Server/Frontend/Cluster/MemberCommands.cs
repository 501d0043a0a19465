using System.Text;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// RAFT.NODE: adds, moves and removes members. Nodes use it too, to join and to tell their new address.
/// </summary>
internal static class MemberCommands
{
    private const CommandFlags Flags =
        CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti | CommandFlags.Loading | CommandFlags.Stale;

    private const string IdUsed = "node id has already been used in this cluster";

    public static IReadOnlyList<Command> Rows { get; } =
        [new LocalCommand("raft.node", -2, Flags, AclCategories.None, Node)];

    /// <summary>Proposes a change of the members and answers once it is applied.</summary>
    public static bool Change(ClientConnection client, RespWriter reply, EntryProposal propose, Action<RespWriter> done)
    {
        ProposeResult result = Propose(client, propose, done);
        if (result == ProposeResult.Accepted)
            return false;

        Refuse(reply, result);
        return true;
    }

    /// <summary>The same, unless a check finds a reason against it.</summary>
    public static async Task ChangeUnlessAsync(
        ClientConnection client, Task<string?> search, EntryProposal propose, Action<RespWriter> done)
    {
        IApplyLoop application = client.Services.Host.Application;
        if (await search.ConfigureAwait(false) is { } objection)
            application.Complete(client.Requests, reply => reply.Error($"ERR {objection}"));
        else if (Propose(client, propose, done) is var result and not ProposeResult.Accepted)
            application.Complete(client.Requests, reply => Refuse(reply, result));
    }

    /// <summary>Why the cluster cannot do without the vote of a member; null if it can.</summary>
    public static Task<string?> MajorityWithout(ClientConnection client, int id) =>
        new LivingMajority(client.Services.Host.Consensus, client.Services.Host.Mesh).ObjectionAsync(id);

    private static bool Node(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RaftHelp.TryWrite("RAFT.NODE", args, reply))
            return true;

        RaftHost host = client.Services.Host;
        if (args.Is(1, "instance"u8) && args.Count == 2)
        {
            reply.BulkString(host.Self.Instance);
            return true;
        }

        if (client.Services.NodeSubcommands.TryGetValue(Encoding.ASCII.GetString(args[1]), out LocalHandler? handler))
        {
            if (args.Count == 2)
                return handler(client, args, reply);

            reply.Error("ERR wrong number of arguments for 'raft.node' command"u8);
            return true;
        }

        if (host.Consensus.RefusalUnlessLeader() is { } refusal)
        {
            reply.Raw(refusal);
            return true;
        }

        switch (Encoding.ASCII.GetString(args[1]).ToLowerInvariant(), args.Count)
        {
            case ("replace", >= 4) when args.Count % 2 == 0:
                return Replace(client, args, reply);
            case ("add", 4):
            case ("add", 5) when args.Is(4, "learner"u8):
                return Add(client, args, reply);
            case ("add", 5 or 6) when !args.Is(4, "learner"u8):
                return Join(client, args, reply);
            case ("role", 4):
                return Role(client, args, reply);
            case ("move", 4):
                return Move(client, args, reply);
            case ("remove", 3):
                return Remove(client, args, isForced: false, reply);
            case ("remove", 4) when args.Is(3, "force"u8):
                return Remove(client, args, isForced: true, reply);
            case ("remove", 4):
                reply.Error(Errors.Syntax);
                return true;
            case ("add" or "move" or "remove" or "instance" or "role" or "replace", _):
                reply.Error("ERR wrong number of arguments for 'raft.node' command"u8);
                return true;
            default:
                reply.Error("ERR RAFT.NODE supports ADD / REMOVE only"u8);
                return true;
        }
    }

    /// <summary>ADD id host:port [LEARNER]: an operator registers a node, which gets this id when it joins.</summary>
    private static bool Add(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!TryMember(args, least: 0, reply, out int wanted, out string address))
            return true;

        RaftHost host = client.Services.Host;
        MemberRole role = args.Count > 4 ? MemberRole.Learner : MemberRole.Voter;
        if (role == MemberRole.Learner && RefusesLearners(host, reply))
            return true;

        if (host.Consensus.Read((server, _) => server.Configuration.UsedIds.Contains(wanted), false))
        {
            reply.Error($"ERR {IdUsed}");
            return true;
        }

        int id = 0;
        return Change(
            client,
            reply,
            (RaftServer server, out EntryId entry) =>
                server.AddMember(id = NewId(server, wanted), address, role, out entry),
            done => WriteAdded(done, id, host));
    }

    /// <summary>
    /// ADD id host:port instance [cluster-name]: a node asks to join, and must be reachable at its address. If a member
    /// was registered for it, under whatever name, it becomes that member.
    /// </summary>
    private static bool Join(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!TryMember(args, least: 0, reply, out int wanted, out string address))
            return true;

        RaftHost host = client.Services.Host;
        string instance = Encoding.Latin1.GetString(args[4]);
        string name = args.Count > 5 ? Encoding.Latin1.GetString(args[5]) : "";
        if (ClusterName.Objection(client.Services.Options.Raft.ClusterName, name) is { } mismatch)
        {
            reply.Error($"ERR {mismatch}");
            return true;
        }

        ClusterConfiguration members = host.Consensus.Read(
            (server, _) => server.Configuration, ClusterConfiguration.Empty);
        Raft.Core.Member[] registered = [];
        int id = 0;
        _ = ChangeUnlessAsync(client, ObjectionAsync(), Admit, done => WriteAdded(done, id, host));
        return false;

        async Task<string?> ObjectionAsync()
        {
            Task<string?> stranger = host.MemberAddresses.FindStrangerAsync(address, instance);
            Raft.Core.Member[] vacant = [.. members.Members.Where(member => IsVacant(host, member))];
            bool[] matches = await Task.WhenAll(vacant.Select(
                member => host.MemberAddresses.LeadsToAsync(member.Address, address, instance))).ConfigureAwait(false);
            registered = [.. vacant.Where((_, i) => matches[i])];
            bool wantsOtherId = wanted > 0 && registered.All(member => member.Id != wanted);
            return wantsOtherId && members.UsedIds.Contains(wanted) ? IdUsed
                : wantsOtherId && Array.Find(registered, member => member.Role == MemberRole.Learner) is { } learner
                    ? $"address {address} is registered for learner {learner.Id}: set raft.id to that, or to 0"
                : await stranger.ConfigureAwait(false);
        }

        ProposeResult Admit(RaftServer server, out EntryId entry)
        {
            // An earlier request of this node may have added it during the check.
            Raft.Core.Member? own = server.Configuration.Members
                .Where(member => IsVacant(host, member) && (wanted == 0 || member.Id == wanted)
                    && (HostPort.AreSame(member.Address, address) || registered.Any(one => one.Id == member.Id)))
                .MinBy(member => member.Role != MemberRole.Learner);
            id = own?.Id ?? NewId(server, wanted);
            return own is null
                ? server.AddMember(id, address, MemberRole.Voter, out entry)
                : server.MoveMember(id, address, out entry); // committed even if the address stays the same
        }
    }

    /// <summary>
    /// Whether a joining node at a member's address may take its id: an operator has registered it, or the node has
    /// asked before and lost the reply. Without a vote the member has promised nothing that it could have forgotten.
    /// </summary>
    private static bool IsVacant(RaftHost host, Raft.Core.Member member) =>
        !member.IsVoter && !host.Mesh.IsConnected(member.Id);

    private static int NewId(RaftServer server, int wanted) =>
        wanted > 0 ? wanted : server.Configuration.UsedIds[^1] + 1;

    private static void WriteAdded(RespWriter reply, int id, RaftHost host)
    {
        reply.ArrayHeader(2);
        reply.Integer(id);
        reply.BulkString(host.Self.ClusterId);
    }

    /// <summary>MOVE id host:port: the member has another address.</summary>
    private static bool Move(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!TryMember(args, least: 1, reply, out int id, out string address))
            return true;

        RaftHost host = client.Services.Host;
        if (host.Consensus.Read((server, _) => server.Configuration.Find(id), null) is not { } member)
        {
            reply.Error("ERR node id does not exist"u8);
            return true;
        }

        if (HostPort.AreSame(member.Address, address))
        {
            reply.Ok();
            return true;
        }

        _ = ChangeUnlessAsync(
            client,
            host.MemberAddresses.FindMemberAsync(id, address),
            (RaftServer server, out EntryId entry) => server.MoveMember(id, address, out entry),
            done => done.Ok());
        return false;
    }

    /// <summary>ROLE id VOTER | LEARNER.</summary>
    private static bool Role(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        RaftHost host = client.Services.Host;
        bool isLearner = args.Is(3, "learner"u8);
        if (!isLearner && !args.Is(3, "voter"u8))
        {
            reply.Error(Errors.Syntax);
            return true;
        }

        if (RefusesLearners(host, reply) || !TryFindMember(host, args, place: 2, reply, out int id))
            return true;

        MemberRole role = isLearner ? MemberRole.Learner : MemberRole.Voter;
        EntryProposal propose = (RaftServer server, out EntryId entry) => server.ChangeRole(id, role, out entry);
        if (!isLearner)
            return Change(client, reply, propose, done => done.Ok());

        if (LivingMajority.LastVoice(host.Consensus, id) is { } reason)
        {
            reply.Error($"ERR {reason}");
            return true;
        }

        _ = ChangeUnlessAsync(client, MajorityWithout(client, id), propose, done => done.Ok());
        return false;
    }

    private static bool RefusesLearners(RaftHost host, RespWriter reply) =>
        RefusesBefore(GroupVersion.Learners, host, reply);

    private static bool RefusesBefore(int version, RaftHost host, RespWriter reply)
    {
        if (host.GroupVersion >= version)
            return false;

        reply.Error("ERR this can be used when all nodes run this release"u8);
        return true;
    }

    /// <summary>REPLACE id learner [id learner …]: learners take the places of voters, all in one step.</summary>
    private static bool Replace(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        RaftHost host = client.Services.Host;
        if (RefusesBefore(GroupVersion.JointMembers, host, reply))
            return true;

        List<int> outgoing = [];
        List<int> incoming = [];
        for (int i = 2; i < args.Count; i++)
        {
            if (!TryFindMember(host, args, i, reply, out int id))
                return true;

            (i % 2 == 0 ? outgoing : incoming).Add(id);
        }

        return Change(
            client,
            reply,
            (RaftServer server, out EntryId entry) => server.ReplaceVoters(incoming, outgoing, out entry),
            done => done.Ok());
    }

    private static bool TryFindMember(RaftHost host, CommandArgs args, int place, RespWriter reply, out int id)
    {
        id = 0;
        if (!Numbers.TryParseInteger(args[place], out long wanted) || wanted is <= 0 or > int.MaxValue)
        {
            reply.Error("ERR invalid node id"u8);
            return false;
        }

        id = (int)wanted;
        if (host.Consensus.Read((server, _) => server.Configuration.Find((int)wanted) is not null, false))
            return true;

        reply.Error("ERR node id does not exist"u8);
        return false;
    }

    /// <summary>REMOVE id [FORCE].</summary>
    private static bool Remove(ClientConnection client, CommandArgs args, bool isForced, RespWriter reply)
    {
        RaftHost host = client.Services.Host;
        if (!TryFindMember(host, args, place: 2, reply, out int id))
            return true;

        if (LivingMajority.LastVoice(host.Consensus, id) is { } reason)
        {
            reply.Error($"ERR {reason}");
            return true;
        }

        EntryProposal propose = (RaftServer server, out EntryId entry) => server.RemoveMember(id, out entry);
        if (isForced)
            return Change(client, reply, propose, done => done.Ok());

        _ = ChangeUnlessAsync(client, ObjectionAsync(), propose, done => done.Ok());
        return false;

        async Task<string?> ObjectionAsync() =>
            await MajorityWithout(client, id).ConfigureAwait(false) is { } objection
                ? $"{objection}, or force it: RAFT.NODE REMOVE {id} FORCE"
                : null;
    }

    private static bool TryMember(CommandArgs args, int least, RespWriter reply, out int id, out string address)
    {
        bool isId = Numbers.TryParseInteger(args[2], out long wanted) && wanted >= least && wanted <= int.MaxValue;
        (id, address) = ((int)wanted, Encoding.Latin1.GetString(args[3]));
        if (!isId)
        {
            reply.Error("ERR invalid node id"u8);
            return false;
        }

        if (!HostPort.TryParse(address, out _, out _))
        {
            reply.Error("ERR invalid node address"u8);
            return false;
        }

        return true;
    }

    private static ProposeResult Propose(ClientConnection client, EntryProposal propose, Action<RespWriter> done)
    {
        IApplyLoop application = client.Services.Host.Application;
        return client.Services.Host.Consensus.Propose(propose, fate => application.Complete(client.Requests, reply =>
        {
            if (fate == ProposalFate.Committed)
                done(reply);
            else
                reply.Error(Errors.NotCommitted);
        }));
    }

    private static void Refuse(RespWriter reply, ProposeResult result)
    {
        switch (result)
        {
            case ProposeResult.ChangeInProgress:
                reply.Error("ERR a voting change is already in progress: "
                    + "the cluster makes one voting change only at a time");
                break;
            case ProposeResult.NotCaughtUp:
                reply.Error("ERR a node that is to vote has not caught up, or does not answer"u8);
                break;
            case ProposeResult.InvalidChange:
                reply.Error("ERR the change of members is not possible"u8);
                break;
            default:
                reply.Raw(Admission.Refusal(result));
                break;
        }
    }
}
