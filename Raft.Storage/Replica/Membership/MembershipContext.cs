using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Membership;

internal sealed class MembershipContext(
    RaftReplica replica, PeerMesh mesh, IMembershipHost host, IMembershipProtocol protocol, MembershipOptions options,
    ILogger logger)
{
    private volatile MembershipOptions _options = options;

    public RaftReplica Replica => replica;

    public IMembershipHost Host => host;

    public IMembershipProtocol Protocol => protocol;

    public ILogger Logger => logger;

    public MembershipOptions Options
    {
        get => _options;
        set => _options = value;
    }

    public SettingNames SettingNames => Options.SettingNames;

    public PeerMesh Mesh => mesh;

    /// <summary>The work that must end before this node steps down as planned; null if the host has none.</summary>
    public LeaderWork? LeaderWork { get; set; }

    /// <summary>A random id of this run of the node. It tells two nodes apart before they have node ids.</summary>
    public string Instance { get; } = Convert.ToHexStringLower(Platform.RandomBytes(16));

    /// <summary>Empty outside a cluster.</summary>
    public string ClusterId => replica.Files?.Identity.ClusterId ?? "";

    /// <summary>0 outside a cluster.</summary>
    public int NodeId => replica.NodeId;

    public bool IsLeader => replica.State.Role == RaftRole.Leader;

    /// <summary>The latest configuration, committed or not; empty while Raft is not running.</summary>
    public ClusterConfiguration Configuration =>
        Read(static server => server.Configuration, ClusterConfiguration.Empty);

    /// <summary>A copy of Raft's state; null while it is not running.</summary>
    public RaftStatus? Status => Read<RaftStatus?>(static server => server.Status(), null);

    /// <summary>The time without a reply after which a peer counts as unresponsive, even in an idle cluster.</summary>
    public TimeSpan SilenceLimit =>
        Read(static server => server.Options.ElectionTimeout + server.Options.IdleHeartbeatInterval, TimeSpan.Zero);

    /// <summary>A token source that is cancelled after a timeout, or with another token.</summary>
    public static CancellationTokenSource NewTimeout(TimeSpan timeout, CancellationToken cancellation)
    {
        CancellationTokenSource source = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Platform.CancelAfter(source, timeout);
        return source;
    }

    /// <summary>
    /// Reads Raft's state under its lock. Returns <paramref name="otherwise"/> while Raft is not running.
    /// </summary>
    public T Read<T>(Func<RaftServer, T> read, T otherwise) => replica.Read(read, otherwise);

    /// <summary>The host's objection to members gaining and losing their votes, or null.</summary>
    public Task<string?> CheckVotersAsync(IEnumerable<int> gaining, IEnumerable<int> losing) => host.CheckVotersAsync(
        [.. Configuration.Members.Where(one => (one.IsVoter || gaining.Contains(one.Id)) && !losing.Contains(one.Id))]);

    /// <inheritdoc cref="RaftReplica.Step"/>
    public void Step(Action<RaftServer> input) => replica.Step(input);
}
