using System.Text;
using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Backups;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Late, repeated and misplaced steps of a migration neither overwrite nor delete the key k.</summary>
internal sealed class MigrationGuardTests
{
    private const string Migrate = "MIGRATE \"\" 0 \"\" 0 0 KEYS k";

    private static readonly byte[] Key = "k"u8.ToArray();
    private static readonly int Slot = KeySlot.Of(Key);

    private SimulatedGroup _source = null!;
    private SimulatedGroup _target = null!;

    [SetUp]
    public void Start()
    {
        _source = new(new string('a', 32), new SlotRange(0, KeySlot.Count - 1, SlotRole.Stable, 0));
        _target = new(new string('b', 32));
        Ask(_source, "MSET k old elsewhere old");
        Assert.That(Assign(_source) + Assign(_target), Is.Empty);
    }

    [TearDown]
    public void Stop()
    {
        _source.Dispose();
        _target.Dispose();
    }

    [TestCase("5:6 7 k", "", "$old")]
    [TestCase("5 7 k", "", "$old")]
    [TestCase("5:5 7 k", "", "$new")]
    [TestCase("5:4 7 k", "ERR invalid term", "$new")]
    [TestCase("4 7 k", "ERR invalid term", "$new")]
    [TestCase("5:4:1 7 k", "ERR invalid term", "$new")]
    [TestCase("5:6 8 k", "ERR invalid migration_session_key", "$new")]
    [TestCase("5:6 7 elsewhere x k", "ERR not an importing slot", "$new")]
    [TestCase("5:6 7 {k}2 damaged k", "ERR Bad data format", "$new")]
    [TestCase("5:6:1 7 k x k", "ERR a part can hold one key only", "$new")]
    [TestCase("5:0 7 k", "ERR failed to parse raft term", "$new")]
    [TestCase("5:6 7 k k", "ERR wrong number of arguments for 'raft.import' command", "$new")]
    [TestCase("5:6 x k", "ERR failed to parse import migration session key", "$new")]
    [TestCase("5:6 -7 k", "ERR failed to parse import migration session key", "$new")]
    [TestCase("5:6 7 {k}2 \u00fcshort k", "ERR Bad data format", "$new")]
    public void OnlyALaterImportOfThisMigration_Overwrites(string words, string refusal, string value)
    {
        Import("5:5 7 k", Dump());
        Ask(_target, "SET k new");
        Assign(_target);
        _target.Reload();

        Assert.That((Import(words, Dump()), Ask(_target, "GET k")), Is.EqualTo((refusal, value)));
        Assert.That(_target.AreReplicasEqual());
        Assert.That(Import("5:4 7 k", Dump()), Is.EqualTo("ERR invalid term"));
    }

    [TestCase("5:5:2", "APPEND k c", "", "$abc")]
    [TestCase("5:5:1", "APPEND k b", "", "$ab")]
    [TestCase("5:5:2", "FLUSHALL", "ERR Bad data format", "$ab")]
    [TestCase("5:5:2", "SET elsewhere x", "ERR Bad data format", "$ab")]
    [TestCase("5:5:2", "RENAME k elsewhere", "ERR Bad data format", "$ab")]
    [TestCase("5:5:2", "GET k", "ERR Bad data format", "$ab")]
    [TestCase("5:5:2", "LPUSH k c", "ERR Bad data format", "$ab")]
    public void AChunk_ChangesOnlyItsKey_AndOnlyOnce(string number, string line, string refusal, string value)
    {
        Ask(_target, "SET k a");
        Import("5:5:1 7 k", TestClient.Encode(Request.Parse("APPEND k b")));

        Assert.That((Import($"{number} 7 k", TestClient.Encode(Request.Parse(line))), Ask(_target, "GET k")),
            Is.EqualTo((refusal, value)));
    }

    [Test]
    public void OnlyTheHolderOfTheLock_DeletesTheKey()
    {
        Assert.That(_source.Apply(new ShardWriter(ShardAction.Lock).Keys(["elsewhere"u8.ToArray()])),
            Is.EqualTo(ShardState.NotMigratingError));
        EntryId earlier = Lock();
        _source.BeginTerm();
        Assert.That(Moved(earlier), Is.EqualTo(KeyMigration.UnlockError));
        EntryId later = Lock();

        Assert.That(Moved(earlier), Is.EqualTo(KeyMigration.UnlockError));
        Assert.That(Ask(_source, "FLUSHALL"), Does.StartWith("-TRYAGAIN"));
        Assert.That(Ask(_source, "EVAL \"redis.call('DEL', 'k')\" 0"), Does.Contain("non local key"));
        Assert.That(Assign(_source, null, SlotRole.Stable), Does.Contain("are being moved"));
        Assert.That((Ask(_source, "GET k"), Moved(later), Ask(_source, "GET k")[..4]),
            Is.EqualTo(("$old", "", "-ASK")));

        string Moved(EntryId entry) => _source.Apply(new ShardWriter(ShardAction.Moved).Entry(entry).Keys([Key]));
    }

