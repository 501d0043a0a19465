namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>The Sentinels that monitor the old master under one name. They are found through one of them.</summary>
internal sealed class SentinelGroup(RemoteServer seed, string name)
{
    public const string HelloChannel = "__sentinel__:hello";

    // Short, because a Sentinel that does not answer delays the others while the applications wait.
    private static readonly TimeSpan PeerTimeout = TimeSpan.FromSeconds(2);

    public string Name => name;

    private string[] ResetRequest =>
        ["SENTINEL", "RESET", string.Concat(name.Select(one => "*?[]\\".Contains(one) ? $"\\{one}" : $"{one}"))];

    /// <summary>A Sentinel ignores a malformed message.</summary>
    public static bool AcceptsHello(RemoteServer sentinel) => TryCall(sentinel, ["PUBLISH", HelloChannel, "probe"]);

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
            isAccepted |= TryCall(view.Sentinel, ["PUBLISH", HelloChannel, hello]);
        }

        if (isAccepted)
            return;

        // A refusal means that a failover is under way, or that no node is known to be up yet. The caller repeats.
        RemoteServer first = views[0].Sentinel;
        if (PrefersNode(views[0], isNode))
        {
            TryCall(first, ["SENTINEL", "FAILOVER", name]);
        }
        else if (views[0].Peers.Count == 0 && AcceptsHello(first))
        {
            // The message needs a sender. A Sentinel never connects to port 0, and the reset makes it forget that one.
            string hello = $"127.0.0.1,0,{new string('0', 40)},{epoch},{configuration}";
            TryCall(first, ["PUBLISH", HelloChannel, hello], ResetRequest);
        }
    }

    /// <summary>
    /// Has a Sentinel forget its replicas. It forgets its peers too, so this waits for it, and a quorum remains.
    /// </summary>
    public void Reset(MigrationSite site, SentinelView before, int replicas)
    {
        before.Sentinel.Require(ResetRequest);
        site.WaitUntilClear(MigrationSite.SentinelTimeout, () => SentinelView.Query(before.Sentinel, name) switch
        {
            { Master.IsUp: false } => $"the Sentinel {before.Sentinel} does not reach {before.Named}",
            var view when view.Peers.Count < before.Peers.Count(peer => peer.IsUp) =>
                $"the Sentinel {before.Sentinel} has not found the other Sentinels again",
            var view when view.Master.Number("num-slaves") < replicas =>
                $"the Sentinel {before.Sentinel} has not found the replicas again",
            _ => null,
        });
    }

    /// <summary>Whether a failover would choose a node, by the priorities that the Sentinel has last read.</summary>
    private static bool PrefersNode(SentinelView view, Func<string, bool> isNode)
    {
        IEnumerable<WatchedServer>? best = view.Replicas.Where(one => one.IsUp)
            .GroupBy(one => one.Number("slave-priority")).Where(rank => rank.Key > 0).MinBy(rank => rank.Key);
        return best?.All(one => isNode(one.Address)) == true;
    }

    private static bool TryCall(RemoteServer sentinel, params IReadOnlyList<string[]> requests)
    {
        try
        {
            return !sentinel.CallAll(requests)[0].IsError;
        }
        catch (IOException)
        {
            return false;
        }
    }
}
