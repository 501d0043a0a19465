using NUnit.Framework;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;
using Redis.Server.Protocol;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>A complete group migrates the key k, of slot 7629, to a target that refuses, lags or is silent.</summary>
internal sealed class MigrationSourceTests
{
    private const string Options = "MIGRATE \"\" 0 \"\" 0 0 ";
    private const string Migrate = Options + "COPY AUTH keys REPLACE AUTH2 mover keys KEYS k";
    private const string MigrateSlots = "RAFT.SHARDGROUP MIGRATE 0-9999";
    private const string TargetId = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";
    private const string Refused = "-ERR RAFT.IMPORT failed: ERR no";
    private const string Dropped = "-ERR connection dropped importing keys into remote cluster, try again";
    private const string NoTarget = "-ERR no RedisRaft cluster to import keys into";
    private const string NotMigrating = "-" + ShardState.NotMigratingError;
    private const string Small = "SET k old", Large = "SETRANGE k 2000 old";

    private SimulatedShards _shards = null!;
    private ScriptedNode _target = null!;
    private List<string[]> _imports = null!;

    private SimulatedShard Source => _shards[0];

    [TearDown]
    public void Stop()
    {
        _target.Dispose();
        _shards.Dispose();
    }

    [Test]
    public void InvalidRequests_AreRefused_AndDoNotBlockTheNextMigration()
    {
        Start(Small);
        Assert.That(new[] { Source.Call(Options + "KEYS absent"), Source.Call(MigrateSlots) },
            Is.All.EqualTo(NotMigrating));
        foreach ((string own, string target, string error) in new[]
        {
            ("0 9999 1 0", "", NotMigrating), ("0 9999 3 7", "", NoTarget),
            ("0 9999 2 7", "0 9999 3 7", "-ERR This RedisRaft cluster doesn't own these keys"),
            ("0 9999 3 7,0 9999 2 7", "", "-ERR trying to import keys into self RedisCluster"),
        })
        {
            Assert.That((Assign(own, target), Source.Call(Options + "KEYS {k}absent")), Is.EqualTo(("OK", error)));
        }

        Assign();
        string longest = new('x', 255);
        foreach ((string line, string reply) in new[]
        {
            ("MIGRATE h 1 k 0 0 KEYS k", "-ERR RedisRaft doesn't support old style single key migration"),
            (Options + "KEYS", "-ERR Didn't provide any keys to migrate"),
            (Options + "AUTH", "-ERR syntax error"), (Options + "AUTH2 user", "-ERR syntax error"),
            (Options + "OTHER KEYS k", "-ERR syntax error"), (Options + "KEYS k b", $"-{SlotGuard.CrossSlot}"),
            (Options + $"AUTH2 x{longest} p KEYS k", "-ERR username is too long: limited to 255 characters"),
            (Options + $"AUTH2 u x{longest} KEYS k", "-ERR password is too long: limited to 255 characters"),
            (Options + $"AUTH2 {longest} {longest} KEYS {{k}}absent", "OK"),
            ("RAFT.SHARDGROUP MIGRATE 12000", NotMigrating), (MigrateSlots + "x", "-ERR couldn't parse slots"),
            ($"RAFT.SHARDGROUP TOKENS x {TargetId}", "-ERR couldn't parse slots"),
            ("RAFT.SHARDGROUP TOKENS 0-9999 unknown", "OK"), ("RAFT.IMPORT x 7 k v", "-ERR failed to parse raft term"),
        })
        {
            Assert.That(Source.Call(line), Is.EqualTo(reply), line);
        }

        Source.Call(Small);
        Assert.That(_imports, Is.Empty);
        Assert.That((Source.Call(Migrate), Source.Call("DBSIZE")), Is.EqualTo(("OK", "0")));
        Assert.That(_target.Received.Single(words => words[0] == "AUTH"), Is.EqualTo(["AUTH", "mover", "keys"]));
    }

    [TestCase(Small, "RAFT.IMPORT", "-ERR not leader|-NOCLUSTER x|-TIMEOUT x||usual", "OK", false)]
    [TestCase(Small, "RAFT.IMPORT", "-ERR no", Refused, false)]
    [TestCase(Small, "RAFT.IMPORT", "-TIMEOUT x|-ERR no", Refused, true)]
    [TestCase(Small, "RAFT.IMPORT", "", Dropped, true)]
    [TestCase(Small, "TIME", "", Dropped, false)]
    [TestCase(Large, "TIME", "", Dropped, true)]
    public void AKey_StaysUnlessTheTargetConfirms_AndIsRememberedIfItMayHaveArrived(
        string fill, string word, string replies, string reply, bool isInDoubt)
    {
        Start(fill);
        Assign();
        _target.Script(word, replies);

        Assert.That((Source.Call(Migrate), Source.Call("DBSIZE")), Is.EqualTo((reply, reply == "OK" ? "0" : "1")));
        Assert.That((Source.Call("FLUSHALL"), Source.Call("RAFT.SCAN 0 7629")),
            Is.EqualTo(("OK", isInDoubt ? "[0, [[k, 7629]]]" : "[0, []]")));
        if (reply == "OK")
            Assert.That(Imported("GET k"), Is.EqualTo("$old"));
    }

