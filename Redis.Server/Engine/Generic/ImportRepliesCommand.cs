using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Generic;

/// <summary>
/// Implements the internal command <c>RAFT.ANSWERS replies</c>, which imports the stored replies of RAFT.ONCE from
/// another Raft group. When hash slots migrate, the source group sends the replies stored for these slots to the target
/// group, so that the target recognizes retries too.
/// </summary>
internal static class ImportRepliesCommand
{
    public static Command Row { get; } = new("raft.answers", 2,
        CommandFlags.Write | CommandFlags.Admin | CommandFlags.NoScript, AclCategories.None, Run)
    {
        Effect = EffectForm.None,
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
