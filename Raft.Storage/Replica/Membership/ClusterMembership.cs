using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Membership;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Manages a node's membership: forms or joins a cluster, handles configuration changes on the leader, transfers
/// leadership, and monitors addresses, clocks, dead members and readiness. Thread-safe.
/// </summary>
internal sealed class ClusterMembership : IDisposable
{
    private const int CheckIntervalMilliseconds = 500;

    private readonly MembershipContext _context;
    private readonly CancellationTokenSource _stop = new();
    private readonly CancellationToken _stopping;
    private readonly ClusterJoiner _joiner;
    private readonly ClusterFormation _formation;
    private readonly SeedAddresses _seeds;
    private readonly ForeignClusters _foreignClusters;
    private readonly MembershipRequestHandler _handler;
    private readonly LeadershipTransfer _transfer;
    private readonly MemberRemoval _removal;
    private readonly DamageRecovery _recovery;
    private readonly AddressMonitor _addresses;
    private readonly DeadMemberRemover _deadMembers;
    private readonly PreferredLeader _preferredLeader;
    private readonly SlowLeader _slowLeader;
    private readonly ClockSkewMonitor _clockSkew;
    private readonly HealthLog _health;
    private readonly ReadinessMonitor _readiness;
    private long _nextCheckAt = long.MinValue;
    private long _checkCount;

    /// <summary>
    /// Creates the manager for a replica that has not been opened yet. The replica's ticks drive the periodic checks.
    /// </summary>
    /// <param name="replica">The node.</param>
    /// <param name="mesh">The replica's connections to the other members.</param>
    /// <param name="host">Starts and stops the replica.</param>
    /// <param name="protocol">Sends requests to other nodes.</param>
    /// <param name="options">The initial settings.</param>
    /// <param name="logger">Gets progress reports and warnings for the operator.</param>
    public ClusterMembership(
        RaftReplica replica, PeerMesh mesh, IMembershipHost host, IMembershipProtocol protocol,
        MembershipOptions options, ILogger logger)
    {
        ArgumentNullException.ThrowIfNull(replica);
        ArgumentNullException.ThrowIfNull(options);
        _context = new MembershipContext(replica, mesh, host, protocol, options, logger);
        _stopping = _stop.Token;
        AddressVerifier verifier = new(_context);
        _joiner = new ClusterJoiner(_context, _stopping);
        _foreignClusters = new ForeignClusters(replica.Time, logger);
        _formation = new ClusterFormation(_context, _joiner, _foreignClusters);
        _seeds = new SeedAddresses(
            options.Seeds, address => HostNames.ResolveAsync(address, CancellationToken.None), replica.Time);
        _transfer = new LeadershipTransfer(_context);
        _handler = new MembershipRequestHandler(_context, verifier, _transfer);
        _removal = new MemberRemoval(_context);
        _recovery = new DamageRecovery(_context, _formation);
        _addresses = new AddressMonitor(_context, verifier);
        _deadMembers = new DeadMemberRemover(_context);
        _preferredLeader = new PreferredLeader(_context, _transfer);
        _slowLeader = new SlowLeader(_context, _transfer, _stopping);
        _clockSkew = new ClockSkewMonitor(_context);
        _health = new HealthLog(_context);
        _readiness = new ReadinessMonitor(_context, _formation);
        replica.Ticked += OnTick;
    }

    /// <summary>Raised with a member's id when its removal is applied. Close its connections then.</summary>
    public event Action<int>? MemberRemoved;

    /// <summary>The settings in effect.</summary>
    public MembershipOptions Options
    {
        get => _context.Options;
        set => _context.Options = value ?? throw new ArgumentNullException(nameof(value));
    }

    /// <summary>
    /// A random id, chosen anew at each start of the node. It tells two nodes apart before they have node ids.
    /// </summary>
    public string Instance => _context.Instance;

    /// <summary>What this node replies to other nodes that are looking for a cluster.</summary>
    public BootstrapState BootstrapState => _formation.State;

