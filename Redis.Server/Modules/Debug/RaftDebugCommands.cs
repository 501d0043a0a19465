using System.Globalization;
using System.Text;

namespace Redis.Server.Modules.Debugging;

/// <summary>RAFT.DEBUG, for operators and tests.</summary>
internal static class RaftDebugCommands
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
        new LocalCommand("raft.debug", -2, Flags, AclCategories.None, Debug)
        {
            // The arguments of EXEC are an arbitrary command, which may contain a password. The word EXEC may be
            // mistyped, so the arguments of every subcommand but NODECFG are redacted too.
            IsSecret = static (args, index) => index > 2 && !args.Is(1, "nodecfg"u8),
        },
    ];

    /// <summary>Runs a subcommand. Returns true if it has replied, and false if the reply follows later.</summary>
    private static bool Debug(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RaftHelp.TryWrite("RAFT.DEBUG", args, reply, Help))
            return true;

        switch (Encoding.ASCII.GetString(args[1]).ToLowerInvariant(), args.Count)
        {
            case ("exec", > 2):
                return Execute(client, args.From(2), reply);
            case ("compact", <= 3):
                return Compact(client, args, reply);
            case ("digest", 2):
                // Unlike DEBUG DIGEST, this covers everything that must be identical on all members.
                reply.SimpleString(Encoding.ASCII.GetBytes(Digest.Of(client.Services.Databases).ToString()));
                return true;
            case ("nodecfg", 3):
                WriteMember(client.Services, args, reply);
                return true;
            case ("nodecfg", 4):
                return RaftVoteCommands.Configure(client, args, reply);
            case ("sendsnapshot", 3):
                SendSnapshot(client.Services, args, reply);
                return true;
            case ("used_node_ids", 2):
                WriteUsedIds(client.Services, reply);
                return true;
            case ("commandspec", 3):
                WriteSpecification(client.Services.Commands.Find(args[2]), reply);
                return true;
            case ("disable_apply", 3):
                SetFaultOption(client, "raft.log-disable-apply",
                    args.Is(2, "0"u8) ? "no" : args.Is(2, "1"u8) ? "yes" : Encoding.Latin1.GetString(args[2]), reply);
                return true;
            case ("delay_apply", 3):
                SetFaultOption(client, "raft.log-delay-apply", Encoding.Latin1.GetString(args[2]), reply);
                return true;
            case ("exec" or "compact" or "digest" or "nodecfg" or "sendsnapshot" or "used_node_ids" or "commandspec"
                or "disable_apply" or "delay_apply", _):
                reply.Error("ERR wrong number of arguments for 'raft.debug' command"u8);
                return true;
            default:
                reply.Error("ERR invalid debug subcommand"u8);
                return true;
        }
    }

    /// <summary>EXEC: runs any command on this node only, bypassing the log.</summary>
    private static bool Execute(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        Command? command = client.Services.Commands.Resolve(args, reply);
        switch (command)
        {
            case null:
                return true;
            case { Name: "debug" } when args.Is(1, "populate"u8) && args.Count is >= 3 and <= 5:
                DebugPopulate.RunLocally(client, args, reply);
                return true;
            default:
                return client.ApplySide.Run(command, args, reply);
        }
    }

    /// <summary>
    /// COMPACT [async]: takes a snapshot and discards all log entries that it covers. A non-zero number also means
    /// async.
    /// </summary>
    private static bool Compact(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!client.Services.Host.Consensus.IsStarted)
        {
            reply.Raw(client.Services.Host.Admission.Refusal(null)!);
            return true;
        }

        long number = 0;
        bool isAsync = args.Count > 2
            && (args.Is(2, "async"u8) || (Numbers.TryParseInteger(args[2], out number) && number != 0));
        if (args.Count > 2 && !isAsync && !args.Is(2, "0"u8))
        {
            reply.Error("ERR invalid compact async value"u8);
            return true;
        }

        Task<string?> taking = client.Services.Host.Snapshots.TakeAsync(keepsTail: false);
        if (isAsync)
        {
            reply.Ok();
            return true;
        }

        _ = ReplyWhenCompactedAsync(client, taking);
        return false;
    }

    private static async Task ReplyWhenCompactedAsync(ClientConnection client, Task<string?> taking)
    {
        string? failure = await taking.ConfigureAwait(false);
        client.Services.Host.ApplyLoop.Complete(client.Requests, reply =>
        {
            if (failure is null)
                reply.Ok();
            else
                reply.Error($"ERR {failure}");
        });
    }

    /// <summary>SENDSNAPSHOT id: makes the leader send its latest snapshot to a member.</summary>
    private static void SendSnapshot(ClientServices services, CommandArgs args, RespWriter reply)
    {
        if (!services.Host.Consensus.IsStarted)
        {
            reply.Raw(services.Host.Admission.Refusal(null)!);
        }
        else if (!Numbers.TryParseInteger(args[2], out long id))
        {
            reply.Error("ERR invalid node id"u8);
        }
        else if (id == services.Host.Self.NodeId)
        {
            reply.Error("ERR cannot send snapshot itself"u8);
        }
        else if (!services.Host.Consensus.Read((server, _) => server.Configuration.Find((int)id) is not null, false))
        {
            reply.Error("ERR node does not exist"u8);
        }
        else if (services.Host.Consensus.RefusalUnlessLeader() is { } refusal)
        {
            reply.Raw(refusal);
        }
        else
        {
            bool isSent = false;
            services.Host.Consensus.Step(server => isSent = server.SendSnapshot((int)id));
            if (isSent)
                reply.Ok();
            else
                reply.Error("ERR there is no snapshot to send"u8);
        }
    }

    private static void WriteUsedIds(ClientServices services, RespWriter reply)
    {
        int[] ids = services.Host.Consensus.Read<int[]>((server, _) => [.. server.Configuration.UsedIds], []);
        reply.ArrayHeader(ids.Length);
        foreach (int id in ids)
            reply.Integer(id);
    }

    /// <summary>DISABLE_APPLY and DELAY_APPLY, which later versions of RedisRaft turned into options.</summary>
    private static void SetFaultOption(ClientConnection client, string option, string value, RespWriter reply)
    {
        if (client.Services.Options.Table.Set([(option, value)]) is { } refusal)
            reply.Error(refusal);
        else
            reply.Ok();
    }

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

    private static void WriteMember(ClientServices services, CommandArgs args, RespWriter reply)
    {
        if (!Numbers.TryParseInteger(args[2], out long id))
        {
            reply.Error("ERR invalid node id"u8);
        }
        else if (services.Host.Group.LeaderFirst.FirstOrDefault(one => one.Id == id) is not { } member)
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
