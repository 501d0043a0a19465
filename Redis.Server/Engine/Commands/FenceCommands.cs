using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The internal commands for which a proxy's RAFT.FENCE stands in the log. They are wrapped in RAFT.ONCE, and have no
/// effect but to use up that token (<see cref="OnceExecutor.Fence"/>). Clients cannot call them.
/// </summary>
/// <remarks>
/// A fence must reach the shard group in which its request would run, also while a slot moves. So it names that
/// request's first key, or goes to the coordinator like a change of users or functions. The first argument says whether
/// the fence is rationed, because its user could not have stored a token with that request.
/// </remarks>
internal static class FenceCommands
{
    private const CommandFlags Flags = CommandFlags.Logged | CommandFlags.NoScript | CommandFlags.Fast;

    /// <summary>RAFT.VOID 0|1 [key].</summary>
    public static Command ByKey { get; } = new("raft.void", -2, Flags, AclCategories.None, RunWithoutToken,
        Keys.Range(2, -1, KeyFlags.ReadOnly))
    {
        Traits = CommandTraits.NeedsNoPermission,
        Since = GroupVersion.Fences,
    };

    /// <summary>RAFT.VOIDSHARED 0|1.</summary>
    public static Command AtCoordinator { get; } =
        new("raft.voidshared", 2, Flags, AclCategories.None, RunWithoutToken)
        {
            Traits = CommandTraits.NeedsNoPermission,
            Since = GroupVersion.Fences,
            IsForAllGroups = true,
        };

    public static IReadOnlyList<Command> Rows { get; } = [ByKey, AtCoordinator];

    public static bool Includes(Command? command) => command == ByKey || command == AtCoordinator;

    public static byte[] FirstArgument(bool isRationed) => [isRationed ? (byte)'1' : (byte)'0'];

    public static bool IsRationed(CommandArgs args) => args[1] is [(byte)'1'];

    private static void RunWithoutToken(CommandContext context, CommandArgs args) =>
        context.Reply.Error("ERR a fence needs a token"u8);
}
