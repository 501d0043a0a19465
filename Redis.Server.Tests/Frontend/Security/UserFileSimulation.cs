using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>A cluster whose nodes have their users in files, and an administrator on the command line.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal abstract class UserFileSimulation : FreshSimulation, IDisposable
{
    protected const string Admin = "--user admin on >admin ~* &* +@all";
    protected const string Nodes = "--raft.cluster-user nodes --raft.cluster-password nodes";

    private static readonly string[] Candidates = ["old", "set", "new", "newer"];

    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    protected static string LineOf(string user, string password) =>
        user == "default" ? $"requirepass {password}" : $"user {user} on >{password} ~* +@read";

    protected static string Ask(SimulatedNode node, string request) =>
        node.Connect().Pipeline("AUTH admin admin", request)[1];

    protected static string AcceptedBy(SimulatedNode node, string user) =>
        string.Join(' ', Candidates.Where(password => node.Call($"AUTH {user} {password}") == "OK"));

    /// <summary>The passwords of a user, which must be the same at all nodes that run.</summary>
    protected string Accepted(string user) =>
        Cluster.Nodes.Where(node => node.IsUp).Select(node => AcceptedBy(node, user)).Distinct().Single();

    protected string[] Warnings() => [.. Cluster.Nodes.Where(node => node.IsUp)
        .Select(node => new RaftInfo(Ask(node, "INFO raft")).Field("raft_password_warning"))];

    protected void Start(int nodes, string file, string options = Nodes, int version = GroupVersion.Newest)
    {
        Cluster = new SimulatedCluster(new() { Nodes = nodes, Options = $"{Admin} {options}", VersionLimit = version });
        foreach (SimulatedNode node in Cluster.Nodes)
            Write(node, file);

        Cluster.Form();
    }

    protected void Write(SimulatedNode node, string file) =>
        File.WriteAllText(node.ConfigFile = _directory[$"{node.Id}.conf"], file);

    protected void Restart(SimulatedNode node, string file)
    {
        Write(node, file);
        node.Crash();
        node.Start();
        Cluster.RunUntil(() => node.IsLoaded && node.KnowsLeader);
        Cluster.Converge();
        Cluster.RunFor(100);
    }

    protected void RestartAll(string file) => Cluster.Nodes.ToList().ForEach(node => Restart(node, file));

    protected byte[] BackUp()
    {
        Cluster[1].Compact();
        return Cluster[1].ReadSnapshot();
    }

    protected void Administer(params string[] requests)
    {
        Assert.That(Array.ConvertAll(requests, request => Ask(Cluster.Leader, request)), Has.None.StartsWith("-"));
        Cluster.RunFor(100);
    }
}
