using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// Converts state of a former group version to the present one. A raise may skip any number of versions.
/// </summary>
internal static class StateAlignment
{
    public static void Apply(CommandContext context, int former)
    {
        if (HasCrossed(context, former, GroupVersion.WholeSnapshots))
            DeriveUnsavedState(context);

        // An imported file may have brought these records, and members of earlier releases have dropped them.
        if (HasCrossed(context, former, GroupVersion.EditedUsers))
            ReplicatedUsers.Of(context).Lines.Clear();

        ConvertValues(context, former);
    }

    /// <summary>The part that also applies to the keys of a file that began to arrive before the raise.</summary>
    public static void ConvertValues(CommandContext context, int former)
    {
        if (HasCrossed(context, former, GroupVersion.SoundStreams))
            ChangeEachStream(context, static stream => stream.NeedsRepair(), stream => stream.Repair(context.Version));

        // From now on small hashes count as packed, so none may keep its tables.
        if (HasCrossed(context, former, GroupVersion.PackedFieldExpiries))
        {
            foreach (Keyspace keyspace in context.Databases.Used)
                keyspace.PackFieldExpiries();
        }
    }

    private static bool HasCrossed(CommandContext context, int former, int version) =>
        former < version && context.Version >= version;

    /// <summary>
    /// Earlier snapshots lack some state, so the members may differ in it. Each derives that state anew from what all
    /// of them have.
    /// </summary>
    private static void DeriveUnsavedState(CommandContext context)
    {
        ReplicatedUsers.Of(context).Reparse();

        BlockedClients waiters = context.Databases.Blocked;
        foreach (BlockedClient waiter in waiters.InArrivalOrder.Where(static waiter => waiter.HasWakeTimer))
            waiters.WakeLater(waiter, time: 0);

        ChangeEachStream(context,
            stream => stream.NeedsAlignment(context.Version), stream => stream.Align(context.Options, context.Version));
    }

    private static void ChangeEachStream(
        CommandContext context, Func<StreamValue, bool> needsChange, Action<StreamValue> change)
    {
        foreach (Keyspace keyspace in context.Databases.Used)
        {
            for (int index = 0; index < keyspace.Count; index++)
            {
                if (keyspace.OutOfLineObjectAt(index) is StreamValue stream && needsChange(stream))
                    change((StreamValue)keyspace.ValueForWriteAt(index).Object!);
            }
        }
    }
}
