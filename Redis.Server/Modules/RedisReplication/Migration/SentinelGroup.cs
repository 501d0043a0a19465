namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>The Sentinels that monitor the old master under one name. They are found through one of them.</summary>
internal sealed class SentinelGroup(RemoteServer seed, string name)
{
    public const string HelloChannel = "__sentinel__:hello";

    // Short, because a Sentinel that does not answer delays the others while the applications wait.
    private static readonly TimeSpan PeerTimeout = TimeSpan.FromSeconds(2);

    public string Name => name;

    /// <summary>The other Sentinels, as the given one has listed them at first.</summary>
    public IReadOnlyList<WatchedServer> Peers => field ??= SentinelView.Query(seed, name).Peers;

    /// <summary>The views of the given Sentinel, and of the others that it takes to be up.</summary>
    /// <param name="onFailure">Receives the reason for each of them that does not answer.</param>
    /// <exception cref="IOException">None answers.</exception>
    public IReadOnlyList<SentinelView> Query(Action<string>? onFailure = null)
    {
        List<SentinelView> views = [];
        IEnumerable<RemoteServer> others = Peers.Where(peer => peer.IsUp)
            .Select(peer => seed.At(peer.Address) with { Timeout = PeerTimeout });
        foreach (RemoteServer sentinel in others.Prepend(seed))
        {
            try
            {
                views.Add(SentinelView.Query(sentinel, name));
            }
            catch (IOException exception)
            {
                onFailure?.Invoke(RemoteServer.Describe(exception));
            }
        }

        return views.Count > 0 ? views : throw new IOException("no Sentinel answers");
    }

    /// <summary>Makes a server that is a master already the one that the Sentinels name.</summary>
    /// <remarks>
    /// Sentinels adopt the configuration with the highest epoch from each other's hello messages, and then notify their
    /// clients as after a failover. So each gets such a message, in the name of a peer that it knows. SENTINEL FAILOVER
    /// would take seconds, and could choose only a node that the old master has listed, which may just have died. It
    /// serves only a Sentinel without peers, or one that refuses the message. SENTINEL REMOVE and MONITOR would reset
    /// the epoch, so that the other Sentinels undo the change.
    /// </remarks>
    public void Announce(IReadOnlyList<SentinelView> views, string master, Func<string, bool> isNode)
    {
        long epoch = views.Max(view => view.Master.Number("config-epoch")) + 1;
        string configuration = $"{name},{string.Join(',', RemoteServer.Words(master))},{epoch}";
        bool isAccepted = false;
        foreach (SentinelView view in views.Where(view => view.Peers.Count > 0))
        {
            WatchedServer peer = view.Peers[0];
            string hello = $"{peer.Field("ip")},{peer.Field("port")},{peer.Field("runid")},{epoch},{configuration}";
            isAccepted |= TryCall(view.Sentinel, "PUBLISH", HelloChannel, hello);
        }

        // A refusal means that a failover is under way, or that no node is known to be up yet. The caller repeats.
        if (!isAccepted && PrefersNode(views[0], isNode))
            TryCall(views[0].Sentinel, "SENTINEL", "FAILOVER", name);
    }

    /// <summary>Whether a failover would choose a node, by the priorities that the Sentinel has last read.</summary>
    private static bool PrefersNode(SentinelView view, Func<string, bool> isNode)
    {
        IEnumerable<WatchedServer>? best = view.Replicas.Where(one => one.IsUp)
            .GroupBy(one => one.Number("slave-priority")).Where(rank => rank.Key > 0).MinBy(rank => rank.Key);
        return best?.All(one => isNode(one.Address)) == true;
    }

    private static bool TryCall(RemoteServer sentinel, params IReadOnlyList<string> words)
    {
        try
        {
            return !sentinel.Call(words).IsError;
        }
        catch (IOException)
        {
            return false;
        }
    }
}
