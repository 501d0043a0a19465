using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Modules.RedisReplication.Migration;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Modules.RedisReplication.Migration;

/// <summary>What migrate concludes from INFO and ACL LIST.</summary>
internal sealed class MigrationCheckTests
{
    private static readonly CommandTable Commands = Node.CreateEmptyState().Table;

    [TestCase("redis_version:6.2.6", "Redis 6.2.6", false, false)]
    [TestCase("redis_version:7.0.15", "Redis 7.0.15", true, false)]
    [TestCase("redis_version:8.10.3", "Redis 8.10.3", true, false)]
    [TestCase("redis_version:8.12.1", "Redis 8.12.1", true, false)]
    [TestCase("redis_version:9.0.0", "Redis 9.0.0", true, true)]
    [TestCase("redis_version:7.2.4 valkey_version:9.1.2", "Valkey 9.1.2", true, false)]
    [TestCase("redis_version:7.2.4 valkey_version:9.2.0", "Valkey 9.2.0", true, false)]
    [TestCase("redis_version:7.2.4 valkey_version:10.0.0", "Valkey 10.0.0", true, true)]
    public void AVersion_IsJudged(string fields, string product, bool canFollow, bool isNewer)
    {
        RaftInfo info = Info(fields);
        Assert.That(
            (SourceChecks.ProductOf(info), SourceChecks.CanFollowCluster(info), SourceChecks.IsNewerThanKnown(info)),
            Is.EqualTo((product, canFollow, isNewer)));
    }

    [Test]
    public void OnlyCommandsThatHaveRun_AndThatThisServerLacks_AreListed()
    {
        RaftInfo info = Info("cmdstat_get:calls=5,usec=1 cmdstat_json.set:calls=1 cmdstat_vadd:calls=0 "
            + "cmdstat_config|get:calls=1 cmdstat_script|show:calls=2 cmdstat_config:calls=1 cmdstat_psync:calls=1 "
            + "cmdstat_failover:calls=1 cmdstat_module|load:calls=1 cmdstat_module|list:calls=1");
        Assert.That(SourceChecks.LackingCommands(info, Commands),
            Is.EqualTo(new[] { "json.set", "module|load", "script|show" }));
    }

    [Test]
    public void TheData_IsWhatTheBuffersLeave() => Assert.That(
        SourceChecks.DataBytes(Info("used_memory:1000 used_memory_startup:100 mem_replication_backlog:200")),
        Is.EqualTo(700));

    [TestCase(0, 500, false)]
    [TestCase(500, 500, true)]
    [TestCase(0, 1000, true)]
    public void ACopy_MustFitBesideTheDataOfANode(long usedMegabytes, long megabytes, bool isShort) => Assert.That(
        SourceChecks.FindMemoryShortage(
            Info($"total_system_memory:{1000 << 20} used_memory:{usedMegabytes << 20}"), megabytes << 20) is not null,
        Is.EqualTo(isShort));

    [Test]
    public void WhatNewerReleasesHave_IsNamed_OnlyIfItIsUsed()
    {
        RaftInfo used = Info("hash_templates:2 cmdstat_zmove:calls=1 cmdstat_sexpire:calls=1 "
            + "cmdstat_bless|set:calls=1 cmdstat_phset:calls=1");
        Assert.That(SourceChecks.LackingCommands(used, Commands),
            Is.EqualTo(["bless|set", "phset", "sexpire", "zmove"]));
        Assert.That(string.Join(' ', SourceChecks.LackingFeatures(used, makesBitmaps: true)),
            Does.Match("templates.*bitmaps"));
        Assert.That(SourceChecks.LackingFeatures(Info("hash_templates:0"), false), Is.Empty);
    }

    [TestCase("maxmemory:0 used_memory:900", false)]
    [TestCase("maxmemory:500 used_memory:900 mem_not_counted_for_evict:400", false)]
    [TestCase("maxmemory:500 used_memory:900 mem_not_counted_for_evict:399", true)]
    public void AReplica_AboveItsMaxMemory_IsNamed(string fields, bool isNamed) =>
        Assert.That(SourceChecks.FindExcessAsMaster(Info(fields)) is not null, Is.EqualTo(isNamed));

    [TestCase(0, "noeviction", 0, false, false)]
    [TestCase(100, "noeviction", 0, false, false)]
    [TestCase(99, "noeviction", 2, true, false)]
    [TestCase(100, "allkeys-lru", 0, false, false)]
    [TestCase(99, "allkeys-lru", 0, false, true)]
    [TestCase(100, "volatile-lru", 0, false, false)]
    [TestCase(99, "volatile-lru", 1, true, true)]
    [TestCase(99, "volatile-ttl", 2, false, true)]
    public void AMaxMemory_BelowTheData_IsNamed_UnderEveryPolicy(
        int limit, string policy, int expiringKeys, bool refuses, bool evicts)
    {
        RaftInfo info = Info($"maxmemory:{limit} maxmemory_policy:{policy} db0:keys=2,expires={expiringKeys}");
        Assert.That(SourceChecks.FindLimitBelow(info, 100) is not null, Is.EqualTo(refuses));
        Assert.That(SourceChecks.FindEvictions(info, 100) is not null, Is.EqualTo(evicts));
    }

    [TestCase("master_replid:b master_replid2:a second_repl_offset:101 master_repl_offset:100", true)]
    [TestCase("master_replid:b master_replid2:a second_repl_offset:101 master_repl_offset:127", false)]
    [TestCase("master_replid:b master_replid2:a second_repl_offset:74 master_repl_offset:100", false)]
    [TestCase("master_replid:b master_replid2:0 second_repl_offset:-1 master_repl_offset:100", false)]
    public void AnOldMaster_MayBeDemoted_OnlyWithoutWritesOfItsOwn(string fields, bool mayBeDemoted) => Assert.That(
        SourceChecks.StandsAtPromotion(Info(fields), Info("raft_promoted_replid:a raft_promoted_offset:100")),
        Is.EqualTo(mayBeDemoted));

