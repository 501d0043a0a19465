using System.Text;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// RAFT.NODE: parses requests to add, move and remove members, which <see cref="ClusterMembership"/> carries out. Nodes
/// also send this command, to join and to announce a new address.
/// </summary>
/// <remarks>
/// A handler returns true if it has written the reply, and false if the reply comes later. A helper that fails writes
/// the error reply itself. So <c>!TryParse(…) || Submit(…)</c> returns true if parsing failed, and false once the
/// request is submitted.
/// </remarks>
internal static class MemberCommands
{
    private const CommandFlags Flags =
        CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti | CommandFlags.Loading | CommandFlags.Stale;

    private static readonly string[] DrainRequest = ["RAFT.NODE", "DRAIN"];

    public static IReadOnlyList<Command> Rows { get; } =
        [new LocalCommand("raft.node", -2, Flags, AclCategories.None, Node)];

    /// <summary>Passes a request to the cluster's membership, and replies to the client when it is settled.</summary>
    /// <returns>False, because the reply comes later.</returns>
    public static bool Submit(ClientConnection client, MembershipRequest request)
    {
        client.Services.Membership.Handle(request, outcome =>
            client.Services.Host.ApplyLoop.Complete(client.Requests, reply => Write(reply, request, outcome)));
        return false;
    }

    private static bool Node(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RaftHelp.TryWrite("RAFT.NODE", args, reply))
            return true;

        IServerHost host = client.Services.Host;
        if (args.Is(1, "instance"u8) && args.Count == 2)
        {
            reply.BulkString(client.Services.Membership.Instance);
            return true;
        }

        if (args.Is(1, "drain"u8) && args.Count == 2)
        {
            _ = DrainAsync(client);
            return false;
        }

        if (args.Is(1, "clients"u8))
            return GroupClients.Serve(client, args, reply);

        // Subcommands that modules have registered. They take no arguments, and any node answers them.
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
            case ("add", 4 or 5):
            case ("add", 6) when !args.Is(4, "learner"u8):
                return Add(client, args, reply);
            case ("role", 4):
                return Role(client, args, reply);
            case ("move", 4):
                return !TryParseMember(args, minId: 1, reply, out int moved, out string address)
                    || Submit(client, new(MembershipChange.Move, moved, address));
            case ("remove", 3):
            case ("remove", 4) when args.Is(3, "force"u8):
                return !TryParseId(args[2], minId: 1, reply, out int removed)
                    || Remove(client, new(MembershipChange.Remove, removed) { Force = args.Count == 4 }, [removed]);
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

    /// <summary>
    /// Handles two forms. With "ADD id host:port [LEARNER]", an operator registers a node before it joins. With "ADD id
    /// host:port instance [cluster-name]", a node itself asks to join; the instance is a random id of its process. An
    /// id of 0 asks for the next unused id.
    /// </summary>
    private static bool Add(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!TryParseMember(args, minId: 0, reply, out int id, out string address))
            return true;

        if (args.Count == 4)
            return Submit(client, new(MembershipChange.Register, id, address));

        if (args.Is(4, "learner"u8))
        {
            return !RequireVersion(client, GroupVersion.Learners, reply)
                || Submit(client, new(MembershipChange.Register, id, address) { Role = MemberRole.Learner });
        }

