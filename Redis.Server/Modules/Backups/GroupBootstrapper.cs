using System.Globalization;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Forms a Raft group from new nodes with RAFT.CLUSTER INIT and JOIN, so that a backup can be restored onto them.
/// </summary>
internal sealed class GroupBootstrapper(NodeAccess access, Action<string> output)
{
    private static readonly TimeSpan FormationTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan JoinTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Queries each node, and changes nothing. Waits for nodes that are still loading or joining.</summary>
    /// <exception cref="IOException">A node does not reply, or replies with an error.</exception>
    public RaftInfo[] Survey(IReadOnlyList<string> nodes) =>
        WaitFor(nodes, infos => infos.All(info => info.State is "up" or "uninitialized"));

    /// <summary>
    /// Makes the nodes members of one group, and bootstraps the group if none of them is a member yet.
    /// </summary>
    /// <returns>The group's id.</returns>
    /// <exception cref="IOException">A node does not reply, or replies with an error.</exception>
    public string EnsureFormed(IReadOnlyList<string> nodes)
    {
        RaftInfo[] infos = Survey(nodes);
        string? member = nodes.Where((_, i) => !infos[i].IsUninitialized).FirstOrDefault();
        if (member is null)
        {
            member = nodes[0];
            Execute(member, "RAFT.CLUSTER", "INIT");
            output($"{member} has bootstrapped a group");
        }

        string[] joining = [.. nodes.Where((node, i) => infos[i].IsUninitialized && node != member)];
        foreach (string node in joining)
        {
            Execute(node, "RAFT.CLUSTER", "JOIN", member);
            output($"{node} has joined it");
        }

        if (joining.Length > 0)
            WaitFor(nodes, infos => infos.All(info => info.IsSettled && (info.IsVoting || info.IsLearner)));

        return Survey([member])[0].Field("raft_dbid");
    }

    private RaftInfo[] WaitFor(IReadOnlyList<string> nodes, Func<IReadOnlyList<RaftInfo>, bool> condition)
    {
        long start = Platform.Timestamp;
        while (true)
        {
            List<IOException> failures = [];
            RaftInfo?[] infos = [.. nodes.Select(node => Ask(node, failures))];
            if (failures.Count == 0 && condition(infos!))
                return infos!;

            if (failures.Count(failure => failure is NodeRefusalException { IsDenial: true }) == nodes.Count)
                throw failures[0];

            if (Platform.ElapsedSince(start) > FormationTimeout)
            {
                throw failures.LastOrDefault() ?? new IOException(string.Create(CultureInfo.InvariantCulture,
                    $"{string.Join(", ", nodes)} have not formed a group in {FormationTimeout.TotalSeconds} s"));
            }

            Platform.Sleep(PollInterval);
        }
    }

    private RaftInfo? Ask(string node, List<IOException> failures)
    {
        (string host, int port) = HostPort.Parse(node);
        RaftInfo? info = RaftInfo.TryQuery(host, port, ReplyTimeout, access, out Exception? failure);
        if (failure is NodeRefusalException or NotANodeException)
            failures.Add((IOException)failure);
        else if (failure is not null)
            failures.Add(new IOException($"{node} does not answer ({failure.Message})", failure));

        return info;
    }

    /// <summary>Sends RAFT.CLUSTER INIT or JOIN to a node. ClusterEntry repeats it after a temporary failure.</summary>
    private void Execute(string node, params IReadOnlyList<string> words)
    {
        (string host, int port) = HostPort.Parse(node);
        ClusterEntry entry = new(SendCommand, QueryNode, () => Platform.Sleep(PollInterval));
        if (entry.Run(why => output($"{node} tries again: {why}")) is { } failure)
            throw new NodeRefusalException(node, failure);

        RespReply SendCommand()
        {
            using RespClient client = access.Connect(host, port, JoinTimeout);
            return client.Call(words);
        }

        RaftInfo? QueryNode() => RaftInfo.Query(host, port, ReplyTimeout, access);
    }
}
