using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// RAFT.CONFIG GET and SET, for compatibility with earlier versions of RedisRaft. They work like CONFIG GET and SET on
/// the raft.* options, whose names are given without the "raft." prefix.
/// </summary>
internal sealed class RaftConfigCommand(ConfigCommands config)
{
    private const string Prefix = "raft.";

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<RaftConfigCommand>("raft.config", -2, RaftCommands.Flags, AclCategories.None, self => self.Run)
        { NeedsReplayedLogIf = self => self.ReadsGroupOption },
    ];

    private static bool IsGet(CommandArgs args) => args.Is(1, "get"u8) && args.Count == 3;

    private bool ReadsGroupOption(CommandArgs args) => IsGet(args) && config.NeedsReplayedLog(FullName(args[2]));

    private LocalResult Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RaftHelp.TryWrite("RAFT.CONFIG", args, reply))
            return LocalResult.Replied;

        if (args.Is(1, "set"u8) && args.Count == 4)
            return config.Set(client, [(FullName(args[2]), ByteText.Decode(args[3]))], reply, mayWait: true);

        if (!IsGet(args))
            return reply.Fail("ERR Unknown RAFT.CONFIG subcommand or wrong number of arguments"u8);

        List<(string Name, string Value)> found = config.Find(client, [FullName(args[2])]);
        reply.MapHeader(found.Count);
        foreach ((string name, string value) in found)
        {
            reply.BulkString(name[Prefix.Length..]);
            reply.BulkString(value);
        }

        return LocalResult.Replied;
    }

    private static string FullName(ReadOnlySpan<byte> name)
    {
        string text = ByteText.Decode(name);
        return text.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase) ? text : Prefix + text;
    }
}
