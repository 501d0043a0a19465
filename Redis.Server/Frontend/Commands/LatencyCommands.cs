using System.Text;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.LatencyCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>LATENCY: how long commands and events took on this node.</summary>
internal sealed class LatencyCommands(ServerOptions options, CommandTable commands, CommandMeter meter)
{
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Loading |
        CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("latency", -2, CommandFlags.None, AclCategories.None,
        [
            new Local("doctor", 2, Admin, AclCategories.None, self => self.Doctor) { AllowsPipelining = true },
            new Local("graph", 3, Admin, AclCategories.None, self => self.Graph) { AllowsPipelining = true },
            HelpSubcommand.Create("LATENCY"),
            new Local("histogram", -2, Admin, AclCategories.None, self => self.Histogram) { AllowsPipelining = true },
            new Local("history", 3, Admin, AclCategories.None, self => self.History) { AllowsPipelining = true },
            new Local("latest", 2, Admin, AclCategories.None, self => self.Latest) { AllowsPipelining = true },
            new Local("reset", -2, Admin, AclCategories.None, self => self.Reset) { AllowsPipelining = true },
        ]),
    ];

    private void Doctor(ClientConnection client, CommandArgs args, RespWriter reply) =>
        reply.VerbatimString("txt"u8,
            Encoding.ASCII.GetBytes(
                LatencyDoctor.Report(meter.Latency,
                    options.Diagnostics.LatencyMonitorThreshold > 0)));

    private void Graph(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        string name = Encoding.Latin1.GetString(args[2]);
        if (meter.Latency.Find(name) is { } series)
        {
            reply.VerbatimString("txt"u8,
                Encoding.ASCII.GetBytes(LatencyGraph.Draw(name, series, Platform.UtcNow.ToUnixTimeSeconds())));
        }
        else
        {
            reply.Error("ERR No samples available for event '"u8, args[2], "'"u8);
        }
    }

    private void History(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        List<(long, long)> samples = [.. meter.Latency.Find(Encoding.Latin1.GetString(args[2]))?.Samples ?? []];
        reply.ArrayHeader(samples.Count);
        foreach ((long time, long milliseconds) in samples)
        {
            reply.ArrayHeader(2);
            reply.Integer(time);
            reply.Integer(milliseconds);
        }
    }

    private void Latest(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        KeyValuePair<string, LatencySeries>[] all = [.. meter.Latency.All];
        reply.ArrayHeader(all.Length);
        foreach ((string name, LatencySeries series) in all)
        {
            reply.ArrayHeader(4);
            reply.BulkString(name);
            reply.Integer(series.Latest.Time);
            reply.Integer(series.Latest.Milliseconds);
            reply.Integer(series.Worst);
        }
    }

    private void Reset(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (args.Count == 2)
        {
            reply.Integer(meter.Latency.Clear());
            return;
        }

        int removed = 0;
        for (int i = 2; i < args.Count; i++)
            removed += meter.Latency.Remove(Encoding.Latin1.GetString(args[i])) ? 1 : 0;

        reply.Integer(removed);
    }

    private void Histogram(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        CommandStatistics statistics = meter.Statistics;
        IEnumerable<CommandRecord?> chosen = args.Count == 2
            ? statistics.Records : NamedCommands(commands, args).Select(statistics.Find);
        CommandRecord[] records = [.. chosen.OfType<CommandRecord>().Where(record => record.Histogram is not null)];
        reply.MapHeader(records.Length);
        foreach (CommandRecord record in records)
        {
            reply.BulkString(record.Command.FullName);
            Write(record.Histogram!, reply);
        }
    }

    /// <summary>
    /// The commands named by the arguments. A container command such as CONFIG includes its subcommands; unknown names
    /// are ignored.
    /// </summary>
    private static List<Command> NamedCommands(CommandTable table, CommandArgs args)
    {
        List<Command> chosen = [];
        for (int i = 2; i < args.Count; i++)
        {
            ReadOnlySpan<byte> name = args[i];
            int bar = name.IndexOf((byte)'|');
            Command? command = table.Find(bar < 0 ? name : name[..bar]);
            if (command is { Subcommands.Count: > 0 } && bar >= 0)
                command = table.FindSubcommand(command, name[(bar + 1)..]);

            if (command is not null)
                chosen.AddRange([command, .. command.Subcommands]);
        }

        return chosen;
    }

    private static void Write(LatencyHistogram histogram, RespWriter reply)
    {
        (long, long)[] steps = [.. histogram.Distribution()];
        reply.MapHeader(2);
        reply.BulkString("calls"u8);
        reply.Integer(histogram.Count);
        reply.BulkString("histogram_usec"u8);
        reply.MapHeader(steps.Length);
        foreach ((long microseconds, long cumulative) in steps)
        {
            reply.Integer(microseconds);
            reply.Integer(cumulative);
        }
    }
}
