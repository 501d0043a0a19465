using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// One seed of the model of users, for nodes that log in to each other with requirepass. An administrator sets, removes
/// and saves that password, and all nodes restart with their files as they are. They must then elect a leader, and
/// demand the password of their files. One node with an old or missing password changes nothing.
/// </summary>
internal sealed class NodeLoginRun : IDisposable
{
    private const int Steps = 10;

    private readonly TemporaryDirectory _directory = new();
    private readonly Random _random;
    private readonly SimulatedCluster _cluster;

    // Empty stands for no password.
    private string _saved;
    private string _present;
    private string _replaced = "";

    private NodeLoginRun(int seed, Action<string>? trace)
    {
        _random = new Random(seed);
        ClusterSettings settings = new() { Seed = seed, Options = "--user admin on >admin ~* &* +@all", Trace = trace };
        _cluster = new SimulatedCluster(settings)
        {
            VersionLimit = _random.Next(4) == 0 ? GroupVersion.Newest - 1 : GroupVersion.Newest,
        };
        _saved = _present = _random.Next(4) == 0 ? "first" : "";
        foreach (SimulatedNode node in _cluster.Nodes)
        {
            node.ConfigFile = _directory[$"{node.Id}.conf"];
            File.WriteAllText(node.ConfigFile, $"requirepass \"{_saved}\"\n");
        }
    }

    /// <exception cref="SimulationException">A rule is broken.</exception>
    public static void Run(int seed, Action<string>? trace = null)
    {
        using NodeLoginRun run = new(seed, trace);
        run._cluster.Form();
        for (int step = 0; step < Steps; step++)
            run.Step($"p{step}");

        run.RestartAll();
    }

    public void Dispose()
    {
        _cluster.Dispose();
        _directory.Dispose();
    }

    private static string Ask(SimulatedNode node, string request)
    {
        using SimulatedClient admin = node.Connect();
        return admin.Pipeline("AUTH admin admin", request)[1];
    }

    private static void Demand(SimulatedNode node, string request)
    {
        if (Ask(node, request) is not "OK" and var reply)
            throw new SimulationException("administrator refused", $"{request} gets {reply}");
    }

    private void Step(string newPassword)
    {
        switch (_random.Next(12))
        {
            case 0 or 1:
                Demand(_cluster.Nodes[_random.Next(_cluster.Nodes.Count)], "ACL SETUSER default -flushall");
                break;
            case 2 or 3 or 4:
                DemandOfAll($"CONFIG SET requirepass {newPassword}");
                _present = newPassword;
                break;
            case 5:
                RemovePassword();
                break;
            case 6:
                DemandOfAll("CONFIG REWRITE");
                _replaced = _saved == _present ? _replaced : _saved;
                _saved = _present;
                break;
            case 7:
                DemandOfAll("SAVE");
                break;
            case 8 or 9 when _cluster.VersionLimit >= GroupVersion.StoredUsers && _present is not "":
                SwapFile();
                break;
            default:
                RestartAll();
                break;
        }

        _cluster.RunFor(100);
        CheckPassword();
    }

    private void DemandOfAll(string request) => _cluster.Nodes.ToList().ForEach(node => Demand(node, request));

    private void RemovePassword()
    {
        string[] replies = [.. _cluster.Nodes.Select(node => Ask(node, "CONFIG SET requirepass \"\""))];
        if (replies.All(reply => reply == "OK"))
            _present = "";
    }

    private void SwapFile()
    {
        DemandOfAll("CONFIG REWRITE");
        _saved = _present;
        _cluster.RunFor(100);
        SimulatedNode node = _cluster.Followers[0];
        string file = File.ReadAllText(node.ConfigFile!), wrong = _random.Next(2) == 0 ? _replaced : "";
        foreach (string next in (string[])[$"requirepass \"{wrong}\"\n", file])
        {
            File.WriteAllText(node.ConfigFile!, next);
            node.Restart();
            AwaitLeader();
            if (!node.IsLeader)
                Demand(_cluster.Leader, $"RAFT.TRANSFER_LEADER {node.MemberId}");

            AwaitLeader();
            CheckPassword();
            if (node.Call($"AUTH default \"{wrong}\"") == "OK")
                throw new SimulationException("wrong password accepted", $"node {node.Id} has '{wrong}' in its file");
        }
    }

    private void RestartAll()
    {
        _cluster.Nodes.ToList().ForEach(node => node.Crash());
        _cluster.Nodes.ToList().ForEach(node => node.Start());
        _present = _saved;
        AwaitLeader();

        // Links that were opened before the log was replayed would hide a password that it brings back.
        _cluster.Followers[0].Restart();
        AwaitLeader();
        CheckPassword();
    }

    private void AwaitLeader()
    {
        _cluster.RunUntil(() => _cluster.Nodes.All(node => node.IsLoaded && node.KnowsLeader));
        _cluster.Converge();
        _cluster.RunUntil(() => _cluster.Nodes.All(node => node.Server.Host.Mesh.Links.All(link => link.IsConnected)));
    }

    private void CheckPassword()
    {
        foreach (SimulatedNode node in _cluster.Nodes)
        {
            bool isOpen = node.Call("PING") == "PONG";
            if (isOpen != (_present.Length == 0) || (!isOpen && node.Call($"AUTH {_present}") != "OK"))
                throw new SimulationException("wrong password demanded", $"node {node.Id} should have '{_present}'");
        }
    }
}
