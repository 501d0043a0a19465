using System.Text;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>Proposes entries about groups and tells what came of them.</summary>
internal sealed class ShardProposals(IConsensus consensus, NodeIdentity self, ShardState state)
{
    /// <summary>Null once it is applied; otherwise the error reply.</summary>
    public Task<string?> RunAsync(ShardWriter entry) => RunAsync(entry, static _ => { });

    /// <summary>The same.</summary>
    /// <param name="entry">The entry.</param>
    /// <param name="applied">Called with its id when it was applied and not refused, before anything else is.</param>
    public async Task<string?> RunAsync(ShardWriter entry, Action<EntryId> applied)
    {
        if (self.GroupVersion < GroupVersion.Shards)
        {
            return "ERR several groups can be used once all nodes of the cluster run a release that knows them: INFO raft shows their versions";
        }

        byte[] payload = entry.ToArray();
        EntryId id = default;
        Completion<string?> done = new();
        ProposeResult result = consensus.Propose((RaftServer server, out EntryId proposed) =>
        {
            ProposeResult accepted = server.Propose(payload, out proposed);
            id = proposed;
            return accepted;
        }, Settle);
        return result == ProposeResult.Accepted
            ? await done.Task.ConfigureAwait(false)
            : Encoding.ASCII.GetString(Admission.Refusal(result))[1..^2];

        void Settle(ProposalFate fate)
        {
            string? refusal = fate != ProposalFate.Committed ? "TIMEOUT not committed yet" : state.Refusal.Length > 0
                ? state.Refusal : null;
            if (refusal is null)
                applied(id);

            done.SetResult(refusal);
        }
    }
}
