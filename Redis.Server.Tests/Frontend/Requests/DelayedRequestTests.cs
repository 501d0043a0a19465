using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Requests that are decided later than they arrived, or by a node that is behind.</summary>
[TestFixture]
internal sealed class DelayedRequestTests
{
    private SimulatedCluster _cluster = null!;

    [SetUp]
    public void Start() => _cluster = SimulatedCluster.Start();

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [TestCase("SET k v")]
    [TestCase("RAFT.ONCE token SET k v")]
    [TestCase("EVAL \"return redis.call('SET', 'k', 'v')\" 0")]
    public void AnAcknowledgedDeletion_MakesRoomAtALaggingFollower(string write)
    {
        _cluster[1].Call("SETRANGE big 3000000 x");
        foreach (SimulatedNode node in _cluster.Nodes)
            node.Configure("maxmemory", "2mb");

        _cluster.Converge();
        SimulatedClient client = _cluster[2].Connect();
        Assert.That(client.Call(write), Does.StartWith("-OOM"));
        _cluster[2].WithholdEntries();
        Assert.That(_cluster[1].Call("DEL big"), Is.EqualTo("1"));
        client.Send(write);
        _cluster.RunFor(100);
        _cluster[2].WithholdEntries(false);

        Assert.That(client.Read(), Is.EqualTo("OK"));
    }

    [Test]
    public void ABlockingCommandBehindAStalledLogin_TakesNothingAfterItsClientHasLeft()
    {
        _cluster[2].WithholdEntries();
        _cluster[1].Call("ACL SETUSER ann on >pw ~* +@all");
        SimulatedClient worker = _cluster[2].Connect();
        worker.Send("AUTH ann pw", "BLPOP jobs 0");
        _cluster.RunFor(1500);
        worker.Dispose();
        _cluster[1].Call("RPUSH jobs a");
        _cluster[2].WithholdEntries(false);
        _cluster.RunFor(500);

        Assert.That(_cluster[1].Call("LLEN jobs"), Is.EqualTo("1"));
    }

    [Test]
    public void AResumedReadFromTheEndOfAStream_CanBeRepeatedWithItsToken()
    {
        const string Read = "RAFT.ONCE token XREAD BLOCK 0 STREAMS s $";
        SimulatedClient reader = _cluster[2].Connect();
        Interrupt(reader, Read, "XADD s 1-1 f v");
        string answer = reader.Read();

        Assert.That(answer, Does.Contain("1-1"));
        Assert.That(_cluster[3].Call(Read), Is.EqualTo(answer));
    }

    [Test]
    public void AResumedCommand_ObeysARevocation()
    {
        _cluster[1].Call("ACL SETUSER ann on >pw ~* +@all");
        SimulatedClient worker = _cluster[2].Connect();
        worker.Call("AUTH ann pw");
        Interrupt(worker, "BLPOP jobs 0", "ACL SETUSER ann -blpop", "RPUSH jobs a");

        Assert.That(worker.Read(), Does.StartWith("-NOPERM"));
        Assert.That(_cluster[1].Call("LLEN jobs"), Is.EqualTo("1"));
    }

    /// <summary>A header in the wrong place would be an entry of unknown kind, which stops all nodes.</summary>
    [Test]
    public void AResumedCommand_CanBeSentToAnotherGroupWithAsking()
    {
        byte[] frame = Frame("BLPOP", "jobs", "0");
        BlockedClient waiter = new(default, long.MaxValue, RedisType.List, [], frame, 0);
        ReadOnlySpan<byte> relayed = Envelope.WithoutLogHeaders(ResumedPayload.Build(waiter));
        Envelope sent = new(new RequestHeaders { IsAsking = true }.Wrap(relayed));

        Assert.That(sent.Request.ToArray(), Is.EqualTo(frame));
    }

    [Test]
    public void AFullGroup_LeavesARequestWithATokenFromAnotherGroupToItsLog()
    {
        CrossGroupRequests full = new(_cluster[1].Server.Context, ShardState.Of(_cluster[1].Server.Context),
            "node:6379", static () => true, _cluster[1].Server.Parts.Capacity.Replicas);
        ReadOnlyMemory<byte> once = Frame("RAFT.ONCE", "token", "INCR", "n"), plain = Frame("INCR", "n");

        Assert.That(full.Admit(ref once), Is.Null);
        Assert.That(new Envelope(once.Span).Flags.IsOutOfMemory);
        Assert.That(Encoding.ASCII.GetString(full.Admit(ref plain)!), Does.StartWith("-OOM"));
    }

    [Test]
    public void ALeaderThatRemovesItself_RepliesFirst([Range(1, 8)] int seed)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new() { Seed = seed, PreemptionPercent = 50 });
        SimulatedNode leader = cluster.Leader;
        SimulatedClient client = leader.Connect();
        client.Call("PING");

        Assert.That(client.Call($"RAFT.NODE REMOVE {leader.MemberId}"), Is.EqualTo("OK"));
        cluster.RunUntil(() => leader.IsRemoved, TimeSpan.FromSeconds(2));
    }

    private static byte[] Frame(params string[] words) =>
        Encoding.ASCII.GetBytes($"*{words.Length}\r\n{string.Concat(words.Select(w => $"${w.Length}\r\n{w}\r\n"))}");

    /// <summary>Pauses node 2 until the leader has removed the client's waiter, and runs commands meanwhile.</summary>
    private void Interrupt(SimulatedClient client, string blocking, params string[] meanwhile)
    {
        client.Send(blocking);
        _cluster.RunUntil(() => _cluster.Nodes.All(node => node.Server.Host.ApplyLoop.WaiterCount == 1));
        _cluster[2].Pause();
        _cluster.RunUntil(() => _cluster[1].Server.Host.ApplyLoop.WaiterCount == 0);
        foreach (string command in meanwhile)
            _cluster[1].Call(command);

        _cluster[2].Pause(false);
    }
}
