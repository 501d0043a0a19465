namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The operators of a generated run. They use a connection for each command, and their replies are not checked: what
/// counts is that the rules still hold for everybody else.
/// </summary>
internal sealed class Operators(SimulatedCluster cluster, RunHistory history)
{
    /// <summary>Commands that no other client should notice.</summary>
    public static readonly string[] Harmless =
    [
        "ACL CAT", "ACL DRYRUN default GET a", "ACL GENPASS", "ACL GETUSER default", "ACL LIST", "ACL LOG", "ACL USERS",
        "ASKING", "BGREWRITEAOF", "BGSAVE", "SAVE", "CLIENT CACHING YES", "CLIENT GETREDIR", "CLIENT NO-EVICT ON",
        "CLIENT NO-TOUCH ON", "CLIENT REPLY OFF", "CLIENT SETINFO LIB-NAME x", "CLIENT TRACKINGINFO", "CLIENT UNPAUSE",
        "CLIENT LIST", "CLIENT TRACKING ON BCAST", "CLUSTER COUNTKEYSINSLOT 1", "CLUSTER GETKEYSINSLOT 15495 1",
        "CLUSTER INFO", "CLUSTER KEYSLOT a", "CLUSTER MYID", "CLUSTER MYSHARDID", "CLUSTER NODES", "CLUSTER SHARDS",
        "CLUSTER SLOTS", "CLUSTER SLOT-STATS SLOTSRANGE 0 1", "COMMAND DOCS get", "COMMAND GETKEYS GET a",
        "COMMAND GETKEYSANDFLAGS GET a", "COMMAND INFO get", "COMMAND LIST", "CONFIG RESETSTAT", "FUNCTION STATS",
        "INFO raft", "INFO clients", "INFO replication", "LATENCY DOCTOR", "LATENCY GRAPH command",
        "LATENCY HISTOGRAM", "LATENCY HISTORY command", "LATENCY LATEST", "LATENCY RESET", "MONITOR",
        "PSUBSCRIBE *", "PUBSUB NUMPAT", "PUBSUB NUMSUB news other", "PUBSUB SHARDCHANNELS", "PUBSUB SHARDNUMSUB other",
        "QUIT", "RAFT.COMPARE", "RAFT.CONFIG GET id", "RAFT.HEALTH", "RAFT.SCAN 0 0:16383", "READONLY", "READWRITE",
        "SCRIPT EXISTS a", "SLOWLOG GET", "SLOWLOG RESET", "WAITAOF 1 1 10", "CLUSTER REPLICAS a", "CLUSTER SLAVES a",
        "RAFT.HELD SHOW", "RAFT.NODESHUTDOWN 1",
        "SENTINEL MASTERS", "SENTINEL MYID", "SENTINEL MASTER mymaster",
        "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "SENTINEL REPLICAS mymaster", "SENTINEL SLAVES mymaster",
        "SENTINEL SENTINELS mymaster", "SENTINEL CKQUORUM mymaster",
        "SENTINEL PRIMARIES", "SENTINEL PRIMARY mymaster", "SENTINEL GET-PRIMARY-ADDR-BY-NAME mymaster",
        "CLIENT CAPA redirect",
    ];

    /// <summary>How long an operator stays connected.</summary>
    public static readonly TimeSpan MaxWait = 2 * GeneratedRun.ElectionTimeout;

    /// <summary>During a rotation, operators try both passwords.</summary>
    public string[] Logins => history.Features.HasFlag(Features.Password)
        ? [.. ((string[])[Swarm.Login, history.Login]).Distinct()] : [];

    /// <summary>Opens a connection that has logged in. Time passes until then.</summary>
    public SimulatedClient LogIn(SimulatedNode node)
    {
        SimulatedClient client = node.Connect();
        if (history.Features.HasFlag(Features.Password))
            client.Call(history.Login);

        return client;
    }

    /// <summary>Sends a command. No time passes.</summary>
    public SimulatedClient Send(SimulatedNode node, string line, TimeSpan? timeout = null)
    {
        SimulatedClient client = node.Connect();
        string[] logins = Exemptions.OperatorTakenForNode(node, Logins) ? [Logins[1], Logins[0]] : Logins;
        client.Send(logins.Append(line));
        cluster.Scheduler.After(timeout ?? MaxWait, null, client.Dispose);
        return client;
    }

    /// <summary>Sends a command, and reports if it is answered with OK. No time passes.</summary>
    /// <remarks>If a change of members is refused for lack of memory, the operator takes the reply's advice.</remarks>
    public void Send(SimulatedNode node, string line, Action succeeded)
    {
        int skipped = Logins.Length;
        Send(node, line).Received = reply =>
        {
            if (skipped-- == 0 && reply.Kind == '+')
                succeeded();
            else if (reply.AsString.EndsWith($"more memory first, or force it: {line} FORCE", StringComparison.Ordinal))
                cluster.Scheduler.After(TimeSpan.Zero, null, () => Send(node, $"{line} FORCE", succeeded));
            else if (reply.AsString.EndsWith("more memory first", StringComparison.Ordinal))
                cluster.Scheduler.After(TimeSpan.Zero, null, EnlargeSmallestNode);
        };
    }

    private void EnlargeSmallestNode()
    {
        long most = cluster.Members.Max(node => node.Memory);
        if (cluster.Members.MinBy(node => node.Memory) is { IsUp: true } smallest && smallest.Memory < most)
        {
            smallest.Memory = most;
            history.Crashes.Add((smallest, cluster.Now));
            smallest.Restart();
        }
    }

    /// <summary>Looks a client up at its own node, and sends a command to another, with its id in place of #.</summary>
    public void SendAbout(ClientHistory? target, SimulatedNode node, string line)
    {
        if (target?.Connection.Socket is not { IsClosed: false } socket)
            return;

        Send(target.Node, "CLIENT LIST").Received = reply =>
        {
            string? row = Array.Find(
                reply.AsString.Split('\n'), one => one.Contains($" addr={socket.Local} ", StringComparison.Ordinal));
            if (row is null)
                return;

            target.MayBeKilled |= line.StartsWith("CLIENT KILL", StringComparison.Ordinal);
            target.MayBeUnblocked |= line.StartsWith("CLIENT UNBLOCK", StringComparison.Ordinal);
            Send(node, line.Replace("#", row.Split(' ')[0]["id=".Length..], StringComparison.Ordinal));
        };
    }
}
