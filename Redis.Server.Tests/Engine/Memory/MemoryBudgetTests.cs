using System.Runtime.ExceptionServices;
using System.Text;
using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Effects;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Snapshots;

namespace Redis.Server.Tests.Engine.Memory;

internal sealed class MemoryBudgetTests
{
    // The data may take 1 MiB, and 1.125 MiB at most.
    private const int Memory = 8 << 20;
    private const string Call = "return redis.pcall(unpack(ARGV))";

    /// <summary>A node that replays its log is never idle, so only its entries can defragment.</summary>
    [Test]
    public void LargeValuesThatDisplaceSmallOnes_GetTheirMemory([Values] bool inOtherDatabase)
    {
        const int keys = 5000, rounds = 50;
        using Replica node = new();
        node.SetMemory(83 << 20); // for 32 MB of data
        node.Loop(keys, "'set', i, text");
        string swap = inOtherDatabase ? "SWAPDB 0 1" : "SWAPDB 0 0";
        for (int round = 0; round < rounds; round++)
        {
            Assert.That(node.Loop(keys / rounds, $"'del', i * {rounds} - {round}"), Does.Not.StartWith("-"));
            Assert.That(node.Run(swap), Is.EqualTo("+OK"));
            Assert.That(node.Run($"SETRANGE large{round} 599999 x"), Is.EqualTo(":600000"));
            node.Run(swap);
            Assert.That(node.Budget.UsedBytes, Is.InRange(28 << 20, 32 << 20));
            Assert.That(node.Context.Databases.SpareBytes, Is.LessThan(0.3 * node.Budget.MaxMemory), $"round {round}");
        }
    }

    /// <summary>A node's clock thread asks while its apply thread applies a configuration.</summary>
    [Test]
    public void ANodeThatIsAddedOrRemoved_NeverSeesItselfWithoutItsMemory()
    {
        using Replica node = new();
        GroupMemory memory = node.Budget.Members;
        memory.SetMembers([1]);
        memory.Apply(GroupMemory.Encode(1, Memory));
        Thread applying = new(() =>
        {
            for (int change = 0; change <= 100_000; change++)
                memory.SetMembers(change % 2 == 0 ? [1, 2] : [1]);
        });

        bool differs = false;
        for (applying.Start(); applying.IsAlive;)
            differs |= memory.Differs(2, Memory);

        Assert.That((differs, memory.Differs(2, Memory + 1)), Is.EqualTo((false, true)));
    }

    [Test]
    public void ALongString_MovesIntoABufferThatItsLastWritesHavePrepared()
    {
        const int length = NextStringBuffer.MinLength;
        long capacity = RedisValue.CapacityFor(length + 1);
        using Replica node = new();
        node.SetMemory(1 << 30);
        node.Run($"SETRANGE text {length - 1} a");
        node.Run("APPEND text b");
        Assert.That(node.Budget.NextString.IsHeld, Is.False);
        node.Run($"SETRANGE text {capacity - 1} c");

        long allocated = GC.GetAllocatedBytesForCurrentThread();
        node.Run($"SETRANGE text {capacity + 1} d");

        Assert.That(GC.GetAllocatedBytesForCurrentThread() - allocated, Is.LessThan(length / 10));
        Assert.That(node.Run($"GETRANGE text {length - 1} {length + 1}"), Is.EqualTo("$3\r\nab\0"));
        Assert.That(node.Run("GETRANGE text -3 -1"), Is.EqualTo("$3\r\nc\0d"));
        Assert.That(node.Budget.NextString.IsHeld, Is.False);
    }

    [Test]
    public void APreparedBuffer_NeedsFreeMemory_AndIsDroppedWhenItsStringStopsGrowing()
    {
        const int length = NextStringBuffer.MinLength;
        NextStringBuffer next = new();
        next.OnGrowing(length, growth: 1, capacity: length, available: length);
        Assert.That(next.IsHeld, Is.False);
        next.OnGrowing(length, growth: 1, capacity: length, available: 2 * length);
        Assert.That((next.TakeFor(length / 2), next.TakeFor(2 * length), next.IsHeld),
            Is.EqualTo(((byte[]?)null, (byte[]?)null, true)));

        for (int tick = 0; tick < 1000; tick++)
            next.OnTick();

        Assert.That(next.IsHeld, Is.False);
    }

