using System.Text;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Handles the argument FAILOVER of PSYNC, on any node. With it, a source that runs the command FAILOVER asks the
/// cluster to become its master. Thread-safe.
/// </summary>
/// <remarks>
/// The source is a replica for good once PSYNC succeeds, and a master again if it fails. So PSYNC succeeds only after
/// the promotion is committed, which no later leader can undo.
/// </remarks>
internal sealed class Promoter(ModuleContext node, Replicas replicas)
{
    /// <summary>The option in REPLCONF raft-void FORMER-ID:PRESENT-ID.</summary>
    public const string VoidOption = "raft-void";

    private const int ReplicationIdLength = 40;

    // In milliseconds. The source accepts no writes while it waits for the reply.
    private const long Timeout = 10_000;

    // In milliseconds. After FAILOVER FORCE, the last commands of the source may still be on their way to the log.
    private const long CatchUpTime = 1000;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan ProposalTimeout = TimeSpan.FromSeconds(1);

    private readonly SourceState _state = SourceState.Of(node.Engine);
    private readonly PromotionState _promotion = PromotionState.Of(node.Engine);
    private readonly ILogger _logger = node.Loggers.CreateLogger<Promoter>();

    /// <summary>
    /// Promotes the cluster if it stands at this position of the source's stream. Returns null once the cluster is
    /// promoted, or the error for the source.
    /// </summary>
    public async Task<string?> PromoteAsync(string replicationId, long offset, CancellationToken cancellation)
    {
        string? error = await TryPromoteAsync(replicationId, offset, cancellation).ConfigureAwait(false);
        if (error is null)
            _logger.LogInformation("The upstream Redis has promoted the cluster at offset {Offset}", offset);
        else
            _logger.LogWarning("A request to promote the cluster at offset {Offset} fails: {Error}", offset, error);

        return error;
    }

    /// <summary>
    /// Proposes an entry that voids any promotion which is still on its way. Only a leader does so, and INFO shows
    /// the outcome. Returns false if the ids are malformed.
    /// </summary>
    /// <remarks>
    /// A source that aborts its FAILOVER takes a new replication id, and a promotion counts only under the id that the
    /// cluster has. The link would record the new id too, but it may be cut while the source's writes wait.
    /// </remarks>
    public bool TryVoid(string ids)
    {
        if (ids.Split(':') is not [var former, { Length: ReplicationIdLength } present]
            || !present.All(char.IsAsciiHexDigit))
        {
            return false;
        }

        if (_state.Source is { ReplicationId.Length: > 0 } source && source.ReplicationId == former)
        {
            byte[] payload = SourcePayload.Build(
                SourceStep.ReplicationIdChanged, source.SourceId, source.Offset, Encoding.ASCII.GetBytes(present));
            node.Proposer.ProposeAsLeader(payload, static _ => { });
        }

        return true;
    }

    private static string? RefusalOf(ReplicationSource source, string replicationId, long offset)
    {
        if (source.StopReason.Length > 0)
            return "ERR PSYNC FAILOVER can't be sent to a cluster whose replication has stopped.";
        if (source.IsAt(replicationId, offset))
            return null;

        return source.IsAt(replicationId, source.Offset)
            ? "ERR PSYNC FAILOVER offset must match my offset."
            : "ERR PSYNC FAILOVER replid must match my replid.";
    }

    private async Task<string?> TryPromoteAsync(string replicationId, long offset, CancellationToken cancellation)
    {
        bool IsPromoted() => _state.Source is null && _promotion.From?.IsAt(replicationId, offset) == true;

        long begun = Platform.TickCount;
        while (!IsPromoted())
        {
            cancellation.ThrowIfCancellationRequested();
            bool isLate = Platform.TickCount - begun > Timeout;
            if (isLate || !await replicas.CatchUpAsync(cancellation).ConfigureAwait(false))
                return IsPromoted() ? null : Replicas.NoLeader;

            if (_state.Source is not { } source)
                return IsPromoted() ? null : "ERR PSYNC FAILOVER can't be sent to a master.";

            if (RefusalOf(source, replicationId, offset) is not { } refusal)
                await ProposeAsync(source, cancellation).ConfigureAwait(false);
            else if (Platform.TickCount - begun >= CatchUpTime)
                return refusal;

            if (!IsPromoted())
                await Platform.Delay(PollInterval, cancellation).ConfigureAwait(false);
        }

        return null;
    }

    /// <summary>The entry may be proposed again, because only the first one that is applied finds its source.</summary>
    private async Task ProposeAsync(ReplicationSource source, CancellationToken cancellation)
    {
        byte[] replicationId = Encoding.ASCII.GetBytes(source.ReplicationId);
        byte[] payload = SourcePayload.Build(SourceStep.Promoted, source.SourceId, source.Offset, replicationId);
        Completion decided = new();
        if (node.Group.Self.IsVersionRaised && node.Proposer.ProposeViaLeader(payload, _ => decided.SetResult()))
            await Task.WhenAny(decided.Task, Platform.Delay(ProposalTimeout, cancellation)).ConfigureAwait(false);
    }
}