    /// <summary>Whether the node can serve requests. Never blocks.</summary>
    public NodeReadiness Readiness => _readiness.Check();

    /// <summary>
    /// The resolved addresses of the seeds. A member that has moved may be found at one of the resolved addresses.
    /// </summary>
    public IReadOnlyList<string> SeedAddresses => _seeds.Latest();

    /// <summary>One warning for each other cluster that was recently seen at this cluster's addresses.</summary>
    public IReadOnlyList<string> ForeignClusterWarnings => _foreignClusters.Warnings;

    /// <summary>Why the node has not formed or joined its cluster yet; null if it has, or nothing is known.</summary>
    internal string? WaitReason => _joiner.LastFailure ?? _formation.WaitReason;

    /// <summary>Completes when cluster formation has ended, at the latest soon after <see cref="Dispose"/>.</summary>
    internal Task Formation { get; private set; } = Task.CompletedTask;

    /// <summary>
    /// Decides whether the node bootstraps or joins a cluster automatically. Call it once the directory is open, and
    /// before accepting connections, so that the decision is made before an explicit request to bootstrap or join can
    /// arrive.
    /// </summary>
    public void Prepare() => _formation.Prepare();

    /// <summary>Starts cluster formation and readiness checks. Call it once the node accepts connections.</summary>
    public void Start()
    {
        Formation = _formation.RunAsync(_stopping);
        _ = _readiness.RunAsync(_stopping);
    }

    /// <summary>
    /// Verifies, after a restart at a new address, that no other process runs on a copy of this node's directory.
    /// </summary>
    /// <exception cref="StorageException">A node with the same identity runs at the old address.</exception>
    public Task VerifyIdentityAsync()
    {
        _addresses.WarnIfMoved();
        return DuplicateIdentityCheck.RunAsync(_context, _stopping);
    }

    /// <inheritdoc cref="IMembershipHost.BootstrapAsync"/>
    public Task<string> BootstrapAsync(string? clusterId) => _context.Host.BootstrapAsync(clusterId);

    /// <summary>Joins the cluster that the nodes at these addresses belong to.</summary>
    /// <param name="addresses">Any members; they redirect to the leader.</param>
    /// <param name="cancellationToken">Ends the attempts. A request already sent may still succeed.</param>
    /// <returns>Null once this node is a member; otherwise the last reason for failure.</returns>
    public Task<string?> JoinAsync(IReadOnlyList<string> addresses, CancellationToken cancellationToken = default) =>
        _joiner.JoinAsync(addresses, cancellationToken);

    /// <summary>Handles a request of an operator or another node.</summary>
    /// <param name="request">The change.</param>
    /// <param name="reply">
    /// Called once, possibly before this method returns. For a committed change it runs within the callback of
    /// <see cref="IMembershipHost.Propose"/>, so a leader that removes itself can reply before it stops.
    /// </param>
    public void Handle(MembershipRequest request, Action<MembershipReply> reply)
    {
        ArgumentNullException.ThrowIfNull(request);
        ArgumentNullException.ThrowIfNull(reply);
        _handler.Handle(request, reply);
    }

    /// <summary>Transfers this node's leadership, and waits for the election.</summary>
    /// <param name="nodeId">The successor, or 0 for the most up-to-date voter.</param>
    /// <returns>Null once the successor leads; otherwise the reason for failure.</returns>
    public Task<string?> TransferLeadershipAsync(int nodeId) => _transfer.TransferAsync(nodeId);

    /// <summary>Before a shutdown, transfers leadership if this node leads and another voter is reachable.</summary>
    /// <param name="timeout">The longest time to wait.</param>
    public Task ResignAsync(TimeSpan timeout) => _transfer.ResignAsync(timeout);

