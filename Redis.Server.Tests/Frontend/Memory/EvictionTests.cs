using System.Globalization;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Frontend.Memory;

internal sealed class EvictionTests
{
    // About 190 keys fit.
    private const int Limit = 200_000;
    private static readonly string Value = new('x', 1000);
    private static readonly string[] Hot = [.. Enumerable.Range(0, 20).Select(number => $"hot:{number}")];

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void EveryPolicy_KeepsAcceptingWrites_AndAllNodesHoldTheSameKeys(
        [Values("allkeys-lru", "allkeys-lfu", "allkeys-lrm", "allkeys-random", "volatile-lru", "volatile-lfu",
            "volatile-lrm", "volatile-random", "volatile-ttl")] string policy)
    {
        using SimulatedCluster cluster = Start(policy);
        using SimulatedClient client = cluster[2].Connect();
        Write(client, "kept", 20, expiry: "");
        client.Call("SELECT 3");
        Write(client, "cold", 400);
        cluster.RunFor(50);
        cluster.Converge();

        Assert.That(cluster[1].Server.Context.Budget.UsedBytes, Is.InRange(Limit * 0.95, Limit));
        Assert.That(cluster.Nodes.Select(node => node.Digest).Distinct().Count(), Is.EqualTo(1));
        long evicted = 420 - cluster[3].Server.Context.Databases.Count;
        Assert.That(cluster[3].Call("INFO"),
            Does.Contain($"evicted_keys:{evicted}\r").And.Contain($"maxmemory_policy:{policy}\r"));
        if (policy[0] == 'v')
            Assert.That(cluster[3].Call("DBSIZE"), Is.EqualTo("20"));

        // A replay evicts the same keys.
        cluster[3].Restart();
        cluster.RunUntil(() => cluster[3].IsLoaded);
        cluster.Converge();
        Assert.That(cluster[3].Digest, Is.EqualTo(cluster[1].Digest));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void KeysThatAreReadAtOneNode_Stay_AlsoUnderANewLeader(
        [Values("allkeys-lru", "volatile-lfu")] string policy, [Values(1, 2)] int reader)
    {
        using SimulatedCluster cluster = Start(policy);
        using SimulatedClient writer = cluster[3].Connect();
        Write(writer, "hot", Hot.Length);
        for (int round = 0; round < 8; round++)
        {
            Write(writer, $"cold{round}", 50);
            cluster.RunFor(1000);
            cluster[reader].Call($"MGET {string.Join(' ', Hot)}");
            cluster.RunFor(200);
        }

        cluster[3].Call("RAFT.TIMEOUT_NOW");
        cluster.RunUntil(() => cluster[3].IsLeader);
        Write(writer, "late", 80);
        cluster.RunFor(200);

        Assert.That(writer.Call($"EXISTS {string.Join(' ', Hot)}"), Is.EqualTo($"{Hot.Length}"));
        Assert.That(writer.Call("KEYS cold0:*"), policy[0] == 'a' ? Is.EqualTo("[]") : Has.Length.LessThan(300));
    }

    [TestCase("allkeys-lrm", "EX 9000")]
    [TestCase("volatile-ttl", "EX 100")]
    public void ReadsDoNotProtectAKey_IfThePolicyIgnoresThem(string policy, string expiry)
    {
        using SimulatedCluster cluster = Start(policy, "--maxmemory-samples 1000");
        using SimulatedClient client = cluster[1].Connect();
        Write(client, "hot", Hot.Length, expiry);
        cluster.RunFor(1000);
        Write(client, "cold", 160);
        cluster.RunFor(1000);
        client.Call($"MGET {string.Join(' ', Hot)}");
        Write(client, "late", 60);
        cluster.RunFor(200);

        Assert.That(client.Call("KEYS hot:*"), Is.EqualTo("[]"));
    }

    /// <summary>The writes in flight take most of the space between maxmemory and the hard limit.</summary>
    [Test]
    [LongInGate]
    public void AtTheLimitOfAContainer_ALongBacklogGetsNoOom()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Memory = 49 << 20, Options = "--maxmemory 1gb --maxmemory-policy allkeys-random" });
        string value = new('x', 10_000);
        int sent = 0, answered = 0;
        for (int number = 0; number < 65; number++)
        {
            SimulatedClient writer = cluster[1].Connect();
            writer.Received = _ =>
            {
                answered++;
                writer.Send(new Request("SET", $"k{sent++}", value));
            };
            writer.Send(new Request("SET", $"k{sent++}", value));
        }

        cluster.RunUntil(() => answered > 1200);

        Assert.That(cluster[1].Server.Context.Databases.EvictedKeys, Is.GreaterThan(300));
        Assert.That(cluster[1].Call("INFO errorstats"), Does.Not.Contain("OOM"));
    }

    /// <summary>All nodes get pipelines of values of up to a tenth of the limit, which is 1 MiB.</summary>
    [TestCase("allkeys-lru", "SET {0} {1}")]
    [TestCase("allkeys-lru", "RAFT.ONCE {0} RPUSH {0} {1}")]
    [TestCase("volatile-lru", "MULTI|HSET {0} field {1}|EXPIRE {0} 9000|EXEC")]
    [TestCase("allkeys-lfu", "EVAL \"redis.call('set', KEYS[1], ARGV[1])\" 1 {0} {1}")]
    [TestCase("allkeys-lru", "SETRANGE {0} 90000 x")]
    [TestCase("volatile-ttl", "EVAL \"redis.call('setex', KEYS[1], 9000, string.rep('x', 20000))\" 1 {0}")]
    [LongInGate(DefaultCases = 1)]
    public void ValuesThatGrow_GetNoOom(string policy, string requests)
    {
        using SimulatedCluster cluster = StartFull(policy);
        cluster[3].Compact();
        string value = new('x', 100_000);
        SimulatedClient[] clients = [.. cluster.Nodes.Select(node => node.Connect())];
        List<SimulatedClient> awaited = [];
        for (int key = 0; key < 18; key++)
        {
            foreach (string line in string.Format(CultureInfo.InvariantCulture, requests, key, value).Split('|'))
            {
                clients[key % 3].Send(Request.Parse(line));
                awaited.Add(clients[key % 3]);
            }
        }

        Assert.That(awaited.ConvertAll(client => client.Read()), Has.None.Contains("-"));
        cluster[3].Restart();
        cluster.RunUntil(() => cluster[3].IsLoaded);
        cluster.Converge();
        Assert.That(cluster.Nodes.Select(node => node.Digest).Distinct().Count(), Is.EqualTo(1));
    }

    [Test]
    public void LargeWrites_WaitForTheVictimsOfThePolicy([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = StartFull("allkeys-lru");
        using SimulatedClient client = cluster[node].Connect();
        cluster.RunFor(2000);
        Write(client, "hot", Hot.Length);
        string value = new('x', 100_000);

        Assert.That(client.Pipeline($"SET a {value}", $"SET b {value}", $"SET c {value}", "DEL c", "STRLEN b"),
            Is.EqualTo((string[])["OK", "OK", "OK", "1", "100000"]));
        Assert.That(client.Call($"EXISTS {string.Join(' ', Hot)}"), Is.EqualTo($"{Hot.Length}"));
    }

    [Test]
    public void PipelinesOfShortWrites_EvictNoRandomKeys([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = StartFull("allkeys-lru --maxmemory-samples 64");
        using SimulatedClient client = cluster[node].Connect();
        cluster.RunFor(2000);
        Write(client, "hot", 500);

        Assert.That(client.Call("EVAL \"return #redis.call('keys', 'hot:*')\" 0"), Is.EqualTo("500"));
    }

    /// <summary>The leader cannot foresee what SETRANGE adds, so the transaction behind it finds no space.</summary>
    [TestCase("lock", 0, "[90001]")]
    [TestCase("other", 900, "nil")]
    public void AWatchedTransaction_EvictsKeys_AndAbortsOnlyIfItWatchesOne(string key, int moreKeys, string reply)
    {
        using SimulatedCluster cluster = StartFull("volatile-lru");
        using SimulatedClient client = cluster[1].Connect(), other = cluster[1].Connect();
        client.Call($"DEL {string.Join(' ', Enumerable.Range(-1000, 20))}");
        cluster.RunFor(2000);
        client.Pipeline("SET lock 1 EX 10", "WATCH lock", "MULTI", "PERSIST none", "EXEC");
        client.Pipeline($"WATCH {key} {string.Join(' ', Enumerable.Range(-900, moreKeys))}".Trim(),
            "MULTI", "SETRANGE b 90000 x");

        other.Send(Request.Parse("SETRANGE a 60000 x"));
        cluster.RunUntil(() => cluster[1].LastIndex > cluster[1].AppliedIndex);

        Assert.That(client.Call("EXEC"), Is.EqualTo(reply));
        cluster.Converge();
        Assert.That(cluster.Nodes.Select(node => node.Digest).Distinct().Count(), Is.EqualTo(1));
    }

    [Test]
    public void ALongValueBehindManyShortArguments_GetsNoOom()
    {
        using SimulatedCluster cluster = StartFull("allkeys-lru");
        string fields = string.Join(' ', Enumerable.Range(0, 1601));

        Assert.That(cluster[2].Call($"HSET page {fields} {new string('x', 70_000)}"), Is.EqualTo("801"));
    }

    [Test]
    public void AWriteThatCannotFit_EvictsNothing()
    {
        using SimulatedCluster cluster = StartFull("allkeys-lru");
        string keys = cluster[2].Call("DBSIZE");

        Assert.That(cluster[2].Call($"SET huge {new string('x', 900_000)}"), Does.StartWith("-OOM"));
        Assert.That(cluster[2].Call("DBSIZE"), Is.EqualTo(keys));
    }

    [Test]
    public void WithNothingLeftToEvict_TheAnswerIsOom()
    {
        using SimulatedCluster cluster = Start("volatile-lru");
        using SimulatedClient client = cluster[2].Connect();
        Write(client, "cold", 100);
        int stored = Enumerable.Range(0, 300).Count(key => client.Call($"SET kept:{key} {Value}") == "OK");

        Assert.That(stored, Is.InRange(185, 200));
        Assert.That(client.Call("DBSIZE"), Is.EqualTo($"{stored}"));
    }

    [TestCase("PERSIST key")]
    [TestCase("DEL filler")]
    [TestCase("CONFIG SET maxmemory-policy noeviction")]
    public void ARequestThatOvertakesTheChoice_SavesTheKey(string request)
    {
        using SimulatedCluster cluster = Start("volatile-random");
        using SimulatedClient client = cluster[1].Connect();
        client.Pipeline("SET key value EX 100", "SET next value EX 100");
        Keyspace keys = cluster[1].Server.Context.Databases[0];
        byte[] choice = EvictionPayload.Build([new Victim(keys, 0), new Victim(keys, 1)]);
        if (request.StartsWith("CONFIG", StringComparison.Ordinal))
            client.Call(request);

        // The pause keeps the leader from evicting the next key first, after which the entry would look at no key.
        client.Pipeline("MULTI", $"SETRANGE filler {Limit} x", request, "CLIENT PAUSE 9000 WRITE", "EXEC");
        cluster.RunFor(50);
        Assert.That(client.Call("EXISTS key next"), Is.EqualTo("2"));
        cluster[1].Post(() => cluster[1].Server.Host.Consensus.ProposeAsLeader(choice, _ => { }));
        cluster.RunFor(50);

        Assert.That(client.Call("MGET key next"),
            Is.EqualTo(request == "PERSIST key" ? "[value, nil]" : "[value, value]"));
    }

    /// <summary>The data ends just below the limit, where an eviction would still delete keys.</summary>
    [Test]
    public void ADeletionBeforeTheChoice_CancelsTheEviction()
    {
        using SimulatedCluster cluster = Start("allkeys-random");
        using SimulatedClient client = cluster[1].Connect();
        client.Call($"SETRANGE kept {Limit / 2} x");
        client.Call($"CONFIG SET maxmemory {cluster[1].Server.Context.Budget.UsedBytes + 100}");
        cluster[1].WithholdEntries();
        client.Send($"SET extra {Value}", "DEL extra");
        cluster.RunFor(200);
        long index = cluster[1].LastIndex;

        cluster[1].WithholdEntries(false);
        cluster.RunFor(500);

        Assert.That((client.Read(), client.Read(), client.Call("KEYS *")), Is.EqualTo(("OK", "1", "[kept]")));
        Assert.That(cluster[1].LastIndex, Is.EqualTo(index));
    }

    [Test]
    public void ALeaderWhoseStateBecomesIncomplete_ChoosesNoVictimsMeanwhile()
    {
        using SimulatedCluster cluster = Start("allkeys-random");
        ServerApplyLoop loop = cluster[1].Server.Host.ApplyLoop;
        loop.Observers.EvictionDue += () => loop.DiscardsEntries = true; // just after the choice is queued
        cluster[1].Call($"SETRANGE filler {Limit} x");
        cluster.RunFor(500);
        Assert.That(cluster[2].Server.Context.Databases.EvictedKeys, Is.Zero);

        loop.DiscardsEntries = false;
        cluster.RunFor(500);

        Assert.That(cluster[2].Server.Context.Databases.EvictedKeys, Is.EqualTo(1));
    }

    [Test]
    public void AnEviction_Notifies_Invalidates_AndAbortsAWatch()
    {
        using SimulatedCluster cluster = Start("volatile-lru", "--notify-keyspace-events Ee");
        using SimulatedClient subscriber = cluster[2].Connect(), cache = cluster[3].Connect();
        using SimulatedClient watcher = cluster[2].Connect();
        cluster[1].Call("SET key value EX 100");
        subscriber.Call("SUBSCRIBE __keyevent@0__:evicted");
        cache.Pipeline("HELLO 3", "CLIENT TRACKING on", "GET key");
        watcher.Call("WATCH key");

        cluster[1].Call($"SETRANGE filler {Limit} x");

        Assert.That(subscriber.Read(), Is.EqualTo("[message, __keyevent@0__:evicted, key]"));
        Assert.That(cache.Read(), Does.Contain("invalidate, [key]"));
        Assert.That(watcher.Pipeline("MULTI", "DEL filler", "EXEC")[^1], Is.EqualTo("nil"));
    }

    [Test]
    public void AnEviction_ReachesRedisReplicasAsADeletion()
    {
        using SimulatedCluster cluster = Start("allkeys-random");
        string effects = "";
        Redis.Server.Engine.Effects.EffectStream.Of(cluster[2].Server.Context).EntryApplied +=
            commands => effects = System.Text.Encoding.ASCII.GetString(commands);

        cluster[1].Call($"SETRANGE filler {Limit} x");
        cluster.RunFor(200);

        Assert.That(effects, Is.EqualTo("*2\r\n$3\r\nDEL\r\n$6\r\nfiller\r\n"));
    }

    /// <summary>The queues may take as much as the hard limit, which is 1.125 MiB.</summary>
    [Test]
    [LongInGate(DefaultCases = 1)]
    public void OpenTransactions_MayTakeTheHeapBesideAFullCache([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = StartFull("allkeys-lru");
        SimulatedClient[] clients = [.. Enumerable.Range(0, 13).Select(_ => cluster[node].Connect())];
        string value = new('x', 100_000);

        string[] queued = [.. clients.Select((client, key) => client.Pipeline("MULTI", $"SET k{key} {value}")[1])];

        Assert.That(queued[..^1], Is.All.EqualTo("QUEUED"));
        Assert.That(queued[^1], Does.StartWith("-OOM"));
        Assert.That(clients[..^1].Select(client => client.Call("EXEC")).ToList(), Is.All.EqualTo("[OK]"));
    }

    [Test]
    public void AtTheLimit_TransactionsScriptsAndTokensAreAccepted()
    {
        using SimulatedCluster cluster = Start("allkeys-lru");
        using SimulatedClient client = cluster[2].Connect();
        Write(client, "cold", 200);

        string[] replies = client.Pipeline([.. Enumerable.Range(0, 30).SelectMany(key => (string[])
        [
            "MULTI", $"SET a{key} {Value}", $"SET b{key} {Value}", $"SET c{key} {Value}", "EXEC",
            $"RAFT.ONCE t{key} SET d{key} {Value}", $"EVAL \"return redis.call('set', KEYS[1], 1)\" 1 e{key}",
        ])]);

        Assert.That(replies, Has.None.Contains("OOM"));
    }

    [Test]
    public void ObjectFreq_CountsTheReadsOfAllNodes_AndDecays()
    {
        using SimulatedCluster cluster = Start("allkeys-lfu", "--lfu-log-factor 0 --lfu-decay-time 0");
        cluster[1].Call("SET key value");
        foreach (SimulatedNode node in cluster.Nodes)
        {
            node.Connect().Pipeline("GET key", "GET key");
            cluster.RunFor(300);
        }

        Assert.That(cluster.Nodes.Select(node => node.Call("OBJECT FREQ key")), Is.All.EqualTo("11"));
        Assert.That(cluster[2].Call("EVAL \"return redis.call('object', 'freq', 'key')\" 0"), Is.EqualTo("11"));
        Assert.That(cluster[2].Call("OBJECT IDLETIME key"), Does.StartWith("-ERR An LFU maxmemory policy is selected"));

        cluster[1].Call("EVAL \"redis.call('restore', 'copy', 0, redis.call('dump', 'key'), 'freq', 100)\" 0");
        Assert.That(cluster[1].Call("CONFIG SET lfu-decay-time 1"), Is.EqualTo("OK"));
        foreach (SimulatedNode node in cluster.Nodes)
            node.ClockSkew = TimeSpan.FromMinutes(10);
        cluster.RunFor(200);
        Assert.That(cluster[1].Call("CONFIG GET lfu-decay-time"), Is.EqualTo("[lfu-decay-time, 1]"));
        Assert.That(cluster[1].Call("OBJECT FREQ copy"), Is.EqualTo("90"));
    }

    [Test]
    public void ALowerLimit_IsReachedWithoutWrites_ButNotDuringAPause()
    {
        using SimulatedCluster cluster = Start("allkeys-lfu");
        using SimulatedClient client = cluster[1].Connect();
        Write(client, "cold", 150);

        client.Pipeline("CLIENT PAUSE 1000 WRITE", "CONFIG SET maxmemory 50000");
        cluster.RunFor(500);
        Assert.That(client.Call("DBSIZE"), Is.EqualTo("150"));
        cluster.RunFor(1000);

        Assert.That(cluster[2].Server.Context.Budget.UsedBytes, Is.InRange(45_000, 50_000));
    }

    [Test]
    public void NothingIsEvicted_WithoutMaxmemory()
    {
        using SimulatedCluster cluster = new(new ClusterSettings
        {
            Memory = 8 * Limit,
            Options = "--maxmemory-policy allkeys-lru",
        });
        cluster.Form();
        using SimulatedClient client = cluster[1].Connect();

        int stored = Enumerable.Range(0, 220).Count(key => client.Call($"SET {key} {Value}") == "OK");

        Assert.That(stored, Is.LessThan(220));
        Assert.That(client.Call("DBSIZE"), Is.EqualTo($"{stored}"));
    }

    [Test]
    [Category("Long")]
    public void ALimitThatEqualsTheContainersDefault_Evicts_UntilItsLineIsRemoved()
    {
        using SimulatedCluster cluster = new(new ClusterSettings { Options = "--maxmemory-policy allkeys-lru" });
        foreach (SimulatedNode node in cluster.Nodes)
            node.HeapLimit = 8 * Limit;
        cluster.Form();
        Assert.That(cluster[1].Call("CONFIG GET maxmemory"), Is.EqualTo($"[maxmemory, {Limit}]"));
        AssertEvicts(false);

        cluster[2].Call($"CONFIG SET maxmemory {Limit}");
        AssertEvicts(true);
        foreach (string line in (string[])["", $"--maxmemory {Limit}", "", $"--maxmemory {Limit}"])
        {
            bool expected = line.Length > 0 || cluster[1].Options.Length == 0;
            cluster[1].Options = line;
            cluster[1].Restart();
            cluster.RunFor(4000);
            AssertEvicts(expected);
        }

        void AssertEvicts(bool expected)
        {
            cluster[3].Call($"SETRANGE filler {Limit} x");
            cluster.RunFor(300);
            Assert.That(cluster[3].Call("DEL filler"), Is.EqualTo(expected ? "0" : "1"));
        }
    }

    [Test]
    public void TheTimeAboveTheLimit_IsReported()
    {
        using SimulatedCluster cluster = Start("noeviction");
        cluster.RunFor(1000);
        cluster[1].Call($"SETRANGE filler {Limit} x");
        cluster.RunFor(1000);
        Assert.That(Times(), Has.All.InRange(900, 1200));

        cluster[1].Call("DEL filler");
        cluster.RunFor(1000);
        Assert.That(Times(), Has.ItemAt(0).InRange(900, 1200).And.ItemAt(1).Zero);
        cluster[2].Call("CONFIG RESETSTAT");
        Assert.That(Times(), Has.All.Zero);

        int[] Times() => [.. Regex.Matches(cluster[2].Call("INFO stats"), @"_eviction_exceeded_time:(\d+)")
            .Select(time => int.Parse(time.Groups[1].Value, CultureInfo.InvariantCulture))];
    }

    [Test]
    public void AReplicaOfRedis_KeepsAllKeys_UntilItIsPromoted()
    {
        using SimulatedCluster cluster = Start("allkeys-lru", $"--maxmemory 1 {SimulatedSource.Options}");
        using SimulatedSource source = new(cluster, new RunHistory());
        cluster[2].Call($"REPLICAOF {source.Host} {SimulatedNode.Port}");
        cluster.RunUntil(() => source.IsAcknowledged);
        source.Execute(["write", "13"]);
        cluster.RunUntil(() => source.IsAcknowledged);
        cluster.RunFor(500);
        Assert.That(cluster[3].Call("INFO"), Does.Contain("evicted_keys:0\r").And.Contain("db0:keys=4,"));

        cluster[2].Call("REPLICAOF NO ONE");
        cluster.RunFor(500);
        Assert.That(cluster.Nodes.Select(node => node.Server.Context.Databases.Count), Has.All.Zero);
    }

    /// <summary>The target has its own limit, or gets the limit and the policy with the backup.</summary>
    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AfterARestore_KeysAreEvicted_AndReadsCount([Values] bool hasOwnLimit)
    {
        byte[] file;
        using (SimulatedCluster lost = SimulatedCluster.Start())
        {
            lost[1].Call($"CONFIG SET maxmemory-policy allkeys-lfu maxmemory {(hasOwnLimit ? 0 : Limit)}");
            using SimulatedClient writer = lost[1].Connect();
            Write(writer, "old", 300);
            lost[1].Compact();
            file = lost[1].ReadSnapshot();
        }

        BackedUpGroup group = new(new string('b', 32), [RestoreRun.AllSlots], file.Length);
        SimulatedStore store = new();
        using MemoryStream input = new(file);
        store.Put("backup", tar => BackupArchive.Write(tar, new(SimulatedTime.Start, [group]), [input]), _ => { });
        using SimulatedCluster cluster = SimulatedCluster.Start();
        if (hasOwnLimit)
            cluster[1].Call($"CONFIG SET maxmemory {Limit}");
        using SimulatedTools tools = new(cluster);
        RestoreRequest request = new([[SimulatedTools.AddressOf(cluster[2])]], NodeAccess.Plain, Replaces: true);
        tools.Start(() =>
        {
            using RestoreRun run = new(request, new(request, cluster.Trace), SimulatedTools.Context, default);
            run.Run(store, "backup");
        });
        Assert.That(tools.Wait(), tools.Failure);
        cluster.RunFor(500);
        Assert.That(cluster[3].Server.Context.Budget.UsedBytes, Is.InRange(Limit * 0.95, Limit));

        using SimulatedClient client = cluster[3].Connect();
        string hot = client.Call("RANDOMKEY");
        client.Call($"GET {hot}");
        cluster.RunFor(300);
        Write(client, "new", 300);
        cluster.Converge();
        Assert.That(client.Call($"EXISTS {hot}"), Is.EqualTo("1"));
        Assert.That(cluster.Nodes.Select(node => node.Digest).Distinct().Count(), Is.EqualTo(1));
    }

    [Test]
    [Category("Long")]
    public void AMovingSlot_LosesNoKey_AtEitherGroup()
    {
        using SimulatedShards shards = new(
            new ClusterSettings { Nodes = 1, Options = $"--maxmemory {Limit} --maxmemory-policy allkeys-random" },
            "0:8191", "8192:16383");
        shards.LinkAll();
        using SimulatedClient source = shards[0].Nodes[0].Connect(), target = shards[1].Nodes[0].Connect();
        Write(source, "{b}", 100);
        int round = 0;

        // Before each step that finds the slot on its way, both groups turn over all their other keys.
        Assert.That(shards.Reshard([KeySlot.Of("b"u8)], to: 1, isInterrupted: () =>
        {
            if (shards.Groups.All(group => !group.State.Guard.IsSettled("b"u8)))
            {
                Write(source, $"{{c}}{++round}", 300);
                Write(target, $"{{a}}{round}", 300);
                shards.Cluster.RunFor(200);
                Assert.That(shards.Groups.Select(group => group.Leader!.Server.Context.Budget.UsedBytes),
                    Has.All.AtMost(Limit));
                Assert.That(shards.Groups.Sum(group => group.Call("KEYS {b}*").Count(letter => letter == 'b')),
                    Is.EqualTo(100));
            }

            return false;
        }), shards.ToolFailure);

        Assert.That(round, Is.GreaterThan(1), "before and after the keys have moved");
        Write(target, "{a}", 300);
        Assert.That(target.Call("KEYS {b}*").Count(letter => letter == 'b'), Is.LessThan(100));
    }

    private static SimulatedCluster Start(string policy, string more = "") => SimulatedCluster.Start(
        new ClusterSettings { Options = $"--maxmemory {Limit} --maxmemory-policy {policy} {more}" });

    private static SimulatedCluster StartFull(string policy)
    {
        SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Memory = 8 << 20, Options = $"--maxmemory 1mb --maxmemory-policy {policy}" });
        Assert.That(cluster[1].Call($"EVAL \"for i = 1, 1000 do redis.call('setex', -i, 900, ARGV[1]) end\" 0 {Value}"),
            Is.EqualTo("nil"));
        cluster.RunFor(200);
        return cluster;
    }

    private static void Write(SimulatedClient client, string prefix, int count, string expiry = "EX 9000")
    {
        foreach (int[] keys in Enumerable.Range(0, count).Chunk(20))
        {
            Assert.That(client.Pipeline([.. keys.Select(key => $"SET {prefix}:{key} {Value} {expiry}")]),
                Is.All.EqualTo("OK"));
        }
    }
}