    [Test]
    public void ASmallRequestWithALargeResult_GetsOomBeforeItAllocates([Values] Wrapping wrapping)
    {
        string[] lines =
        [
            "SETBIT new 4000000000 1", "SETBIT text 4000000000 1", "SETRANGE new 500000000 x", "APPEND text x",
            "SETRANGE text 500000000 x", "BITFIELD new SET u8 #500000000 1", "BITOP ONE new text text",
            "BITOP NOT new text", "COPY text new", "COPY set new", "SUNIONSTORE new set", "SINTERSTORE new set set",
            "SDIFFSTORE new set none", "ZUNIONSTORE new 1 set", "ZINTERSTORE new 1 set", "ZDIFFSTORE new 1 set",
            "ZRANGESTORE new places 0 -1", "GEOSEARCHSTORE new places FROMLONLAT 1 1 BYRADIUS 9 km",
            "SORT names BY nosort GET * STORE new", "SORT names ALPHA BY *", "SORT set ALPHA", "LCS short short",
            "SUNION set", "ZUNION 1 set", "DUMP text",
        ];
        using Replica node = new();
        node.Run("SETRANGE text 300000 x");
        node.Run("SETRANGE short 9000 x");
        node.Loop(9000, "'SADD', 'set', 'm' .. i");
        node.Loop(4000, "'GEOADD', 'places', 1, 1, i");
        node.Loop(1000, "'RPUSH', 'names', 'text'");
        Digest before = Digest.Of(node.Context.Databases);
        foreach (string line in lines)
        {
            node.Run($"SETRANGE filler {node.Budget.MaxMemory - node.Budget.UsedBytes - 2000} x");
            node.Run(new Request("EVAL", Call, "0", "PING"));
            Assert.That(node.Budget.MaxMemory - node.Budget.UsedBytes, Is.InRange(0, 2000));

            long allocated = GC.GetAllocatedBytesForCurrentThread();
            string reply = node.Run(Wrap(wrapping, line.Split(' ')));

            Assert.That(GC.GetAllocatedBytesForCurrentThread() - allocated, Is.LessThan(Memory / 8), line);
            Assert.That(reply, Does.Contain("-OOM command not allowed when it needs more memory"), line);
            Assert.That(node.Run("EXISTS new"), Is.EqualTo(":0"), line);
            node.Run("DEL filler"); // the stored reply of a token takes some of its room
        }

        if (wrapping != Wrapping.Token)
            Assert.That(Digest.Of(node.Context.Databases), Is.EqualTo(before));
    }

    [TestCase("SETRANGE source 2000000 x")]
    [TestCase("EVAL \"for i = 1, 30000 do redis.call('SADD', 'source', i) end\" 0")]
    [TestCase("EVAL \"for i = 1, 200 do redis.call('RPUSH', 'source', string.rep('x', 9000)) end\" 0")]
    public void APayloadThatExpands_IsNotRestored(string fill)
    {
        using LocalExecutor large = new();
        large.Run(Request.Parse(fill));
        string payload = large.Run("DUMP", "source").AsString;
        using Replica node = new();

        Assert.That(payload, Has.Length.LessThan(node.Budget.MaxMemory / 4));
        Assert.That(node.Run(new Request("RESTORE", "copy", "0", payload)), Does.StartWith("-OOM"));
        Assert.That(node.Run("DBSIZE"), Is.EqualTo(":0"));
    }

