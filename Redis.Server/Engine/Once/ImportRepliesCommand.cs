namespace Redis.Server.Engine;

/// <summary>
/// Implements <c>RAFT.ANSWERS records</c>, which imports the stored RAFT.ONCE replies for slots that migrate to this
/// group.
/// </summary>
internal static class ImportRepliesCommand
{
    public static Command Row { get; } = new("raft.answers", 2,
        CommandFlags.Write | CommandFlags.Admin | CommandFlags.NoScript, AclCategories.None, Run)
    {
        Since = GroupVersion.Once,
    };

    private static void Run(CommandContext context, CommandArgs args)
    {
        if (context.Databases.StoredReplies.TryLoad(args[1]))
            context.Reply.Ok();
        else
            context.Reply.Error("ERR Bad data format"u8);
    }
}
