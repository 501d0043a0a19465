using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Tests.Frontend.Health;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Determinism;

/// <summary>A script that has written runs to its end, and an operator can undo one that has none.</summary>
internal sealed class EndlessScriptTests : FreshSimulation
{
    /// <summary>Lua that counts as more than a billion instructions, and takes little time.</summary>
    public const string MuchWork = "local text = string.rep('x', 1e6) for i = 1, 130 do redis.log(0, text) end";

    // It asks the leader in each round, and so waits in simulated time.
    private const string Endless = "redis.call('incr', 'half') while true do redis.call('info', 'cluster') end";

    private const string Transfer = $"EVAL \"redis.call('decr', 'from') {MuchWork} return redis.call('incr', 'to')\" 0";
    private const string Stopped = "Script stopped after 1000000000 instructions";

    [TestCase(GroupVersion.WholeRequests, "", true)]
    [TestCase(GroupVersion.WholeRequests, "--script-max-memory 100mb", true)]
    [TestCase(GroupVersion.WholeRequests, "--script-max-instructions 1000000000", false)]
    public void OnlyTheDefaultLimit_SparesAScriptThatHasWritten(int version, string options, bool isSpared)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { VersionLimit = version, Options = options });

        Assert.That(Cluster[2].Call(Transfer), isSpared ? Is.EqualTo("1") : Does.Contain(Stopped));

        Cluster[3].Restart();
        Cluster.Converge();
        Assert.That(Cluster[3].Call("MGET from to"), Is.EqualTo(isSpared ? "[-1, 1]" : "[-1, nil]"));
        AssertAlike();
    }

    [Test]
    public void TheDefaultLimit_SparesNoScript_InAnOlderLog()
    {
        Cluster.ApplyAsOf(GroupVersion.WholeRequests - 1);

        Assert.That(Cluster[1].Call(Transfer), Does.Contain(Stopped));
        Assert.That(Cluster[1].Call("MGET from to"), Is.EqualTo("[-1, nil]"));
    }

    [Test]
    public void TheLimit_HoldsUntilTheFirstWrite_AndAgainForTheNextScript()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        string late = $"EVAL \"redis.call('get', 'k') {MuchWork} redis.call('incr', 'k')\" 0";

        Assert.That(Cluster[1].Connect().Pipeline("MULTI", Transfer, late, "EXEC")[^1],
            Does.StartWith("[1, ").And.Contain(Stopped));
        Assert.That(Cluster[1].Call("GET k"), Is.EqualTo("nil"));
    }

    [Test]
    public void ConfigSet_ChoosesALimitForTheGroup_UntilItIsSetToZero()
    {
        Assert.That(Cluster[1].Call("CONFIG SET script-max-instructions 999999"), Does.Contain("at least 1000000"));
        Assert.That(Cluster[1].Call("CONFIG SET script-max-instructions 1000000000"), Is.EqualTo("OK"));
        Cluster.Converge();
        Assert.That(Cluster[2].Call(Transfer), Does.Contain(Stopped));

        Assert.That(Cluster[1].Call("CONFIG SET script-max-instructions 0"), Is.EqualTo("OK"));
        Cluster.Converge();
        Assert.That(Cluster[2].Call(Transfer), Is.EqualTo("1"));
    }

    /// <summary>After one kill the nodes run the script again, and after two they are held.</summary>
    [Test]
    [LongInGate(DefaultCases = 2)]
    public void TheRemedy_IsNamedEverywhere_AndUndoesTheScript([Values(1, 3)] int nodes, [Values(0, 1, 2)] int kills)
    {
        string remedy = Begin(nodes, $"EVAL \"{Endless}\" 0",
            $"script {ScriptCache.ComputeDigest(Encoding.ASCII.GetBytes(Endless))}");
        for (int kill = 0; kill < kills; kill++)
        {
            foreach (SimulatedNode node in Cluster.Nodes)
                node.Restart();

            AwaitStuck();
        }

        AssertNamedAndUndone(remedy, kills < 2 ? "-BUSY Redis is busy running a script. " : "-HELD ");
    }

    [Test]
    public void AFunction_IsNamedByItsName()
    {
        string remedy = Begin(nodes: 1, "FCALL spin 0", "function spin");

        Assert.That(Cluster[1].Call("FUNCTION KILL"), Does.StartWith("-UNKILLABLE").And.Contain(remedy));
        Assert.That(Cluster[1].Call("INFO"), Does.StartWith("-BUSY"), "as in Redis");
        AssertNamedAndUndone(remedy, "-BUSY Redis is busy running a script. ");
    }

    /// <summary>Returns the advice that must be given.</summary>
    private string Begin(int nodes, string call, string name)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = nodes, Options = "--busy-reply-threshold 100" });
        Cluster[1].Connect().Pipeline("SET kept 1",
            $"FUNCTION LOAD \"#!lua name=l\\nredis.register_function('spin', function() {Endless} end)\"");
        Cluster[nodes].Connect().Send(call);
        AwaitStuck();
        return $"If {name} does not end, RAFT.HELD SKIP {Cluster[1].Server.Host.Status.Slow!.Index} undoes it";
    }

    private void AwaitStuck()
    {
        Cluster.RunUntil(() => Cluster.Nodes.All(node =>
            node is { IsUp: true, KnowsLeader: true } && (node.Held ?? node.Server.Host.Status.Slow) is not null));
        Cluster.RunFor(200); // the mark reaches its file
    }

    private void AssertNamedAndUndone(string remedy, string error)
    {
        string name = remedy["If ".Length..remedy.IndexOf(" does", StringComparison.Ordinal)];
        string skip = remedy[remedy.IndexOf("RAFT", StringComparison.Ordinal)..^" undoes it".Length];
        using HealthViews views = new(Cluster);
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(node.Call("GET kept"), Does.StartWith(error).And.Contain(remedy));
            Assert.That(node.Warnings, Has.Some.Contains(name).And.Some.Contains(skip));
            Assert.That(node.Call("INFO raft"), Does.Contain(remedy));
        }

        Assert.That(views.Status(Cluster[1]).Text, Does.Contain("WARNING").And.Contain(remedy));
        Assert.That(views.Page(Cluster[1]).Select(warning => warning.Action), Has.Some.Contains(remedy));

        Assert.That(Cluster.Nodes[^1].Call(skip), Is.EqualTo("OK"));

        Cluster.RunFor(2000);
        Cluster.RunUntil(() => Cluster.Nodes.All(node => node.IsLoaded));
        Cluster.Converge();
        Assert.That(Cluster.Nodes.Select(node => node.Call("MGET kept half")), Is.All.EqualTo("[1, nil]"));
        AssertAlike();
    }
}
