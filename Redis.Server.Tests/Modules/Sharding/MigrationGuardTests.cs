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
        SlotRole? target = SlotRole.Importing, bool isForced = true)
    {
        ShardWriter entry = isForced ? new(ShardAction.Replace)
            : new ShardWriter(ShardAction.ReplaceIf).Number(at.State.Revision);
        return at.Apply(entry.Text(at.Id).Groups([Group(_source, source), Group(_target, target)]));

        static ShardGroup Group(SimulatedGroup group, SlotRole? role) =>
            new(group.Id, role is { } given ? [new SlotRange(Slot, Slot, given, 7)] : [], [group.Node]);
    }
}
