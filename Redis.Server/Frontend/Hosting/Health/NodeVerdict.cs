namespace Redis.Server.Frontend.Hosting;

/// <summary>How a verdict is shown. The page's style sheet uses these names.</summary>
internal static class Tone
{
    public const string Good = "good";
    public const string Warn = "warn";
    public const string Bad = "bad";
}

/// <summary>
/// A node's own verdict, which is its reply to RAFT.HEALTH. The cluster page and status judge a node by that reply, so
/// they agree with load balancers and probes.
/// </summary>
/// <param name="Reply">The reply; empty if the node has sent none.</param>
internal readonly record struct NodeVerdict(string Reply)
{
    public bool Answers => Reply.Length > 0;

    public bool IsReady => Reason == "ready";

    public bool IsLoading => Reason == "loading";

    public bool IsOutsideCluster => Reason is "uninitialized" or "removed";

    /// <summary>Whether the node is a leader or has one, even if it does not serve at the moment.</summary>
    public bool KnowsLeader => Reason is "ready" or "behind" or "slow" or "stalled";

    /// <summary>The rest of a sentence that begins with the node.</summary>
    public string Words => Reason switch
    {
        "" => "does not answer",
        "ready" => "is up to date",
        "uninitialized" => "is not in a cluster",
        "removed" => "was removed from its cluster",
        "joining" => "is joining the cluster",
        "loading" => "is loading its data",
        "held" => "is held at an entry",
        "electing" => "has no leader",
        "disconnected" => "cannot reach the leader",
        "stalled" => "is busy with one command",
        "behind" => "is catching up",
        "slow" => "is slower than the others",
        _ => $"is not ready: {Reply}",
    };

    private string Reason => Reply[(Reply.LastIndexOf(' ') + 1)..];
}
