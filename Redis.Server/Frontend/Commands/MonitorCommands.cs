namespace Redis.Server.Frontend;

/// <summary>MONITOR.</summary>
internal static class MonitorCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand(
            "monitor", 1, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale,
            AclCategories.None, Watch)
        {
            InTransaction = (_, _, reply) =>
            {
                reply.Error("ERR MONITOR isn't allowed for DENY BLOCKING client"u8); // EXEC owes a reply for each
                return true;
            },
        },
    ];

    private static void Watch(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        // A client that watches and asks again gets no second reply, as in Redis.
        if (client.Local.IsMonitor || client.Requests.HasEnded)
            return;

        client.Local.IsMonitor = true;
        client.Services.Meter.Monitors.Add(client.Local);
        reply.Ok();
    }
}
