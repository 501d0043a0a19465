using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Commands;

/// <summary>MONITOR, which streams the commands that this node executes to the client.</summary>
internal sealed class MonitorCommands(CommandMeter meter)
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<MonitorCommands>(
            "monitor", 1, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale,
            AclCategories.None, self => self.StartMonitoring)
        {
            Role = LocalRole.Observe,

            // EXEC needs one reply per command.
            InTransaction = _ => (_, _, reply) => reply.Error("ERR MONITOR isn't allowed for DENY BLOCKING client"u8),
        },
    ];

    private void StartMonitoring(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        // As in Redis, a repeated MONITOR gets no reply.
        if (client.IsMonitor)
            return;

        LocalClient.Of(client).IsMonitor = true;
        meter.Monitors.Add(LocalClient.Of(client));
        reply.Ok();
    }
}
