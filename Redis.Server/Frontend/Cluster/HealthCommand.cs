namespace Redis.Server.Frontend;

/// <summary>
/// RAFT.HEALTH: for probes and load balancers. It waits for nothing, neither a slow command nor a free place, and needs
/// no password; so it tells nothing else.
/// </summary>
internal static class HealthCommand
{
    private const CommandFlags Flags = CommandFlags.Fast | CommandFlags.NoScript | CommandFlags.Loading
        | CommandFlags.Stale | CommandFlags.NoAuth | CommandFlags.AllowBusy;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand("raft.health", 1, Flags, AclCategories.Connection,
            (client, _, reply) => reply.Raw(client.Services.Health.Reply))
        {
            AtOnce = services => services.Health.Reply,
            IsTransparent = true,
            IsAllowedToSubscribers = true,
        },
    ];
}
