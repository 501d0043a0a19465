namespace Redis.Server.Frontend;

/// <summary>MONITOR, which streams the commands that this node executes to the client.</summary>
internal static class MonitorCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand(
            "monitor", 1, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale,
            AclCategories.None, StartMonitoring)
        {
            InTransaction = (_, _, reply) =>
            {
                reply.Error("ERR MONITOR isn't allowed for DENY BLOCKING client"u8); // EXEC needs one reply per command
                return true;
            },
        },
    ];

    private static void StartMonitoring(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        // As in Redis, a repeated MONITOR gets no reply. Neither does a client that has closed its sending side.
        if (client.ApplySide.IsMonitor || client.Requests.HasInputEnded)
            return;

        client.ApplySide.IsMonitor = true;
        client.Services.Meter.Monitors.Add(client.ApplySide);
        reply.Ok();
    }
}
