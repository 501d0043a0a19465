using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Backups;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>A backup has every key and harms no other backup, or else it fails.</summary>
internal sealed class BackupRunTests : FreshSimulation
{
    private const string Write = "SET k precious", Migrate = "MIGRATE \"\" 0 \"\" 0 0 KEYS k";

    private static readonly NodeAccess Operator = new("operator", "secret", null);

    private readonly List<string> _output = [];

    private string[] Backups => [.. Cluster.Store.Files.Keys.Where(BackupName.IsBackup)];

    [SetUp]
    public void Clear() => _output.Clear();

    [Test]
    public void ANameInUse_IsNotTakenAgain([Values("", BackupName.Unfinished)] string suffix)
    {
        string[] used = [.. Enumerable.Range(0, 2).Select(second => BackupName.Create(
            (SimulatedTime.Start + Cluster.Now).AddSeconds(second), Cluster[1].Server.Host.Self.ClusterId))];
        Array.ForEach(used, name => Cluster.Store.Files[name + suffix] = []);

        Assert.That(BackUp(), Is.Null);
        Assert.That(Backups.Except(used).Count(), Is.EqualTo(1));
        Assert.That(used.Select(name => Cluster.Store.Files[name + suffix]), Is.All.Empty);
    }

    [TestCase(1, true)]
    [TestCase(4, true)]
    [TestCase(int.MaxValue, false)]
    public void ABackupWhoseNameIsTakenMeanwhile_StartsAgainWithANewOne(int rivals, bool succeeds)
    {
        List<string> taken = [];
        Cluster.Store.Writing = (name, _) =>
        {
            if (taken.Count == rivals)
                return;

            taken.Add(name);
            Cluster.Store.Files[name] = [];
            throw new NameTakenException(name);
        };

        Assert.That(BackUp(), succeeds ? Is.Null : Does.EndWith("already exists"));
        Assert.That(taken, Is.Unique);
        Assert.That(Backups.Except(taken).Count(), Is.EqualTo(succeeds ? 1 : 0));
        Assert.That(taken.Select(name => Cluster.Store.Files[name]), Is.All.Empty);
    }

    [Test]
    public void ABackupThatTheStoreHasDamaged_Fails_IsNotRecorded_AndReplacesNoOlderOne()
    {
        Assert.That(BackUp(keep: 1), Is.Null);
        Cluster.Converge();
        (string older, long recordedAt) = (Backups.Single(), BackupTimes.Of(Cluster[1].Server.Context).LastAt);
        Cluster.RunFor(2000);
        Cluster.Store.Writing = (_, bytes) => bytes[^1] ^= 1;

        Assert.That(BackUp(keep: 1), Does.Contain("fails verification"));
        Cluster.Converge();
        Assert.That(Backups, Does.Contain(older));
        Assert.That(BackupTimes.Of(Cluster[1].Server.Context).LastAt, Is.Positive.And.EqualTo(recordedAt));
    }

    [Test]
    public void BackupsThatDoNotLoad_NameTheKey_HaveTheirOwnLimit_AndDisplaceNoGoodOne([Values(0, 1)] int keep)
    {
        Cluster[1].Call(BadSnapshots.AddSet);
        Assert.That(BackUp(keep: keep), Is.Null);
        Cluster.Converge();
        (string good, long recordedAt) = (Backups.Single(), BackupTimes.Of(Cluster[1].Server.Context).LastAt);
        SpoilBackups();
        List<string> failed = [];
        for (int i = 0; i < BackupRun.MaxFailedBackups + 2; i++)
        {
            Assert.That(BackUp(keep: keep), Does.Contain(BadSnapshots.Named).And.Contain(Backups[^1]));
            failed.Add(Backups[^1]);
        }

        string[] kept = [.. failed[2..].SelectMany(name => new[] { name, name + BackupName.Failed })];
        Assert.That(Cluster.Store.Files.Keys, Is.EqualTo(kept.Prepend(good)));
        Assert.That(BackupTimes.Of(Cluster[1].Server.Context).LastAt, Is.EqualTo(recordedAt));

        Cluster.Store.Writing = null;
        Assert.That(BackUp(keep: 2), Is.Null);
        Assert.That(Cluster.Store.Files.Keys, Is.EqualTo(kept.Prepend(good).Append(Backups[^1])));
    }

    [Test]
    public void AFailedBackup_MakesSpaceForTheNextOne()
    {
        Cluster[1].Call(BadSnapshots.AddSet);
        SpoilBackups();
        BackUp();
        string failed = Backups.Single();
        Cluster.Store.Writing = null;
        Cluster.Store.Capacity = Cluster.Store.Size * 3 / 2;

        Assert.That(BackUp(), Is.Null);
        Assert.That(Cluster.Store.Files.Keys.Single(), Is.Not.EqualTo(failed));
    }

