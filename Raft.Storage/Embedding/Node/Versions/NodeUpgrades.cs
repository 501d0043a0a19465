using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>Whether the cluster's protocol allows an entry.</summary>
internal enum EntryFit
{
    Allowed,

    /// <summary>It must be proposed again after the upgrade.</summary>
    AwaitsUpgrade,

    /// <summary>The request now has the entry in an older form.</summary>
    Converted,

    /// <summary>It has no older form, and the request has been failed.</summary>
    Failed,
}

/// <summary>
/// A node's part in rolling upgrades: it keeps entries out of the log until all members can apply them.
/// </summary>
/// <remarks>
/// Two numbers rise during upgrades:
/// <list type="bullet">
/// <item>The protocol numbers this library's formats. This node speaks Protocol.Announced, and every member speaks at
/// least Protocol.Required. Despite their names, these are protocols too: NodeCodec.Version (this release's newest),
/// NodeCodec.EscapesVersion and the like (the first with a feature), and options.Version (the newest to which this node
/// lets the cluster upgrade).</item>
/// <item>The application version numbers the embedding program's logic. A node's offer (options.ApplicationVersion) is
/// the newest that its build can apply. A log entry makes a version active once all members with data offer it. A node
/// that starts with a new offer defers its "calls", meaning reads and proposals, so that they see the new version
/// (DefersCalls). ReleaseCalls ends that wait early. Versions, UpdateVersion and RaiseVersion concern this
/// number.</item>
/// </list>
/// Methods that take a server are called under the consensus lock. Step and Inspect take that lock themselves, and
/// Inspect returns its argument "otherwise" while Raft is not running.
/// </remarks>
internal sealed class NodeUpgrades(NodeMember member, RaftNodeOptions options, ILogger logger)
{
    private readonly ClusterProtocol _protocol = new(options.Version, member.Network, logger);

    public ProtocolRange Protocol => _protocol.Range;

    /// <summary>
    /// Whether escaped payloads must be rejected. A payload that happens to begin like an idempotency token header is
    /// escaped with an extra header (<see cref="TokenEntry.NoToken"/>), which members with an older protocol do not
    /// understand.
    /// </summary>
    /// <remarks>
    /// AllowsEscapes means that the cluster has upgraded. ForbidsEscapes is not its negation: it is true if this node
    /// or a connected member is known to prevent that upgrade. While neither is true, Fit makes an escaped entry wait.
    /// </remarks>
    public bool ForbidsEscapes => IsUpgradeBlocked(NodeCodec.EscapesVersion);

    /// <summary>The state machine, if the form of its entries depends on the protocol.</summary>
    public IVersionedEntries? Entries { get; set; }

    /// <summary>Decides when this node, as the leader, raises the application version. Set before it starts.</summary>
    public VersionCoordinator? Versions { get; set; }

    /// <summary>Removes the entries of old application versions. Set before the node starts.</summary>
    public VersionRetirement? Retirement { get; set; }

    /// <summary>
    /// Whether the cluster speaks <see cref="NodeCodec.ImagesVersion"/>, or may be about to. From that protocol on,
    /// typed commands can be written as images, the library's JSON form of an object graph.
    /// </summary>
    public bool ExpectsImages => Protocol.Required >= NodeCodec.ImagesVersion
        || member.Inspect(IsUpgradeImminent, otherwise: Protocol.Announced >= NodeCodec.ImagesVersion);

    /// <summary>
    /// Whether proposals wait: while all calls do, and also while the cluster's application version is older than any
    /// that this build can apply.
    /// </summary>
    public bool DefersProposals => Versions is { DefersProposals: true };

    /// <summary>Whether reads wait: while all calls do, unless this node is bootstrapping a new cluster.</summary>
    public bool DefersReads => Versions is { DefersCalls: true } && !member.IsBootstrapping;

    public void Start(ReplicaFiles files) => _protocol.Start(files);

    /// <summary>Upgrades the cluster's protocol now, if possible, instead of at the next tick.</summary>
    public void UpdateProtocol() => member.Step(UpdateProtocol);

    public void UpdateProtocol(RaftServer server) => _protocol.Update(server, member.IsBootstrapping);

    /// <summary>Chooses a new cluster's protocol, just before it accepts proposals.</summary>
    public void ChooseFirstProtocol(RaftServer server) => _protocol.Update(server, isBootstrapping: false);

    /// <summary>Reports this node's application versions to the members, and raises the cluster's if it can.</summary>
    public void UpdateVersion(RaftServer server)
    {
        Versions?.Reports.Send(server);
        RaiseVersion(server);
    }

