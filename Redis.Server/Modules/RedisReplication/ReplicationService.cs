using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Classic Redis replication (PSYNC) on one node, as opposed to Raft replication. It covers both directions: the link
/// to an upstream Redis that the cluster follows with REPLICAOF (the source), and external replicas that follow this
/// node. It reports the status of both for INFO and ROLE.
/// </summary>
internal sealed class ReplicationService : IModuleService, IExternalReplication
{
    private readonly IGroupView _group;
    private readonly ReplicationOptions _options;
    private readonly SourceState _state;
    private readonly PromotionState _promotion;
    private readonly SourceConnector _connector;
    private readonly Replicas _replicas;
    private readonly AnnouncedMembers _announced;

    public ReplicationService(ModuleContext node)
    {
        ServerOptions options = node.Options;
        _group = node.Group;
        _options = options.Replication;
        _state = SourceState.Of(node.Engine);
        _promotion = PromotionState.Of(node.Engine);
        _replicas = new Replicas(node);
        node.Hooks.CommandFamilies.Add(
            new ReplicaCommands(node.Engine, node.Group, node.Status, _replicas, new Promoter(node, _replicas)));
        _connector = new SourceConnector(node,
            (address, cancellation) => node.Tls.DialRedisAsync(
                address, options.Replication.Timeout, options.Replication.UsesTls, cancellation),
            node.Loggers.CreateRaftLogger<SourceConnector>());
        _announced = new AnnouncedMembers(_group, node.NodeClient, _options);
        ReplicaOfFilter filter =
            new(_group, _state, _announced, node.NodeClient, options, node.Loggers.CreateLogger<ReplicationService>());
        node.Hooks.CheckRequest = filter.Refusal;
        node.Hooks.ExternalReplication = this;
        node.Hooks.NodeSubcommands["replicas"] = RenewFeed;
        node.Hooks.NodeSubcommands[AnnouncedMembers.Subcommand] = (_, _, reply) => _announced.Reply(reply);
        node.Hooks.InfoRows.Add("raft_clients", WriteSourceStatus);
        node.Hooks.InfoRows.Add("raft_clients", WritePromotion);
        node.Health.RegisterMeasurement(Conditions.SourceLost, MeasureSource);
        node.Hooks.InfoRows.Add("stats.sync", text => InfoText.Fields(text,
            ("sync_full", _replicas.FullSyncCount),
            ("sync_partial_ok", _replicas.PartialSyncCount),
            ("sync_partial_err", 0)));
    }

    public IEnumerable<ReplicaStatus> Replicas => _replicas.All.Select(replica => new ReplicaStatus(
        replica.Host,
        replica.Description.Port,
        replica.Description.State switch
        {
            ReplicaState.Waiting => "wait_bgsave",
            ReplicaState.Copying => "send_bulk",
            _ => "online",
        },
        replica.Description.Offset,
        (Platform.TickCount - replica.LastReceivedAt) / 1000));

    public ReplicationOffsets? Offsets => _replicas.Backlog is { ReplicationId.Length: > 0 } backlog
        ? new(backlog.ReplicationId, backlog.First, backlog.End, backlog.End, backlog.Size(), _replicas.Feed.OffsetAt)
        { Predecessor = backlog.Predecessor }
        : null;

    public (int Priority, bool IsAnnounced) ReplicaSettings => (_options.Priority, _options.IsAnnounced);

    public (string Host, int Port, bool HasWrites)? FormerUpstream =>
        _state.Source is null && _promotion.From is { } from ? (from.Host, from.Port, _promotion.HasWrites) : null;

    public long StreamEnd => _replicas.Backlog.End;

    public string? AnnouncedFormOf(int node, string address) => _announced.FormOf(node, address);

    public void RefreshAnnouncedForms() => _announced.Refresh();

    public IReadOnlyList<string> FindReplicasBehind(long offset) =>
    [
        .. _replicas.All
            .Where(replica => replica.SendsAcknowledgements)
            .Where(replica => !replica.Description.HasAcknowledgedOffset(offset, isOnDisk: false))
            .Select(replica => $"{replica.Host}:{replica.Description.Port}"),
    ];

    public int CountAcknowledged(long offset, bool isOnDisk) =>
        _replicas.All.Count(replica => replica.Description.HasAcknowledgedOffset(offset, isOnDisk));

    /// <summary>
    /// Asks the external replicas to acknowledge now. Applying a renewal entry (see <see cref="RenewFeed"/>) adds
    /// REPLCONF GETACK to their stream.
    /// </summary>
    public void RequestAcknowledgements()
    {
        if (_replicas.All.Count > 0)
            _replicas.ProposeRenewal();
    }

