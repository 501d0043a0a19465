using Redis.Server.Frontend.Statistics;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.SlowLogCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>SLOWLOG and its subcommands, which cover this node only.</summary>
internal sealed class SlowLogCommands(CommandMeter meter)
{
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.Loading | CommandFlags.Stale;
    private const int DefaultCount = 10;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("slowlog", -2, CommandFlags.None, AclCategories.None,
        [
            new Local("get", -2, Admin, AclCategories.None, self => self.Get) { AllowsPipelining = true },
            new Local("len", 2, Admin, AclCategories.None, self => self.Length) { AllowsPipelining = true },
            new Local("reset", 2, Admin, AclCategories.None, self => self.Reset) { AllowsPipelining = true },
            HelpSubcommand.Create("SLOWLOG"),
        ]),
    ];

    private void Get(CommandArgs args, RespWriter reply)
    {
        long count = DefaultCount;
        if (args.Count > 3)
        {
            reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1],
                "'. Try SLOWLOG HELP."u8);
            return;
        }

        if (args.Count == 3 && (!Numbers.TryParseInteger(args[2], out count) || count < -1))
        {
            reply.Error("ERR count should be greater than or equal to -1"u8);
            return;
        }

        SlowLog log = meter.SlowLog;
        int shown = count == -1 ? log.Count : (int)Math.Min(count, log.Count);
        reply.ArrayHeader(shown);
        foreach (SlowLogEntry entry in log.Entries.Take(shown))
            Write(entry, reply);
    }

    private static void Write(SlowLogEntry entry, RespWriter reply)
    {
        reply.ArrayHeader(6);
        reply.Integer(entry.Id);
        reply.Integer(entry.Time);
        reply.Integer(entry.Microseconds);
        reply.ArrayHeader(entry.Arguments.Count);
        foreach (byte[] argument in entry.Arguments)
            reply.BulkString(argument);

        reply.BulkString(entry.Address);
        reply.BulkString(entry.Name);
    }

    private void Reset(CommandArgs args, RespWriter reply)
    {
        meter.SlowLog.Clear();
        reply.Ok();
    }

    private void Length(CommandArgs args, RespWriter reply) => reply.Integer(meter.SlowLog.Count);
}
