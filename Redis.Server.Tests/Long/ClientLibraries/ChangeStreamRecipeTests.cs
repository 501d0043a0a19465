using System.Diagnostics;
using NUnit.Framework;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>Runs the recipes of docs/changes.md, as they stand there, with redis-py against real processes.</summary>
[Category("Long")]
[Category("Nightly")]
[TestFixture]
internal sealed class ChangeStreamRecipeTests()
    : SharedCluster(3, [.. TestCluster.ProductTiming, "--change-stream", "changes"])
{
    private const string Driver = """
        import random, re, sys, threading, time
        exec("".join(re.findall(r"```python\n(.*?)```", open(sys.argv[1]).read(), re.S)))
        nodes = [redis.Redis("127.0.0.1", int(port), decode_responses=True, socket_timeout=20) for port in sys.argv[2:]]

        def call(action):
            for attempt in range(300):
                try:
                    return action(nodes[attempt % len(nodes)])
                except redis.RedisError as error:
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

    [Test]
    public async Task AConsumer_KeepsItsCopy_ThroughAKilledLeaderAndAMinuteOfItsOwnAbsence()
    {
        string python = File.Exists("/usr/bin/python3") ? "/usr/bin/python3" : "python3";
        if (InstalledProgram.Find("python3") is null
            || (await ExternalProcess.RunAsync(python, "-c", "from redis.retry import Retry")).Code != 0)
        {
            Assert.Ignore("redis-py 4 or newer is not installed.");
        }

        // The consumer begins at the node that is killed.
        TestNode leader = await Cluster.LeaderAsync();
        IEnumerable<string> ports = Cluster.Nodes.OrderBy(node => node != leader).Select(node => $"{node.Port}");
        ProcessStartInfo start = new(python, ["-c", Driver, SourceTree.PathOf("docs", "changes.md"), .. ports])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using ExternalProcess process = ExternalProcess.Start(start);
        Task<(int Code, string Output)> consumer = process.EndAsync(TimeSpan.FromMinutes(5));
        await Eventually.TrueAsync("the consumer to follow",
            async () => consumer.IsCompleted || await leader.AskAsync("EXISTS", "following") == ":1");
        leader.Process.Kill();
        await (await Cluster.LeaderAsync()).AskAsync("SET", "killed", "1");
        leader.Start();

        // The first gap is the reset with which the stream begins, and the second the trimmed event.
        (int code, string output) = await consumer;
        Assert.That((code, output.Trim().ReplaceLineEndings("; ")), Is.EqualTo(
            (0, "loads 1 equal True; expiries True handled True gaps 1; loads 1 equal True gaps 2")));
        await Cluster.AssertAlikeAsync();
    }
}
