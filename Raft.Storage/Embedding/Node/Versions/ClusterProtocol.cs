using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>
/// Decides which protocol version (<see cref="NodeCodec.Version"/>) a node must speak to take part in the cluster. A
/// node of an older release does not know newer entry headers. It would pass them to its state machine as data, and
/// diverge without noticing.
/// </summary>
/// <remarks>
/// Once the leader is connected to all members, it makes the newest version that all of them speak the required one,
/// and notifies them. That is an upgrade; only after it are new entry formats proposed. Every node stores the required
/// version in its metadata file, which an older release then refuses to open, and rejects connections of older peers.
/// Methods are called under the consensus lock; properties may be read by any thread.
/// </remarks>
/// <param name="offered">The version up to which this node lets the cluster upgrade.</param>
/// <param name="network">Reaches the other members.</param>
/// <param name="logger">Reports the upgrade.</param>
internal sealed class ClusterProtocol(int offered, NodeNetwork network, ILogger logger)
{
    // In order: HeadersVersion (2) added entry headers, EscapesVersion (3) is the first version that a cluster can
    // require, and ContentVersion (6) is the last that changed the form of commands.
    private const int FirstRequirableVersion = NodeCodec.EscapesVersion;
    private const int NewestCommandsVersion = NodeCodec.ContentVersion;
    private const int NotConnected = 0; // in place of a member's version

    // How long a leader may take to hear from all members, and to announce the upgrade.
    private static readonly TimeSpan UpgradeDelay = TimeSpan.FromSeconds(1);

    // For each member, its version when it was last connected, which IsUpgradeImminent needs while the member is down.
    private readonly Dictionary<int, int> _lastSpoken = [];

    // For each member, the connection on which the required version was last sent.
    private readonly Dictionary<int, IFrameQueue> _notified = [];
    private ReplicaFiles? _files;
    private long? _upgradeAwaitedSince;
    private volatile int _required; // 0 until the cluster's first upgrade

    /// <summary>
    /// The version that this node speaks, and the oldest that it accepts from a peer (Range.Required). The latter
    /// equals the cluster's required version only after the first upgrade. Before that, the cluster requires none, but
    /// a node that speaks entry headers already refuses peers that do not.
    /// </summary>
    public ProtocolRange Range => new(
        Announced: Math.Max(_required, offered),
        Required: Math.Max(_required, Math.Min(offered, NodeCodec.HeadersVersion)));

    /// <summary>
    /// Whether all members understand escaped payloads. A payload is escaped if its first bytes could be mistaken for
    /// an entry header (<see cref="TokenEntry.NoToken"/>).
    /// </summary>
    public bool AllowsEscapes => _required >= NodeCodec.EscapesVersion;

    /// <summary>Loads the required version.</summary>
    /// <exception cref="StorageException">The required version is newer than this release supports.</exception>
    public void Start(ReplicaFiles files)
    {
        int required = files.Identity.RequiredProtocol;
        if (required > NodeCodec.Version)
        {
            throw new StorageException(
                $"This node's cluster was upgraded to protocol {required}; this release of Raft.Storage speaks "
                + $"{NodeCodec.Version}. Start the newer release.");
        }

        _files = files;
        _required = required;
    }

    /// <summary>Whether this node, or a member that it is connected to, is known to prevent the upgrade.</summary>
    public bool IsUpgradeBlocked(ClusterConfiguration members, int version) =>
        Range.Announced < version || members.Members.Any(member => IsConnectedBelow(member.Id, version));

    /// <summary>
    /// Whether the cluster may be about to adopt the newest form of commands, so that a proposal should wait for it.
    /// This is not a pure query: it records the members' versions, and the first call that gets to the last step starts
    /// a wait of UpgradeDelay. That wait happens only once in the life of a node.
    /// </summary>
    /// <param name="server">This node's server.</param>
    /// <param name="isBootstrapping">Whether this node waits for the cluster's initial members.</param>
    /// <param name="initialVoters">The number of initial members, if this node has just joined; otherwise 0.</param>
    public bool IsUpgradeImminent(RaftServer server, bool isBootstrapping, int initialVoters)
    {
        Member[] others = [.. server.Configuration.Members.Where(member => member.Id != server.NodeId)];
        bool isAnyKnownToBeTooOld = offered < NewestCommandsVersion
            || others.Any(member => RefreshVersionOf(member.Id) is > 0 and < NewestCommandsVersion);
        if (isAnyKnownToBeTooOld)
            return false;

        // Only a leader can upgrade, and only after the bootstrap, so wait for that.
        if (server.Leader == 0 || isBootstrapping)
            return true;

        // A new cluster chooses its protocol once its initial members have joined.
        if (_required == 0 && server.Configuration.Members.Count(member => member.IsVoter) < initialVoters)
            return true;

        // In a cluster that has upgraded before, a member that is down prevents the next upgrade, whichever version it
        // last spoke. Before the first upgrade, such a member gets the wait below to connect.
        if (_required > 0 && others.Any(member => network.ProtocolOf(member.Id) == NotConnected))
            return false;

        // Nothing is known to prevent the upgrade, so give the leader time to announce it.
        return StartOrContinueWait();
    }