    [Test]
    public void AKeyThatWasLeftBehind_IsGoneWhenItsSlotReturns()
    {
        Assign(_source, null, SlotRole.Stable);
        Assign(_source, SlotRole.Importing, SlotRole.Migrating);

        Assert.That((Ask(_source, "GET k"), _source.Keyspace.Count), Is.EqualTo(("(nil)", 1)));
    }

    [Test]
    public void ARestoredGroup_NeitherImportsNorServesAMovingSlot()
    {
        foreach (SimulatedGroup group in (SimulatedGroup[])[_source, _target])
            group.Apply(new ShardWriter(ShardAction.AssignSuccessorId).Text(group.Id).Text(new string('c', 32)));

        Assert.That(new[] { Import("5:5 7 k", Dump()), Assign(_target, isForced: false) },
            Is.All.EqualTo(ShardState.RestoredError));
        _source.Apply(new ShardWriter(ShardAction.Resume).Flag(false));
        Assert.That(new[] { Ask(_source, "GET k")[1..], _source.State.MigrationRefusal },
            Is.All.EqualTo(ShardState.UnfinishedMoveError));
        _source.Apply(new ShardWriter(ShardAction.Resume).Flag(true));
        Assert.That(Ask(_source, "GET k"), Is.EqualTo("$old"));
    }

    [Test]
    public void AJoiningGroup_TakesNoKeysOrSlots_BeforeItHasCaughtUp()
    {
        Assign(_target, SlotRole.Stable, null);
        Assert.That(Assign(_target, isForced: false), Is.Empty);

        Assert.That(new[] { Import("5:5 7 k", Dump()), Assign(_target, null, SlotRole.Stable, isForced: false) },
            Is.All.EqualTo(ShardState.JoiningError));
        Assert.That(Ask(_target, "SET k new"), Does.StartWith("-TRYAGAIN"));
    }

    [Test]
    public void AnEvictionThatTheMigrationHasOvertaken_SparesItsKeys()
    {
        DataOptions full = new() { MaxMemory = 1, Eviction = EvictionScope.AllKeys };
        byte[] choice = EvictionPayload.Build([new Victim(_source.Keyspace, 0), new Victim(_source.Keyspace, 1)]);
        _source.Apply(new ShardWriter([EntryPayload.Options, .. DataOptionsCodec.Encode(full)]));
        _source.Apply(new ShardWriter(choice));

        Assert.That((Ask(_source, "GET k"), _source.Keyspace.Count), Is.EqualTo(("$old", 1)));
    }

    /// <summary>If the target's reply is lost, it has a copy, which must not outlive the key's deletion.</summary>
    [Test]
    [LongInGate(DefaultCases = 1)]
    public void TheSource_KeepsAKey_UntilTheTargetHasConfirmedIt([Values] bool isLarge, [Values] bool losesReply)
    {
        using SimulatedShards shards = SimulatedShards.Start(new() { Nodes = 1, LargeValueBytes = isLarge ? 1 : null });
        (SimulatedShard source, SimulatedShard target) = (shards[1], shards[0]);
        source.Call("RPUSH k a b");
        shards.Reshard([Slot], to: 0, isInterrupted: () => source.State.Guard.IsMigrating(Key));
        target.Call("SETRANGE b 1000 x");
        target.Call($"CONFIG SET maxmemory {(losesReply ? 0 : 1)}");
        shards.Cluster.Stepped += _ =>
        {
            if (losesReply && source.Leader is { } leader && SimulatedShards.StateOf(leader)!.Moving.Locked > 0)
                shards.Cluster.Network.Cut(target.Nodes[0].Id, leader.Id);
        };

        Assert.That(source.Nodes[0].Call(Migrate), Does.StartWith("-ERR"));
        Assert.That((source.Call("LPOP k 2"), target.Call("DBSIZE")), Is.EqualTo(("[a, b]", losesReply ? "2" : "1")));
        losesReply = false;
        shards.Cluster.Network.Heal();
        target.Call("CONFIG SET maxmemory 0");
        Assert.That(shards.Reshard([Slot], to: 0), shards.ToolFailure);
        Assert.That(target.Call("EXISTS k"), Is.EqualTo("0"));
    }