    [Test]
    public void AScheduledBackupThatDoesNotLoad_IsLoggedWithTheKey_AndDisplacesNoGoodOne()
    {
        Cluster[1].Call(BadSnapshots.AddSet);
        ArchiveSteps.Configure(Cluster, [("backup-archive-every", "0"), .. BackupSteps.OptionsOf("1", seconds: 8)]);
        Cluster.RunUntil(() => BackupTimes.Of(Cluster[1].Server.Context).LastAt > 0);
        string good = Backups.Single();
        SpoilBackups();
        Cluster.RunFor(25_000);

        Assert.That(Cluster.Nodes.SelectMany(node => node.Warnings), Has.Some.Contains(BadSnapshots.Named));
        Assert.That(Backups, Has.Length.EqualTo(1 + BackupRun.MaxFailedBackups).And.Contain(good));
    }

    [Test]
    public void ABackupFromALaggingFollower_HasEveryAcknowledgedWrite()
    {
        Cluster.Converge();
        Cluster[2].WithholdEntries();
        Cluster[3].WithholdEntries();
        Assert.That(Cluster[1].Call(Write), Is.EqualTo("OK"));

        Assert.That(BackUp(meanwhile: _ =>
        {
            Cluster.RunFor(300);
            Cluster[2].WithholdEntries(false);
            Cluster[3].WithholdEntries(false);
        }), Is.Null);
        Assert.That(GroupsWithTheKey(), Has.Count.EqualTo(1));
    }

    [Test]
    public void AFollowerThatIsDown_IsSkipped([Values(2, 3)] int id)
    {
        Cluster[1].Call(Write);
        Cluster[id].Crash();
        Assert.That(BackUp(), Is.Null);
        Assert.That(GroupsWithTheKey(), Has.Count.EqualTo(1));
    }

    [TestCase("-replconf", 0, "provides a snapshot")]
    [TestCase("-raft.backup", 1, "has not recorded it")]
    public void ARefusal_IsReported(string rule, int backups, string report)
    {
        Cluster[1].Call($"ACL SETUSER operator on >secret +@all {rule}");
        Cluster.Converge();
        Assert.That(BackUp(Operator) ?? _output.Single(), Does.Contain(report).And.Contain("NOPERM"));
        Assert.That(Backups, Has.Length.EqualTo(backups));
    }

    [Test]
    public void AFullDestination_TakesTheBackup_IfTheArchiveCanMakeSpace([Values] bool isOwnArchive)
    {
        string group = isOwnArchive ? BackupName.ShortId(Cluster[1].Server.Host.Self.ClusterId) : "ffffffff";
        Cluster.Store.Files[$"{new ArchiveName(group, 1, 1, 1, 1, 1, IsBase: false)}"] = new byte[50_000];
        Cluster.Store.Capacity = Cluster.Store.Size;

        Assert.That(BackUp(), Is.EqualTo(isOwnArchive ? null : "No space left on device"));
        Assert.That((Backups.Length, Cluster.Store.Archive.Count), Is.EqualTo(isOwnArchive ? (1, 0) : (0, 1)));
    }

    [Test]
    public void AScheduleWithoutADestination_IsRefused() =>
        Assert.That(Cluster[1].Call("CONFIG SET backup-every 100"), Does.Contain("needs a directory or program"));

    [Test]
    public void ASlowScheduledBackup_KeepsItsLease()
    {
        Cluster.Store.Latency = TimeSpan.FromSeconds(6);
        Schedule();
        Cluster.RunFor(40_000);
        Assert.That(Backups, Has.Length.EqualTo(1));
    }

    [Test]
    public void ARefusedLease_IsLoggedOnce_AndRequestedAgain()
    {
        Assert.That(Cluster[1].Call("ACL SETUSER default -raft.backup"), Is.EqualTo("OK"));
        Schedule();
        Cluster.RunFor(30_000);
        Assert.That(Cluster[1].Warnings, Has.One.Contains("could not be backed up: NOPERM"));
        Assert.That(Backups, Is.Empty);

        Cluster[1].Call("ACL SETUSER default +raft.backup");
        Cluster.RunUntil(() => Backups.Length == 1);
    }

    [Test]
    public void ASlotThatMovesToAnUnreachableGroup_FailsTheBackup()
    {
        SimulatedShards shards = BeginMove();
        shards[1].Stop();
        TimeSpan start = Cluster.Now;

        Assert.That(BackUp(), Does.Contain("migrating to a group that does not reply"));
        Assert.That((Cluster.Now - start).TotalSeconds, Is.InRange(60, 70));
        Assert.That(Backups, Is.Empty);
    }