    /// <summary>Returns true until UpgradeDelay has passed since the first call.</summary>
    private bool StartOrContinueWait()
    {
        _upgradeAwaitedSince ??= Platform.Time.GetTimestamp();
        return Platform.Time.GetElapsedTime(_upgradeAwaitedSince.Value) < UpgradeDelay;
    }

    /// <summary>Upgrades the cluster if that has become possible, and notifies members on new connections.</summary>
    /// <param name="server">This node's server.</param>
    /// <param name="isBootstrapping">
    /// Whether some of the cluster's initial members have yet to join, so that their versions are still unknown.
    /// </param>
    public void Update(RaftServer server, bool isBootstrapping)
    {
        Affinity.Require(ThreadRole.Consensus);
        bool hasFormerMembers = Math.Max(_lastSpoken.Count, _notified.Count) > server.Configuration.Members.Count;
        if (hasFormerMembers)
        {
            _lastSpoken.ForgetRemoved(server.Configuration);
            _notified.ForgetRemoved(server.Configuration);
        }

        if (_required < offered)
        {
            foreach (Member member in server.Configuration.Members)
                RefreshVersionOf(member.Id);
        }

        if (_required < offered && server.Role == RaftRole.Leader && !isBootstrapping)
        {
            int common = CommonVersion(server);
            if (common >= FirstRequirableVersion)
                Require(common);
        }

        if (_required != 0)
            SendRequiredVersion(server);
    }

    /// <summary>Sends the required version on each connection that has not carried it yet.</summary>
    private void SendRequiredVersion(RaftServer server)
    {
        foreach (Member member in server.Configuration.Members)
        {
            if (network.LinkTo(member.Id)?.Queue is { } queue && _notified.GetValueOrDefault(member.Id) != queue)
            {
                NodeCodec.WriteProtocol(queue, PeerFrame.ProtocolRequired, _required);
                _notified[member.Id] = queue;
            }
        }
    }

    /// <summary>Makes a version the required one, durably.</summary>
    /// <exception cref="FormatException">This release does not support the version.</exception>
    public void Require(int version)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (version > NodeCodec.Version)
            throw new FormatException($"The peer requires protocol {version}, which this release does not speak.");

        if (version <= _required)
            return;

        _files!.RequireProtocol(version);
        _required = version;
        _notified.Clear();
        logger.LogInformation("All members speak protocol {Version}; older releases are refused from now on", version);
    }

    private bool IsConnectedBelow(int member, int version)
    {
        int spoken = network.ProtocolOf(member);
        return spoken > NotConnected && spoken < version;
    }

    /// <summary>Records a connected member's version. Returns the last one recorded; 0 if there is none.</summary>
    private int RefreshVersionOf(int member)
    {
        int spoken = network.ProtocolOf(member);
        if (spoken > NotConnected)
            _lastSpoken[member] = spoken;

        return _lastSpoken.GetValueOrDefault(member);
    }

    /// <summary>The newest version that all members speak; 0 if one of them is not connected.</summary>
    private int CommonVersion(RaftServer server) => server.Configuration.Members
        .Where(member => member.Id != server.NodeId).Select(member => network.ProtocolOf(member.Id))
        .Append(offered).Min();
}

/// <summary>The protocol versions of a node.</summary>
/// <param name="Announced">The version that it speaks, as it tells its peers.</param>
/// <param name="Required">The oldest version that it accepts from a peer.</param>
internal readonly record struct ProtocolRange(int Announced, int Required)
{
    /// <summary>Why this node refuses a peer with the given version; null if it accepts the peer.</summary>
    public string? GetRefusalReason(int version) => version >= Required ? null
        : $"it speaks protocol {version} (an older release of Raft.Storage, or "
            + $"{nameof(RaftNodeOptions.AllowDowngrade)} is set), and this cluster requires protocol {Required}";
}