    /// <summary>Reports that a configuration entry was applied.</summary>
    /// <param name="previous">The configuration before the entry.</param>
    /// <param name="current">The configuration in the entry.</param>
    public void OnConfigurationApplied(ClusterConfiguration previous, ClusterConfiguration current)
    {
        ArgumentNullException.ThrowIfNull(previous);
        ArgumentNullException.ThrowIfNull(current);
        foreach (Member member in previous.Members.Where(member => current.Find(member.Id) is null))
        {
            MemberRemoved?.Invoke(member.Id);
            if (_context.IsLeader)
                _ = _removal.NotifyAsync(member);
        }
    }

    /// <summary>
    /// Verifies a claim that this node was removed. Checks the node's own configuration first, and then asks the other
    /// members.
    /// </summary>
    /// <returns>Null if this node was removed; otherwise why it must keep running.</returns>
    public Task<string?> VerifyRemovedAsync() => _removal.VerifyAsync();

    /// <summary>
    /// Moves the closed files of a removed node into a subdirectory. The next start is then that of a node without a
    /// cluster, which does not rejoin by itself.
    /// </summary>
    public void ArchiveRemovedNode() => _removal.ArchiveFiles();

    /// <summary>
    /// After a failed start, decides whether the node may discard its files and join again. It may do so only if the
    /// files are damaged and one of the seeds stays the leader while this node is down. Such a leader proves that the
    /// other members form a majority. If the result is true, call <see cref="ArchiveDamagedNode"/> and start anew.
    /// </summary>
    /// <param name="failure">What ended the start. Raft must not be running.</param>
    /// <param name="leaderTimeout">How long a leader stays the leader without hearing from a majority.</param>
    public Task<bool> CanRejoinAsync(Exception failure, TimeSpan leaderTimeout) =>
        _recovery.CanRejoinAsync(failure, leaderTimeout, _stopping);

    /// <summary>Moves the damaged files into a subdirectory. The next start is that of a new node.</summary>
    public void ArchiveDamagedNode() => _recovery.ArchiveFiles();

    /// <summary>Reports that a member of another cluster has tried to connect as a peer.</summary>
    public void ReportForeignCluster(string clusterId, string address) => _foreignClusters.Add(clusterId, address);

    /// <summary>Stops the background tasks.</summary>
    public void Dispose()
    {
        if (!_stopping.IsCancellationRequested)
        {
            _stop.Cancel();
            _stop.Dispose();
        }
    }

    /// <inheritdoc cref="ClusterFormation.OnHandshakeBegun"/>
    internal void OnHandshakeBegun() => _formation.OnHandshakeBegun();

    /// <inheritdoc cref="ClusterFormation.OnCalled"/>
    internal void OnCalled(string caller) => _formation.OnCalled(caller);

    /// <inheritdoc cref="ClusterFormation.ListenForFormerMembersAsync"/>
    internal Task<string?> ListenForFormerMembersAsync(TimeSpan? limit = null) =>
        _formation.ListenForFormerMembersAsync(limit);

    /// <inheritdoc cref="ClusterFormation.WaitForSeedsAsync"/>
    internal Task WaitForSeedsAsync() => _formation.WaitForSeedsAsync(_stopping);

    /// <summary>Makes a planned step-down wait until the program's leader-only work has ended.</summary>
    internal void PauseBeforeSteppingDown(LeaderWork work)
    {
        _context.LeaderWork = work;
        _context.Replica.Limping.TimeToEndLeaderWork = () => work.IsRunning ? work.Limit : TimeSpan.Zero;
    }

    /// <summary>Creates a sender that repeats a request until it succeeds or is refused for good.</summary>
    internal MembershipClient NewClient(MembershipRequest request) => new(_context, request);

    private void OnTick()
    {
        _slowLeader.Check();
        long now = _context.Replica.Time.Milliseconds();
        if (now < _nextCheckAt || _context.Status is not { } status)
            return;

        _nextCheckAt = now + CheckIntervalMilliseconds;
        _addresses.Check(now);
        _deadMembers.Check(status.Configuration, now);
        _preferredLeader.Check(status, now);

        _checkCount++;
        if (_checkCount % 2 == 1)
        {
            _clockSkew.Check();
            _health.Check(status);
        }
    }
}
