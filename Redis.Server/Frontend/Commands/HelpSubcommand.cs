using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>Creates the HELP subcommand of a command with subcommands, such as CLUSTER.</summary>
internal static class HelpSubcommand
{
    public static LocalCommand Create(string container, AclCategories categories = AclCategories.None) =>
        new LocalCommand<object>("help", 2, CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoBarrier,
            categories, _ => (_, reply) => HelpReply.Write(reply, container))
        { AllowsPipelining = true };
}