    [Test]
    public void AKeyInTransit_IsWaitedFor()
    {
        SimulatedShards shards = BeginMove();
        shards.Cut(0, 1);
        using SimulatedClient client = Cluster[1].Connect();
        client.Send(Migrate);
        Cluster.RunFor(50);
        Assert.That(TryHold(NodeAccess.Plain), Does.EndWith("is still busy migrating keys"));

        Assert.That(BackUp(meanwhile: _ =>
        {
            Cluster.RunFor(300);
            Cluster.Network.Heal();
        }), Is.Null);
        Assert.That((client.Read(), GroupsWithTheKey().Single()), Is.EqualTo(("OK", shards[1].Id)));
    }

    [Test]
    public void ThePause_LastsWhileSnapshotsAreTaken_AndIfItLapses_TheyAreTakenAgain()
    {
        SimulatedShards shards = BeginMove();
        Cluster[2].StallSnapshotWriting();

        Assert.That(BackUp(meanwhile: machine =>
        {
            Cluster.RunFor(2 * KeyMigration.HoldTime);
            Assert.That(shards[0].Call(Migrate), Does.EndWith(KeyMigration.BusyError));
            Cluster.Network.Cut(machine.Id, 1);
            Cluster.RunFor(1.5 * KeyMigration.HoldTime);
            Assert.That(shards[0].Call(Migrate), Is.EqualTo("OK"));
            Cluster.Network.Heal();
            Cluster[2].StallSnapshotWriting(false);
        }), Is.Null);
        Assert.That(GroupsWithTheKey(), Is.EqualTo(new[] { shards[1].Id }));
    }

    [Test]
    public void GroupsThatCannotPause_AreBackedUpOnlyWhileNoSlotMoves()
    {
        SimulatedShards shards = BeginMove();
        SetRules("on >secret +@all -raft.shardgroup");
        Assert.That(TryHold(Operator), Does.Contain("NOPERM"));
        SetRules("+raft.shardgroup|state");
        Assert.That(TryHold(Operator), Does.Contain("try again when reshard has finished"));

        Assert.That(shards.Reshard([KeySlot.Of("k"u8)], to: 1), shards.ToolFailure);
        Assert.That(TryHold(Operator), Is.Null);

        void SetRules(string rules)
        {
            Assert.That(shards[0].Call($"ACL SETUSER operator {rules}"), Is.EqualTo("OK"));
            Cluster.RunFor(2000);
        }
    }

    /// <summary>The slot of k is migrating from node 1 to node 2, whose group has no other slot.</summary>
    private SimulatedShards BeginMove()
    {
        SimulatedShards shards = new(new() { Nodes = 1 }, "0:16383", "");
        Cluster = shards.Cluster;
        shards[0].Call(Write);
        shards.Reshard([KeySlot.Of("k"u8)], to: 1,
            isInterrupted: () => shards[0].State.Table is not null && shards[0].State.Guard.IsMigrating("k"u8));
        Cluster.RunFor(2000);
        return shards;
    }

    private void SpoilBackups() => Cluster.Store.Writing = (name, bytes) =>
    {
        if (BackupName.IsBackup(name))
            BadSnapshots.SpoilBackup(bytes).CopyTo(bytes, 0);
    };

    private void Schedule() =>
        ArchiveSteps.Configure(Cluster, [("backup-archive-every", "0"), .. BackupSteps.OptionsOf("0", seconds: 100)]);

    private string? BackUp(NodeAccess? access = null, Action<SimulatedNode>? meanwhile = null, int keep = 0) =>
        FailureOf(
            () => new BackupRun(access ?? NodeAccess.Plain, [Cluster[1].Address], Cluster.Store,
                SimulatedTools.Context.SnapshotCheck, _output.Add, default).Run(keep), meanwhile);

    private string? TryHold(NodeAccess access) => FailureOf(() =>
    {
        using SlotHold hold = new(access, ClusterMap.Discover(access, [Cluster[1].Address]));
        _ = hold.TryBegin() ?? throw new IOException(hold.FailureReason);
    });

    private string? FailureOf(Action tool, Action<SimulatedNode>? meanwhile = null)
    {
        using SimulatedTools tools = new(Cluster);
        tools.Start(tool);
        meanwhile?.Invoke(tools.Machine);
        Cluster.RunUntil(() => !tools.IsRunning, 2 * SimulatedCluster.DefaultLimit);
        return tools.Failure;
    }

    private List<string> GroupsWithTheKey()
    {
        List<string> groups = [];
        BackupArchive.Read(new MemoryStream(Cluster.Store.Files[Backups.Single()]), onChunk: (group, chunk) =>
            groups.AddRange(chunk.Span.IndexOf("precious"u8) >= 0 ? [group.Id] : []));
        return groups;
    }
}