    [TestCase(Small, "TIME", "DEL k", "GET k", "(nil)")]
    [TestCase(Small, "TIME", "PEXPIREAT k 9000000000000", "PEXPIRETIME k", ":9000000000000")]
    [TestCase(Large, "TIME", "APPEND k er", "GETRANGE k 2000 -1", "$older")]
    [TestCase(Large, "TIME", "SET k new", "GET k", "$new")]
    [TestCase(Large, "RAFT.IMPORT", "SET k new", "GET k", "$new")]
    [TestCase(Large, "RAFT.IMPORT", "DEL k", "GET k", "(nil)")]
    public void AChangeBeforeTheLock_ReachesTheTarget(string fill, string word, string change, string read, string seen)
    {
        Start(fill);
        using SimulatedClient client = MigrateUntil(word);
        Source.Call(change);

        Assert.That((client.Read(), Source.Call("DBSIZE"), Imported(read)), Is.EqualTo(("OK", "0", seen)));
    }

    [TestCase(Small, "0 9999 1 0", NotMigrating, "2")]
    [TestCase(Large, "0 9999 1 0", NotMigrating, "2")]
    [TestCase(Large, "0 9999 3 7", NoTarget, "1")]
    public void AMigrationThatIsCancelledMeanwhile_Fails(string fill, string own, string error, string left)
    {
        Start(fill, "SET {k}2 old");
        using SimulatedClient client = MigrateUntil("AUTH", Migrate + " {k}2");
        Assign(own, target: "");

        Assert.That((client.Read(), Source.Call("DBSIZE")), Is.EqualTo((error, left)));
    }

    [Test]
    public void OnlyAConfirmedLeader_ReportsProgress(
        [Values(Migrate, MigrateSlots, $"RAFT.SHARDGROUP TOKENS 0-9999 {TargetId}")] string line)
    {
        bool movesKey = line == Migrate;
        Start(nodes: 3, movesKey ? [Small] : []);
        Assign();
        SimulatedNode leader = Source.Leader!, follower = Source.Nodes.First(node => node != leader);
        using SimulatedClient client = movesKey ? MigrateUntil("RAFT.IMPORT") : leader.Connect();
        Assert.That(follower.Call("RAFT.IMPORT 1 7 k v"), Is.EqualTo($"-{Refusal.NotLeader.Text}"));
        Assert.That(follower.Call(Options + "KEYS {k}absent"), Does.StartWith("-MOVED "));
        foreach (SimulatedNode node in Source.Nodes.Except([leader]))
            _shards.Cluster.Network.Cut(leader.Id, node.Id);

        if (!movesKey)
            client.Send(line);

        Assert.That(client.Read(),
            Is.EqualTo(movesKey ? $"-{KeyMigration.UnlockError} (not leader)" : $"-{Refusal.NoLeader.Text}"));
    }

    [Test]
    public void ABatchThatTimesOut_IsSplit_AndEveryKeyArrives()
    {
        Start("MSET k 1 {k}2 2 {k}3 3");
        Assign();
        _target.Script("RAFT.IMPORT", "|usual");

        Assert.That((Source.Call(MigrateSlots), Imported("MGET k {k}2 {k}3")), Is.EqualTo(("3", "[$1, $2, $3]")));
        Assert.That(_imports, Has.Count.EqualTo(2));
    }

    /// <summary>A group that is alone and has all slots keeps no table at all.</summary>
    [Test]
    public void ATargetThatLeavesTheTableBeforeARetry_EndsTheMigration_AndTheKeyStays([Values(9999, 16383)] int last)
    {
        Start(Small);
        _target.Script("RAFT.IMPORT", "");
        using SimulatedClient client = MigrateUntil("RAFT.IMPORT");
        Assert.That(Source.Call($"RAFT.SHARDGROUP REPLACE 1 {Source.Id} 1 0 0 {last} 1 0"), Is.EqualTo("OK"));

        Assert.That((client.Read(), Source.Call("APPEND k er")), Is.EqualTo((NotMigrating, "5")));
    }

    [Test]
    public void WhileAMigrationRuns_AnotherIsRefused_WithTheLastFailure([Values] bool hasFailed)
    {
        Start(Small);
        Assign();
        _target.Script("RAFT.IMPORT", "-ERR no");
        if (hasFailed)
            Source.Call(MigrateSlots);

        using SimulatedClient client = MigrateUntil("AUTH");

        Assert.That(Source.Call(MigrateSlots), Is.EqualTo(hasFailed ? Refused : $"-{KeyMigration.BusyError}"));
    }

