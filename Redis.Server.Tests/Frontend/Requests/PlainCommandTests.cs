using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>The shortcuts for commands such as GET and SET change no reply and no statistic.</summary>
internal sealed class PlainCommandTests
{
    private SimulatedCluster _cluster = null!;
    private SimulatedClient _client = null!;

    [SetUp]
    public void Start()
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        _client = _cluster[1].Connect();
        _client.Call("ACL SETUSER ann on >pw ~a* +@all");
    }

    [TearDown]
    public void Stop()
    {
        _client.Dispose();
        _cluster.Dispose();
    }

    [TestCase("AUTH ann pw", "-NOPERM")]
    [TestCase("MULTI", "QUEUED")]
    [TestCase("SUBSCRIBE channel", "-ERR Can't execute 'set'")]
    [TestCase("CONFIG SET maxmemory 1", "-OOM")]
    public void ACachedVerdict_EndsWithTheRequestThatChangesIt(string change, string reply)
    {
        string[] replies = [.. _client.Pipeline("SET k 1", "GET k", change, "SET k 2")];

        Assert.That(replies[..2], Is.EqualTo(new[] { "OK", "1" }));
        Assert.That(replies[3], Does.StartWith(reply));
        Assert.That(_cluster[1].Call("GET k"), Is.EqualTo("1"));
    }

    [Test]
    public void ARestrictedUser_IsCheckedForEachKey()
    {
        _client.Call("AUTH ann pw");

        string[] replies = [.. _client.Pipeline("SET a 1", "SET b 1", "GET a", "GET b", "MGET a b")];

        Assert.That(replies.Select(reply => reply.Split(' ')[0]),
            Is.EqualTo(new[] { "OK", "-NOPERM", "1", "-NOPERM", "-NOPERM" }));
    }

    [Test]
    public void ReusedSlots_KeepNoArgumentsOfEarlierRequests()
    {
        _client.Call("SELECT 3");
        for (int round = 0; round < 3; round++)
        {
            Assert.That(_client.Call($"SET k {round} EX 100"), Is.EqualTo("OK"));
            Assert.That(_client.Call("GET k"), Is.EqualTo($"{round}"));
            Assert.That(_client.Call("MSET a 1 b 2 c 3"), Is.EqualTo("OK"));
            Assert.That(_client.Call("EVAL \"return redis.call('GET', 'c')\" 0"), Is.EqualTo("3"));
            Assert.That(_client.Call("MGET a b c a b"), Is.EqualTo("[1, 2, 3, 1, 2]"));
        }
    }

    [TestCase(10_000, 0)]
    [TestCase(0, 100)]
    public void ReadsThatAreTimedTogether_AreAllCounted(int slowerThan, int logged)
    {
        _client.Call($"CONFIG SET slowlog-log-slower-than {slowerThan}");

        _client.Pipeline([.. Enumerable.Range(0, 110).Select(i => i % 11 == 5 ? "STRLEN k" : "GET k")]);

        Assert.That(_client.Call("INFO commandstats"), Does.Contain("cmdstat_get:calls=100,"));
        Assert.That(_client.Call("LATENCY HISTOGRAM get"), Does.Match(@"calls, 100, histogram_usec, \[.*\b100\]"));
        Assert.That(_client.Call("SLOWLOG GET 128").Split("[GET, k]"), Has.Length.EqualTo(logged + 1));
    }
}
