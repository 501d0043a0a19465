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
    /// migrating, importing or not in the group.
    /// </summary>
    [TestCase("S.MM........", "NIII....", 12, 8, true, TestName = "AStalledMigration_LosesNoWrite")]
    [TestCase("S.MMMMMMMMN.", "NIIIIIII", 5, 8, true, TestName = "ASourceThatIsAhead_StopsBeforeTheTarget")]
    [TestCase("S.MMMMMM", "NIIIIIII.IS.", 5, 9, true, TestName = "ATargetThatIsAhead_StopsImporting")]
    [TestCase("S.MMMMMM", "NIIIIIIS", 5, 8, true, TestName = "ABatchThatOnlyTheTargetHasEnded_MigratesAgain")]
    [TestCase("S.MMMMMN", "NIIIIIII", 5, 8, true, TestName = "ASourceWithASlowClock_KeepsItsKeys")]
    [TestCase("S.......MMN.", "N...", 8, 4, false, TestName = "AMigrationAfterTheTargetsEnd_IsLeftOut")]
    public void TheLatestMoment(string source, string target, int sourceEnd, int targetEnd, bool migrates)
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
                segment.Add(new LogEntry(new EntryId(1, index), EntryType.Application, time, payload));
            }

            store.Put($"{segment.FileNameForTerm(1)}", segment.WriteTo, _ => { });
        }

        using StoreHistory archive = new(store, default);
        List<ReplayedGroup> groups =
            [.. new ClusterReplay(new History([archive]), RecoveryTarget.Latest, Replay, _ => { })
                .Run("aaaa", () => []).OrderBy(group => group.GroupId, StringComparer.Ordinal)];

        Assert.That(groups.Select(group => group.Time / EntryMilliseconds), Is.EqualTo(new[] { sourceEnd, targetEnd }));
        SlotPlan plan = ClusterReplay.PlanOf(groups);
        Assert.That(plan.SlotsOf(0), Does.Contain(0));
        Assert.That(plan.ArrivingAt(1).Count(), Is.EqualTo(migrates ? 1 : 0));

        ReplayedGroup Replay(string group, RecoveryTarget moment)
        {
            int number = group[0] - 'a';
            string log = logs[number][..(int)Math.Min(logs[number].Length, moment.MaxIndex)];
            Topology topology = new(GroupOf(number, log.TrimEnd('.')[^1]), GroupOf(1 - number, 'N'));
            return new ReplayedGroup(Ids[number], "", log.Length * EntryMilliseconds, topology);
        }
    }

    private static ShardGroup GroupOf(int number, char step)
    {
        SlotRange own = new(number + 1, number + 1, SlotRole.Stable, 0);
        SlotRole role = step == 'M' ? SlotRole.Migrating : step == 'I' ? SlotRole.Importing : SlotRole.Stable;
        return new ShardGroup(Ids[number], step == 'N' ? [own] : [new SlotRange(0, 0, role, 0), own], []);
    }

    private sealed record Topology(ShardGroup Own, ShardGroup Other) : ITopology
    {
        public IReadOnlyList<ShardGroup> Groups => [Own, Other];

        public int AssignedSlotCount => 3;

        public ShardGroup? Owner(int slot, SlotRole role) => throw new NotSupportedException();

        public ShardGroup? Serving(int slot) => throw new NotSupportedException();

        public bool Serves(int slot) => throw new NotSupportedException();
    }
}
