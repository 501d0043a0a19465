using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Only node 2 renames commands, and all members resolve the calls of its clients' scripts alike.</summary>
internal sealed class RenamedCommandInScriptTests : FreshSimulation
{
    private const string Unknown = "Unknown Redis command called from script";

    [Test]
    public void AScript_CallsARenamedCommand_OnlyByItsNewName([Values("default", "app")] string user)
    {
        Start(GroupVersion.Newest, "INCR", "a,b=c)", "GET", "Fetch", "OBJECT", "inspect");
        Cluster[1].Connect().Pipeline("ACL SETUSER app on nopass ~k* +@all", "FUNCTION LOAD \"#!lua name=l\\n"
            + "redis.register_function('f', function(_, a) return redis.call(a[1], 'k') end)\"");
        SimulatedClient client = Cluster[2].Connect();
        client.Call($"AUTH {user} any");
        string[] CallsOf(string name) => [Script(name), $"RAFT.ONCE {name} {Script(name)}", $"FCALL f 0 {name}"];

        Assert.That(client.Pipeline(CallsOf("incr")), Is.All.Contains(Unknown));
        Assert.That(client.Pipeline(CallsOf("A,B=c)")), Is.EqualTo(["1", "2", "3"]));
        Assert.That(client.Pipeline("MULTI", Script("a,b=c)"), Script("incr"), "EXEC")[3], Does.Match($"4.*{Unknown}"));
        Assert.That(client.Call(Script("get", "EVAL_RO")), Does.Contain(Unknown));
        Assert.That(client.Call(Script("fetch", "EVAL_RO")), Is.EqualTo("4"));
        Assert.That(client.Call("EVAL \"return redis.call('inspect', 'encoding', 'k')\" 0"), Is.EqualTo("int"));
        Assert.That(client.Call("EVAL \"return redis.acl_check_cmd('fetch', 'k')\" 0"), Is.EqualTo("1"));
        Assert.That(client.Call("EVAL \"return redis.acl_check_cmd('get', 'k')\" 0"), Does.Contain("Invalid command"));
        Assert.That(Cluster[3].Call(Script("incr")), Is.EqualTo("5"));
        AssertAlike();
    }

    [Test]
    public void ANameThatPassesToAnotherCommand_CallsThatOne_UnderItsOriginalName()
    {
        Start(GroupVersion.Newest, "INCR", "secret", "DECR", "incr");
        SimulatedClient monitor = Cluster[2].Connect();
        monitor.Call("MONITOR");

        Assert.That(Cluster[2].Call(Script("incr")), Is.EqualTo("-1"));
        Assert.That(monitor.Read() + monitor.Read(), Does.Contain("\"decr\" \"k\""));
    }

    [Test]
    public void TheOriginalName_WorksInAnOlderLog()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1, Options = "--rename-command INCR secret" });
        Cluster.ApplyAsOf(GroupVersion.RenamedCommands - 1);

        Assert.That(Cluster[1].Call(Script("incr")), Is.EqualTo("1"));
        Assert.That(Cluster[1].Call(Script("secret")), Does.Contain(Unknown));
    }

    [Test]
    public void TheOriginalName_WorksOnlyWithTheOption()
    {
        Start(GroupVersion.Newest, "INCR", "secret", "DECR", "");
        string[] Replies() => [.. ((string[])["incr", "secret", "decr"])
            .Select(name => Cluster[2].Call(Script(name)).Contains(Unknown) ? "unknown" : "called")];

        Cluster[2].Configure("script-original-names", "yes");
        Assert.That(Replies(), Is.EqualTo(["called", "called", "unknown"]));

        Cluster[2].Configure("script-original-names", "no");
        Assert.That(Replies(), Is.EqualTo(["unknown", "called", "unknown"]));

        // A replay gives each entry the names that it had.
        Cluster[3].Restart();
        AssertAlike();
        Assert.That(Cluster[3].Call("GET k"), Is.EqualTo("3"));
    }

    [Test]
    public void ARetry_AtANodeThatRenamesNothing_GetsTheStoredReply(
        [Values(GroupVersion.OldestPeer, GroupVersion.Newest)] int version)
    {
        Start(version, "FLUSHALL", "secret");
        string count = $"RAFT.ONCE t {Script("incr")}";

        Assert.That((Cluster[2].Call(count), Cluster[3].Call(count)), Is.EqualTo(("1", "1")));
    }

    private static string Script(string name, string command = "EVAL") =>
        $"{command} \"return redis.call('{name}', 'k')\" 0";

    private void Start(int version, params string[] renames)
    {
        Cluster = new SimulatedCluster(new ClusterSettings { VersionLimit = version });
        Cluster[2].Arguments = [.. renames.Chunk(2).SelectMany(pair => pair.Prepend("--rename-command"))];
        Cluster.Form();
        Cluster.Converge();
    }
}
