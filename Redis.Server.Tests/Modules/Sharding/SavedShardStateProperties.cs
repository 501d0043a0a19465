using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// Three groups apply every kind of entry in a random order. One replica of each keeps loading snapshots, and must
/// equal the other in its replies and in <see cref="SavedShardState"/>.
/// </summary>
internal sealed class SavedShardStateProperties
{
    private const int Steps = 100;

    [Test]
    public void AReplicaThatLoadsSnapshots_EqualsTheOther() => Assert.That(Run(firstSeed: 0, runs: 1), Is.Not.Empty);

    [Test]
    [LongInGate]
    public void ManyRuns_ApplyEveryKindOfEntry() => Assert.That(Run(firstSeed: 1, TestScale.Of(20)),
        Is.EquivalentTo(Enum.GetValues<ShardAction>().Except([ShardAction.Bootstrap])));

    private static HashSet<ShardAction> Run(int firstSeed, int runs)
    {
        HashSet<ShardAction> succeeded = [];
        for (int seed = firstSeed; seed < firstSeed + runs; seed++)
        {
            using Groups groups = new(new Random(seed), succeeded);
            for (int step = 0; step < Steps; step++)
                Assert.That(groups.Step(), Is.Null, $"seed {seed}, step {step}");
        }

        return succeeded;
    }

    private sealed class Groups(Random random, HashSet<ShardAction> succeeded) : IDisposable
    {
        private const int BlockSlots = KeySlot.Count / 4;
        private const long Session = 7;

        // One key in each block of slots.
        private static readonly byte[][] Keys = ["b"u8.ToArray(), "c"u8.ToArray(), "d"u8.ToArray(), "a"u8.ToArray()];

        private readonly SimulatedGroup[] _groups = [.. Enumerable.Range(0, 3).Select(number =>
            new SimulatedGroup(new string((char)('a' + number), ShardGroup.IdLength), Block(number, SlotRole.Stable)))];

        private int _clock;

        /// <summary>Changes one group, and returns how its replicas differ then.</summary>
        public string? Step()
        {
            random.Shuffle(_groups);
            SimulatedGroup group = _groups[0];
            group.Clock = ++_clock * 1000;
            Action<SimulatedGroup, SimulatedGroup>[] kinds = [ChangeTable, MoveKey, Coordinate, Coordinate, Request];
            kinds[random.Next(kinds.Length)](group, _groups[1]);
            if (random.Next(2) == 0)
                group.Reload();

            return group.FindDifference();
        }

        public void Dispose() => Array.ForEach(_groups, group => group.Dispose());

        private static SlotRange Block(int number, SlotRole role) => new(
            number * BlockSlots, ((number + 1) * BlockSlots) - 1, role, role == SlotRole.Stable ? 0 : Session);

        private static ShardTable TableOf(SimulatedGroup group) => group.State.TableOrAllSlots(group.Id);

        private void Apply(SimulatedGroup group, ShardAction action, Func<ShardWriter, ShardWriter> write) =>
            Apply(group, write(new ShardWriter(action)));

        private void Apply(SimulatedGroup group, ShardWriter entry)
        {
            if (group.Apply(entry) == ShardState.Success)
                succeeded.Add((ShardAction)entry.ToArray()[1]);
        }

        private void ChangeTable(SimulatedGroup group, SimulatedGroup other)
        {
            switch (group.State.HasOthers ? random.Next(8) : random.Next(3))
            {
                case 0:
                    Apply(group, ShardAction.Add, entry => entry.Text(group.Id).Group(TableOf(other).Own));
                    break;
                case 1:
                    Apply(group, ShardAction.Replace, entry => entry.Text(group.Id).Groups(NewGroups()).Number(0));
                    break;
                case 2:
                    Apply(group, ShardAction.ReplaceIf,
                        entry => entry.Number(group.State.Revision).Text(group.Id).Groups(NewGroups()).Number(0));
                    break;
                case 3:
                    SimulatedGroup named = random.Next(2) == 0 ? group : other;
                    Apply(group, ShardAction.Nodes,
                        entry => entry.Text(named.Id).Nodes([named.Node]).Entry(new EntryId(_clock, 1)));
                    break;
                case 4:
                    string successor = $"{group.Id[..28]}{_clock:x4}";
                    Apply(group, ShardAction.AssignSuccessorId, entry => entry.Text(group.Id).Text(successor));
                    group.Id = successor;
                    break;
                case 5:
                    Apply(group, ShardAction.Resume, entry => entry.Flag(random.Next(2) == 0));
                    break;
                default:
                    Apply(group, ShardAction.Table, entry => entry.Table(TableOf(other)));
                    break;
            }
        }

