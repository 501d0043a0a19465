namespace Redis.Server.Frontend;

/// <summary>HOTKEYS of Redis 8.6, which finds the most costly keys on this node.</summary>
internal static class HotKeysCommands
{
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.NoScript;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("hotkeys", -2, CommandFlags.None, AclCategories.None,
        [
            new LocalCommand("get", 2, Admin, AclCategories.None, Get),
            HelpSubcommand.Create("HOTKEYS"),
            new LocalCommand("reset", 2, Admin, AclCategories.None, Reset),
            new LocalCommand("start", -2, Admin, AclCategories.None, Start),
            new LocalCommand("stop", 2, Admin, AclCategories.None, Stop),
        ]),
    ];

    private static void Start(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (client.Services.Meter.HotKeys is { IsActive: true })
        {
            reply.Error("ERR hotkey tracking session already in progress"u8);
        }
        else if (HotKeyOptions.Parse(args, client.Services.Topology is not null, reply) is { } options)
        {
            client.Services.Meter.HotKeys = new HotKeyTracker(options);
            reply.Ok();
        }
    }

    private static void Stop(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (client.Services.Meter.HotKeys is { IsActive: true } tracker)
        {
            tracker.Stop();
            reply.Ok();
        }
        else
        {
            reply.Null();
        }
    }

    private static void Get(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (client.Services.Meter.HotKeys is { } tracker)
            tracker.Write(reply);
        else
            reply.Null();
    }

    private static void Reset(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (client.Services.Meter.HotKeys is { IsActive: true })
        {
            reply.Error("ERR hotkey tracking session in progress, stop tracking first"u8);
            return;
        }

        client.Services.Meter.HotKeys = null;
        reply.Ok();
    }
}
