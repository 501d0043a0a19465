namespace Redis.Server.Frontend;

/// <summary>Creates the HELP subcommand of a container command.</summary>
internal static class HelpRow
{
    public static LocalCommand Of(string container, AclCategories categories = AclCategories.None) =>
        LocalCommand.OfNode("help", 2, CommandFlags.Loading | CommandFlags.Stale, categories,
            (_, _, reply) => HelpReply.Write(reply, container), isTransparent: true);
}
