using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Keeps a point-in-time restore from losing keys that were migrating between Raft groups. A "cut" is a choice of one
/// replayed state for each group.
/// </summary>
/// <remarks>
/// A key migrates from A to B: B imports it, and then A deletes it. Each group's replay ends by the clock of its own
/// leader, so the groups do not stop at exactly the same moment:
/// <code>
/// A stops               B stops              result
/// after the deletion    before the import    the key is lost
/// before the deletion   after the import     the key is in both groups, and can migrate again
/// </code>
/// If the operator asks for the latest moment, A is therefore replayed again, to an earlier entry. Any other target is
/// refused if slots were migrating then.
/// </remarks>
internal sealed class MigrationCut(
    History history, Func<string, RecoveryTarget, ReplayedGroup> replay, Action<string> output)
{
    /// <summary>The difference between the clocks of groups up to which no migrating key is lost.</summary>
    private const long ClockTolerance = TimeSpan.MillisecondsPerSecond;

    /// <summary>A slot's session identifies its migration. ImportAgain keeps none of the replayed sessions.</summary>
    private const long NoSession = 0;

    /// <summary>Returns the states to restore.</summary>
    /// <exception cref="IOException">There are none that fit together.</exception>
    public List<ReplayedGroup> Reconcile(List<ReplayedGroup> groups, RecoveryTarget target)
    {
        long earliestEnd = groups.Min(group => group.Time);
        if (AreAllSettled(groups))
            return groups;

        if (target.IsLatest && FindCut(groups, earliestEnd) is { } cut)
            return cut;
        throw new IOException(
            $"slots were migrating between groups at {LogPoint.Format(earliestEnd)}: "
            + "choose a time before or after that, or restore a backup, without --until");
    }

    /// <summary>
    /// Finds the latest states from which the restore can complete a migration; null if there are none. First, every
    /// group goes back before any moves that it made after the earliest end. If a migration is in progress at that
    /// point, its sources go back by ClockTolerance more, so that they stop before the importing groups.
    /// </summary>
    /// <param name="ends">The groups at the ends of their logs.</param>
    /// <param name="earliestEnd">The time at which the first of these logs ends.</param>
    private List<ReplayedGroup>? FindCut(List<ReplayedGroup> ends, long earliestEnd)
    {
        List<ReplayedGroup> groups = ends.ConvertAll(group => StateBeforeMoves(group, earliestEnd));

        // Going back may have reached a time before the groups formed one cluster.
        if (!HaveFormedCluster(groups))
        {
            throw new IOException("groups were being added, removed or restored at the end of the logs: "
                + $"choose a time up to {LogPoint.Format(earliestEnd)}, or another cluster with --cluster");
        }

        if (!AreAllSettled(groups))
            groups = RewindSources(groups, earliestEnd - ClockTolerance);

        if (IsAnySlotShared(groups, SlotRole.Stable) || IsAnySlotMissing(groups))
            return null;

        foreach (ReplayedGroup group in groups.Where((group, number) => group.Time < ends[number].Time))
        {
            output($"warning: slots moved near the end of the logs, so group {BackupName.ShortId(group.GroupId)} "
                + $"goes only to {LogPoint.Format(group.Time)}");
        }

        return groups;
    }

    /// <summary>
    /// Whether some group's Topology lists as many groups as are being restored. One such group suffices, because the
    /// others may learn of a new group later.
    /// </summary>
    private static bool HaveFormedCluster(List<ReplayedGroup> groups) =>
        groups.Max(group => group.Topology?.Groups.Count ?? 1) >= groups.Count;

    /// <summary>Takes the sources of a migration back to a time. The other groups import their slots again.</summary>
    private List<ReplayedGroup> RewindSources(List<ReplayedGroup> groups, long time)
    {
        Dictionary<string, ReplayedGroup> sources =
            PossibleSources(groups).ToDictionary(group => group.GroupId, group => StateBeforeMoves(group, time));
        HashSet<int> slots = [.. sources.Values.SelectMany(group => group.ListSlots())];
        return groups.ConvertAll(group => sources.GetValueOrDefault(group.GroupId) ?? ImportAgain(group, slots));
    }

    private static IEnumerable<ReplayedGroup> PossibleSources(List<ReplayedGroup> groups)
    {
        // An importing slot does not name its source. That source may have stopped later and given the slot up, so
        // that it shows no sign of the migration. Any group that is not importing could therefore be the source.
        if (groups.Exists(group => HasSlotIn(group, SlotRole.Importing)))
            return groups.Where(group => !HasSlotIn(group, SlotRole.Importing));

        return groups.Where(group => HasSlotIn(group, SlotRole.Migrating));

        static bool HasSlotIn(ReplayedGroup group, SlotRole role) => group.ListSlots(role).Length > 0;
    }

    /// <summary>
    /// Replays a group again, and stops before its first sharding entry after this time, which may have moved a key or
    /// a slot. Returns the given state if there is no such entry.
    /// </summary>
    private ReplayedGroup StateBeforeMoves(ReplayedGroup group, long time)
    {
        string id = BackupName.ShortId(group.GroupId);

        // The log is read backward, so the last match is the earliest entry. The index is 0 if there is none.
        long index = history.ReadBackward(id, since: time + 1, until: long.MaxValue, problems: []).LastOrDefault(
            entry => entry is { Type: EntryType.Application, Payload.Span: [EntryPayload.Shards, ..] }).Index;
        history.ThrowIfDownloadFailedSince(id, time + 1);
        return index == 0 ? group : replay(id, RecoveryTarget.Before(index));
    }

    /// <summary>Marks a group's slots as importing if a source of the migration still has them.</summary>
    private static ReplayedGroup ImportAgain(ReplayedGroup group, HashSet<int> slotsOfSources)
    {
        List<SlotRange> ranges = [];
        foreach (SlotRange range in group.Ranges)
        {
            for (int slot = range.First; slot <= range.Last; slot++)
            {
                SlotRole role = slotsOfSources.Contains(slot) ? SlotRole.Importing : range.Role;
                SlotRange.Add(ranges, slot, role, NoSession);
            }
        }

        return group with { Ranges = ranges };
    }

    /// <summary>Whether each assigned slot is in exactly one group, and none is migrating.</summary>
    private static bool AreAllSettled(List<ReplayedGroup> groups) =>
        !IsAnySlotShared(groups) && !IsAnySlotMissing(groups) && groups.TrueForAll(AreReplayedSlotsStable);

    /// <summary>Whether two groups have the same slot. If a role is given, only the slots in that role count.</summary>
    private static bool IsAnySlotShared(List<ReplayedGroup> groups, SlotRole? role = null)
    {
        int[] slots = [.. groups.SelectMany(group => group.ListSlots(role))];
        return slots.Distinct().Count() != slots.Length;
    }

    /// <summary>Whether some group knows of more assigned slots than all groups have together.</summary>
    private static bool IsAnySlotMissing(List<ReplayedGroup> groups)
    {
        int presentSlots = groups.SelectMany(group => group.ListSlots()).Distinct().Count();
        return groups.Exists(group => group.Topology?.AssignedSlotCount > presentSlots);
    }

    private static bool AreReplayedSlotsStable(ReplayedGroup group) =>
        group.Topology is null || group.Topology.Own.Ranges.All(range => range.Role == SlotRole.Stable);
}
