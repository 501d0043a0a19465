using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>Whether the cluster's protocol allows an entry.</summary>
internal enum EntryFit
{
    Allowed,

    /// <summary>It must be proposed again after the upgrade.</summary>
    AwaitsUpgrade,

    Converted,

    /// <summary>It has no older form, and the request has been failed.</summary>
    Failed,
}

/// <summary>
/// Keeps entries in a new format out of the log until all members can read them, during a rolling upgrade of this
/// library. Methods that take a server are called under the consensus lock.
/// </summary>
internal sealed class ProtocolUpgrades
{
    private readonly NodeMember _member;
    private readonly UpgradeWait _wait;
    private readonly ClusterProtocol _cluster;

    public ProtocolUpgrades(NodeMember member, RaftNodeOptions options, ILogger logger)
    {
        _member = member;
        _wait = new UpgradeWait(member, options);
        _cluster = new ClusterProtocol(options.MaxProtocol, member.Network, _wait, logger);
    }

    /// <summary>This node speaks Protocol.Announced, and every member speaks at least Protocol.Required.</summary>
    public ProtocolRange Protocol => _cluster.Range;

    /// <summary>The state machine, if the form of its entries depends on the protocol.</summary>
    public IVersionedEntries? Entries { get; set; }

    public void Start(ReplicaFiles files) => _cluster.Start(files);

    /// <summary>
    /// Returns true if typed commands should be written as images: either the cluster can read them, or proposals now
    /// wait for the upgrade. The caller itself does not wait for it.
    /// </summary>
    public bool AllowImagesOrBeginWait() => Protocol.Required >= NodeCodec.ImagesProtocol
        || _member.Inspect(BeginOrContinueWait, otherwise: Protocol.Announced >= NodeCodec.ImagesProtocol);

    /// <summary>Upgrades the cluster's protocol now, if possible, instead of at the next tick.</summary>
    public void UpdateProtocol() => _member.Step(UpdateProtocol);

    public void UpdateProtocol(RaftServer server) => _cluster.Update(server, _member.IsBootstrapping);

    /// <summary>Like UpdateProtocol, for a caller that knows that all initial members have joined.</summary>
    public void UpdateAfterBootstrap(RaftServer server) => _cluster.Update(server, isBootstrapping: false);

    public void OnProtocolRequired(int protocol) => _cluster.Require(protocol);

    /// <summary>Whether this node or a connected member is known to keep the cluster below a protocol.</summary>
    public bool IsBlockedBelow(int protocol)
    {
        if (Protocol.Required >= protocol)
            return false;

        // While Raft is not running, only this node's own protocol is known.
        return _member.Inspect(
            server => _cluster.IsUpgradeBlocked(server.Configuration, protocol),
            otherwise: Protocol.Announced < protocol);
    }

    /// <summary>Fits a request's entry to the cluster's protocol, by an upgrade, a wait or a conversion.</summary>
    /// <remarks>
    /// The first row that matches decides:
    /// <code>
    /// the entry is escaped, and the cluster does not allow that yet      AwaitsUpgrade
    /// all members read the payload, perhaps after an immediate upgrade   Allowed
    /// an upgrade is expected soon (see BeginOrContinueWait)              AwaitsUpgrade
    /// the state machine can write the payload in an older form           Converted
    /// otherwise                                                          Failed
    /// </code>
    /// </remarks>
    public EntryFit FitToProtocol(RaftServer server, ReadOnlyMemory<byte> entry, Request request)
    {
        if (Protocol.Required >= NodeCodec.NewestProtocol)
            return EntryFit.Allowed;

        int headerLength = entry.Length - TokenEntry.PayloadLength(entry.Span);

        // A payload that has no token but begins with the magic prefix gets a header that means "no token". Older
        // protocols cannot express that, so the entry cannot be converted.
        if (!_cluster.AllowsEscapes && TokenEntry.IsEscaped(entry.Span))
            return EntryFit.AwaitsUpgrade;

        ReadOnlyMemory<byte> payload = entry[headerLength..];
        if (IsTooNew(payload))
            UpdateProtocol(server);

        bool isStillTooNew = IsTooNew(payload);
        if (!isStillTooNew)
            return EntryFit.Allowed;

        return BeginOrContinueWait(server)
            ? EntryFit.AwaitsUpgrade : ConvertOrFail(request, entry.Span[..headerLength], payload);
    }

    private bool IsTooNew(ReadOnlyMemory<byte> payload) =>
        Entries is not null && Entries.ProtocolOf(payload.Span) > Protocol.Required;

    /// <summary>
    /// Returns true while an upgrade is expected soon: no member is known to be too old, and the cluster is forming,
    /// has no leader, or is within a short grace period for the leader to announce the upgrade. This call may begin
    /// that period. Entries wait no longer than that, because they hold up later ones.
    /// </summary>
    private bool BeginOrContinueWait(RaftServer server) => _wait.BeginOrContinue(server, _cluster.HasUpgraded);

    private EntryFit ConvertOrFail(Request request, ReadOnlySpan<byte> header, ReadOnlyMemory<byte> payload)
    {
        try
        {
            request.Entry = (byte[])[.. header, .. Entries!.Downgrade(payload, Protocol.Required)];
            return EntryFit.Converted;
        }
        catch (SerializationException exception)
        {
            request.Fail(exception);
            return EntryFit.Failed;
        }
    }
}
