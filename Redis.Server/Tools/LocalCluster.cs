using System.Globalization;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>
/// The subcommand <c>local-cluster</c>: starts the nodes of one or more Raft groups as processes on this machine, forms
/// the cluster unless it exists from an earlier run, and reports node exits and role changes until Ctrl-C.
/// </summary>
internal sealed class LocalCluster : IDisposable
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(1);

    private readonly LocalClusterPlan _plan;
    private readonly TextWriter _output;
    private readonly CancellationToken _stop;
    private readonly IReadOnlyList<(NodeGroup Group, RoleChanges Changes)> _groups;

    private LocalCluster(LocalClusterPlan plan, TextWriter output, CancellationToken stop)
    {
        _plan = plan;
        _output = output;
        _stop = stop;
        _groups =
        [
            .. plan.EachGroup.Select(one =>
                (new NodeGroup(one, output, stop),
                    new RoleChanges(Enumerable.Range(1, one.Nodes).Select(n => (n, one.PortOf(n)))))),
        ];
    }

    public static Subcommand Subcommand => new("local-cluster", "Runs a cluster on this machine.", syntax =>
    {
        syntax.Describe("Ctrl-C stops it.");
        Func<ToolContext, LocalClusterPlan> plan = LocalClusterPlan.Define(syntax);
        syntax.Handle(context => context.RunUntilSignal(stop => Run(plan(context), context.Output, stop)));
    });

    public void Dispose()
    {
        foreach ((NodeGroup group, _) in _groups) group.Dispose();
    }

    private static int Run(LocalClusterPlan plan, TextWriter output, CancellationToken stop)
    {
        foreach (LocalClusterPlan group in plan.EachGroup)
            group.Prepare();
        using LocalCluster cluster = new(plan, output, stop);
        try
        {
            string groups = plan.Groups > 1 ? $"{plan.Groups} groups of " : "";
            output.WriteLine($"Starting {groups}{plan.Nodes} node{(plan.Nodes > 1 ? "s" : "")} in {plan.Directory}");
            foreach ((NodeGroup group, _) in cluster._groups)
            {
                group.Start();
                group.Form();
            }
            if (plan.Groups > 1)
            {
                GroupLinking.LinkAll(plan.Access,
                    [.. plan.EachGroup.Select(one => $"{LocalClusterPlan.Host}:{one.FirstPort}")]);
            }

            cluster.PrintSummary();
            cluster.Monitor();
            return ExitCode.Success;
        }
        catch (OperationCanceledException)
        {
            return ExitCode.Success; // Ctrl-C while it was starting
        }
        catch (IOException e)
        {
            output.WriteLine($"local-cluster failed: {e.Message}");
            return ExitCode.CommandFailed;
        }
        finally
        {
            output.WriteLine("Stopping all nodes");
            foreach ((NodeGroup group, _) in cluster._groups) group.Stop();
        }
    }

    private void PrintSummary()
    {
        _output.WriteLine();
        _output.WriteLine($"{"node",-5} {"port",-6} {"role",-9} {"pid",-8} data directory");
        foreach ((NodeGroup group, RoleChanges changes) in _groups)
        {
            foreach (LocalNode node in group.Nodes)
            {
                RaftInfo? info = node.QueryInfo();
                changes.Observe(node.Number, info); // so that Monitor reports only later changes
                _output.WriteLine(
                    $"{node.Number,-5} {node.Port,-6} {info?.Role ?? "?",-9} {node.ProcessId,-8} {node.Directory}");
            }
        }

        PrintPages();
        NodeGroup first = _groups[0].Group;
        int port = first.Nodes[0].Port;
        LocalNode leader = first.Leader ?? first.Nodes[0];
        string benchmark = _groups.Count > 1 ? " --cluster" : "";
        _output.WriteLine($"""

            Try:
              redis-cli{_plan.ToolOptions} -c -p {port} SET greeting hello
              redis-cli{_plan.ToolOptions} -c -p {port} GET greeting
              redis-cli{_plan.ToolOptions} -p {port} INFO raft
              redis-benchmark{_plan.ToolOptions}{benchmark} -p {leader.Port} -t set,get -n 100000 -q

            Kill the leader, and the others elect a new one:
              {ShellSyntax.OfThisSystem.Kill(leader.ProcessId)}

            Ctrl-C stops all nodes; run the same command again and they come back with their data.
            """);
        _output.Flush();
    }

    private void PrintPages()
    {
        _output.WriteLine();
        if (_plan.MetricsPort == 0)
        {
            _output.WriteLine("For a page about the cluster, add --metrics-port 9121.");
            return;
        }

        _output.WriteLine("Each node serves a page about the cluster:");
        foreach ((LocalNode node, LocalClusterPlan plan, _) in AllNodes())
            _output.WriteLine($"  {plan.PageOf(node.Number)}  (node {node.Number}, port {node.Port})");
    }

    /// <summary>Reports exits and leader changes until the cluster is stopped.</summary>
    private void Monitor()
    {
        HashSet<LocalNode> exited = [];
        Dictionary<LocalNode, NodeVerdict> observed = [];
        while (!_stop.WaitHandle.WaitOne(PollInterval))
        {
            foreach ((LocalNode node, LocalClusterPlan plan, RoleChanges changes) in AllNodes())
            {
                if (node.HasExited && exited.Add(node))
                {
                    Report($"node {node.Number} (pid {node.ProcessId}) ended with exit code {node.ExitCode}; start it again with");
                    _output.WriteLine($"         {LocalNode.CommandLine(plan, node.Number)}");
                }
                // A node that was restarted by hand replies on the same port. INFO is sent only after a change,
                // because unlike RAFT.HEALTH it would crowd the user's commands out of the slow log.
                NodeVerdict health = _plan.Access.QueryHealth($"{LocalClusterPlan.Host}:{node.Port}", ReplyTimeout);
                if (observed.TryGetValue(node, out NodeVerdict earlier) && earlier == health)
                    continue;

                RaftInfo? info = RaftInfo.Query(LocalClusterPlan.Host, node.Port, ReplyTimeout, _plan.Access);
                if (info is null && health.Answers)
                    continue; // it is busy

                observed[node] = health;
                if (changes.Observe(node.Number, info) is { } change)
                    Report(change);
            }
        }
    }

    private IEnumerable<(LocalNode Node, LocalClusterPlan Plan, RoleChanges Changes)> AllNodes() =>
        _groups.Zip(_plan.EachGroup, (one, plan) => one.Group.Nodes.Select(node => (node, plan, one.Changes)))
            .SelectMany(group => group);

    private void Report(string what)
    {
        _output.WriteLine($"{Platform.UtcNow.LocalDateTime.ToString("HH:mm:ss", CultureInfo.InvariantCulture)} {what}");
        _output.Flush();
    }
}
