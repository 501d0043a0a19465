using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.PubSub;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Engine.Execution;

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
        CommandContext context = new() { Table = table ?? new CommandTable(ReplicatedCommands.Rows) };

        // Parts holds one instance of each type, which Get creates on first use. The given users must therefore be
        // registered before the first call of ReplicatedUsers.Of, which would create an empty set.
        if (users is not null)
            context.State.Parts.Get(_ => users);

        ReplicatedUsers.Of(context).EntryTime = () => context.Now;
        ReplicatedUsers.Of(context).EntryIndex = () => context.Step.Entry.Index;
        ReplicatedUsers.Of(context).Version = () => context.Version;

        // A snapshot holds this state besides the keys.
        context.State.SnapshotParts =
        [
            new ReservationsPart(context),
            new BlockedClientsPart(context), Scripts.Of(context).Cache,
            new DataOptionsPart(context), new GroupVersionPart(context), new StoredRepliesPart(context.Databases),
            Scripts.Of(context).Libraries, // after the group version, by whose rules their code may have to run
            context.State.ReplicatedWatches, context.Databases.RecentChanges, SubscriberCounts.Of(context),
            context.Budget.Members, context.State.ScriptClock, context.State.Changes, context.State.Pause,
        ];

        // These entries are not client requests. Each kind has a function that applies it, and one that tells whether
        // an entry is quick enough to be applied on a network thread.
        context.State.EntryKinds.Add(
            EntryPayload.Subscribers, new EntryKind(SubscriberCounts.Of(context).Apply, SubscribersPayload.IsQuick));
        context.State.EntryKinds.Add(EntryPayload.Eviction,
            new EntryKind(payload => EvictionPayload.Apply(payload, context), EvictionPayload.IsQuick));
        extend?.Invoke(context);

        // Restoring users notifies the node's connections, so users come last, when the rest of the state is already
        // restored.
        context.State.SnapshotParts.Add(ReplicatedUsers.Of(context));
        return context;
    }
}
