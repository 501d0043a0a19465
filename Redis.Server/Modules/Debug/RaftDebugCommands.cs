using System.Globalization;
using System.Text;

namespace Redis.Server.Modules.Debugging;

/// <summary>RAFT.DEBUG, for operators and tests.</summary>
internal sealed class RaftDebugCommands(ServerOptions options, CommandTable commands, Databases databases,
    IGroupView group, IProposer proposer, INodeControl control, ClusterMembership membership)
{
    private const CommandFlags Flags = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti |
        CommandFlags.Loading | CommandFlags.Stale;

    private static readonly (string Syntax, string Summary)[] Help =
    [
        ("COMPACT [<async>]", "Take a snapshot and compact the log."),
        ("DIGEST", "Return a digest of all replicated data."),
        ("NODECFG <id> [-voting|+voting]", "Show, take or return the vote of a member."),
        ("SENDSNAPSHOT <id>", "Send the latest snapshot to a member."),
        ("USED_NODE_IDS", "Return all node ids that were ever used."),
        ("COMMANDSPEC <name>", "Show how a command is treated."),
        ("EXEC <command> [<arg> ...]", "Run a command on this node alone. This can make nodes differ."),
        ("DISABLE_APPLY 0|1", "Set raft.log-disable-apply."),
        ("DELAY_APPLY <microseconds>", "Set raft.log-delay-apply."),
    ];

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<RaftDebugCommands>("raft.debug", -2, Flags, AclCategories.None, self => self.Debug)
        { NeedsAllWritesIf = static args => args.Is(1, "compact"u8) || args.Is(1, "exec"u8) },
    ];

    /// <summary>Runs a subcommand.</summary>
    private LocalResult Debug(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RaftHelp.TryWrite("RAFT.DEBUG", args, reply, Help))
            return LocalResult.Replied;

        switch (Encoding.ASCII.GetString(args[1]).ToLowerInvariant(), args.Count)
        {
            case ("exec", > 2):
                return Execute(client, args.From(2), reply);
            case ("compact", <= 3):
                return Compact(client, args, reply);
            case ("digest", 2):
                // Unlike DEBUG DIGEST, this covers everything that must be identical on all members.
                reply.SimpleString(Encoding.ASCII.GetBytes(Digest.Of(databases).ToString()));
                return LocalResult.Replied;
            case ("nodecfg", 3):
                WriteMember(args, reply);
                return LocalResult.Replied;
            case ("nodecfg", 4):
                return new RaftVoteCommands(group, control, membership).Configure(client, args, reply);
            case ("sendsnapshot", 3):
                SendSnapshot(args, reply);
                return LocalResult.Replied;
            case ("used_node_ids", 2):
                WriteUsedIds(reply);
                return LocalResult.Replied;
            case ("commandspec", 3):
                WriteSpecification(commands.Find(args[2]), reply);
                return LocalResult.Replied;
            case ("disable_apply", 3):
                SetFaultOption("raft.log-disable-apply", ToYesOrNo(Encoding.Latin1.GetString(args[2])), reply);
                return LocalResult.Replied;
            case ("delay_apply", 3):
                SetFaultOption("raft.log-delay-apply", Encoding.Latin1.GetString(args[2]), reply);
                return LocalResult.Replied;
            case ("exec" or "compact" or "digest" or "nodecfg" or "sendsnapshot" or "used_node_ids" or "commandspec"
                or "disable_apply" or "delay_apply", _):
                return reply.Fail("ERR wrong number of arguments for 'raft.debug' command"u8);
            default:
                return reply.Fail("ERR invalid debug subcommand"u8);
        }
    }

    /// <summary>EXEC: runs any command on this node only, bypassing the log.</summary>
    private LocalResult Execute(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        Command? command = commands.Resolve(args, reply);
        switch (command)
        {
            case null: // Resolve has written the error
                return LocalResult.Replied;
            case { Name: "debug" } when args.Is(1, "populate"u8) && args.Count is >= 3 and <= 5:
                DebugPopulate.RunLocally(proposer, databases, client, args, reply);
                return LocalResult.Replied;
            default:
                return LocalClient.Of(client).Run(command, args, reply);
        }
    }

    /// <summary>
    /// COMPACT [async]: takes a snapshot and discards all log entries that it covers. A non-zero number also means
    /// async.
    /// </summary>
    private LocalResult Compact(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (group.RefusalFor(Need.Member) is { } notRunning)
            return reply.Refuse(notRunning);

        bool isAsync = false;
        if (args.Count > 2)
        {
            bool isNonZero = Numbers.TryParseInteger(args[2], out long number) && number != 0;
            isAsync = isNonZero || args.Is(2, "async"u8);
            if (!isAsync && !args.Is(2, "0"u8))
                return reply.Fail("ERR invalid compact async value"u8);
        }

        Task<string?> taking = control.Snapshots.TakeAsync(keepsTail: false);
        if (isAsync)
        {
            reply.Ok();
            return LocalResult.Replied;
        }

        return client.ReplyWhenDone(taking);
    }

    /// <summary>SENDSNAPSHOT id: makes the leader send its latest snapshot to a member.</summary>
    private void SendSnapshot(CommandArgs args, RespWriter reply)
    {
        if (group.RefusalFor(Need.Member) is { } notRunning)
        {
            reply.Raw(notRunning);
        }
        else if (!Numbers.TryParseInteger(args[2], out long id) || id != (int)id)
        {
            reply.Error("ERR invalid node id"u8);
        }
        else if (id == group.Self.NodeId)
        {
            reply.Error("ERR cannot send snapshot itself"u8);
        }
        else if (group.Status?.Configuration.Find((int)id) is null)
        {
            reply.Error("ERR node does not exist"u8);
        }
        else if (group.RefusalFor(Need.Leader) is { } refusal)
        {
            reply.Raw(refusal);
        }
        else if (control.SendSnapshot((int)id))
        {
            reply.Ok();
        }
        else
        {
            reply.Error("ERR there is no snapshot to send"u8);
        }
    }

    private void WriteUsedIds(RespWriter reply)
    {
        int[] ids = [.. group.Status?.Configuration.UsedIds ?? []];
        reply.ArrayHeader(ids.Length);
        foreach (int id in ids)
            reply.Integer(id);
    }

    /// <summary>DISABLE_APPLY and DELAY_APPLY, which later versions of RedisRaft turned into options.</summary>
    private void SetFaultOption(string option, string value, RespWriter reply)
    {
        if (options.Table.Set([(option, value)]) is { } refusal)
            reply.Error(refusal);
        else
            reply.Ok();
    }

    private static string ToYesOrNo(string value) => value switch
    {
        "0" => "no",
        "1" => "yes",
        _ => value,
    };

    private static void WriteSpecification(Command? command, RespWriter reply)
    {
        if (command is null)
        {
            reply.Error("ERR no such command"u8);
            return;
        }

        // RedisRaft's flags: read-only, write, unsupported, not replicated.
        reply.Integer(
            (command.Has(CommandFlags.ReadOnly) ? 1 << 1 : 0)
            | (command.IsWrite ? 1 << 2 : 0)
            | (RefusedCommands.Includes(command) ? 1 << 3 : 0)
            | (command.Has(CommandFlags.Local) ? 1 << 4 : 0));
    }

    private void WriteMember(CommandArgs args, RespWriter reply)
    {
        if (!Numbers.TryParseInteger(args[2], out long id))
        {
            reply.Error("ERR invalid node id"u8);
        }
        else if (group.Members.LeaderFirst.FirstOrDefault(one => one.Id == id) is not { } member)
        {
            reply.Error("ERR node does not exist"u8);
        }
        else
        {
            reply.BulkString(Encoding.UTF8.GetBytes(string.Create(
                CultureInfo.InvariantCulture,
                    $"id={member.Id} voting={(member.IsVoter ? 1 : 0)} addr={member.Address}")));
        }
    }
}
