using Raft.Core;

namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// A part of the replicated state (<see cref="ISnapshotPart"/>) that keeps a record for each member, such as its
/// applied proposals.
/// </summary>
internal interface IMemberRecords
{
    /// <summary>Drops the records of the nodes that this configuration has removed.</summary>
    void ForgetRemoved(ClusterConfiguration members);
}

/// <summary>Adapts Raft's types for the command engine, which has no reference to Raft.Core.</summary>
internal static class EngineEntries
{
    extension(EntryId id)
    {
        public EntryPosition Position => new(id.Term, id.Index);
    }

    extension(EntryPosition position)
    {
        public EntryId Id => new(position.Term, position.Index);
    }

    /// <summary>Applies one of Raft's own entries (a new leader's no-op or a membership change).</summary>
    public static void Observe(this CommandRunner runner, in LogEntry entry) =>
        runner.ApplyRaftEntry(entry.Id.Position, entry.Time, beginsTerm: entry.Type == EntryType.Noop);

    /// <summary>
    /// Applies a configuration entry, and drops the records of removed members. For a snapshot's configuration, call
    /// Observe instead. The snapshot may still have records of removed members, and this node must keep them until the
    /// next configuration entry, as the other nodes do.
    /// </summary>
    public static void ApplyConfiguration(this CommandContext context, ClusterConfiguration configuration)
    {
        context.Observe(configuration);
        // Older releases keep the records, and all members must have the same state.
        if (context.Version < GroupVersion.ForgottenMembers)
            return;

        foreach (IMemberRecords records in context.State.SnapshotParts.OfType<IMemberRecords>())
            records.ForgetRemoved(configuration);

        ReplicatedUsers.Of(context).SettlePasswords(); // a removed member demands none
    }

    /// <summary>Tells the engine which members the cluster has, and how many of them vote.</summary>
    public static void Observe(this CommandContext context, ClusterConfiguration configuration)
    {
        context.State.Majority = configuration.Members.Count(static member => member.IsVoter) / 2 + 1;

        int[] members = [.. configuration.Members.Select(static member => member.Id)];
        ReplicatedUsers.Of(context).Announced.Members = members;
        ReplicatedUsers.Of(context).OnRecordsChanged();

        // Pass the old and the new set of voters. They differ only in a joint configuration.
        context.Budget.Members.SetMembers(
            members, VotersExcept(MemberVote.Incoming), VotersExcept(MemberVote.Outgoing));

        int[] VotersExcept(MemberVote vote) =>
            [.. configuration.Members.Where(one => one.IsVoter && one.Vote != vote).Select(static one => one.Id)];
    }

    /// <summary>The error reply for a proposal that was not accepted.</summary>
    public static Refusal ToRefusal(this ProposeResult result) => result switch
    {
        ProposeResult.Transferring => Refusal.Transferring,
        ProposeResult.Overloaded => Refusal.Overloaded,
        ProposeResult.TooLarge => Refusal.TooLarge,
        _ => Refusal.NoLeader,
    };
}