    /// <summary>Appends the next application version, if all members offer it. Each tick tries again.</summary>
    public void RaiseVersion(RaftServer server, bool isNewCluster = false)
    {
        if (Versions is not { IsPending: true } versions || server.Role != RaftRole.Leader || member.IsBootstrapping)
            return;

        // Members must learn of the protocol before the entry, which an earlier release would take for a command.
        _protocol.Update(server, isBootstrapping: false);
        int next = versions.FindNext(server, Protocol.Required, isNewCluster);
        if (next <= 0)
            return;

        // Calls may be waiting for this node's offer to become active. Release them if the append fails, because a full
        // disk must not stop reads. Also release them if the version is below the offer, or they would wait for ever.
        bool isAppended = member.Append(server, TokenEntry.ForVersion(next), out _) == ProposeResult.Accepted;
        if (!isAppended || next < options.ApplicationVersion)
            versions.ReleaseCalls();

        if (isAppended)
        {
            versions.OnProposed(server, next);
            server.Replicate();
        }
    }

    /// <summary>Called after each input to Raft, to notice a new leader or the end of the replay.</summary>
    public void OnStepCompleted(RaftServer server)
    {
        if (options.ApplicationVersion == 0 || Versions is not { } versions)
            return;

        // Another node leads, so this one will not raise the version.
        if (versions.DefersCalls && server.Leader != 0 && server.Role != RaftRole.Leader)
            versions.ReleaseCalls();

        // Report, once, that this build has replayed the log. Replayed is 0 until then, and afterwards the offer.
        // CheckRecovery returns true once the node has applied the log that it started with. A node that started empty
        // must instead reach the commit index that it first saw as a member.
        if (versions.Reports.Own.Replayed == 0 && member.CheckRecovery(server))
        {
            versions.Reports.Own = versions.Reports.Own with { Replayed = options.ApplicationVersion };
            UpdateVersion(server);
        }
    }

    /// <summary>Handles a frame about protocols or versions. False for any other.</summary>
    public bool TryHandle(RaftServer server, int from, PeerFrame kind, ref ByteReader reader)
    {
        switch (kind)
        {
            case PeerFrame.ProtocolSpoken:
                return true; // checked when the connection was accepted
            case PeerFrame.ProtocolRequired:
                _protocol.Require(reader.Int());
                return true;
            case PeerFrame.VersionReport:
                VersionReport report = NodeCodec.ReadVersionReport(ref reader);
                Versions?.Reports.Receive(from, report);
                Retirement?.Request(report.RetiresBefore);
                UpdateVersion(server);
                return true;
            default:
                return false;
        }
    }

    /// <summary>
    /// Checks an entry that may be too new for the cluster's protocol. If the state machine's payload is too new, the
    /// entry waits only for an imminent upgrade, because later proposals wait with it. Otherwise this method replaces
    /// the request's entry with an older form, or fails the request if there is none. An escaped entry waits until
    /// escapes are allowed, imminent or not; ForbidsEscapes was checked when it was escaped.
    /// </summary>
    public EntryFit Fit(RaftServer server, ReadOnlyMemory<byte> entry, Request request)
    {
        if (Protocol.Required >= NodeCodec.Version)
            return EntryFit.Allowed;

        // The state machine's payload follows the header of the idempotency token, if there is one.
        int payloadAt = entry.Length - TokenEntry.PayloadLength(entry.Span);
        if (!_protocol.AllowsEscapes && TokenEntry.IsEscaped(entry.Span))
            return EntryFit.AwaitsUpgrade;

        // If the entry is too new, try to upgrade the cluster now, and then check again.
        if (Entries?.ProtocolOf(entry.Span[payloadAt..]) > Protocol.Required)
            UpdateProtocol(server);

        if (Entries is null || Entries.ProtocolOf(entry.Span[payloadAt..]) <= Protocol.Required)
            return EntryFit.Allowed;

        if (IsUpgradeImminent(server))
            return EntryFit.AwaitsUpgrade;

        try
        {
            request.Entry =
                (byte[])[.. entry.Span[..payloadAt], .. Entries.Downgrade(entry[payloadAt..], Protocol.Required)];
        }
        catch (SerializationException exception)
        {
            request.Fail(exception);
            return EntryFit.Failed;
        }

        return EntryFit.Converted;
    }

    /// <summary>Whether a member is known to keep the cluster below a protocol version.</summary>
    private bool IsUpgradeBlocked(int version)
    {
        if (Protocol.Required >= version)
            return false;

        return member.Inspect(
            server => _protocol.IsUpgradeBlocked(server.Configuration, version),
            otherwise: Protocol.Announced < version);
    }

    // A node that started with an empty log may belong to a cluster that is still forming. The last argument is then
    // the number of voters to expect.
    private bool IsUpgradeImminent(RaftServer server) =>
        _protocol.IsUpgradeImminent(server, member.IsBootstrapping, member.IsNew ? options.Members.Count : 0);
}
