using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>
/// Decides which version of the library's protocol a node must speak to take part in the cluster. A node of an older
/// release does not know newer entry headers. It would pass them to its state machine as data, and diverge without
/// noticing.
/// </summary>
/// <remarks>
/// Once the leader is connected to all members, it makes the newest version that all of them speak the required one,
/// and notifies them. That is an upgrade; only after it are new entry formats proposed. Every node stores the required
/// version in its metadata file, which an older release then refuses to open, and rejects connections of older peers.
/// Methods are called under the consensus lock; properties may be read by any thread.
/// </remarks>
/// <param name="options">Give the version up to which this node lets the cluster upgrade.</param>
/// <param name="network">Reaches the other members.</param>
/// <param name="logger">Reports the upgrade.</param>
internal sealed class ClusterProtocol(RaftNodeOptions options, NodeNetwork network, ILogger logger)
{
    // For each member, the connection on which the required version was last sent.
    private readonly Dictionary<int, IFrameQueue> _notified = [];
    private ReplicaFiles? _files;
    private volatile int _required = NodeCodec.OldestProtocol;

    public ProtocolRange Range => new(Announced: Math.Max(_required, options.MaxProtocol), Required: _required);

    /// <summary>Loads the required version.</summary>
    /// <exception cref="StorageException">The required version is newer than this release supports.</exception>
    public void Load(ReplicaFiles files)
    {
        int required = files.Identity.RequiredProtocol;
        if (required > NodeCodec.NewestProtocol)
        {
            throw new StorageException(
                $"This node's cluster was upgraded to protocol {required}; this release of Raft.Storage speaks "
                + $"{NodeCodec.NewestProtocol}. Start the newer release.");
        }

        _files = files;
        _required = Math.Max(required, NodeCodec.OldestProtocol);
    }

    /// <summary>
    /// Stores the required version, if the directory is new or has an older one. Called before the node writes an entry
    /// or a snapshot, which a release with that older protocol would misread.
    /// </summary>
    public void SaveRequired()
    {
        if (_files!.Identity.RequiredProtocol < _required)
            _files.RequireProtocol(_required);
    }

    /// <summary>Upgrades the cluster if that has become possible, and notifies members on new connections.</summary>
    /// <param name="server">This node's server.</param>
    /// <param name="isBootstrapping">
    /// Whether some of the cluster's initial members have yet to join, so that their versions are still unknown.
    /// </param>
    public void Update(RaftServer server, bool isBootstrapping)
    {
        Affinity.Require(ThreadRole.Consensus);
        ForgetFormerMembers(server.Configuration);
        if (_required < options.MaxProtocol && server.Role == RaftRole.Leader && !isBootstrapping)
            RequireCommonVersion(server);

        SendRequiredVersion(server);
    }

    /// <summary>Makes a version the required one, durably.</summary>
    /// <exception cref="FormatException">This release does not support the version.</exception>
    public void Require(int version)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (version > NodeCodec.NewestProtocol)
            throw new FormatException($"The peer requires protocol {version}, which this release does not speak.");

        if (version <= _required)
            return;

        _files!.RequireProtocol(version);
        _required = version;
        _notified.Clear();
        logger.LogInformation("All members speak protocol {Version}; older releases are refused from now on", version);
    }

    private void ForgetFormerMembers(ClusterConfiguration members)
    {
        if (_notified.Count > members.Members.Count)
            _notified.ForgetRemoved(members);
    }

    /// <summary>Requires the newest version that all members speak. One that is not connected prevents that.</summary>
    private void RequireCommonVersion(RaftServer server)
    {
        int common = server.Configuration.Members
            .Where(member => member.Id != server.NodeId).Select(member => network.ProtocolOf(member.Id))
            .Append(options.MaxProtocol).Min();
        Require(common);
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
}

/// <summary>The protocol versions of a node.</summary>
/// <param name="Announced">The version that it speaks, as it tells its peers.</param>
/// <param name="Required">The oldest version that it accepts from a peer.</param>
internal readonly record struct ProtocolRange(int Announced, int Required)
{
    /// <summary>Why this node refuses a peer with the given version; null if it accepts the peer.</summary>
    public string? GetRefusalReason(int version) => version >= Required ? null
        : $"it speaks protocol {version}, and this cluster requires protocol {Required}. Restart it with this release "
            + $"of Raft.Storage, and without {nameof(RaftNodeOptions.AllowDowngrade)}";
}
