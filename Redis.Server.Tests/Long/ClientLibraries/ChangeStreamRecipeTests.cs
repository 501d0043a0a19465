using System.Diagnostics;
using NUnit.Framework;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>Runs the recipes that docs/changes.md links to, with redis-py against real processes.</summary>
[Category("Long")]
[TestFixture]
internal sealed class ChangeStreamRecipeTests()
    : SharedCluster(3, ["--change-stream", "changes"])
{
    // The clients have no timeout and repeat nothing by themselves, so a request that hangs fails its test.
    private const string Preamble = """
        import random, re, sys, threading, time
        from redis.backoff import NoBackoff
        from redis.retry import Retry
        exec(open(sys.argv[1]).read())
        nodes = [redis.Redis("127.0.0.1", int(port), decode_responses=True, socket_timeout=None,
                             retry=Retry(NoBackoff(), 0)) for port in sys.argv[2:]]
        r = nodes[-1]
        r.config_set("change-stream", "changes", "change-stream-events", "A", "change-stream-keys", "")
        r.flushall()

        """;

    private const string Consumers = """
        copy, handled, gaps = Copy(), [], []
        def follow():
            copy.update(r)
        def work():
            handle_expiries(r, "worker", handled.append, lambda: gaps.append(1))
        for step in follow, work, work:
            step()

        """;

    private const string Failover = """
        # Only the errors of a failover are repeated.
        def call(action):
            for attempt in range(300):
                try:
                    return action(nodes[attempt % len(nodes)])
                except redis.ConnectionError as error:
                    failure = error
                except redis.ResponseError as error:
                    if not re.search("TIMEOUT|TRYAGAIN|CLUSTERDOWN|NOTLEADER", f"{error!r}".upper()):
                        raise
                    failure = error
                time.sleep(0.1)
            raise failure

        def change(r):
            pipe = r.pipeline(transaction=False)
            for _ in range(40):
                key, choice = f"key:{random.randrange(10_000)}", random.random()
                if choice < 0.1:
                    pipe.delete(key)
                else:
                    pipe.set(key, choice, px=random.randrange(1, 3000) if choice < 0.4 else None)
            pipe.execute()

        def write():
            while not done.wait(0.1):
                call(change)

        def follow_until(condition):
            loads = 0
            while not call(condition):
                loads += copy.last_id is None
                call(copy.update)
            return loads

        def is_current(r):
            return copy.last_id == r.xinfo_stream("changes")["last-generated-id"]

        def data(r):
            keys = list(r.scan_iter(count=1000, _type="string"))
            return dict(zip(keys, r.mget(keys)))

        call(lambda r: r.mset({f"key:{number}": number for number in range(10_000)}))
        copy, done = Copy(), threading.Event()
        writer = threading.Thread(target=write, daemon=True)
        writer.start()
        loads = follow_until(lambda r: len(copy.values) > 0)
        call(lambda r: r.set("following", 1))
        loads += follow_until(lambda r: "killed" in copy.values)
        time.sleep(60)
        done.set()
        writer.join()
        while call(lambda r: r.info("keyspace")["db0"]["expires"]) > 0:
            time.sleep(0.1)
        loads += follow_until(is_current)
        print("loads", loads, "equal", copy.values == call(data))

        expired = [event["key"] for _, event in call(lambda r: r.xrange("changes")) if event["event"] == "expired"]
        handled, gaps = [], []
        def work(r):
            handle_expiries(r, f"worker{random.randrange(3)}", handled.append, lambda: gaps.append(1))
            return r.xinfo_groups("changes")[0]["lag"]
        while call(work) != 0:
            pass
        print("expiries", len(expired) > 1000, "handled", handled == expired, "gaps", len(gaps))

        call(lambda r: r.pipeline(transaction=False).set("lost", 1).xtrim("changes", 0, False).set("kept", 1).execute())
        call(work)
        print("loads", follow_until(is_current), "equal", copy.values == call(data), "gaps", len(gaps))
        """;

    private static string Python => File.Exists("/usr/bin/python3") ? "/usr/bin/python3" : "python3";

    [SetUp]
    public async Task RequireRedisPyAsync()
    {
        if (InstalledProgram.Find("python3") is null
            || (await ExternalProcess.RunAsync(Python, "-c", "from redis.retry import Retry")).Code != 0)
        {
            Assert.Ignore("redis-py 4 or newer is not installed.");
        }
    }

    [Test]
    public async Task BothRecipes_FollowShortSessions_WithoutHanging() => Assert.That(await RunAsync(Consumers + """
        for number in range(100):
            r.set(f"session:{number}", 1, px=random.randrange(1, 30))
            while number % 2 == 0 and len(handled) <= number:
                work()
            follow()
            while copy.values:
                follow()
        while len(handled) < 100:
            work()
        print(handled == [f"session:{number}" for number in range(100)])
        """), Is.EqualTo("True"));

    [TestCase("change-stream", "", ExpectedResult = "follow; work")]
    [TestCase("change-stream", "other", ExpectedResult = "follow; work")]
    [TestCase("change-stream-events", "g", ExpectedResult = "follow; work")]
    [TestCase("change-stream-events", "x", ExpectedResult = "follow")]
    public Task<string> ARecipe_WhoseEventsAreNotRecorded_Raises(string option, string value) =>
        RunAsync(Consumers + $"""
            r.config_set("{option}", "{value}")
            for step in follow, work:
                try:
                    step()
                except RuntimeError:
                    print(step.__name__)
            """);

    [Test]
    public async Task BothRecipes_NoticeOnce_ThatTheNewestEventsWereDeleted() =>
        Assert.That(await RunAsync(Consumers + """
            gaps.clear()
            r.set("lost", 1)
            r.xtrim("changes", 0, False)
            for step in follow, follow, work, work:
                step()
            print(copy.values, len(gaps))
            """), Is.EqualTo("{'lost': '1'} 1"));

    [Test]
    public async Task TheCopy_HoldsOnlyTheSelectedKeys_AndGetsEachInItsOwnReply() => Assert.That(await RunAsync("""
        r.config_set("change-stream-keys", "a* b*")
        r.mset({f"{letter}{number}": 1 for letter in "abc" for number in range(150)})
        r.config_resetstat()
        copy = Copy()
        copy.update(r)
        print(len(copy.values), r.info("commandstats")["cmdstat_mget"]["calls"])
        """), Is.EqualTo("300 300"));

    [Test]
    [Category("Nightly")]
    public async Task AConsumer_KeepsItsCopy_ThroughAKilledLeaderAndAMinuteOfItsOwnAbsence()
    {
        TestNode leader = await Cluster.LeaderAsync();
        Task<string> consumer = RunAsync(Failover);
        await Eventually.TrueAsync("the consumer to follow",
            async () => consumer.IsCompleted || await leader.AskAsync("EXISTS", "following") == ":1");
        leader.Process.Kill();
        await (await Cluster.LeaderAsync()).AskAsync("SET", "killed", "1");
        leader.Start();

        // The first gap is the reset with which the stream begins, and the second the trimmed event.
        Assert.That(await consumer,
            Is.EqualTo("loads 1 equal True; expiries True handled True gaps 1; loads 1 equal True gaps 2"));
        await Cluster.AssertAlikeAsync();
    }

    /// <summary>Returns the lines that a program prints. The first of its nodes is the leader.</summary>
    private async Task<string> RunAsync(string program)
    {
        TestNode leader = await Cluster.LeaderAsync();
        IEnumerable<string> ports = Cluster.Nodes.OrderBy(node => node != leader).Select(node => $"{node.Port}");
        string recipes = SourceTree.PathOf("docs", "examples", "clients", "change_stream.py");
        ProcessStartInfo start = new(Python, ["-c", Preamble + program, recipes, .. ports])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using ExternalProcess process = ExternalProcess.Start(start);
        (int code, string output) = await process.EndAsync(TimeSpan.FromMinutes(5));
        Assert.That(code, Is.Zero, output);
        return output.Trim().ReplaceLineEndings("; ");
    }
}
