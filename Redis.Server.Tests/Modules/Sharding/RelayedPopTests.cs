using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Node 5 relays pops to the group of the nodes 1 to 3, whose leader is node 1.</summary>
internal sealed class RelayedPopTests
{
    private const string Script = "EVAL \"return redis.call('lpop', KEYS[1])\" 1 jobs";

    private SimulatedCluster _cluster = null!;

    private long StoredBytes => _cluster[2].Server.Context.Databases.StoredReplies.CountedBytes;

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [TestCase("LPOP jobs", "a", 1)]
    [TestCase("BLPOP jobs 0", "[jobs, a]", 1)]
    [TestCase("HELLO 3; LMPOP 1 jobs LEFT", "[jobs, [a]]", 1)]
    [TestCase(Script, "a", 1)]
    [TestCase("MULTI; LPOP jobs; LLEN jobs; EXEC", "OK QUEUED QUEUED [a, 2]", 1)]
    [TestCase("LPOP jobs; LPOP jobs", "a b", 2)]
    [TestCase("INCR n; LPOP jobs", "-TIMEOUT no reply from leader a", 1)]
    [LongInGate(DefaultCases = 5)]
    public void APopWhoseReplyDiesWithTheLeader_GetsItsElement(string requests, string replies, int popped)
    {
        SimulatedClient worker = Start();
        if (requests.StartsWith("HELLO 3; ", StringComparison.Ordinal))
            worker.Call("HELLO 3");

        string[] lines = [.. requests.Split("; ").Where(line => line != "HELLO 3")];
        _cluster.Network.Cut(1, 5);
        worker.Send(lines);
        _cluster.RunFor(100);
        Assert.That(_cluster[1].Call("LLEN jobs"), Is.EqualTo($"{3 - popped}"));
        _cluster.Network.Reset(5, 1);
        _cluster[1].Crash();
        _cluster.Network.Heal();

        Assert.That(string.Join(' ', lines.Select(_ => worker.Read())), Is.EqualTo(replies));
        Assert.That(worker.Call("LLEN jobs"), Is.EqualTo($"{3 - popped}"));
    }

    [Test]
    public void APopAtASilentLeader_RunsOnce_AtItsSuccessor([Values] bool hasRun)
    {
        SimulatedClient worker = Start();
        _cluster[1].Pause(!hasRun);
        _cluster.Network.Cut(1, 5);
        worker.Send("LPOP jobs");
        _cluster.RunFor(100);
        _cluster[1].Pause();

        Assert.That(worker.Read(), Is.EqualTo("a"));
        _cluster.RunFor(500);
        _cluster[1].Pause(false);
        _cluster.Network.Heal();
        _cluster.RunFor(2000);
        Assert.That(worker.Call("LRANGE jobs 0 -1"), Is.EqualTo("[b, c]"));
    }

    [Test]
    public void APopInDoubt_IsNotSentAgain_OnceItsReplyMayHaveExpired()
    {
        SimulatedClient worker = Start("--once-retention 4");
        _cluster.Network.Cut(1, 5);
        worker.Send(Script);
        _cluster.RunFor(100);
        _cluster[1].Crash();
        _cluster[2].Crash();

        _cluster.RunUntil(() => worker.IsClosed, TimeSpan.FromSeconds(4));
        Assert.That(worker.Available, Is.Zero);
        _cluster.RunFor(4000);
        _cluster[2].Start();
        _cluster.RunUntil(() => _cluster[2].IsLeader || _cluster[3].IsLeader);
        Assert.That(_cluster[5].Call("LLEN jobs"), Is.EqualTo("2"));
    }

    [Test]
    public void TheRepliesOfAnsweredPops_AreReleased_ButNotThoseOfAClientsTokens()
    {
        SimulatedClient worker = Start();

        Assert.That(worker.Pipeline("LPOP jobs", Script, "BLPOP none 0.01"), Is.EqualTo(["a", "b", "nil"]));
        _cluster.RunFor(500);
        Assert.That(StoredBytes, Is.Zero);

        Assert.That(worker.Call("RAFT.ONCE own LPOP jobs"), Is.EqualTo("c"));
        _cluster.RunFor(500);
        Assert.That(worker.Call("RAFT.ONCE own LPOP jobs"), Is.EqualTo("c"));
    }

    [Test]
    public void AScriptWithAToken_KeepsItsUsersRights_AndItsTokenIsReleased()
    {
        SimulatedClient worker = Start();
        worker.Pipeline("ACL SETUSER worker on >secret ~jobs +eval +lpop", "AUTH worker secret");

        Assert.That(worker.Call(Script), Is.EqualTo("a"));
        Assert.That(worker.Call(Script.Replace("lpop", "del", StringComparison.Ordinal)), Does.Contain("ACL failure"));
        _cluster.RunFor(500);
        Assert.That(StoredBytes, Is.Zero);
    }

    [TestCase("WATCH jobs; MULTI; LPOP jobs; EXEC", "[a]")]
    [TestCase("MULTI; LPOP jobs; ECHO here; EXEC", "[a, here]")]
    [TestCase("MULTI; LPOP jobs; OBJECT REFCOUNT jobs; EXEC", "[a, 1]")]
    public void APopThatCannotHaveAToken_IsStillServed(string requests, string reply) =>
        Assert.That(Start().Pipeline(requests.Split("; "))[^1], Is.EqualTo(reply));

    private SimulatedClient Start(string options = "")
    {
        ClusterSettings settings = new()
        {
            Options = $"--raft.follower-proxy yes --raft.proxy-response-timeout 1500 {options}".Trim(),
        };
        SimulatedShards shards = new(settings, "0:16000", "16001:16383");
        _cluster = shards.Cluster;
        shards.LinkAll();
        SimulatedClient worker = _cluster[5].Connect();
        worker.Call("RPUSH jobs a b c");
        return worker;
    }
}
