using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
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
        loader.Add(null!, [], default, 0, usage: -1);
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
