using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// Lets this node's Redis replicas catch up before it stops, so that one can be promoted without a loss. There is no
/// wait if the group goes on without this node, because a replica can then resume at any member.
/// </summary>
internal sealed class ReplicaDrain(RaftHost host, RaftSection options, ILogger logger)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>Call it once the clients write no more. It waits only while <paramref name="mayWait"/> holds.</summary>
    public async Task RunAsync(Func<bool> mayWait)
    {
        if (host.Hooks.ExternalReplication is not { } replication || !replication.Replicas.Any())
            return;

        using CancellationTokenSource probes = Platform.NewTimeout(options.ElectionTimeout);
        Task<bool> groupGoesOn = DoesGroupGoOnAsync(probes.Token);
        bool IsNeeded() => !(groupGoesOn.IsCompletedSuccessfully && groupGoesOn.Result);

        // The stream has only what this node has applied.
        long committed = host.Consensus.Read(static (server, _) => server.Cursors.Committed, otherwise: 0L);
        while (host.ApplyLoop.AppliedIndex < committed && IsNeeded() && mayWait())
            await Platform.Delay(PollInterval).ConfigureAwait(false);

        long offset = replication.StreamEnd;
        replication.RequestAcknowledgements();
        while (replication.FindReplicasBehind(offset).Count > 0 && IsNeeded() && mayWait())
            await Platform.Delay(PollInterval).ConfigureAwait(false);

        if (IsNeeded() && replication.FindReplicasBehind(offset) is { Count: > 0 } lagging)
        {
            logger.LogWarning("This node stops although a Redis replica is behind, and may lack acknowledged writes: "
                + "{Replicas}. Do not promote it before it has caught up", string.Join(", ", lagging));
        }

        probes.Cancel();
    }

    /// <summary>
    /// Whether the other voters that keep running are a majority. Their links cannot tell, because those stay open in
    /// nodes that stop at the same time as this one. Such a node has closed its port, however.
    /// </summary>
    private async Task<bool> DoesGroupGoOnAsync(CancellationToken cancellation)
    {
        ClusterConfiguration group = host.Replica.ConfigurationAt(host.ApplyLoop.AppliedIndex);
        IEnumerable<Member> others = group.Members.Where(member => member.IsVoter && member.Id != host.Self.NodeId);
        HashSet<int> running = [];
        List<Task<int?>> answers = [.. others.Select(ProbeAsync)];
        while (answers.Count > 0 && !IsMajority())
        {
            Task<int?> answer = await Task.WhenAny(answers).ConfigureAwait(false);
            answers.Remove(answer);
            if (await answer.ConfigureAwait(false) is { } id)
                running.Add(id);
        }

        return IsMajority();

        bool IsMajority() => group.HasMajority(voter => running.Contains(voter.Id));

        async Task<int?> ProbeAsync(Member other) =>
            await host.NodeClient.GetHealthAsync(other.Address, cancellation).ConfigureAwait(false) is null
                ? null : other.Id;
    }
}
