using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Membership;

namespace Raft.Storage.Node;

/// <summary>Makes a running node the only member, unless its cluster still works.</summary>
internal sealed class ForcedRecovery<TResult>(
    RaftNode<TResult> node, RaftNodeOptions options, NodeMember member, SubmissionQueue requests, CallDrain drain,
    CallFailures<TResult> failures, CancellationToken stopping)
{
    private bool _wasCalled;

    public async Task RunAsync(CancellationToken cancellation)
    {
        using CallDrain.Scope call = drain.Enter();
        node.EnsureHasState();
        member.IsRecoveringAlone = true;
        try
        {
            // Raft must run first, because it knows the members.
            await StepWhenRecoverableAsync(static _ => { }, cancellation).ConfigureAwait(false);
            if (WasRecoveredByItsStart())
            {
                member.Step(WarnOfSkips);
            }
            else
            {
                await EnsureClusterIsLostAsync(cancellation).ConfigureAwait(false);
                await StepWhenRecoverableAsync(Force, cancellation).ConfigureAwait(false);
            }

            if (!await PollAsync(HasAppliedItsLogAsLeader, cancellation).ConfigureAwait(false))
                throw failures.OutcomeUnknown("The recovery");
        }
        finally
        {
            member.IsRecoveringAlone = false;
        }
    }

    /// <summary>After an accepted loss, the start may have founded a cluster, and empty nodes have joined it.</summary>
    private bool WasRecoveredByItsStart()
    {
        bool isFirstCall = !Interlocked.Exchange(ref _wasCalled, true);
        return isFirstCall && node.Loop.HasFoundedAfterLoss && (node.IsLeader || node.Members.Count == 1);
    }

    // The new term's first entry is applied after all recovered ones.
    private bool HasAppliedItsLogAsLeader() =>
        node.Status is { Role: RaftRole.Leader } status && member.Replica.Loop.AppliedIndex >= status.Cursors.Last;

    private async Task EnsureClusterIsLostAsync(CancellationToken cancellation)
    {
        using CancellationTokenSource ended = CancellationTokenSource.CreateLinkedTokenSource(cancellation, stopping);
        ClusterSurvey survey = new(options)
        {
            ClusterId = member.Identity.ClusterId,
            NodeId = node.NodeId,
            Instance = node.Membership.Instance,
            WaitsForMembers = node.Members.Any(other => other.Id != node.NodeId),
        };
        string? evidence;
        try
        {
            evidence = await survey.RunAsync(CurrentMembers, ended.Token).ConfigureAwait(false);
            if (evidence is null && await IsReadConfirmedByOthersAsync(ended.Token).ConfigureAwait(false))
                evidence = "a majority has just confirmed its leader";
        }
        catch (OperationCanceledException)
        {
            cancellation.ThrowIfCancellationRequested();
            throw failures.Stopped();
        }

        // The refusal is permanent, because a program that retried would take over at the next outage.
        if (evidence is not null)
        {
            throw RaftUnavailableException.Permanent(
                $"{ClusterSurvey.Refusal(evidence)} Run this node without {nameof(node.RecoverAloneAsync)}, and "
                + $"remove lost members with {nameof(node.RemoveAsync)}. If the nodes elect no leader, stop the others "
                + "before you recover this one.");
        }
    }

    private ClusterConfiguration CurrentMembers() =>
        member.Inspect(static server => server.Configuration, ClusterConfiguration.Empty);

    /// <summary>Finds the leaders that a survey misses: this node with a witness, or one that it cannot dial.</summary>
    private async Task<bool> IsReadConfirmedByOthersAsync(CancellationToken cancellation)
    {
        bool hasOtherVoter = node.Members.Any(other => other.IsVoter && other.Id != node.NodeId);
        if (!hasOtherVoter || member.State.Leader == 0)
            return false;

        using CancellationTokenSource limit = MembershipContext.NewTimeout(options.Raft.ElectionTimeout, cancellation);
        Task read = requests.ReadAsync(static _ => true, argument: 0, isLocal: false, limit.Token).AsTask();
        await read.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // A read that was cancelled, or refused by a node that is stopping, says nothing about the cluster.
        cancellation.ThrowIfCancellationRequested();
        failures.ThrowIfDisposed();
        return read.IsCompletedSuccessfully;
    }

    private void WarnOfSkips(RaftServer server)
    {
        foreach (long index in options.SkippedEntries.Where(index => index > server.Cursors.Last))
            node.Logger.LogWarning("Remove {Index} from SkippedEntries: a new command will get that index", index);
    }

    private void Force(RaftServer server)
    {
        member.Replica.Digests.WarnIfDiverged();
        WarnOfSkips(server);
        node.Logger.LogWarning(
            "Node {NodeId} is recovered as the only member, with its entries up to {Index}. Later writes are lost. "
            + "Do not recover it again at its next start", server.NodeId, server.Cursors.Last);

        // Programs use terms as fencing tokens, so skip all that the lost members may have reached.
        server.RecoverAlone(RestoredTerms.After(member.State.Term, node.TimeProvider));
    }

    private async Task StepWhenRecoverableAsync(Action<RaftServer> input, CancellationToken cancellation)
    {
        if (!await PollAsync(() => TryStep(input), cancellation).ConfigureAwait(false))
            throw failures.Unavailable("the recovery could not begin");
    }

    /// <summary>False before a join, and while a snapshot loads.</summary>
    private bool TryStep(Action<RaftServer> input)
    {
        bool hasRun = false;
        string? obstacle = null;
        member.Step(server =>
        {
            bool awaitsFirstEntry = member.IsBootstrapping && server.Cursors.Last == 0;
            if (awaitsFirstEntry || member.Replica.Snapshots.Installer.IsInstalling)
                return;

            obstacle = FindObstacle(server); // an exception within a step would stop the node
            hasRun = obstacle is null;
            if (hasRun)
                input(server);
        });
        return obstacle is null ? hasRun : throw RaftUnavailableException.Permanent($"Nothing was done. {obstacle}");
    }

    private string? FindObstacle(RaftServer server)
    {
        if (server.Configuration.UsedIds.Count == 0)
        {
            return "This node has neither a log nor a snapshot. Recover another node, restore a backup with "
                + $"RaftNode.{nameof(RaftNode.RestoreAsync)}, or begin again with an empty directory.";
        }

        if (server.Configuration.Find(server.NodeId)?.Role == MemberRole.Witness)
            return "This node is a witness and has no data. Recover another node.";

        return node.Loop.DescribeLeadOfDatabase(member.Replica.Files!.Log!) is { } lead
            ? $"{lead} {SurvivorRepair.WayOut}" : null;
    }

    private async Task<bool> PollAsync(Func<bool> condition, CancellationToken cancellation)
    {
        using Deadline deadline = new(options, cancellation);
        while (!condition())
        {
            if (!await deadline.WaitForRetryAsync(node.Completion).ConfigureAwait(false))
                return false;
        }

        return true;
    }
}