    public void WriteUpstreamInfo(StringBuilder text)
    {
        if (_state.Source is not { } source)
            return;

        SourceLink? link = _connector.Link;
        SourceLinkState? state = link?.State;
        InfoText.Fields(text,
            ("master_host", source.Host),
            ("master_port", source.Port),
            ("master_link_status", state == SourceLinkState.Connected ? "up" : "down"),
            ("master_last_io_seconds_ago", link?.SilenceSeconds ?? -1),
            ("master_sync_in_progress", state == SourceLinkState.Copying ? 1 : 0),
            ("slave_read_repl_offset", source.Offset),
            ("slave_repl_offset", source.Offset));
        if (state == SourceLinkState.Copying)
            InfoText.Fields(text, ("master_sync_read_keys", _connector.CopiedKeys));

        long downSeconds = (Platform.TickCount - _connector.DisconnectedAt) / 1000;
        if (state != SourceLinkState.Connected)
            InfoText.Fields(text, ("master_link_down_since_seconds", downSeconds));

        if (source.StopReason.Length > 0)
            InfoText.Fields(text, ("master_refusal", source.StopReason.ReplaceLineEndings(" ")));

        ReplicationInfo.WriteReplicaSettings(text, ReplicaSettings);
    }

    public bool TryWriteUpstreamRole(RespWriter reply)
    {
        if (_state.Source is not { } source)
            return false;

        string state = _connector.Link?.State switch
        {
            SourceLinkState.Connected => "connected",
            SourceLinkState.Copying => "sync",
            SourceLinkState.Connecting => "connecting",
            _ => "connect",
        };
        ReplicationInfo.WriteReplicaRole(reply, source.Host, source.Port, state, source.Offset);
        return true;
    }

    public void OnLeaderChanged(in RaftChange change) => _connector.Reconcile();

    public void Dispose()
    {
        _connector.Dispose();
        _replicas.Dispose();
    }

    /// <summary>
    /// Writes the INFO field about the source that the <c>status</c> tool shows. Only the leader has a link to the
    /// source, so other nodes cannot report the link's state.
    /// </summary>
    private void WriteSourceStatus(StringBuilder text)
    {
        if (_state.Source is not { } source)
            return;

        bool leads = _group.State.Role == RaftRole.Leader;
        SourceLink? link = _connector.Link;
        string progress = link?.State switch
        {
            _ when source.StopReason.Length > 0 => "stopped",
            _ when !leads => $"offset {source.Offset}",
            SourceLinkState.Connected => $"following, offset {source.Offset}",
            SourceLinkState.Copying => $"copying, {_connector.CopiedKeys} keys, {InfoText.HumanBytes(link.CopiedBytes)}"
                + (link.CopySize > 0 ? $" of {InfoText.HumanBytes(link.CopySize)}" : ""),
            _ => "connecting",
        };
        InfoText.Fields(text,
            ("raft_source", $"{source.Host}:{source.Port}: {progress}".ReplaceLineEndings(" ")),
            ("raft_source_replid", source.ReplicationId));
    }

    private void WritePromotion(StringBuilder text)
    {
        if (_promotion.From is not { ReplicationId.Length: > 0 } source)
            return;

        InfoText.Fields(text,
            ("raft_promoted_from", $"{source.Host}:{source.Port}".ReplaceLineEndings(" ")),
            ("raft_promoted_replid", source.ReplicationId),
            ("raft_promoted_offset", source.Offset),
            ("raft_promoted_writes", _promotion.HasWrites ? 1 : 0));
    }

    private Reading MeasureSource()
    {
        if (_state.Source is not { } source)
            return new Reading(0);

        // Report the last failure until the link is up, even while a retry runs. Otherwise a full sync that keeps
        // failing would hardly ever be reported.
        string failure;
        if (source.StopReason.Length > 0)
            failure = source.StopReason;
        else if (_group.State.Role == RaftRole.Leader && _connector.Link?.State != SourceLinkState.Connected)
            failure = _connector.LastFailure;
        else
            failure = "";

        return Reading.Count(failure.Length > 0 ? $"{source.Host}:{source.Port} is not followed: {failure}" : "");
    }

    /// <summary>
    /// Handles RAFT.NODE REPLICAS. The cluster produces the replication stream only while a lease is renewed. A
    /// follower that has external replicas sends this command, so that the leader proposes a renewal.
    /// </summary>
    private LocalResult RenewFeed(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (_group.RefusalFor(Need.Leader) is { } refusal)
        {
            reply.Raw(refusal);
        }
        else
        {
            _replicas.ProposeRenewal();
            reply.Ok();
        }

        return LocalResult.Replied;
    }
}