    [Test]
    public void ABackup_PausesMigrations_AndNoticesOneAfterItsPause()
    {
        using SimulatedShards shards = SimulatedShards.Start(new() { Nodes = 1, LargeValueBytes = 1 });
        using SimulatedTools backup = new(shards.Cluster);
        shards[1].Nodes[0].Connect().Pipeline("RPUSH k a", "EXPIRE k 900");
        shards.Reshard([Slot], to: 0, isInterrupted: () => shards[1].State.Guard.IsMigrating(Key));
        List<bool> isConsistent = [];
        backup.Start(() =>
        {
            using SlotHold hold = new(
                NodeAccess.Plain, ClusterMap.Discover(NodeAccess.Plain, [shards[0].Nodes[0].Address]));
            isConsistent.Add(hold.TryBegin() is not null && hold.VerifyNothingMoved());
            Platform.Sleep(2 * KeyMigration.HoldTime);
            isConsistent.Add(hold.VerifyNothingMoved());
        });
        shards.Cluster.RunUntil(() => isConsistent.Count > 0);

        Assert.That(shards[1].Call(Migrate), Does.EndWith(KeyMigration.BusyError));
        shards.Cluster.RunFor(KeyMigration.HoldTime);
        Assert.That((shards[1].Call(Migrate), backup.Wait()), Is.EqualTo(("OK", true)));
        Assert.That(isConsistent, Is.EqualTo(new[] { true, false }));
        Assert.That(shards[0].Call("INFO keyspace"), Does.Contain("keys=1,expires=1"));
    }

    [Test]
    public void ABackup_NoticesAMigrationThatIsStillRunning()
    {
        using SimulatedShards shards = SimulatedShards.Start(new() { Nodes = 1, LargeValueBytes = 1 });
        using SimulatedTools backup = new(shards.Cluster);
        (SimulatedNode source, SimulatedNode target) = (shards[1].Nodes[0], shards[0].Nodes[0]);
        source.Call("RPUSH k a");
        shards.Reshard([Slot], to: 0, isInterrupted: () => shards[1].State.Guard.IsMigrating(Key));
        List<bool> isConsistent = [];
        backup.Start(() =>
        {
            using SlotHold hold = new(NodeAccess.Plain, ClusterMap.Discover(NodeAccess.Plain, [target.Address]));
            isConsistent.Add(hold.TryBegin() is not null);
            Platform.Sleep(2 * KeyMigration.HoldTime);
            isConsistent.Add(hold.VerifyNothingMoved());
        });
        shards.Cluster.RunUntil(() => isConsistent.Count > 0);
        shards.Cluster.RunFor((2 * KeyMigration.HoldTime) - TimeSpan.FromMilliseconds(100));
        shards.Cluster.Network.Delay(target.Id, source.Id, TimeSpan.FromMilliseconds(200));
        SimulatedClient mover = source.Connect();
        mover.Send(Migrate);

        Assert.That((backup.Wait(), mover.Available), Is.EqualTo((true, 0)));
        Assert.That(isConsistent, Is.EqualTo(new[] { true, false }));
    }

    [Test]
    public void ATruncatedChunk_IsRefused()
    {
        Ask(_target, "SET k a");

        Assert.That((Import("5:5:1 7 k", "*3\r\n$6\r\nAPPEND\r\n$1\r\nk\r\n"u8.ToArray()), Ask(_target, "GET k")),
            Is.EqualTo(("ERR Bad data format", "$a")));
    }

    [TestCase("MSET k 1 elsewhere 1", "-" + SlotGuard.CrossSlot)]
    [TestCase("SET elsewhere 1", "-CLUSTERDOWN Hash slot is not served")]
    [TestCase("SPUBLISH {k}channel 1", ":0")]
    [TestCase("EVAL \"redis.call('SET', 'elsewhere', 1)\" 0", "-ERR Script attempted to access a non local key")]
    [TestCase("EVAL \"redis.call('SET', '{k}absent', 1)\" 0", "-ERR Script attempted to access a non local key")]
    [TestCase("FUNCTION FLUSH", "-CLUSTERDOWN The coordinator")]
    [TestCase("FUNCTION FLUSH|SET k 1", "-EXECABORT Transaction discarded because of: users and functions")]
    [TestCase("SCRIPT LOAD return|DBSIZE", "[$")]
    [TestCase("UNKNOWN|GET elsewhere 1|SET {k}absent 1", "-ASK 7629 b:1")]
    public void TheSource_ServesOnlyWhatItHas(string lines, string reply) => Assert.That(
        lines.Split('|') is [_, _, ..] all ? _source.Transact(all) : Ask(_source, lines), Does.StartWith(reply));