        /// <summary>The first group, perhaps with others. A block is stable, moving or without an owner.</summary>
        private List<ShardGroup> NewGroups()
        {
            int count = Math.Min(random.Next(1, 6), _groups.Length);
            if (count == 1 && random.Next(2) == 0)
                return [new ShardGroup(_groups[0].Id, [new(0, KeySlot.Count - 1, SlotRole.Stable, 0)], [])];

            List<SlotRange>[] ranges = [.. _groups.Take(count).Select(_ => new List<SlotRange>())];
            for (int block = 0; block < Keys.Length; block++)
            {
                int source = random.Next(count);
                int target = random.Next(count);
                if (random.Next(8) == 0)
                    continue;

                ranges[source].Add(Block(block, source == target ? SlotRole.Stable : SlotRole.Migrating));
                if (source != target)
                    ranges[target].Add(Block(block, SlotRole.Importing));
            }

            return [.. ranges.Select((own, index) => new ShardGroup(_groups[index].Id, own, [_groups[index].Node]))];
        }

        private void MoveKey(SimulatedGroup group, SimulatedGroup other)
        {
            byte[] key = Keys[random.Next(Keys.Length)];
            if (TableOf(group).PlaceOf(KeySlot.Of(key)) != SlotPlace.Migrating)
            {
                Apply(group, ShardAction.Import, entry =>
                    entry.Import(new ImportNumber(other.Last, 0)).Number(Session).Count(1).Bytes(key).Bytes([]));
                return;
            }

            group.Configure(context => context.Keyspace.Set(key, RedisValue.FromBuffer([1], 1)));
            Apply(group, random.Next(4) == 0 ? ShardAction.BeginCopy : ShardAction.Lock, entry => entry.Keys([key]));
            int ending = random.Next(5);
            if (ending == 0)
                Apply(group, ShardAction.Moved, entry => entry.Entry(group.Last).Keys([key]));
            else if (ending == 1)
                Apply(group, ShardAction.Release, entry => entry.Entry(group.Last).Flag(random.Next(2) == 0));
            else if (ending == 2)
                group.BeginTerm();
        }

        private void Coordinate(SimulatedGroup group, SimulatedGroup other)
        {
            MetadataPosition own = group.State.Coordination.Position;
            List<SharedItem> items =
                [.. other.State.SharedItems.ExportForMerge(), new(SharedItemKind.User, "caf\u00e9", _clock, null)];
            switch (random.Next(10))
            {
                case 0:
                    Apply(group, ShardAction.TakeOver, entry => entry.Text(group.Id).Position(own).Number(0));
                    break;
                case 1:
                    Apply(group, ShardAction.HandOver, entry => entry.Text(_groups[random.Next(2)].Id));
                    break;
                case 2:
                    Apply(group, ShardAction.Merge, entry => entry.Text(other.Id).Items(items));
                    break;
                case 3:
                    Apply(group, ShardAction.BeginGossip, entry => entry.Text(group.Id));
                    Apply(group, ShardAction.Gossip, entry => entry.Text(other.Id).Number(0).Items(items));
                    break;
                case 4:
                    Apply(group, ShardAction.CaughtUp, entry => entry.Text(group.Id));
                    break;
                case 5:
                    Apply(group, ShardAction.Supersede,
                        entry => entry.Text(group.Id).Position(other.State.Coordination.Position));
                    break;
                case 6:
                    Apply(group, ShardAction.Published, entry =>
                        entry.Text(_groups[random.Next(2)].Id).Number(_clock).Count(1).Bytes("news"u8).Bytes("x"u8));
                    break;
                case > 6 when other.State.Table is not null:
                    Apply(group, other.State.Coordination.SyncFor(new GroupDigest(group.Id) { Position = own }));
                    break;
            }
        }

        private void Request(SimulatedGroup group, SimulatedGroup other)
        {
            string name = $"l{random.Next(3)}";
            string code = $"#!lua name={name}\nredis.register_function('f{random.Next(4)}', function() end)";
            string[][] requests =
            [
                ["FUNCTION", "LOAD", code], ["FUNCTION", "DELETE", name], ["SCRIPT", "LOAD", $"return '{name}'"],
                ["SCRIPT", "FLUSH"], ["PUBLISH", "news", other.Id],
            ];
            group.Run(isAsking: false, requests[random.Next(requests.Length)]);
        }
    }
}