    [Test]
    public void AReplyThatEveryNodeBuilds_IsBounded([Values(Wrapping.Script, Wrapping.Token)] Wrapping wrapping)
    {
        using Replica node = new();
        node.Run("SETRANGE text 900000 x");
        node.Run("SADD set member");

        Assert.That(node.Run(Wrap(wrapping, "GETEX", "text")), Does.Match("longer than|too long"));
        Assert.That(node.Run(Wrap(wrapping, "SRANDMEMBER", "set", "-9000000000")), Does.Match("longer than|too long"));
        Assert.That(node.Budget.UsedBytes, Is.LessThan(910_000));
    }

    [Test]
    public void Maxmemory_IsComparedBeforeEachRequest_AndAScriptPassesItUpToTheHardLimit()
    {
        using Replica node = new();
        node.Context.Options = node.Context.Options with { MaxMemory = 100_000 };

        Assert.That(node.Run(Wrap(Wrapping.Transaction, "SETRANGE", "a", "200000", "x")), Does.EndWith(":200001"));
        Assert.That(node.Run("SET b 1"), Is.EqualTo("-OOM command not allowed when used memory > 'maxmemory'."));
        Assert.That(node.Run(Wrap(Wrapping.Transaction, "SET", "b", "1")), Does.StartWith("-EXECABORT"));
        Assert.That(node.Run(Wrap(Wrapping.Script, "SET", "b", "1")), Does.StartWith("-OOM"));
        Assert.That(node.Run("DEL a"), Is.EqualTo(":1"));
        Assert.That(node.Loop(1_000_000, "'SET', i, 'value'"), Does.StartWith("-OOM"));
        Assert.That(node.Budget.HardLimit - node.Budget.UsedBytes, Is.InRange(0, 40_000));
        Assert.That(node.Run(Wrap(Wrapping.Script, "DEL", "1")), Is.EqualTo(":1"));
        Assert.That(node.Run("FLUSHALL"), Is.EqualTo("+OK"));
        Assert.That(node.Run("SET b 1"), Is.EqualTo("+OK"));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void BelowMaxmemory_NothingOrdinaryIsRefused([Values(50, 90, 99)] int percent)
    {
        using Replica node = new();
        node.SetMemory(64 << 20);
        OrdinaryLoad load = new(new Random(percent), node.Budget.MaxMemory);
        foreach (Request[] step in load.At(percent, () => node.Budget.UsedBytes))
        {
            int errors = node.Context.Reply.ErrorCount;
            string reply = node.Run(step);
            Assert.That(node.Context.Reply.ErrorCount, Is.EqualTo(errors), reply);
        }
    }

    [TestCase(GroupVersion.TemporaryMemory, 1, 10_000, ":10000")]
    [TestCase(GroupVersion.TemporaryMemory, 1, 100_000, ":3")]
    [TestCase(GroupVersion.TemporaryMemory, 1000, 20, ":20000")]
    [TestCase(GroupVersion.TemporaryMemory, 1000, 200, ":3")]
    [TestCase(GroupVersion.TemporaryMemory - 1, 1, 20_000, ":0")]
    public void ATransaction_RunsWholeOrNotAtAll(int version, int commands, int elements, string length)
    {
        using Replica node = new();
        node.Context.Version = version;
        node.Run("RPUSH ids 1 2 3");
        Request push = new(["RPUSH", "ids", .. Enumerable.Repeat("element", elements)]);

        string reply = node.Run([new("MULTI"), new("DEL", "ids"), .. Enumerable.Repeat(push, commands), new("EXEC")]);

        Assert.That(reply, Does.StartWith(length == ":3" ? "-EXECABORT" : "*"));
        Assert.That(node.Run("LLEN ids"), Is.EqualTo(length));
    }

    /// <summary>The hard limit leaves 2 MB, and the heap 25 MB. # is a command's number, and ~ a long text.</summary>
    [TestCase("ZADD # 1 ~", 10_000, true)]
    [TestCase("ZADD # 1 ~", 20_000, false)]
    [TestCase("ZADD # 1 short", 40_000, true)]
    [TestCase("ZADD one 1 #~", 40_000, true)]
    [TestCase("GEOADD # 1 1 ~", 20_000, false)]
    [TestCase("SADD # ~", 20_000, true)]
    [TestCase("SADD # ~", 50_000, false)]
    [TestCase("HSET # field ~", 40_000, true)]
    [TestCase("HSETEX # EX 9000 FIELDS 1 field ~", 40_000, true)]
    [TestCase("HSETEX # EX 9000 FIELDS 1 field ~", 100_000, false)]
    [TestCase("XADD # * field value", 20_000, true)]
    [TestCase("XADD # * field value", 50_000, false)]
    [TestCase("RPUSH # 1", 100_000, true)]
    [LongInGate(DefaultCases = 2)]
    public void ATransactionOfManySmallValues_RunsWholeOrNotAtAll(string line, int commands, bool runs)
    {
        using Replica node = new();
        node.SetMemory(64 << 20);
        node.Run("RPUSH ids 1 2 3");
        node.Run($"SETRANGE filler {10 << 20} x");
        line = line.Replace("~", new string('m', 70), StringComparison.Ordinal);
        IEnumerable<Request> writes = Enumerable.Range(0, commands)
            .Select(i => new Request(line.Replace("#", $"{i}", StringComparison.Ordinal).Split(' ')));

        string reply = node.Run([new("MULTI"), new("DEL", "ids"), .. writes, new("SETBIT", "bits", "9", "1"),
            new("RPUSH", "ids", "1"), new("EXEC")]);

        Assert.That(reply, Does.StartWith(runs ? "*" : "-EXECABORT"));
        Assert.That(node.Context.Reply.ErrorCount, Is.EqualTo(runs ? 0 : 1));
        Assert.That(node.Run("LLEN ids"), Is.EqualTo(runs ? ":1" : ":3"));
    }

    [TestCase(GroupVersion.WholeTransactions - 1, "COPY text #", 20.25)]
    [TestCase(GroupVersion.WholeTransactions, "SORT names BY nosort GET * STORE #", 28.125)]
    [TestCase(GroupVersion.WholeTransactions, "PFMERGE # dense", 36.8)]
    [LongInGate(DefaultCases = 1)]
    public void AnAdmittedTransaction_EndsAtTheHardLimitWithLargeResults_AndOtherwiseAtTheHeap(
        int version, string line, double limit)
    {
        using Replica node = new();
        node.Context.Version = version;
        node.SetMemory(64 << 20);
        node.Run("RPUSH names text");
        node.Loop(5000, "'PFADD', 'dense', i");
        node.Run("SETRANGE text 100000 x");

        node.Run([new("MULTI"), .. Enumerable.Range(0, 4000).Select(
            i => Request.Parse(line.Replace("#", $"{i}", StringComparison.Ordinal))), new("EXEC")]);

        Assert.That(node.Budget.UsedBytes, Is.EqualTo(limit * (1 << 20)).Within(500_000));
    }

    [Test]
    public void AnAdmittedTransaction_CannotMultiplyItsArguments()
    {
        using Replica node = new();
        node.Loop(5000, "'PFADD', 'dense', i");
        IEnumerable<Request> copies = Enumerable.Range(0, 500).Select(i => new Request("PFMERGE", $"{i}", "dense"));

        node.Run([new("MULTI"), .. copies, new("EXEC")]);

        Assert.That(node.Budget.UsedBytes, Is.EqualTo(node.Budget.HardLimit).Within(40_000));
    }

    [TestCase(GroupVersion.TemporaryMemory, "LCS short short LEN", ":")]
    [TestCase(GroupVersion.TemporaryMemory - 1, "LCS short short LEN", "-OOM")]
    [TestCase(GroupVersion.TemporaryMemory, "COPY a b REPLACE", ":")]
    [TestCase(GroupVersion.TemporaryMemory - 1, "COPY a b REPLACE", "-OOM")]
    [TestCase(GroupVersion.TemporaryMemory, "COPY a new", "-OOM")]
    [TestCase(GroupVersion.TemporaryMemory, "SETRANGE a 9000000 x", "-OOM")]
    [TestCase(GroupVersion.TemporaryMemory, "BITOP ONE b a a", "-OOM")]
    public void OnlyWhatRemains_CountsTowardsTheHardLimit(int version, string line, string reply)
    {
        using Replica node = new();
        node.Context.Version = version;
        node.SetMemory(64 << 20);
        node.Run("SETRANGE short 1000 x");
        node.Run("SETRANGE a 5000000 x");
        node.Run("COPY a b");

        Assert.That(node.Run(line), Does.StartWith(reply));
    }

    [Test]
    public void AConsumer_GetsNoMoreEntriesThanItsGroupCanRemember()
    {
        using Replica node = new();
        node.Loop(40_000, "'XADD', 'log', '1-*', 'f', 'v'");
        node.Run("XGROUP CREATE log workers 0");

        Assert.That(node.Run("XREADGROUP GROUP workers one STREAMS log >"), Does.StartWith("*1"));
        Assert.That(node.Budget.HardLimit - node.Budget.UsedBytes, Is.InRange(0, 40_000));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AboveTheHardLimit_NoCommandAddsData([Range(0, 1)] int round)
    {
        using Replica node = new();
        foreach (Request[] requests in GeneratedCommands.Sequence(4000, (ulong)round).Chunk(2))
        {
            node.SetMemory(Memory);
            node.Run(requests[0]);
            node.SetMemory(8);
            long Bytes() => node.Context.Databases.UsedMemory - node.Context.Databases.TableBytes; // without expiries
            long before = Bytes();
            node.Run(requests[^1]);

            // PFCOUNT stores its estimate, and SPOP may change an encoding.
            Assert.That(Bytes(), Is.LessThanOrEqualTo(before + 64), $"{requests[^1]}");
        }
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void NodesWithDifferentHistories_CountAndRefuseAlike([Range(0, 1)] int seed) => CompareHistories(seed, 250);

    [Test]
    [Category("Long")]
    [Category("Nightly")]
    public void NodesWithDifferentHistories_CountAndRefuseAlike_ForManySeeds()
    {
        for (int seed = 10; seed < 10 + TestScale.Of(2); seed++)
            CompareHistories(seed, 1500);
    }

    [TestCase("'SET', 'doc', text:sub(1, 3000 + i * 997 % 3000)")]
    [TestCase("'SET', 'doc' .. i % 2, text:sub(1, i * 997 % 1000)")]
    [LongInGate(DefaultCases = 1)]
    public void OverwrittenValues_AreReusedDuringAScript(string arguments)
    {
        using Replica node = new();
        List<long> garbage = [];
        node.Runner.Observers.Allocating = _ => garbage.Add(node.Context.Keyspace.GarbageBytes);

        Assert.That(node.Loop(30_000, arguments), Is.EqualTo("$-1"));
        Assert.That(garbage, Has.Count.GreaterThan(30).And.All.LessThan(300_000));
    }

    [TestCase("return #string.rep('x', 8e6)")]
    [TestCase("local t = {} for i = 1, 8e4 do t[i] = {i} end")]
    public void AScript_AnnouncesItsMemoryBeforeItTakesIt(string script)
    {
        using Replica node = new();
        node.SetMemory(1L << 30);
        long announced = 0, unannounced = 0;
        node.Runner.Observers.ScriptAllocating = bytes =>
        {
            unannounced = Math.Max(unannounced, Scripts.Of(node.Context).EngineBytes - announced);
            announced += bytes;
        };

        Assert.That(node.Run(new Request("EVAL", script, "0")), Does.Not.StartWith("-"));
        Assert.That(announced, Is.AtLeast(6_000_000));
        Assert.That(unannounced, Is.AtMost(2 << 20));
    }

    [Test]
    public void AGrowingString_IsCopiedABoundedNumberOfTimes()
    {
        using Replica node = new();
        node.SetMemory(1L << 30);
        node.Run($"SETRANGE log {40 << 20} x");
        long allocated = GC.GetAllocatedBytesForCurrentThread();

        // The string stays short of the point from which its next buffer is prepared.
        Assert.That(node.Loop(500, "'APPEND', 'log', text"), Is.EqualTo("$-1"));
        Assert.That(GC.GetAllocatedBytesForCurrentThread() - allocated, Is.LessThan(50 << 20));
    }

    [TestCase("'SADD', 'key', 'm' .. i", "'SREM', 'key', 'm' .. i")]
    [TestCase("'HSET', 'key', i, 1", "'HDEL', 'key', i")]
    [TestCase("'ZADD', 'key', 1, i", "'ZREM', 'key', i")]
    public void AValueThatHasShrunk_KeepsNoMoreMemoryThanItCounts(string add, string remove)
    {
        using Replica node = new();
        node.Loop(1000, add);
        node.Loop(999, remove);

        Assert.That(node.Context.Keyspace.NominalMemoryOf("key"u8), Is.LessThan(1000));
    }

    [Test]
    public void TheEffectsOfALongScript_LeaveInParts()
    {
        using Replica node = new();
        List<(int Length, bool IsPartial)> parts = [];
        EffectStream effects = EffectStream.Of(node.Context);
        effects.EntryApplied += commands => parts.Add((commands.Length, effects.IsPartial));

        node.Loop(1000, "'SET', 'doc', text");

        int each = TestClient.Encode(new Request("SET", "doc", new string('x', 6000))).Length;
        Assert.That(parts.Sum(part => part.Length), Is.EqualTo(1000 * each));
        Assert.That(parts.Max(part => part.Length), Is.LessThan(1_100_000));
        Assert.That(parts.FindIndex(part => !part.IsPartial), Is.EqualTo(parts.Count - 1));
    }

    [Test]
    public void AResultThatReplicasReceiveWhole_NeedsMemoryForThat(
        [Values("BITOP ONE new text", "SORT names BY nosort GET * STORE new")] string line, [Values] bool hasReplicas)
    {
        using Replica node = new();
        node.Run("SETRANGE text 200000 x");
        node.Run("RPUSH names text");
        node.Context.State.FeedsReplicas = hasReplicas;

        Assert.That(node.Run(line), Does.StartWith(hasReplicas ? "-OOM" : ":"));
    }

    [Test]
    public void ADamagedSnapshotField_IsRejected()
    {
        RdbExtras extras = [];
        extras.Add("raft-member-memory", [1, 2, 3]);
        using Replica node = new();
        Assert.Throws<FormatException>(() => node.Budget.Members.Restore(extras));
    }

    /// <summary>One node keeps its state, and the other often loads a snapshot and discards its replies.</summary>
    private static void CompareHistories(int seed, int steps)
    {
        Random random = new(seed);
        WastefulCommands wasteful = new(random, Memory / 8);
        IReadOnlyList<Request> ordinary = GeneratedCommands.Sequence(4 * steps, (ulong)seed);
        using Replica steady = new(), restarting = new();
        steady.Context.Options = restarting.Context.Options = new DataOptions
        {
            OnceRetention = 2000,
            HashMaxListpackEntries = 2 << seed % 8,
            SetMaxListpackEntries = 2 << seed % 8,
            ZsetMaxListpackEntries = 2 << seed % 8,
        };
        int refused = 0;
        foreach (Request[] some in ordinary.Chunk(4))
        {
            foreach (Request[] requests in some.Where(one => one.Name != "flushall").Select(one => new[] { one })
                .Append(wasteful.Next()).SelectMany(group => group[0].Name == "multi" ? [group] : group.Chunk(1)))
            {
                refused += steady.Run(requests).Contains("-OOM", StringComparison.Ordinal) ? 1 : 0;
                restarting.Run(requests, isMuted: true);
                Assert.That(restarting.Budget.UsedBytes, Is.EqualTo(steady.Budget.UsedBytes), $"{requests[^1]}");
                Assert.That(steady.Budget.UsedBytes, Is.LessThanOrEqualTo(steady.Budget.HardLimit), $"{requests[^1]}");
            }

            if (random.Next(10) == 0)
            {
                restarting.Reload();
                Assert.That(restarting.Budget.UsedBytes, Is.EqualTo(steady.Budget.UsedBytes), "after a snapshot");
            }
        }

        Assert.That(Digest.Of(restarting.Context.Databases), Is.EqualTo(Digest.Of(steady.Context.Databases)));
        Assert.That(refused, Is.InRange(steps / 50, 3 * steps), "the data must cross the limits");
    }

    private static Request[] Wrap(Wrapping wrapping, params string[] words) => wrapping switch
    {
        Wrapping.Transaction => [new("MULTI"), new(words), new("EXEC")],
        Wrapping.Script => [new(["EVAL", Call, "0", .. words])],
        Wrapping.Token => [new(["RAFT.ONCE", string.Concat(words), "EVAL", Call, "0", .. words])],
        _ => [new(words)],
    };

    internal enum Wrapping
    {
        None,
        Transaction,
        Script,
        Token,
    }

    /// <summary>An engine that applies every request as an entry.</summary>
    internal sealed class Replica : IDisposable
    {
        private long _index;

        public Replica()
        {
            Runner = new CommandRunner(Context, meter: null, ExceptionDispatchInfo.Throw);
            Budget.Members.SetMembers([1]);
            SetMemory(Memory);
        }

        public CommandContext Context { get; } = EngineState.Create();

        public CommandRunner Runner { get; }

        public MemoryBudget Budget => Context.Budget;

        public void SetMemory(long bytes) => Apply([EntryPayload.MemberMemory, .. GroupMemory.Encode(1, bytes)]);

        public string Run(string line) => Run(Request.Parse(line));

        public string Run(Request request) => Run([request]);

        /// <summary>Applies one request, or a transaction from MULTI to EXEC, and returns the reply as RESP.</summary>
        public string Run(Request[] requests, bool isMuted = false)
        {
            Context.Reply.Clear();
            Context.Reply.IsMuted = isMuted;
            Apply(requests.Length == 1 ? TestClient.Encode(requests)
                : TransactionPayload.Build([.. requests[1..^1].Select(one => TestClient.Encode(one))], []));
            return Encoding.Latin1.GetString(Context.Reply.Head[..Math.Min(Context.Reply.Head.Length, 200)]).TrimEnd();
        }

        /// <summary>Runs a script that calls a command many times.</summary>
        public string Loop(int rounds, string arguments) => Run(new Request(
            "EVAL", $"local text = string.rep('x', 6000) for i = 1, {rounds} do redis.call({arguments}) end", "0"));

        /// <summary>Saves and loads a snapshot, and returns its length.</summary>
        public long Reload()
        {
            RdbExtras extras = [];
            new SnapshotFields(new EntryId(1, _index), Context.Now, new string('0', 32), ClusterConfiguration.Empty)
                .AddTo(extras);
            foreach (ISnapshotPart part in Context.State.SnapshotParts)
                part.Save(extras);
            SnapshotSink sink = new(long.MaxValue);
            using (SnapshotView view = SnapshotView.Begin(Context.Databases, extras, sink, compress: false))
                Assert.That(view.Step(int.MaxValue));

            using MemoryStream file = new();
            sink.WriteTo(file);
            file.Position = 0;
            RdbReader reader = new(file, Context.Options);
            Databases loaded = new() { Now = Context.Now };
            reader.Load(loaded);
            Context.Databases.ReplaceWith(loaded);
            foreach (ISnapshotPart part in Context.State.SnapshotParts)
                part.Restore(reader.Extras);
            return file.Length;
        }

        public void Dispose()
        {
            Scripts.Of(Context).Dispose();
            Context.Reply.Dispose();
        }

        public void Apply(byte[] payload) =>
            Runner.Apply(Runner.Prepare(payload), new EntryPosition(1, ++_index), 1_700_000_000_000 + (7 * _index));
    }
}