    [TestCase("master_replid:a master_replid2:0 second_repl_offset:-1", true)]
    [TestCase("master_replid:b master_replid2:a second_repl_offset:101", true)]
    [TestCase("master_replid:b master_replid2:a second_repl_offset:100", false)]
    [TestCase("master_replid:b master_replid2:0 second_repl_offset:-1", false)]
    public void AnOldMaster_HasAllThatWasCopied_OnlyIfItsHistorySaysSo(string fields, bool hasAll) => Assert.That(
        SourceChecks.HasAllThatWasCopied(Info(fields), Info("raft_promoted_replid:a raft_promoted_offset:100")),
        Is.EqualTo(hasAll));

    [Test]
    public void ReplicasAndKeys_AreReadFromInfo()
    {
        RaftInfo info = Info("slave0:ip=10.0.0.1,port=6379,state=online slave1:ip=::1,port=7000 slave2:ip=a,port=0 "
            + "slave_priority:1 db0:keys=2,expires=1 db12:keys=3,expires=0 db0_distrib_strings_sizes:2=1");
        Assert.That(info.Replicas, Is.EqualTo(new[] { "10.0.0.1:6379", "::1:7000" }));
        Assert.That((info.Keys, info.LastDatabase), Is.EqualTo((5L, 12L)));
    }

    [Test]
    public void ASelector_StaysOneRule() => Assert.That(Users("app on ~a* +get (%R~b* -@all +get)").All[0].Rules,
        Is.EqualTo(new[] { "on", "~a*", "+get", "(%R~b* -@all +get)" }));

    [Test]
    public void ARoleOfValkey_IsNoUser_AndGivesItsRightsToItsUsers()
    {
        UserList list = UserList.Parse(
        [
            "role reader ~a* resetchannels alldbs -@all +get (~b* resetchannels -@all +strlen)",
            "role app ~c* resetchannels -@all +set", "user app on >x resetchannels -@all role=reader,app",
            "user other on >x -@all role=app",
        ], Commands);

        Assert.That(list.All.Select(user => $"{user.Name}{user.Fault}"), Is.EqualTo(["app", "other"]));
        Assert.That(list.FindDenied("app", "GET a1", "STRLEN b1", "SET c1 v", "SET a1 v"), Is.EqualTo("SET a1 v"));
        Assert.That(list.FindDenied("other", "SET c1 v", "GET a1"), Is.EqualTo("GET a1"));
    }

    [TestCase("app on role=unknown")]
    [TestCase("app on db=1 +@all")]
    [TestCase("app on +no.such.command")]
    [TestCase("app on ~\uFFFD* +@all")]
    public void AUser_ThatANodeCannotTakeOver_IsLeftOut(string line)
    {
        UserList old = Users(line);
        Assert.That(old.All[0].Fault, Is.Not.Empty);
        Assert.That(Users().CompletedBy(old).AdmitsClientsOf(old.All[0]), Is.False);
    }

    [TestCase("app on >a ~* +@all", "app on >a allkeys allcommands", "", true)]
    [TestCase("app on >a ~* +@all", "app on >a >b ~* +@all", "passwords", true)]
    [TestCase("app on >a >b ~* +@all", "app on >a ~* +@all", "passwords", false)]
    [TestCase("app on >a ~* +@all", "app on nopass ~* +get", "passwords permissions", true)]
    [TestCase("app on >a ~* +@all", "app off >a ~* +@all", "being enabled", false)]
    [TestCase("default on nopass ~* +@all", "default on >a ~* +@all", "passwords", false)]
    [TestCase("default on >a ~* +@all", "default on nopass ~* +@all", "passwords", false)]
    public void AUserOfBothSides_IsCompared(string old, string ours, string differences, bool admits)
    {
        ListedUser user = Users(old).All[0];
        UserList planned = Users(ours).CompletedBy(Users(old));
        Assert.That(string.Join(' ', planned.DifferencesFrom(user)), Is.EqualTo(differences));
        Assert.That(planned.AdmitsClientsOf(user), Is.EqualTo(admits));
    }

    [TestCase("default on nopass +@all", "", "", true)]
    [TestCase("default on nopass +@all", "ignored", "", true)]
    [TestCase("default on nopass +@all", "", "a", false)]
    [TestCase("default on >a +@all", "", "a", true)]
    [TestCase("default on >a +@all", "", "", false)]
    [TestCase("copy on >a +psync +replconf +ping", "copy", "a", true)]
    [TestCase("copy on >a +psync +replconf +ping", "copy", "b", false)]
    [TestCase("copy on >a +psync +replconf +ping", "other", "a", false)]
    [TestCase("copy on >a +replconf +ping", "copy", "a", false)]
    public void TheLoginOfAReplica_IsJudged(string line, string user, string password, bool admits) =>
        Assert.That(Users(line).AdmitsReplica(new ReplicaLogin(user, password)), Is.EqualTo(admits));

    [Test]
    public void AnError_LosesTheArgumentsThatItRepeats() => Assert.That(
        RemoteServer.Describe(new IOException("ERR unknown command 'AUTH', with args beginning with: 'secret'")),
        Is.EqualTo("ERR unknown command 'AUTH'"));

    private static RaftInfo Info(string fields) => new(fields.Replace(' ', '\n'));

    private static UserList Users(params string[] lines) =>
        UserList.Parse(lines.Select(line => $"user {line}"), Commands);
}
