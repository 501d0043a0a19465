using System.Diagnostics;
using System.Globalization;
using Raft.Storage;
using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>Forms a group from new nodes with RAFT.CLUSTER INIT and JOIN, unless they are members already.</summary>
internal sealed class GroupFounding(NodeAccess access, Action<string> output)
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan AnswerLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan JoinLimit = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    /// <summary>Queries each node, and changes nothing. Waits for nodes that are still loading or joining.</summary>
    /// <exception cref="IOException">A node does not reply, or replies with an error.</exception>
    public RaftInfo[] Survey(IReadOnlyList<string> nodes) =>
        WaitFor(nodes, infos => infos.All(info => info.State is "up" or "uninitialized"));

    /// <param name="nodes">The nodes' addresses. Those without a cluster join the others.</param>
    /// <returns>The group's id.</returns>
    /// <exception cref="IOException">A node does not reply, or replies with an error.</exception>
    public string Ensure(IReadOnlyList<string> nodes)
    {
        RaftInfo[] infos = Survey(nodes);
        string? member = nodes.Where((_, i) => !infos[i].IsUninitialized).FirstOrDefault();
        if (member is null)
        {
            member = nodes[0];
            Order(member, "RAFT.CLUSTER", "INIT");
            output($"{member} has begun a group");
        }

        string[] joining = [.. nodes.Where((node, i) => infos[i].IsUninitialized && node != member)];
        foreach (string node in joining)
        {
            Order(node, "RAFT.CLUSTER", "JOIN", member);
            output($"{node} has joined it");
        }

        if (joining.Length > 0)
            WaitFor(nodes, infos => infos.All(info => info.IsSettled && (info.IsVoting || info.IsLearner)));

        return Survey([member])[0].Field("raft_dbid");
    }

    private RaftInfo[] WaitFor(IReadOnlyList<string> nodes, Func<IReadOnlyList<RaftInfo>, bool> isSo)
    {
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            string trouble = "";
            RaftInfo?[] infos = [.. nodes.Select(node => Ask(node, ref trouble))];
            if (trouble.Length == 0 && isSo(infos!))
                return infos!;

            if (Stopwatch.GetElapsedTime(start) > Patience)
            {
                throw new IOException(trouble.Length > 0 ? trouble : string.Create(CultureInfo.InvariantCulture,
                    $"{string.Join(", ", nodes)} have not become one group in {Patience.TotalSeconds} s"));
            }

            Thread.Sleep(Pause);
        }
    }

    private RaftInfo? Ask(string node, ref string trouble)
    {
        (string host, int port) = HostPort.Parse(node);
        RaftInfo? info = RaftInfo.Ask(host, port, AnswerLimit, access, out string refusal);
        if (info is null)
            trouble = refusal.Length > 0 ? $"{node} answers: {refusal}" : $"{node} does not answer";

        return info;
    }

    private void Order(string node, params IReadOnlyList<string> words)
    {
        (string host, int port) = HostPort.Parse(node);
        using RespClient client = access.Connect(host, port, JoinLimit);
        if (client.Call(words) is { IsError: true } refusal)
            throw new NodeRefusalException(node, refusal.Text);
    }
}
