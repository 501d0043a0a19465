using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Entries;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Where a restore of the latest moment stops two groups whose archives end during a migration.</summary>
internal sealed class ClusterReplayTests
{
    private const int EntryMilliseconds = 400;

    private static readonly string[] Ids = [new('a', ShardGroup.IdLength), new('b', ShardGroup.IdLength)];

    /// <summary>
    /// Each character is an entry. A dot is a write. A letter is a step of the migration, after which slot 0 is stable,
    /// migrating, importing or not in the group, or the group is unsharded. A comma is an entry of Raft itself.
    /// </summary>
    [TestCase("S.MM........", "NIII....", 12, 8, true, TestName = "AStalledMigration_LosesNoWrite")]
    [TestCase("S.MM......,.", "NIII....", 12, 8, true, TestName = "AnEntryOfRaft_IsNoStepOfTheMigration")]
    [TestCase("S.MMMMMMMMN.", "NIIIIIII", 5, 8, true, TestName = "ASourceThatIsAhead_StopsBeforeTheTarget")]
    [TestCase("S.MMMMMM", "NIIIIIII.IS.", 5, 9, true, TestName = "ATargetThatIsAhead_StopsImporting")]
    [TestCase("S.MMMMMM", "NIIIIIIS", 5, 8, true, TestName = "ABatchThatOnlyTheTargetHasEnded_MigratesAgain")]
    [TestCase("S.MMMMMN", "NIIIIIII", 5, 8, true, TestName = "ASourceWithASlowClock_KeepsItsKeys")]
    [TestCase("S.......MMN.", "N...", 8, 4, false, TestName = "AMigrationAfterTheTargetsEnd_IsLeftOut")]
    public void TheLatestMoment(string source, string target, int sourceEnd, int targetEnd, bool migrates)
    {
        List<string> output = [];
        List<ReplayedGroup> groups = Restore(source, target, RecoveryTarget.Latest, output);

        Assert.That(groups.Select(group => group.Time / EntryMilliseconds), Is.EqualTo(new[] { sourceEnd, targetEnd }));
        SlotPlan plan = ClusterReplay.PlanOf(groups);
        Assert.That(plan.SlotsOf(0), Does.Contain(0));
        Assert.That(plan.ArrivingAt(1).Count(), Is.EqualTo(migrates ? 1 : 0));
        Assert.That(Ids.Select(id => output.Exists(line => line.Contains(id[..8], StringComparison.Ordinal))),
            Is.EqualTo(new[] { sourceEnd < source.Length, targetEnd < target.Length }), "a warning names lost writes");
    }

    [TestCase("S.MM", "NIII", false, "slots were migrating", TestName = "ATimeDuringAMigration_IsRefused")]
    [TestCase("S...", "S...", true, "slots were migrating", TestName = "ASlotWithTwoOwners_IsRefused")]
    [TestCase("N...", "N...", true, "slots were migrating", TestName = "ASlotWithoutAnOwner_IsRefused")]
    [TestCase("U...M", "U.", true, "groups were being added", TestName = "GroupsThatWereStillApart_AreRefused")]
    public void AnInconsistentMoment(string source, string target, bool isLatest, string reason)
    {
        RecoveryTarget until = isLatest ? RecoveryTarget.Latest : RecoveryTarget.Until(4 * EntryMilliseconds);
        Assert.That(Assert.Throws<IOException>(() => Restore(source, target, until, []))!.Message,
            Does.StartWith(reason));
    }

    private static List<ReplayedGroup> Restore(string source, string target, RecoveryTarget until, List<string> output)
    {
        string[] logs = [source, target];
        SimulatedStore store = new();
        foreach ((string id, string log) in Ids.Zip(logs))
        {
            using ArchiveSegment segment = new(id, default);
            for (int index = 1; index <= log.Length; index++)
            {
                byte[] payload = [log[index - 1] == '.' ? (byte)'*' : EntryPayload.Shards];
                long time = index * EntryMilliseconds;
                EntryType type = log[index - 1] == ',' ? EntryType.Configuration : EntryType.Application;
                segment.Add(new LogEntry(new EntryId(1, index), type, time, payload));
            }

            store.Put($"{segment.FileNameForTerm(1)}", segment.WriteTo, _ => { });
        }

        using StoreHistory archive = new(store, default);
        return [.. new ClusterReplay(new History([archive]), until, Replay, output.Add)
            .Run("aaaa", () => []).OrderBy(group => group.GroupId, StringComparer.Ordinal)];

        ReplayedGroup Replay(string group, RecoveryTarget moment)
        {
            int number = group[0] - 'a';
            string log = logs[number][..(int)Math.Min(logs[number].Length, moment.MaxIndex)];
            char step = log.TrimEnd('.', ',')[^1];
            ShardGroup own = GroupOf(number, step);
            Topology? topology = step == 'U' ? null : new(own, [own, GroupOf(1 - number, 'N')], AssignedSlotCount: 3);
            return new ReplayedGroup(Ids[number], "", log.Length * EntryMilliseconds, topology);
        }
    }

    private static ShardGroup GroupOf(int number, char step)
    {
        SlotRange own = new(number + 1, number + 1, SlotRole.Stable, 0);
        SlotRole role = step == 'M' ? SlotRole.Migrating : step == 'I' ? SlotRole.Importing : SlotRole.Stable;
        return new ShardGroup(Ids[number], step == 'N' ? [own] : [new SlotRange(0, 0, role, 0), own], []);
    }

    internal sealed record Topology(ShardGroup Own, IReadOnlyList<ShardGroup> Groups, int AssignedSlotCount) : ITopology
    {
        public ShardGroup? Owner(int slot, SlotRole role) => throw new NotSupportedException();

        public ShardGroup? Serving(int slot) => throw new NotSupportedException();

        public bool Serves(int slot) => throw new NotSupportedException();
    }
}