    [Test]
    public void ShardChannels_AreServedByTheSource_AndAbsentKeysByNobodyWithoutATarget()
    {
        Assert.That(_source.State.Guard.RefusalOfChannels([Key]), Is.Null);
        Assert.That(_source.State.Guard.RefusalOfChannels([Key, "b"u8.ToArray()]), Is.EqualTo(SlotGuard.CrossSlot));
        Assert.That(_target.State.Guard.RefusalOfChannels([Key]), Is.EqualTo("MOVED 7629 a:1"));
        Assign(_source, target: null);
        Assert.That(Ask(_source, "SET {k}absent 1"), Is.EqualTo("-ERR no importing shard group to ask"));
    }

    [Test]
    public void AScan_ListsEachLiveKeyOfItsSlotsOnce([Values] bool isIndexed)
    {
        string[] keys = ["k", .. Enumerable.Range(0, 20).Select(i => $"{{k}}{i}")];
        Array.ForEach([.. keys, "{k}expired"], key => _source.Keyspace.SetString(Encoding.ASCII.GetBytes(key), "v"u8));
        _source.Keyspace.SetExpiry("{k}expired"u8, 1000);
        _source.State.Moving.MarkPossiblyCopied("{k}deleted"u8);
        _source.Keyspace.IndexSlots(isIndexed);
        _source.Configure(context => context.Databases.Now = 2000);
        List<string[]> pages = [];
        for (long cursor = 0; pages.Count == 0 || (cursor != 0 && pages.Count < keys.Length);)
        {
            SlotScan scan = new(_source.State, _source.Keyspace, [new(Slot, Slot, SlotRole.Stable, 0)], size: 3);
            cursor = scan.Next(cursor);
            pages.Add([.. scan.Found.Select(Encoding.ASCII.GetString)]);
        }

        Assert.That(pages.SelectMany(page => page), Is.EquivalentTo(keys.Append("{k}deleted")));
        Assert.That(pages, Has.Count.GreaterThan(1));
    }

    [Test]
    public void ABackupOfAMigration_LeavesItsKeysInDoubt_AndForgetsItsImports([Values] bool isStillMigrating)
    {
        Lock();
        Import("5:5 7 k", Dump());
        foreach (SimulatedGroup group in (SimulatedGroup[])[_source, _target])
        {
            RdbExtras backup = new();
            group.State.Save(backup);
            group.State.Moving.Clear();
            Assign(group, slot: isStillMigrating || group == _target ? Slot : 0);
            group.Configure(context => ShardState.Of(context).RestoreBackup(backup));
        }

        Assert.That((_source.State.Moving.Includes(Key), _source.State.Moving.Locked, Import("1:1 7 k", Dump())),
            Is.EqualTo((isStillMigrating, 0, "")));
    }

    [Test]
    public void TheEndOfAMigration_ForgetsItsImportsAndKeysInDoubt()
    {
        Import("5:5 7 k", Dump());
        _source.Apply(new ShardWriter(ShardAction.BeginCopy).Keys([Key]));
        Assign(_source, SlotRole.Stable, null);
        Assign(_target, SlotRole.Stable, null);
        Assign(_target);

        Assert.That((_source.State.Moving.Includes(Key), Import("1:1 7 k", Dump())), Is.EqualTo((false, "")));
    }

    [TestCase("merge", Fence.None, false)]
    [TestCase("resume", Fence.None, false)]
    [TestCase("forced resume", Fence.None, true)]
    [TestCase("replace", Fence.None, true)]
    [TestCase("replace if", Fence.Joining, false)]
    public void AJoiningGroup_MayBeStaleOnlyIfItIsForcedToServe(string step, Fence fence, bool mayBeStale)
    {
        Assign(_target, SlotRole.Stable, null);
        Assign(_target, isForced: false);
        Assert.That(_target.Run(isAsking: false, "GET", "k"), Is.EqualTo("-MOVED 7629 a:1"));

        string refusal = step switch
        {
            "merge" => MergeReversal(_target),
            "replace" or "replace if" => Assign(_target, isForced: step == "replace"),
            _ => _target.Apply(new ShardWriter(ShardAction.Resume).Flag(step != "resume")),
        };

        Assert.That((refusal, _target.State.Fence, _target.State.Coordination.MayBeStale),
            Is.EqualTo(("", fence, mayBeStale)));
    }

