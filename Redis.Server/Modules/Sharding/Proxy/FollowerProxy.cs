using System.Runtime.InteropServices;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// raft.follower-proxy: passes the requests of this node's clients on to the leader, and its replies back, as if the
/// clients were connected there. Under the consensus lock, where nothing else is said.
/// </summary>
internal sealed class FollowerProxy(ProxyDialer dialer, Func<PeerIdentity> self, ServerOptions options,
    ShardState shards, IApplyLoop application, RaftTracing tracing, ILogger logger) : IProxyLinkOwner, IDisposable
{
    // A node that no longer leads answers this, or MOVED.
    private static readonly byte[] HandsOver = "-TRYAGAIN Leadership "u8.ToArray();

    // While more bytes than this wait for the leader, clients are not read from.
    private const int MaxWaitingRequests = 32 * 1024 * 1024;

    private readonly Lock _lock = new();
    private readonly List<ProxyCandidate> _candidates = [];
    private bool _knowsLeader;
    private int _behind;
    private volatile ProxyLink? _link;
    private volatile ProxyLink? _retired;

    /// <summary>Any thread.</summary>
    public ProxyCounters Counters { get; } = new();

    /// <summary>The same for the leaders of other groups.</summary>
    public GroupProxy Groups => field ??= new GroupProxy(dialer, self, options, shards, application, Counters,
        logger);

    /// <summary>While nobody leads.</summary>
    public ElectionPause Pause { get; } = new(options);

    /// <summary>Whether there is a connection to pass requests on. Any thread.</summary>
    public bool IsInUse => _link is not null || _retired is not null;

    /// <summary>Completes when more requests may be passed on. Any thread.</summary>
    public Task RoomAsync() => _link is { Waiting: > MaxWaitingRequests } link
        ? link.EmptiedAsync() : Groups.RoomAsync(MaxWaitingRequests);

    /// <summary>The leader that a client's requests are to be passed on to; null when they stay here.</summary>
    /// <param name="stream">Whose.</param>
    /// <param name="server">This node's.</param>
    /// <param name="answersHere">Whether this node could answer them (READONLY). It does, unless they follow what was
    /// passed on.</param>
    /// <param name="areMessages">They are PUBLISH alone, which every node takes whatever raft.follower-proxy says: some
    /// libraries publish where they have subscribed.</param>
    public Raft.Core.Member? Wants(RequestStream stream, RaftServer? server, bool answersHere, bool areMessages)
    {
        bool staysHere = answersHere && stream.InFlight == 0 && stream.Watches is null;

        // Nobody would track a key that the leader reads for this client, and its cache would stay stale.
        bool isTracked = !areMessages && stream.Tracking is { } tracking && !tracking.Has(TrackingModes.Broadcast);
        return !(options.Raft.FollowerProxy || areMessages) || isTracked || stream.Client.IsProxied || staysHere
            || server is null || server.Leader == server.NodeId
            ? null
            : server.Configuration.Find(server.Leader);
    }

    /// <summary>
    /// Notes a request that was added to its stream as <paramref name="inStream"/>, for the next <see cref="Send"/>.
    /// </summary>
    public void Add(RequestStream stream, in StagedRequest request, long inStream) =>
        _candidates.Add(ProxyCandidate.Of(stream, request, inStream));

    /// <summary>
    /// Passes on what was added, all of it requests of one client; it leaves with <see cref="Flush"/>.
    /// </summary>
    public void Send(RequestStream stream, Raft.Core.Member leader)
    {
        if (_candidates.Count > 0)
        {
            tracing.Write(
                RaftTrace.Generic, $"{_candidates.Count} requests of {stream.Address} are passed on to node {leader.Id}");
            LinkTo(leader).Send(stream, CollectionsMarshal.AsSpan(_candidates));
            _candidates.Clear();
        }
    }

    /// <summary>Any thread.</summary>
    public void Flush() => _link?.Flush();

    /// <summary>Whether this node is between <see cref="FallBehind"/> and <see cref="CaughtUp"/>. Any thread.</summary>
    public bool IsBehind => Volatile.Read(ref _behind) > 0;

    /// <summary>
    /// This node has to catch up: it has just started, and does not know what its group understands before it has applied
    /// what that has committed; or it gets a snapshot. Until <see cref="CaughtUp"/> clients wait as in an election.
    /// </summary>
    public void FallBehind()
    {
        lock (_lock)
        {
            _behind++;
            Pause.Begin();
        }
    }

    /// <summary>The end of what <see cref="FallBehind"/> began. Any thread.</summary>
    public void CaughtUp()
    {
        lock (_lock)
        {
            if (--_behind == 0 && _knowsLeader)
                Pause.End();
        }
    }

    /// <summary>Role or leader changed.</summary>
    public void LeaderIs(int leader)
    {
        lock (_lock)
        {
            // Only the loss of a leader begins the pause: every failed campaign would extend it, without end.
            if (leader == 0 && _knowsLeader)
                Pause.Begin();
            else if (leader != 0 && _behind == 0)
                Pause.End();

            _knowsLeader = leader != 0;
        }

        // A leader that handed over still answers what it owes, also where this node is its successor.
        if (leader != 0 && _link is { } link && link.Leader.Id != leader)
        {
            _retired?.Close();
            link.Retire(options.Raft.ResponseTimeout);
            _retired = link;
            _link = null;
        }
    }

    /// <summary>Time passed. Any thread.</summary>
    public void Tick()
    {
        _link?.Tick(options.Raft.ProxyResponseTimeout);
        if (_retired is { } retired && !retired.Tick(options.Raft.ProxyResponseTimeout))
            Interlocked.CompareExchange(ref _retired, null, retired);

        Groups.Tick();
    }

    /// <summary>Tells the leader something about a client. Any thread.</summary>
    /// <returns>Whether the client waits for a command there that may wait for ever.</returns>
    public bool Tell(RequestStream stream, ProxyNote note)
    {
        bool isWaiting = _link?.Tell(stream, note) ?? false;
        isWaiting |= _retired?.Tell(stream, note) ?? false;
        return Groups.Tell(stream, note) || isWaiting;
    }

    public void Dispose()
    {
        _link?.Close();
        _retired?.Close();
        Groups.Dispose();
    }

    bool IProxyLinkOwner.TriesOthers => false;

    /// <summary>Another group is no successor: who has its key is the business of <see cref="Redirections"/>.</summary>
    bool IProxyLinkOwner.HasLostOffice(ProxyLink link, ReadOnlySpan<byte> refusal)
    {
        bool hasLost = refusal.StartsWith(HandsOver) || refusal.SequenceEqual(Admission.NoLeader)
            || (refusal.StartsWith("-MOVED "u8)
                && (shards.Table is not { } table || table.GroupAt(SlotRefusal.AddressIn(refusal)!) is null));
        if (hasLost)
            Lost(link);

        return hasLost;
    }

    void IProxyLinkOwner.Ended(ProxyLink link) => Lost(link);

    private ProxyLink LinkTo(Raft.Core.Member leader)
    {
        if (_link is { IsBroken: false } link && link.Leader == leader)
            return link;

        tracing.Write(
            RaftTrace.Connection, $"connecting to the leader, node {leader.Id} at {leader.Address}, to pass requests on");
        _link?.Close();
        return _link = new ProxyLink(leader, dialer.DialAsync(self, leader), application, Counters, this, logger);
    }

    /// <summary>A leader is gone, or leads no more: what is asked next waits for news of another. Any thread.</summary>
    private void Lost(ProxyLink link)
    {
        lock (_lock)
        {
            if (_link == link)
                Pause.BeginShortly();
        }
    }
}
