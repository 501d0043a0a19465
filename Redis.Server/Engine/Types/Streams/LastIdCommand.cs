using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// RAFT.LASTID key: the id that XREAD takes $ for. The proxy needs it to resume a blocked XREAD at another node, and
/// every other command that reports it also sends an entry's contents.
/// </summary>
internal static class LastIdCommand
{
    public static Command Row { get; } = new(ProxyProtocol.LastIdCommand, 2,
        CommandFlags.NoScript | CommandFlags.NoMulti | CommandFlags.Fast | CommandFlags.SkipMonitor, AclCategories.None,
        Run, Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access))
    {
        Since = GroupVersion.Fences,
        PermittedAs = StreamReadCommands.Rows.Single(static row => row.Name == "xread"),
    };

    private static void Run(CommandContext context, CommandArgs args)
    {
        StreamId last = (context.Keyspace.Peek(args[1]).Object as StreamValue)?.LastId ?? StreamId.Min;
        Span<byte> text = stackalloc byte[StreamId.MaxLength];
        context.Reply.BulkString(text[..last.Format(text)]);
    }
}