    [Test]
    public void AGroupThatIsGivenItsFirstStableSlotByForce_MayBeStale()
    {
        foreach (SimulatedGroup group in (SimulatedGroup[])[_source, _target])
            group.Apply(new ShardWriter(ShardAction.TakeOver).Text(group.Id).Position(MetadataPosition.None).Number(0));

        Assign(_source);
        Assign(_target, null, SlotRole.Stable);

        Assert.That((_source.State.Coordination.MayBeStale, _target.State.Coordination.MayBeStale),
            Is.EqualTo((false, true)));
    }

    [TestCase(GroupVersion.FencedReturns, false, Fence.Joining)]
    [TestCase(GroupVersion.FencedReturns, true, Fence.None)]
    [TestCase(GroupVersion.FencedReturns - 1, false, Fence.None)]
    public void AGroupThatTradesItsLastSlotForAnother_Joins(int version, bool isSameSlot, Fence fence)
    {
        _source.Configure(context => context.Version = version);
        Assign(_source, SlotRole.Importing, SlotRole.Migrating, isForced: false, slot: isSameSlot ? Slot : 0);

        Assert.That(_source.State.Fence, Is.EqualTo(fence));
    }

    [Test]
    public void ARestoredSource_IsFencedUntilItsMigrationIsReverted()
    {
        ShardWriter resume = new ShardWriter(ShardAction.Resume).Flag(false);
        Assert.That((_source.Apply(resume), _source.State.Fence), Is.EqualTo(("", Fence.None)));
        Restore(_source);
        Assert.That(_source.State.MigrationRefusal, Is.EqualTo(ShardState.RestoredError));
        _source.Apply(resume);
        _source.Apply(resume);

        Assert.That((Assign(_source, isForced: false), _source.State.Fence), Is.EqualTo(("", Fence.MigratingSlots)));
        Assert.That((Assign(_source, SlotRole.Importing, SlotRole.Migrating, isForced: false), _source.State.Fence),
            Is.EqualTo(("", Fence.None)));
    }

    [Test]
    public void EntriesBeforeOrderedMetadata_KeepKeysInDoubt_AndEndTheFence([Values] bool isOld, [Values] bool merges)
    {
        _source.Configure(context => context.Version = GroupVersion.OrderedMetadata - (isOld ? 1 : 0));
        _source.Apply(new ShardWriter(ShardAction.BeginCopy).Keys([Key]));
        Restore(_source);
        Assert.That(_source.State.Moving.Includes(Key), Is.EqualTo(isOld));
        _ = merges ? MergeReversal(_source) : Assign(_source, isForced: false);

        Assert.That(_source.State.Fence, Is.EqualTo(isOld ? Fence.None : Fence.Restored));
    }

    [Test]
    public void EntriesAndSnapshotsOfEarlierVersions_KeepTheirResults([Values(2, 3, 4)] int version)
    {
        byte[] oldest = new ShardWriter().Number(900).Text(_source.Id).Groups(Groups(SlotRole.Stable, null, Slot))
            .Count(0).Count(0).ToArray();
        RdbExtras loaded = new() { { "raft-shards", oldest } }, saved = new();
        _source.Configure(context => context.Version = version);
        _source.Configure(context => ShardState.Of(context).Restore(loaded));
        _source.State.Save(saved);
        Assert.That(saved.Find("raft-shards")!.SequenceEqual(oldest), Is.EqualTo(version == 2));
        _source.Clock = 1000;
        _source.BeginTerm();
        Assign(_source);
        _source.Apply(new ShardWriter(ShardAction.Nodes).Text(_source.Id).Nodes([_source.Node]).Entry(EntryId.None));
        EntryId theirs = new(77, 7);
        _source.Apply(new ShardWriter(ShardAction.Nodes).Text(_target.Id).Nodes([_target.Node]).Entry(theirs));

        const long now = 1_700_000_001_000;
        ShardTable table = _source.State.Table!;
        Assert.That(table.Find(_target.Id)!.Version, Is.EqualTo(theirs));
        Assert.That((_source.State.Revision, table.VersionOf(Slot), table.Own.Version.Term), Is.EqualTo(version switch
        {
            2 => (_source.Last.Index - 2, 1, _source.Last.Term),
            3 => (901, VersionStamp.FromClock(1, now, _source.Id), now),
            _ => (901L, VersionStamp.Next(1, _source.Id), 1L),
        }));
    }

