using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// The operations that create or replace a cluster (docs/failures.md), in the second of two groups. Those of recover are
/// in <see cref="RecoveredGroupTests"/>.
/// </summary>
internal sealed class FoundingAmongGroupsTests
{
    private SimulatedShards _shards = null!;

    private SimulatedNode Node => _shards[1].Nodes[0];

    [SetUp]
    public void Start()
    {
        _shards = new SimulatedShards(new ClusterSettings { Nodes = 1 }, "0:4999", "5000:16383");
        _shards.LinkAll();
        Assert.That((_shards[0].Call("SET b paid"), Node.Call("SET k paid")), Is.EqualTo(("OK", "OK")));
    }

    [TearDown]
    public void Stop() => _shards.Dispose();

    [Test]
    public void AMember_KeepsItsGroup([Values("--raft.bootstrap 10.0.0.2:6379", "--raft.standalone yes")] string option)
    {
        Restart(option);

        Assert.That(Node.Call("RAFT.CLUSTER INIT"), Does.StartWith("-ERR"));
        Assert.That((Node.Call("GET k"), Node.Call("ACL SETUSER app on")), Is.EqualTo(("paid", "OK")));
        Assert.That(_shards[0].Call("ACL USERS"), Does.Contain("app"));
    }

    [Test]
    public void AnEmptiedGroup_IsAStranger_ThatServesItsConfiguredSlots(
        [Values("--raft.bootstrap 10.0.0.2:6379", "--raft.standalone yes", "")] string option)
    {
        Node.ReplaceDisk();
        if (option.Contains("standalone", StringComparison.Ordinal))
            Node.Arguments = []; // that option needs all slots

        Found(option);

        Assert.That(Node.Call("GET k"), Is.EqualTo("nil"));
        AssertIsStranger();
    }

    [Test]
    public void AGroupThatIsFoundedOnItsSnapshot_WaitsForTheOthers_AndIsAccepted(
        [Values("--raft.bootstrap 10.0.0.2:6379", "--raft.standalone yes", "")] string option)
    {
        Node.ReplaceDisk(_shards[1].TakeSnapshot());
        Node.Arguments = [];
        _shards.Cut(0, 1);

        Found(option);

        Assert.That(Node.Call("GET k"), Is.EqualTo($"-{ShardState.RestoredError}"));
        _shards.Cluster.Network.Heal();
        _shards.Settle();
        Assert.That(Node.Call("GET k"), Is.EqualTo("paid"));
        Assert.That(_shards[0].State.Table!.Find(Node.Server.Host.Self.ClusterId), Is.Not.Null);
    }

    [Test]
    public void AnImport_FoundsAStranger_ThatServesOnlyItsConfiguredSlots([Values("k", "b")] string key)
    {
        Node.ReplaceDisk(RestoreInputs.Snapshot('c', 3, key, "imported"));

        Found("");

        Assert.That(Node.Call($"GET {key}"), key == "k" ? Is.EqualTo("imported") : Does.StartWith("-CLUSTERDOWN"));
        AssertIsStranger();
    }

    [Test]
    public void AShortenedLog_NeedsStandalone_AndThenWaitsForNoOtherGroup()
    {
        Node.Compact();
        Dictionary<string, byte[]> older = Node.Disk.Contents();
        Assert.That(Node.Call("SET k later"), Is.EqualTo("OK"));
        Node.Crash();
        Restart(""); // records how far the log is synced
        Node.Crash();
        foreach (string path in Node.Disk.Paths.Where(IsSegment).ToArray())
            Node.Disk.Put(path, older.GetValueOrDefault(path));

        _shards.Cut(0, 1);
        Assert.That(Node.RestartRefused().Message, Does.Contain("is missing"));

        Restart("--raft.standalone yes");

        Assert.That(Node.Call("GET k"), Is.EqualTo("paid"));
        Assert.That(Node.Warnings, Has.Some.Contains("Acknowledged writes may be missing"));

        static bool IsSegment(string path) =>
            StoredFile.RowOf(StoredFile.OfNode, Path.GetFileName(path)) == "log segment";
    }

    [Test]
    public void ARestore_ReplacesAllGroups_AndIsRefusedWhileAnyHasKeys([Values(0, 1)] int emptied)
    {
        using TemporaryDirectory store = new();
        using SimulatedTools tools = new(_shards.Cluster);
        RestoreInputs.PutBackup(new BackupDirectory(store.Path), 3,
            ('c', "0-4999", RestoreInputs.Snapshot('c', 3, "b")), ('d', "5000-16383", RestoreInputs.Snapshot('d', 3)));
        Assert.That(_shards[emptied].Call("FLUSHALL"), Is.EqualTo("OK"));

        Assert.That(Restore(), Does.StartWith($"{ExitCode.CommandFailed}").And.Contain("--replace"));
        Assert.That(_shards[emptied].Call("DBSIZE"), Is.EqualTo("0"));
        Assert.That(Restore("--replace"), Does.StartWith($"{ExitCode.Success}"));
        Assert.That((_shards[0].Call("GET b"), Node.Call("GET k")), Is.EqualTo(("c", "d")));

        string Restore(params string[] options)
        {
            using StringWriter output = new();
            int code = -1;
            tools.Start(() => code = Tool.Run("restore", [Node.Address, "--from", store.Path, .. options], output));
            tools.Wait();
            return $"{code} {output}";
        }
    }

    private void Restart(string option)
    {
        Node.Arguments = [];
        Node.Options = option;
        Node.Restart();
        _shards.Cluster.RunFor(3000);
    }

    /// <summary>Without an option, the cluster is founded by hand.</summary>
    private void Found(string option)
    {
        Node.Options = option;
        Node.Start();
        _shards.Cluster.RunFor(3000);
        if (option.Length == 0)
            Assert.That(Node.Call("RAFT.CLUSTER INIT"), Does.StartWith("OK"));
    }

    private void AssertIsStranger()
    {
        Assert.That(Node.Call("ACL SETUSER stranger on"), Is.EqualTo("OK"));
        _shards.Cluster.RunFor(6000);
        Assert.That(_shards[0].State.Table!.Find(Node.Server.Host.Self.ClusterId), Is.Null);
        Assert.That((_shards[0].Call("GET b"), _shards[0].Call("ACL USERS")), Is.EqualTo(("paid", "[default]")));
    }
}
