using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// Runs in the entry that raises the group to <see cref="Formats.GroupVersion.WholeSnapshots"/>. Earlier snapshots lack
/// some state, so the members may differ in it. Each derives that state anew from what all of them have.
/// </summary>
internal static class StateAlignment
{
    public static void Apply(CommandContext context)
    {
        ReplicatedUsers.Of(context).Reparse();

        BlockedClients waiters = context.Databases.Blocked;
        foreach (BlockedClient waiter in waiters.InArrivalOrder.Where(static waiter => waiter.HasWakeTimer))
            waiters.WakeLater(waiter, time: 0);

        foreach (Keyspace keyspace in context.Databases.Used)
        {
            for (int index = 0; index < keyspace.Count; index++)
            {
                if (keyspace.OutOfLineObjectAt(index) is StreamValue { NeedsAlignment: true })
                    ((StreamValue)keyspace.ValueForWriteAt(index).Object!).Align(context.Options);
            }
        }
    }
}
