using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Modules.Sharding;
using Redis.Server.Replica;
using Redis.Server.Tests.Engine.Rdb;
using Redis.Server.Tests.Simulation;
using static Redis.Server.Tests.Engine.Rdb.EngineGroup;

namespace Redis.Server.Tests.Engine;

/// <summary>A bug that strikes all nodes alike becomes an error, and is reported once, wherever it occurs.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class InternalErrorTests : IDisposable
{
    private const string Error = "-ERR internal error, see the server's log";
    private const string InScript = "internal error: KeyNotFoundException";

    private static readonly byte[] Undecodable =
        new RequestHeaders { Caller = [.. "user guest nonsense"u8] }.Wrap(FrameOf("SET k v"));

    private readonly Command _failing =
        new("fail", 1, CommandFlags.Write, AclCategories.None, static (_, _) => throw new KeyNotFoundException());

    private readonly List<string> _reported = [];
    private readonly CommandContext _context;
    private readonly CommandRunner _runner;
    private long _index;

    public InternalErrorTests()
    {
        _context = EngineState.Create(new CommandTable([.. ReplicatedCommands.Rows, _failing]));
        _runner = new CommandRunner(_context, onDefect: error => _reported.Add(error.Message));
    }

    public void Dispose() => Scripts.Of(_context).Dispose();

    [TestCase("FAIL", Error, "'fail'")]
    [TestCase("RAFT.ONCE token FAIL", Error, "'fail'")]
    [TestCase("EVAL \"redis.call('FAIL')\" 0", InScript, "'fail', called by 'eval'")]
    [TestCase("EVAL \"local _, e = pcall(redis.call, 'FAIL') return e\" 0", InScript, "'fail', called by 'eval'")]
    [TestCase("FCALL f 0", ":1", "'fail', called by 'fcall'")]
    public void ABug_IsReportedWithItsCommand(string request, string reply, string source)
    {
        Apply(FrameOf("FUNCTION LOAD \"#!lua name=lib\\nredis.register_function('f', function() "
            + "pcall(redis.call, 'FAIL') return redis.call('INCR', 'behind') end)\""));

        Assert.That(Apply(FrameOf(request)), Does.Contain(reply));
        Assert.That(_reported, Is.EqualTo([$"Internal error in {source}"]));
    }

    [Test]
    public void ABugInATransaction_EndsIt_AndIsReportedEachTime()
    {
        byte[] transaction = TransactionPayload.Build([FrameOf("INCR k"), FrameOf("FAIL"), FrameOf("DEL k")]);

        Assert.That((Apply(transaction), Apply(transaction)), Is.EqualTo((Error, Error)));

        Assert.That(Apply(FrameOf("INCR k")), Is.EqualTo(":3"));
        Assert.That(_reported, Has.Count.EqualTo(2).And.All.EndsWith("in 'fail'"));
    }

    [Test]
    public void ABugInDecoding_IsNotBlamedOnTheCommandBefore()
    {
        Apply(FrameOf("DEL k"));

        Assert.That(Apply(Undecodable), Is.EqualTo(Error));

        Assert.That(_context.Databases.Count, Is.Zero);
        Assert.That(_reported, Is.EqualTo(["Internal error in an entry"]));
    }

    [Test]
    public void ABugInAnUnblockedCommand_IsAnErrorOfThatCommand()
    {
        Apply(FrameOf("RPUSH k job"));
        BlockedClient waiter = new(new EntryPosition(1, 1), 0, RedisType.List, [], [], 0);

        _context.State.Once.Serve(waiter, _failing, default);

        Assert.That(Encoding.ASCII.GetString(_context.Reply.Written), Is.EqualTo($":1\r\n{Error}\r\n"));
        Assert.That(_reported, Is.EqualTo(["Internal error in 'fail'"]));
    }

    [Test]
    public void ABugInACommandOfAnUpstreamRedis_StopsTheFollowing()
    {
        ReplicationSource source =
            new SourceCommands(_context).Run(new ReplicationSource(SourceId: 0, Host: "", Port: 0), FrameOf("FAIL"));

        Assert.That(source.StopReason, Does.Contain("could not be run"));
        Assert.That(_reported, Is.EqualTo(["Internal error in 'fail'"]));
    }

    [Test]
    public void ABugThatAScriptCatches_FailsATest()
    {
        using LocalExecutor node = new(_failing);

        Assert.That(() => node.Run("EVAL", "pcall(redis.call, 'FAIL')", "0"),
            Throws.InnerException.TypeOf<InternalErrorException>());
    }

    [Test]
    public void ABug_FailsAGeneratedLog()
    {
        using EngineGroup group = new(_context.Version);

        Assert.That(() => group.Apply(Undecodable), Throws.TypeOf<SimulationException>());
    }

    [Test]
    public void ABugInADeferredCommand_IsLogged_WhichFailsASimulation()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        cluster[1].Server.Parts.Hooks.NodeSubcommands["fail"] = (client, _, _) =>
            ShardCommands.Defer(client, Task.FromException<string?>(new KeyNotFoundException()));

        Assert.That(() => cluster[1].Call("RAFT.NODE FAIL"),
            Throws.TypeOf<SimulationException>().With.Message.Contains("Internal error in 'raft.node'"));
    }

    [Test]
    public void AFlood_IsCountedWhole_AndLoggedUpToALimitInEachMinute()
    {
        const int limit = InternalErrorLog.MaxPerMinute;
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        for (int minute = 1; minute <= 2; minute++)
        {
            for (int i = 0; i < limit + 2; i++)
                cluster[1].InjectInternalError("set");
            cluster.RunFor(61_000);

            Assert.That(cluster[1].Warnings, Has.Exactly(minute * limit).StartsWith("Internal error in 'set'"));
            Assert.That(cluster[1].Warnings, Has.Exactly(minute).Contains("only counted"));
            Assert.That(cluster[1].Info().Field("raft_internal_error_warning"),
                Does.Contain($"had {minute * (limit + 2)} internal"));
        }
    }

    private string Apply(byte[] payload)
    {
        _context.Reply.Clear();
        _runner.Apply(_runner.Prepare(payload), new EntryPosition(1, ++_index), time: 1);
        return Encoding.ASCII.GetString(_context.Reply.Written).TrimEnd();
    }
}
