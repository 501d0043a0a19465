using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Loading;
using Redis.Server.Frontend.Requests;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Protocol;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine;

/// <summary>
/// A command failure that occurs on only one node stops that node, wherever the command runs, so that it never
/// continues with data that differs from the other nodes'.
/// </summary>
[TestFixture]
internal sealed class NodeFaultTests
{
    private const string Library = """
        #!lua name=lib
        redis.register_function('f', function(keys) redis.pcall('FAIL') redis.call('SET', 'behind', 1) end)
        """;

    private static readonly Exception[] OfThisNode =
    [
        new OutOfMemoryException(), new InsufficientExecutionStackException(), new IOException("No space left"),
        new PlatformNotSupportedException(), new TypeInitializationException("T", new OutOfMemoryException()),
        new InvalidOperationException("The copy could not be loaded", new OutOfMemoryException()),
    ];

    [Test]
    public void ANodeLocalFailure_StopsTheNode(
        [ValueSource(nameof(OfThisNode))] Exception fault,
        [Values("FAIL", "EVAL redis.call('FAIL')", "EVAL redis.pcall('FAIL')",
            "EVAL while(true)do(pcall)(redis.call,'FAIL')redis.pcall('SET','behind',1)end",
            "EVAL coroutine.wrap(function()pcall(redis.call,'FAIL')end)()redis.call('SET','behind',1)",
            "FCALL f")] string command)
    {
        using LocalExecutor node = new(Failing(fault));
        node.Run("FUNCTION", "LOAD", Library);
        string[] words = command.Split(' ', 2);
        Exception? thrown = Assert.Catch(() => node.Run(words.Length == 1 ? words : [.. words, "0"]));
        Assert.That(DeterministicFault.IsDeterministic(thrown!), Is.False);
        Assert.That(thrown!.GetBaseException(), Is.SameAs(fault.GetBaseException()));
        Assert.That(node.Run("EXISTS", "behind").AsString, Is.EqualTo("0"));
    }

    /// <summary>A defect fails identically on every node, so the cluster continues.</summary>
    [Test]
    public void ADefect_IsAnErrorOfTheScript()
    {
        using LocalExecutor node = new(Failing(new KeyNotFoundException("?")));
        Assert.That(
            node.Run("EVAL", "local _, e = pcall(redis.call, 'FAIL') redis.call('SET', 'behind', 1) return e", "0").AsString,
            Does.Contain("internal error: KeyNotFoundException"));
        Assert.That(node.Run("EXISTS", "behind").AsString, Is.EqualTo("1"));
    }

    [Test]
    public void ADefectInDecodingAnEntry_IsAnErrorOfThatEntry()
    {
        CommandContext context = new() { Table = new CommandTable(ReplicatedCommands.Rows) };
        CommandRunner runner = new(context);
        byte[] payload = CallerPayload.Build("user guest nonsense"u8, TestClient.Encode(new Request("SET", "k", "v")));
        runner.Apply(runner.Prepare(payload), new LogEntry(new EntryId(1, 1), EntryType.Application, 1, payload),
            client: null);
        Assert.That(context.Reply.Written.StartsWith("-ERR internal error"u8));
        Assert.That(context.Databases.Count, Is.Zero);
    }

    [Test]
    public void ADefectInAnUnblockedCommand_IsAnErrorOfThatCommand()
    {
        CommandContext context = new() { Table = new CommandTable(ReplicatedCommands.Rows) };
        new CommandRunner(context)
            .Prepare(EntryPayload.TickBytes);
        BlockedClient waiter = new(new EntryPosition(1, 1), 0, RedisType.List, [], [], 0);
        context.State.Once.Serve(waiter, Failing(new KeyNotFoundException()), default);
        Assert.That(context.Reply.Written.StartsWith("-ERR internal error"u8));
    }

    /// <summary>The script needs the leader's decisions while it runs.</summary>
    [Test]
    public void AFailureWhileAScriptAwaitsTheLeadersDecision_StopsTheNode()
    {
        using LocalExecutor node = new();
        node.Scripts.Monitor.Host = new FailingHost();
        Assert.Throws<NodeFaultException>(() => node.Run("EVAL", "while true do pcall(error) end", "0"));
    }

    [Test]
    public void AKeyThatDoesNotFit_AbortsLoadingASnapshot()
    {
        using KeyLoader loader = new();
        loader.Add(null!, [], default, 0);
        Assert.Throws<NullReferenceException>(loader.Finish);
    }

    /// <summary>It would otherwise apply the same entry again, on top of its partial effects.</summary>
    [Test]
    public void ANodeThatFails_DoesNothingMore()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        int runs = 0;
        void FailAndGoOn()
        {
            ServerApplyLoop application = cluster[1].Server.Host.ApplyLoop;
            application.Post(() =>
            {
                runs++;
                throw new OutOfMemoryException();
            });
            application.Post(() => runs++);
        }

        Assert.Throws<SimulationException>(() =>
        {
            cluster[1].Post(FailAndGoOn);
            cluster.RunFor(100);
        });
        Assert.That(runs, Is.EqualTo(1));
    }

    private static Command Failing(Exception fault) =>
        new("fail", 1, CommandFlags.Write, AclCategories.None, (_, _) => throw fault);

    private sealed class FailingHost : IScriptHost
    {
        public long BusyThreshold => long.MaxValue;

        public long Milliseconds => Environment.TickCount64;

        public bool IsLeader => true;

        public ScriptVerdict WaitForVerdict(long entry, int number) => throw new InvalidOperationException("No answer");

        public byte[]? WaitForLeaderReply(long entry, int number, byte[] localReply) =>
            throw new InvalidOperationException("No answer");

        public void ServeOtherClients(bool isFirst)
        {
        }

        public IReadOnlyList<byte[]> GetCommandArguments() => [];
    }
}
