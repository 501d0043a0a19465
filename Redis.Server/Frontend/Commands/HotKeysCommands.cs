using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.HotKeysCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>HOTKEYS of Redis 8.6, which finds the most costly keys on this node.</summary>
internal sealed class HotKeysCommands(CommandMeter meter, ModuleHooks hooks)
{
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.NoScript;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("hotkeys", -2, CommandFlags.None, AclCategories.None,
        [
            new Local("get", 2, Admin, AclCategories.None, self => self.Get) { AllowsPipelining = true },
            HelpSubcommand.Create("HOTKEYS"),
            new Local("reset", 2, Admin, AclCategories.None, self => self.Reset),
            new Local("start", -2, Admin, AclCategories.None, self => self.Start),
            new Local("stop", 2, Admin, AclCategories.None, self => self.Stop),
        ]),
    ];

    private void Start(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (meter.HotKeys?.CheckActive() == true)
        {
            reply.Error("ERR hotkey tracking session already in progress"u8);
        }
        else if (HotKeyOptions.Parse(args, hooks.Topology is not null, reply) is { } options)
        {
            meter.HotKeys = new HotKeyTracker(options);
            reply.Ok();
        }
    }

    private void Stop(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (meter.HotKeys is { } tracker && tracker.CheckActive())
        {
            tracker.Stop();
            reply.Ok();
        }
        else
        {
            reply.Null();
        }
    }

    private void Get(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (meter.HotKeys is { } tracker)
            tracker.Write(reply);
        else
            reply.Null();
    }

    private void Reset(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (meter.HotKeys?.CheckActive() == true)
        {
            reply.Error("ERR hotkey tracking session in progress, stop tracking first"u8);
            return;
        }

        meter.HotKeys = null;
        reply.Ok();
    }
}