        return Submit(client, new(MembershipChange.Join, id, address)
        {
            Instance = Encoding.Latin1.GetString(args[4]),
            ClusterName = args.Count > 5 ? Encoding.Latin1.GetString(args[5]) : "",
        });
    }

    /// <summary>ROLE id VOTER | LEARNER.</summary>
    private static bool Role(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        bool isLearner = args.Is(3, "learner"u8);
        if (!isLearner && !args.Is(3, "voter"u8))
        {
            reply.Error(Errors.Syntax);
            return true;
        }

        return !RequireVersion(client, GroupVersion.Learners, reply)
            || !TryParseId(args[2], minId: 1, reply, out int id)
            || Submit(
                client, new(MembershipChange.SetRole, id) { Role = isLearner ? MemberRole.Learner : MemberRole.Voter });
    }

    /// <summary>
    /// REPLACE voter learner [voter learner …]: each learner replaces its voter, all in one joint-consensus change.
    /// </summary>
    private static bool Replace(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!RequireVersion(client, GroupVersion.JointConsensus, reply))
            return true;

        List<(int Voter, int Successor)> pairs = [];
        for (int i = 2; i < args.Count; i += 2)
        {
            if (!TryParseId(args[i], minId: 1, reply, out int voter)
                || !TryParseId(args[i + 1], minId: 1, reply, out int successor))
            {
                return true;
            }

            pairs.Add((voter, successor));
        }

        return Remove(
            client, new(MembershipChange.Replace, 0) { Replacements = pairs }, [.. pairs.Select(pair => pair.Voter)]);
    }

    /// <summary>
    /// Like <see cref="Submit"/>, but first lets the leaving members answer their writes in flight, because they will
    /// not learn what is committed afterwards.
    /// </summary>
    private static bool Remove(ClientConnection client, MembershipRequest request, int[] leaving)
    {
        _ = RemoveAsync();
        return false;

        async Task RemoveAsync()
        {
            ClientServices services = client.Services;
            Task drained = Task.WhenAll(leaving.Distinct().Select(id => RequestDrainAsync(services, id)));
            await Task.WhenAny(drained, Platform.Delay(services.Options.Raft.ElectionTimeout / 2))
                .ConfigureAwait(false);
            Submit(client, request);
        }
    }

    private static async Task RequestDrainAsync(ClientServices services, int id)
    {
        TimeSpan timeout = services.Options.Raft.ElectionTimeout;
        string? address = services.Host.Consensus.Read(
            (server, _) => server.Status().Peers.Any(peer => peer.Id == id && peer.Silence < timeout)
                ? server.Configuration.Find(id)?.Address : null,
            null);
        using CancellationTokenSource limit = new(timeout, Platform.Time);
        try
        {
            if (id == services.Host.Self.NodeId)
                await services.Drain.PauseAsync(timeout).ConfigureAwait(false);
            else if (address is not null)
                await services.Host.NodeClient.CallAsync(address, DrainRequest, limit.Token).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            // A member that does not answer is removed all the same.
        }
    }

    /// <summary>DRAIN, which the leader sends before it removes this node. Replies 1 if no write is left.</summary>
    private static async Task DrainAsync(ClientConnection client)
    {
        ClientServices services = client.Services;
        bool isDrained = await services.Drain.PauseAsync(services.Options.Raft.ElectionTimeout).ConfigureAwait(false);
        services.Host.ApplyLoop.Complete(client.Requests, reply => reply.Integer(isDrained));
    }

    /// <summary>Whether all members support the features of a version. If not, writes an error reply.</summary>
    private static bool RequireVersion(ClientConnection client, int version, RespWriter reply)
    {
        if (client.Services.Host.GroupVersion >= version)
            return true;

        reply.Error("ERR this can be used when all nodes run this release"u8);
        return false;
    }

    private static bool TryParseId(ReadOnlySpan<byte> text, int minId, RespWriter reply, out int id)
    {
        bool isValid = Numbers.TryParseInteger(text, out long number) && number >= minId && number <= int.MaxValue;
        id = (int)number;
        if (!isValid)
            reply.Error("ERR invalid node id"u8);

        return isValid;
    }

    private static bool TryParseMember(CommandArgs args, int minId, RespWriter reply, out int id, out string address)
    {
        address = Encoding.Latin1.GetString(args[3]);
        if (!TryParseId(args[2], minId, reply, out id))
            return false;

        if (HostPort.TryParse(address, out _, out _))
            return true;

        reply.Error("ERR invalid node address"u8);
        return false;
    }

    private static void Write(RespWriter reply, MembershipRequest request, MembershipReply outcome)
    {
        switch (outcome)
        {
            case { Status: MembershipStatus.Done }
                when request.Change is MembershipChange.Join or MembershipChange.Register:
                reply.ArrayHeader(2);
                reply.Integer(outcome.NodeId);
                reply.BulkString(outcome.Text);
                break;
            case { Status: MembershipStatus.Done }:
                reply.Ok();
                break;
            case { Status: MembershipStatus.Redirect }:
                reply.Error($"MOVED 0 {HostPort.WithoutBrackets(outcome.Text)}");
                break;
            case { Status: MembershipStatus.InDoubt }:
                reply.Error(Errors.NotCommitted);
                break;
            case { Cause: { } cause }:
                reply.Raw(Admission.Refusal(cause));
                break;
            default:
                reply.Error($"ERR {outcome.Text}");
                break;
        }
    }
}