    [Test]
    public void AGroupThatLeaves_ForgetsTheSlotVersions_AndRefusesOtherGroupsEntries()
    {
        Assert.That((Ask(_target, "PUBLISH c m"), _target.State.Messages.Latest), Is.EqualTo((":0", 1L)));
        _target.Apply(new ShardWriter(ShardAction.Replace).Text(_target.Id).Groups([new(_target.Id, [], [])]));
        Restore(_target);
        Ask(_target, "PUBLISH c m");
        Assert.That((_target.State.Table!.HighestSlotVersion, _target.State.Fence, _target.State.Messages.Latest),
            Is.EqualTo((0L, Fence.None, 0L)));

        using SimulatedGroup alone = new(_source.Id, new SlotRange(0, KeySlot.Count - 1, SlotRole.Stable, 0));
        Assert.That(new[] { ShardAction.Table, ShardAction.AssignSuccessorId, ShardAction.Sync, ShardAction.Published }
            .Select(action => alone.Apply(new ShardWriter(action))), Is.All.EqualTo(ShardState.AloneError));
        Assert.Throws<UnknownEntryException>(() => alone.State.Apply([EntryPayload.Shards, byte.MaxValue]));
        RdbExtras snapshot = new();
        alone.State.Save(snapshot);
        _source.State.Restore(snapshot);
        Assert.That((_source.State.Table is null, _source.State.Revision), Is.EqualTo((true, alone.State.Revision)));
    }

    [Test]
    public void AConflictingTable_OrOneForAReplicaOfRedis_IsRefused()
    {
        long revision = _source.State.Revision;
        Assert.That(Assign(_source, SlotRole.Stable, SlotRole.Stable), Does.EndWith("already owns this slot"));
        Assert.That(_source.Apply(new ShardWriter(ShardAction.Add).Text(_source.Id).Group(new(_target.Id, [], []))),
            Is.EqualTo("ERR Invalid ShardGroup Update"));
        _source.Configure(context => context.State.IsReplica = true);
        Assert.That(Assign(_source), Does.StartWith("ERR the cluster follows a Redis"));
        Assert.That(_source.State.Revision, Is.EqualTo(revision));
    }

    private static void Restore(SimulatedGroup group)
    {
        string successor = new('c', 32);
        group.Apply(new ShardWriter(ShardAction.AssignSuccessorId).Text(group.Id).Text(successor));
        group.Id = successor;
    }

    /// <summary>Merges a newer table, in which the source has the slot back.</summary>
    private string MergeReversal(SimulatedGroup at) => at.Apply(new ShardWriter(ShardAction.Table).Table(
        ShardTable.Restore(_source.Id, Groups(SlotRole.Stable, null, Slot), [.. new long[Slot], 1L << 60])));

    private static string Ask(SimulatedGroup group, string line) =>
        group.Run(isAsking: true, [.. Request.Parse(line).Args.Select(Encoding.Latin1.GetString)]);

    private EntryId Lock()
    {
        _source.Apply(new ShardWriter(ShardAction.Lock).Keys([Key]));
        return _source.Last;
    }

    private byte[] Dump()
    {
        using DumpPayload dump = new();
        return Imports.Pack(dump, _source.Keyspace.Peek(Key), expiry: -1);
    }

    private string Import(string words, byte[] value) =>
        _target.Import(TestClient.Encode(new Request([.. Request.Parse($"RAFT.IMPORT {words}").Args, value])));

    private string Assign(SimulatedGroup at, SlotRole? source = SlotRole.Migrating,
        SlotRole? target = SlotRole.Importing, bool isForced = true, int? slot = null)
    {
        ShardWriter entry = isForced ? new(ShardAction.Replace)
            : new ShardWriter(ShardAction.ReplaceIf).Number(at.State.Revision);
        return at.Apply(entry.Text(at.Id).Groups(Groups(source, target, slot ?? Slot)));
    }

    private List<ShardGroup> Groups(SlotRole? source, SlotRole? target, int slot)
    {
        return [Group(_source, source), Group(_target, target)];

        ShardGroup Group(SimulatedGroup group, SlotRole? role) =>
            new(group.Id, role is { } given ? [new SlotRange(slot, slot, given, 7)] : [], [group.Node]);
    }
}
