using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// RAFT.CONFIG GET and SET, for compatibility with earlier versions of RedisRaft. They work like CONFIG GET and SET on
/// the raft.* options, whose names are given without the "raft." prefix.
/// </summary>
internal sealed class RaftConfigCommand(ServerOptions options, UserDirectory users)
{
    private const string Prefix = "raft.";

    public static IReadOnlyList<Command> Rows { get; } =
        [new LocalCommand<RaftConfigCommand>("raft.config", -2, RaftCommands.Flags, AclCategories.None,
            self => self.Run)];

    private void Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RaftHelp.TryWrite("RAFT.CONFIG", args, reply))
            return;

        if (args.Is(1, "get"u8) && args.Count == 3)
        {
            List<(string Name, string Value)> found = options.Table.Get([FullName(args[2])],
                users.MaySetOptions(client.Session.User));
            reply.MapHeader(found.Count);
            foreach ((string name, string value) in found)
            {
                reply.BulkString(name[Prefix.Length..]);
                reply.BulkString(value);
            }
        }
        else if (args.Is(1, "set"u8) && args.Count == 4)
        {
            if (options.Table.Set([(FullName(args[2]), ByteText.Decode(args[3]))]) is { } refusal)
                reply.Error(ByteText.Encode(refusal));
            else
                reply.Ok();
        }
        else
        {
            reply.Error("ERR Unknown RAFT.CONFIG subcommand or wrong number of arguments"u8);
        }
    }

    private static string FullName(ReadOnlySpan<byte> name)
    {
        string text = ByteText.Decode(name);
        return text.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase) ? text : Prefix + text;
    }
}
