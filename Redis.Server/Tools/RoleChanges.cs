namespace Redis.Server.Tools;

/// <summary>Detects changes of leader and of reachability among the nodes of a Raft group.</summary>
internal sealed class RoleChanges
{
    private readonly Dictionary<int, int> _ports;
    private readonly Dictionary<int, bool> _answered;
    private long _leaderTerm;

    public RoleChanges(IEnumerable<(int Number, int Port)> nodes)
    {
        _ports = nodes.ToDictionary(n => n.Number, n => n.Port);
        _answered = _ports.Keys.ToDictionary(n => n, _ => true);
    }

    /// <summary>
    /// Records a node's INFO, which is null if it did not reply. Returns a description of what has changed, or null.
    /// </summary>
    public string? Observe(int node, RaftInfo? info)
    {
        bool answers = info is not null;
        bool answered = _answered[node];
        _answered[node] = answers;
        if (info is { IsLeader: true } && info.Term > _leaderTerm)
        {
            bool isFirstLeader = _leaderTerm == 0;
            _leaderTerm = info.Term;
            return isFirstLeader ? null : $"node {node} (port {_ports[node]}) leads now, in term {info.Term}";
        }
        if (answers == answered)
            return null;
        return answers ? $"node {node} (port {_ports[node]}) is back as {info!.Role}"
            : $"node {node} (port {_ports[node]}) does not answer";
    }
}
