using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// RAFT.RELEASE token [token …]: frees the stored replies of requests that their client will not send again (Raft
/// thesis §6.3). The reply is always OK, so it reveals nothing about other clients' tokens.
/// </summary>
/// <remarks>
/// A released token is unknown again, so a later copy of its request would run. The copies that nodes resend are
/// recognized by their proposal id instead. A command that is still blocked has no stored reply, and is not affected.
/// </remarks>
internal static class ReleaseCommand
{
    /// <summary>
    /// The command changes no key, so it is Logged and not Write. It is therefore served while the cluster is
    /// read-only, keys migrate or CLIENT PAUSE WRITE holds, and Redis replicas do not get it.
    /// </summary>
    public static Command Row { get; } = new("raft.release", -2,
        CommandFlags.Logged | CommandFlags.NoScript | CommandFlags.NoMulti | CommandFlags.SkipMonitor
            | CommandFlags.SkipSlowlog,
        AclCategories.None, Run)
    {
        Traits = CommandTraits.MayRunInline | CommandTraits.NeedsNoPermission,
        Since = GroupVersion.ReleasedTokens,
    };

    private static void Run(CommandContext context, CommandArgs args)
    {
        for (int i = 1; i < args.Count; i++)
            context.Databases.StoredReplies.Release(args[i], context.Now);

        context.Databases.StoredReplies.Compact();
        context.Reply.Ok();
    }
}
