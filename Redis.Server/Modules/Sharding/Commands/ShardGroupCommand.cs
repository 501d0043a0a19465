using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// RAFT.SHARDGROUP: shows this group to others, and tells it of them. GET, ADD, REPLACE and LINK are RedisRaft's.
/// </summary>
internal static class ShardGroupCommand
{
    private const int MostGroups = 16383;
    private const string LinkFailure = "ERR failed to connect to cluster for link, please check logs";

    private static readonly (string, string)[] Help =
    [
        ("GET", "Describe this group: its id, slots and nodes."),
        ("LINK <host:port>", "Add the group of that node."),
        ("ADD <group>", "Add a group, described as by GET."),
        ("REPLACE <count> <group> [<group> ...]", "Replace the table of all groups."),
        ("MIGRATE <slots>", "Move some keys of migrating slots to their new group."),
    ];

    public static Command Row { get; } = new LocalCommand(
        "raft.shardgroup", -2, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti, AclCategories.None,
        Run);

    private static bool Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RaftHelp.TryWrite("RAFT.SHARDGROUP", args, reply, Help))
            return true;

        if (!client.Services.Options.Sharding.IsEnabled)
        {
            reply.Error("ERR RedisRaft sharding not enabled"u8);
            return true;
        }

        if (!ShardCommands.Leads(client, reply))
            return true;

        if (args.Is(1, "tell"u8))
            return PeerCommands.Take(client, args, reply);

        List<string> words = [];
        for (int i = 0; i < args.Count; i++)
            words.Add(Encoding.Latin1.GetString(args[i]));

        switch (words[1].ToUpperInvariant())
        {
            case "GET":
                return client.Services.SlotQuestions.Answer(client, reply, answer => Get(client.Services, answer));
            case "ADD":
                return Add(client, words, reply);
            case "REPLACE":
                return Replace(client, words, revision: null, after: 0, reply);
            case "REPLACEIF":
                return ReplaceIf(client, words, reply);
            case "STATE":
                return client.Services.SlotQuestions.Answer(client, reply, answer =>
                {
                    answer.ArrayHeader(4);
                    answer.Integer(client.Services.Sharding.State.Revision);
                    Get(client.Services, answer);
                    answer.Integer(client.Services.Sharding.State.Table?.Latest ?? 0);
                    answer.Integer(client.Services.Sharding.State.IsRestored ? 1 : 0);
                });
            case "TIME":
                return client.Services.SlotQuestions.Answer(client, reply,
                    answer => answer.Integer(client.Services.Host.NextEntryTime));
            case "HOLD":
                return Hold(client, reply);
            case "NEWS":
                TellNodes(client.Services, reply);
                return true;
            case "KNOWN":
                PeerCommands.Known(client, reply);
                return true;
            case "LINK":
                return Link(client, words, reply);
            case "HEARD":
                PeerCommands.Heard(client, args, reply);
                return true;
            case "MIGRATE":
                return SlotMigration.Run(client, words, reply);
            default:
                reply.Error("RAFT.SHARDGROUP supports GET/ADD/REPLACE/LINK only"u8);
                return true;
        }
    }

    /// <summary>
    /// The own group: id, ranges without their session, and the nodes that Raft knows, the leader first.
    /// </summary>
    private static void Get(ClientServices services, RespWriter reply)
    {
        GroupView group = services.Host.Group;
        IReadOnlyList<SlotRange> ranges = ShardView.RangesOf(services.Sharding.State.Table);
        reply.ArrayHeader(3);
        reply.BulkString(group.ClusterId);
        reply.ArrayHeader(ranges.Count);
        foreach (SlotRange range in ranges)
        {
            reply.ArrayHeader(3);
            reply.Integer(range.First);
            reply.Integer(range.Last);
            reply.Integer((int)range.Role);
        }

        reply.ArrayHeader(group.LeaderFirst.Count);
        foreach (Raft.Core.Member member in group.LeaderFirst)
        {
            reply.ArrayHeader(2);
            reply.BulkString(group.NameOf(member.Id));
            reply.BulkString(member.Address);
        }
    }

    /// <summary>
    /// Keys stay here for a moment. Answers a mark and the own group. Where two marks are the same, the group has had
    /// the same slots between them, and no key has begun to leave: only a leader lets keys go, and a term has one.
    /// </summary>
    private static bool Hold(ClientConnection client, RespWriter reply)
    {
        ClientServices services = client.Services;
        KeyMigration migration = services.Sharding.Migration;
        IConsensus consensus = services.Host.Consensus;
        RaftChange asked = consensus.State;
        migration.Hold();
        IApplyLoop application = services.Host.Application;
        if (consensus.CatchUp(isCurrent => application.Complete(client.Requests, late => Answer(isCurrent, late))))
            return false;

        reply.Raw(Admission.NoLeader);
        return true;

        void Answer(bool isCurrent, RespWriter answer)
        {
            if (!isCurrent || asked.Role != RaftRole.Leader || consensus.State.Term != asked.Term)
            {
                answer.Raw(Admission.NoLeader);
            }
            else if (services.Sharding.State.IsRestored)
            {
                answer.Error(ShardState.RestoredError);
            }
            else if (migration.IsBusy)
            {
                answer.Error(KeyMigration.BusyError);
            }
            else
            {
                bool mayLose = ShardView.RangesOf(services.Sharding.State.Table).Any(range => range.Role == SlotRole.Migrating);
                answer.ArrayHeader(2);
                answer.BulkString($"{services.Sharding.State.Revision}{(mayLose ? $"/{asked.Term}/{migration.Begun}" : "")}");
                Get(services, answer);
            }
        }
    }

    private static bool Add(ClientConnection client, List<string> words, RespWriter reply)
    {
        if (new ShardGroupParser(words, 2, 0).Read(out string error) is { } group)
        {
            return ShardCommands.Propose(client,
                new ShardWriter(ShardAction.Add).Text(client.Services.Host.Self.ClusterId).Group(group));
        }

        reply.Error(error);
        return true;
    }

    /// <summary>
    /// For groups of the release before: the own nodes. Where this one does not note them, it tells them as they are.
    /// </summary>
    private static void TellNodes(ClientServices services, RespWriter reply)
    {
        ShardGroup own = services.Sharding.State.Table?.Own ?? new ShardGroup(services.Host.Self.ClusterId, [], []);
        ShardNewsReply.Write(own.Version != EntryId.None
            ? own : own with { Nodes = services.Host.Group.Nodes }, reply);
    }

    /// <summary>
    /// REPLACE, if nobody has changed the slots since the revision that STATE told. Answers the next one. Behind a
    /// slash may stand the latest version that any group has told: this change comes after it.
    /// </summary>
    private static bool ReplaceIf(ClientConnection client, List<string> words, RespWriter reply)
    {
        long after = 0;
        string[] numbers = words.Count > 2 ? words[2].Split('/') : [];
        if (numbers.Length is 1 or 2 && TryNumber(numbers[0], out long revision)
            && (numbers.Length == 1 || TryNumber(numbers[1], out after)))
        {
            return Replace(client, [.. words[..2], .. words[3..]], revision, after, reply);
        }

        reply.Error("ERR invalid shard group message(1)"u8);
        return true;

        static bool TryNumber(string text, out long number) =>
            long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out number);
    }

    private static bool Replace(ClientConnection client, List<string> words, long? revision, long after,
        RespWriter reply)
    {
        if (words.Count < 3)
        {
            reply.Error("ERR wrong number of arguments for 'raft.shardgroup' command"u8);
            return true;
        }

        if (!int.TryParse(words[2], NumberStyles.None, CultureInfo.InvariantCulture, out int count)
            || count > MostGroups)
        {
            reply.Error("ERR invalid shard group message(1)"u8);
            return true;
        }

        ShardGroupParser given = new(words, 3, 2);
        List<ShardGroup> groups = [];
        string error = "";
        while (groups.Count < count && given.Read(out error) is { } group)
            groups.Add(group);

        string ownId = client.Services.Host.Self.ClusterId;
        error = error.Length == 0 && (count == 0 || !given.IsAtEnd)
            ? "ERR invalid shard group message (extra arguments)" : error;
        if (error.Length == 0 && ShardTable.TryMake(ownId, groups, out error) is not null)
        {
            return revision is not { } known
                ? ShardCommands.Propose(client, new ShardWriter(ShardAction.Replace).Text(ownId).Groups(groups))
                : ShardCommands.Propose(client,
                    new ShardWriter(ShardAction.ReplaceIf).Number(known).Text(ownId).Groups(groups).Number(after),
                    static (next, answer) => answer.Integer(next));
        }

        reply.Error(error);
        return true;
    }

    private static bool Link(ClientConnection client, List<string> words, RespWriter reply)
    {
        if (words.Count != 3)
        {
            reply.Error("ERR wrong number of arguments for 'raft.shardgroup' command"u8);
            return true;
        }

        if (!HostPort.TryParse(words[2], out _, out _))
        {
            reply.Error("ERR invalid address/port specified"u8);
            return true;
        }

        _ = LinkAsync(client, words[2]);
        return false;
    }

    private static async Task LinkAsync(ClientConnection client, string address)
    {
        IServerHost host = client.Services.Host;
        ShardState state = client.Services.Sharding.State;
        ShardInquiry inquiry = new(host.NodeClient, client.Services.Options.Raft);
        string? failure;
        try
        {
            ShardGroup group = await inquiry.AskAsync(address).ConfigureAwait(false);
            GroupDigest? known = await inquiry.AskKnownAsync(address).ConfigureAwait(false);
            ShardGroup? old = state.Table?.Groups.FirstOrDefault(
                one => known?.Successors.GetValueOrDefault(one.Id) == group.Id);
            failure = old is null
                ? await ProposeAsync(new ShardWriter(ShardAction.Add).Text(host.Self.ClusterId).Group(group))
                    .ConfigureAwait(false)
                : await inquiry.FindAsync(old).ConfigureAwait(false) is { } place
                    ? $"it is a copy of shard group {old.Id}, which answers at {place}"
                : await ProposeAsync(new ShardWriter(ShardAction.Succeed).Text(old.Id).Text(group.Id)).ConfigureAwait(false)
                    ?? await ProposeAsync(new ShardWriter(ShardAction.Nodes).Text(group.Id).Nodes(group.Nodes)
                        .Entry(known!.Nodes.GetValueOrDefault(group.Id))).ConfigureAwait(false);
        }
        catch (IOException exception)
        {
            failure = exception.Message;
        }

        if (failure is not null)
            client.Services.Logger.LogWarning("RAFT.SHARDGROUP LINK {Address}: {Reason}", address, failure);

        ShardCommands.Answer(client, failure is null ? null : $"{LinkFailure}: {failure}");

        Task<string?> ProposeAsync(ShardWriter entry) => client.Services.Sharding.Proposals.RunAsync(entry);
    }
}
