using Microsoft.Extensions.Diagnostics.HealthChecks;
using Raft.Core;
using Raft.Storage.Hosting;
using Raft.Storage.Limping;

namespace Raft.Storage;

/// <summary>
/// Checks that a node can serve a linearizable read. A stopped node is always unhealthy. A running node that cannot
/// serve the read reports the registration's <c>failureStatus</c>. With the default status, this is a readiness check.
/// With <see cref="HealthStatus.Degraded"/>, only a stopped node is unhealthy, which makes it a liveness check.
/// A node that serves is degraded while something needs an operator, such as a nearly full store or a slow disk.
/// </summary>
/// <remarks>
/// A check that has the name of a node checks that node. Any other checks the node without a name, or if there is none,
/// all nodes with this result type.
/// </remarks>
/// <typeparam name="TResult">The type of the state machine's results.</typeparam>
/// <param name="node">The node to check.</param>
public sealed class RaftHealthCheck<TResult>(IRaftNode<TResult> node) : IHealthCheck
{
    // Probes usually time out after one second.
    private static readonly TimeSpan ReadTimeout = TimeSpan.FromMilliseconds(500);

    /// <summary>A witness cannot be checked with a read.</summary>
    private bool IsWitness => node.Members.Any(member => member.Id == node.NodeId && member.Role == MemberRole.Witness);

    private StateDigests? Digests => (node as RaftNode<TResult>)?.Member.Replica.Digests;

    internal NamedNodeChecks<TResult>? NamedNodes { get; init; }

    /// <inheritdoc/>
    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(context);
        if (NamedNodes is not null)
            return await NamedNodes.CheckAsync(context, cancellationToken).ConfigureAwait(false);

        if (!node.Completion.IsCompleted)
        {
            bool isServing = IsWitness ? node.IsReady : await CanReadAsync(cancellationToken).ConfigureAwait(false);
            if (isServing)
            {
                // All nodes may report these faults at once, so they must not take a node out of service.
                string faults = node is RaftNode<TResult> own ? string.Join(' ', FaultsOf(own)) : "";
                return faults.Length > 0 ? HealthCheckResult.Degraded(faults) : HealthCheckResult.Healthy();
            }
        }

        // The node may also have stopped during the read.
        if (node.Completion.IsCompleted)
        {
            Exception? cause = node.Completion.Exception?.InnerException;
            return HealthCheckResult.Unhealthy(
                $"The node has stopped: {cause?.Message ?? "it left its cluster."}", cause);
        }

        return new HealthCheckResult(context.Registration.FailureStatus, DescribeWhyNotServing());
    }

    private string DescribeWhyNotServing()
    {
        if (node.Status is not { } status)
        {
            return (node as RaftNode<TResult>)?.Membership.WaitReason is { } reason
                ? $"The node belongs to no cluster yet: {reason}."
                : "The node belongs to no cluster yet: not all first members are up, or no member answers it.";
        }

        if (Digests is { IsDiverged: true } digests)
            return $"The node's state differs from the majority's, and is being reloaded. {AdviceOn(digests)}";

        if (status.Leader == 0)
            return "The node knows no leader: a majority of the members is down, or out of its reach.";

        return $"The node has applied {status.Cursors.Applied} entries of {status.Cursors.Committed}"
            + " that it knows of, and no leader confirms that this is all.";
    }

    private static string AdviceOn(StateDigests digests) =>
        (digests.HasDifferedAgain ? "It has differed before, so the cause is probably a bug. " : "")
        + $"Its folder '{digests.CopiesFolder}' may hold the only copy of acknowledged writes: "
        + "restore the file state-in-memory into a separate node, and compare the states.";

    private static IEnumerable<string> FaultsOf(RaftNode<TResult> node)
    {
        RaftReplica replica = node.Member.Replica;
        if (node.SnapshotLoss is { } loss)
            yield return $"A snapshot would not restore the state, so the log grows: {loss}";

        if (node.StateMachineWarning is { } ofStateMachine)
            yield return ofStateMachine;

        if (replica.Digests.OpenDifference is { } found)
            yield return $"The states of nodes {string.Join(", ", found.Differing)} differ at entry {found.Index}.";

        if (replica.Digests is { HasDifferedAgain: true, NeedsAttention: true })
            yield return $"The node's state has differed from the majority's. {AdviceOn(replica.Digests)}";

        if (replica.Steps.SlowSync is { } sync)
            yield return $"The disk is slow: a sync takes {(long)sync.TotalMilliseconds} ms.";

        if (replica.Files?.FreeBytes is { } free && free < replica.Disk.WantedFreeBytes)
            yield return $"The disk is nearly full: {free} bytes are free.";

        if (replica.Scrubber.DamagedFiles > 0)
            yield return "A damaged file has not been replaced yet, so a restart may fail.";

        foreach (LimpingMember member in replica.Limping.Members)
            yield return $"It was found that {member.Describe(replica.NodeId)}.";

        if (replica.State.Role == RaftRole.Leader)
        {
            long aheadMilliseconds = replica.ClusterClock.Ahead;
            if (aheadMilliseconds > 0)
                yield return $"Cluster time is {aheadMilliseconds / 1000} s ahead of the clocks.";
        }

        if (node.LacksSeeds)
            yield return "Add the other nodes to Members, or this one may found a second cluster if it loses its disk.";

        foreach (string warning in node.Membership.ForeignClusterWarnings)
            yield return $"{warning}.";
    }

    /// <summary>A read succeeds only if the node is a member, reaches a leader, and has caught up.</summary>
    private async Task<bool> CanReadAsync(CancellationToken cancellation)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Platform.CancelAfter(limit, ReadTimeout);
        try
        {
            return await node.ReadAsync(static () => true, limit.Token).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is RaftUnavailableException or ObjectDisposedException
            || (exception is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            return false;
        }
    }
}