    [TestCase("raft.answers", "-ERR no", Refused)]
    [TestCase("TIME", "", Dropped)]
    [TestCase("", "", "-ERR failed to connect to cluster for migrate: ")]
    public void StoredRepliesThatDoNotArrive_KeepTheMigrationOpen(string word, string replies, string error)
    {
        Start("RAFT.ONCE token INCR k", "DEL k");
        Assign();
        _target.Script(word, replies);
        if (word.Length == 0)
            _target.Dispose();

        Assert.That(Source.Call(MigrateSlots), Does.StartWith(error));
    }

    [Test]
    public void AKeyThatIsNotIndexedYet_IsMigrated()
    {
        Start("DEBUG POPULATE 101000 {key}", Small);
        Assign();

        Assert.That((Source.Call(MigrateSlots), Imported("GET k")), Is.EqualTo(("1", "$old")));
    }

    [Test]
    public void ARestoredGroup_SendsNoKeys()
    {
        Start(Small);
        Assign();
        _shards.Restore(0, Source.TakeSnapshot()!);

        Assert.That(new[] { Source.Call(Migrate), Source.Call(MigrateSlots) },
            Is.All.EqualTo($"-{ShardState.RestoredError}"));
    }

    [Test]
    public void ANodeOutsideAGroup_RefusesImportsAsItRefusesOtherCommands()
    {
        Start();
        Source.Nodes[0].ReplaceDisk();
        Source.Start();
        _shards.Cluster.RunFor(100);

        Assert.That(Source.Nodes[0].Call("RAFT.IMPORT 1 7 k v"), Is.EqualTo($"-{Refusal.NoCluster.Text}"));
    }

    [Test]
    public void AnotherDatabase_PreventsShardingWhileItHasKeys_AndLosesItsWaiters()
    {
        Start(Small);
        using SimulatedClient client = Source.Nodes[0].Connect();
        client.Pipeline("SELECT 1", Small);
        Assert.That(Assign(), Is.EqualTo("-ERR several groups can use only database 0, but another database has keys"));
        client.Call("DEL k");
        client.Send("BLPOP key 0");
        _shards.Cluster.RunFor(50);

        Assert.That((Assign("0 16383 1 0", ""), client.Read()),
            Is.EqualTo(("OK", "-ERR SELECT is not allowed in cluster mode")));
    }

    /// <summary>The key b has slot 3300, so its session is the first.</summary>
    [Test]
    public void SlotsOfTwoSessions_AreMigratedOneSessionAtATime()
    {
        Start(Small, "SET b old");
        Assert.That(Assign("0 4999 3 7,5000 9999 3 8"), Is.EqualTo("OK"));

        Assert.That((Source.Call(MigrateSlots), Source.Call(MigrateSlots)), Is.EqualTo(("1", "0")));
        Assert.That(Source.Call("RAFT.SHARDGROUP MIGRATE 5000-9999"), Is.EqualTo("1"));
        Assert.That(_imports.Select(words => $"{words[2]} {words[3]}"), Is.EqualTo(["7 b", "8 k"]));
    }

    private void Start(params string[] lines) => Start(nodes: 1, lines);

    private void Start(int nodes, params string[] lines)
    {
        const string options =
            "--raft.external-sharding yes --enable-debug-command yes --raft.connection-timeout 200";
        _shards = new(new() { Nodes = nodes, LargeValueBytes = 1000, Options = options }, "0:16383");
        _imports = [];
        _target = new(_shards.Cluster, (words, _) =>
        {
            if (words[0] == "RAFT.IMPORT")
                _imports.Add(words);

            return words[0] == "RAFT.SHARDGROUP" ? "-ERR unknown" : "+OK";
        });
        Assert.That(lines.Select(Source.Call), Has.None.StartsWith("-"));
    }

    private string Assign(string own = "0 9999 3 7", string target = "0 9999 2 7") => Source.Call(
        $"RAFT.SHARDGROUP REPLACE 2 {Source.Id} {own.Split(',').Length} 0 {own.Replace(',', ' ')} "
        + $"{TargetId} {Math.Min(target.Length, 1)} 1 {target} {TargetId}00000001 {_target.Machine.Address}");

    /// <summary>Returns when the target has received a request with the word, whose reply is then delayed.</summary>
    private SimulatedClient MigrateUntil(string word, string line = Migrate)
    {
        Assign();
        _shards.Cluster.Network.Delay(_target.Machine.Id, Source.Leader!.Id, TimeSpan.FromMilliseconds(40));
        SimulatedClient client = Source.Leader.Connect();
        client.Send(line);
        _shards.Cluster.RunUntil(() => _target.Received.Exists(words => words.Contains(word)));
        return client;
    }

    /// <summary>Reads from a group that has applied the confirmed imports.</summary>
    private string Imported(string line)
    {
        using SimulatedGroup group = new(TargetId, new SlotRange(0, 9999, SlotRole.Importing, 7));
        Assert.That(_imports.ConvertAll(words => group.Import(TestClient.Encode(new Request(words)))), Is.All.Empty);
        return group.Run(isAsking: true, line.Split(' '));
    }
}
