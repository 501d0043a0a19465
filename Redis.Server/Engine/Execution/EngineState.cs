using Redis.Server.Engine.Scripting;

namespace Redis.Server.Engine;

/// <summary>Creates the replicated state of a new cluster, for a <see cref="CommandRunner"/> to work on.</summary>
internal static class EngineState
{
    /// <param name="table">The commands that entries may contain; null for the engine's built-in commands.</param>
    /// <param name="users">The replicated users; null for an empty set.</param>
    /// <param name="extend">
    /// Lets server modules add their kinds of log entries, snapshot sections and callbacks.
    /// </param>
    public static CommandContext Create(
        CommandTable? table = null, ReplicatedUsers? users = null, Action<CommandContext>? extend = null)
    {
        CommandContext context = new()
        {
            Databases = new Databases(),
            Table = table ?? new CommandTable(ReplicatedCommands.Rows),
        };
        if (users is not null)
            context.Users = users;

        context.Users.EntryTime = () => context.Now;
        context.SnapshotParts =
        [
            new ReservationsPart(context),
            new BlockedClientsPart(context.Databases.Blocked), context.Scripts.Cache, context.Scripts.Libraries,
            new DataOptionsPart(context), new GroupVersionPart(context), new StoredRepliesPart(context.Databases),
            context.ReplicatedWatches, context.SubscriberCounts,
        ];
        context.EntryKinds.Add(
            EntryPayload.Subscribers, new EntryKind(context.SubscriberCounts.Apply, SubscribersPayload.IsQuick));
        extend?.Invoke(context);

        // Restoring users notifies the node's connections, so users come last, when the rest of the state is already
        // restored.
        context.SnapshotParts.Add(context.Users);
        return context;
    }
}

/// <summary>A kind of log entry that a module adds, identified by the first byte of its payload.</summary>
/// <param name="Apply">Applies a payload. Must be deterministic.</param>
/// <param name="IsQuick">
/// Whether a payload is cheap enough to be applied on a network thread instead of the apply thread. Null means that
/// every payload is.
/// </param>
internal sealed record EntryKind(Action<ReadOnlySpan<byte>> Apply, Func<ReadOnlySpan<byte>, bool>? IsQuick = null);
