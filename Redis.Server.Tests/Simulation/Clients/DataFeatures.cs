using Redis.Server.Modules.RedisReplication;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The features of a generated run by which data enters and leaves the group: <see cref="ArchiveSteps"/>,
/// <see cref="BackupSteps"/>, <see cref="SimulatedSource"/>, <see cref="SimulatedReplica"/> and
/// <see cref="OtherGroups"/>. Their steps are scattered over a finished schedule, so they meet all its faults.
/// </summary>
internal sealed class DataFeatures(SimulatedCluster cluster, RunHistory history, Operators operators, Faults faults)
    : IDisposable
{
    private readonly SimulatedTools _tools = new(cluster);
    private readonly BackupSteps _backups = new(cluster, history);
    private SimulatedSource? _source;
    private SimulatedReplica? _replica;
    private OtherGroups? _groups;

    private SimulatedSource Source => _source ??= new SimulatedSource(cluster, history);

    private SimulatedReplica Replica => _replica ??= new SimulatedReplica(cluster, history, operators);

    public static string GroupIdOf(SimulatedNode node) => node.Server.Host.Self.ClusterId;

    /// <summary>What the features add to the command line of every node.</summary>
    public static string OptionsOf(Features features) =>
        (features.HasFlag(Features.ReplicaOf) ? $" {SimulatedSource.Options}" : "")
        + (features.HasFlag(Features.Groups) ? $" {OtherGroups.Options}" : "");

    public static List<ServerStep> AddTo(List<ServerStep> steps, int seed, Features features)
    {
        Random random = Swarm.RandomOf(seed, purpose: 100);
        if (features.HasFlag(Features.Groups))
        {
            steps = steps.ConvertAll(OtherGroups.WithoutFlushes);
            Scatter(60, () => $"groups count {Node()} {random.Next(99)}");
            Scatter(random.Next(4, 14), () => $"groups {Pick("move", "move", "move", "back", "crash", "cut")} "
                + $"{random.Next(99)} {random.Next(300)}");
        }

        if (features.HasFlag(Features.ReplicaOf))
        {
            // Clients cannot write meanwhile, so the first part of the schedule is left to them.
            int start = random.Next(steps.Count / 3, steps.Count * 3 / 4);
            Insert(start, $"source follow {Node()} REPLICAOF");
            Scatter(2, () => "source follow leader REPLICAOF", start);
            Scatter(50, () => $"source write {random.Next(1000)}", start);
            Scatter(random.Next(5), () => $"source {Pick("break", "break", "failover", "restart", "hang")}", start);
            Scatter(random.Next(4), () => $"source {Pick("follow", "leave")} {Node()} {Pick("REPLICAOF", "SLAVEOF")}",
                start);
        }

        if (features.HasFlag(Features.RedisReplica))
            Scatter(random.Next(3, 15), () => $"replica {Node()} {Pick("resume", "resume", "resume", "anew")}");

        if (features.HasFlag(Features.Backups))
            Scatter(1, () => $"backups {random.Next(3)}");

        if ((features & (Features.Archive | Features.Backups)) != 0)
        {
            Scatter(random.Next(8), () => "archive " + Pick(
                "down", $"slow {random.Next(400)}", $"full {random.Next(20_000)}", $"lose {random.Next(99)}", "wipe"));
        }

        if (features.HasFlag(Features.Archive))
            Insert(random.Next(2) * random.Next(steps.Count), $"archive on {Pick("40000", "0")}");

        return steps;

        string Pick(params string[] choices) => choices[random.Next(choices.Length)];

        string Node() => Pick("leader", "f1", "f2");

        void Insert(int place, string line) => steps.Insert(place, ServerStep.Parse(line));

        void Scatter(int count, Func<string> line, int after = 0)
        {
            while (count-- > 0)
                Insert(random.Next(after + 1, steps.Count), line());
        }
    }

    /// <summary>What operators do with a new cluster before the clients come. Time passes.</summary>
    public void Begin(IReadOnlyList<ServerStep> steps)
    {
        if (history.Features.HasFlag(Features.Restore))
            _backups.Restore(_tools, Access());

        if (history.Features.HasFlag(Features.Groups))
        {
            _groups = new OtherGroups(cluster, operators, _tools, Access, steps);
            _groups.Form();
        }
    }

    public void Execute(ServerStep step)
    {
        Action action = (step.Verb, step.Words) switch
        {
            ("archive", _) => () => ArchiveSteps.Execute(cluster, step.Words),
            ("backups", [string keep]) => () => _backups.Start(keep),
            ("source", ["follow", string node, string command]) =>
                () => operators.Send(faults.NodeOf(node), $"{command} {Source.Host} {SimulatedNode.Port}"),
            ("source", ["leave", string node, string command]) =>
                () => operators.Send(faults.NodeOf(node), $"{command} NO ONE"),
            ("source", _) => () => Source.Execute(step.Words),
            ("replica", [string node, string how]) => () => Replica.Connect(faults.NodeOf(node), how == "anew"),
            ("groups", ["count", string node, string number]) => () => _groups!.Count(faults.NodeOf(node), number),
            _ => () => _groups!.Execute(step.Words),
        };
        action();
        faults.IsOtherGroupFaulty |= step is { Verb: "groups", Words: ["crash" or "cut", ..] };
    }

    /// <summary>Once faults have ended, each feature must complete its work. It is then turned off.</summary>
    public void Finish()
    {
        if (_source is not null)
        {
            Await("source", () => "the cluster does not catch up", () =>
            {
                // Faults may have swallowed every REPLICAOF. A group that shares the slots refuses it.
                if ((_source.WasFollowed && !HasGivenUp()) || _groups is not null)
                    return IsMaster() || _source.IsAcknowledged;

                Execute(ServerStep.Parse("source follow leader REPLICAOF"));
                return false;
            });
            Await("source", () => "the cluster does not become a master", () =>
            {
                if (IsMaster())
                    return true;

                operators.Send(faults.NodeOf("leader"), "REPLICAOF NO ONE");
                return false;
            });
        }

        if (_replica is not null)
        {
            Await("redis replica", () => "it does not catch up", _replica.TryCatchUp);
            _replica.Disconnect();
        }

        if (_backups.IsOn)
        {
            int before = _backups.Count;
            Await("backup", () => "no further backup is taken", () => _backups.Count > before);
            _backups.Stop();
            Await("backup", () => "a backup does not end", () => !_backups.IsRunning);
            _backups.Check(_groups?.Keys ?? []);
        }

        if (_groups is not null)
            Await("groups", () => $"slots or counters are stuck: {_tools.Failure}", _groups.TryFinish);
    }

    public void Dispose()
    {
        _tools.Dispose();
        _source?.Dispose();
    }

    private NodeAccess Access() => new("", history.Features.HasFlag(Features.Password) ? Swarm.Password : "", null);

    private bool HasGivenUp() => cluster.CurrentLeader is { } leader
        && SourceState.Of(leader.Server.Context).Source is { StopReason.Length: > 0 };

    private bool IsMaster() => cluster.CurrentLeader is { } leader && leader.AppliedIndex == leader.LastIndex
        && SourceState.Of(leader.Server.Context).Source is null;

    /// <summary>Polls a condition, and meanwhile starts the nodes that a late fault has stopped.</summary>
    private void Await(string rule, Func<string> failure, Func<bool> condition)
    {
        TimeSpan deadline = cluster.Now + SimulatedCluster.DefaultLimit;
        do
        {
            if (cluster.Now > deadline)
                throw new SimulationException(rule, failure());

            cluster.Nodes.ToList().ForEach(node => node.Start());
            cluster.RunFor(Operators.MaxWait);
        }
        while (!condition());
    }
}
