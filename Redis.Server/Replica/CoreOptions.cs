using Raft.Core;

namespace Redis.Server.Replica;

/// <summary>Translates the server's raft.* options into the <see cref="RaftOptions"/> of Raft.Core.</summary>
internal sealed class CoreOptions(ServerOptions options)
{
    // Whether lease reads were enabled when the node started.
    private readonly bool _leaseReads = options.Raft.QuorumReads == QuorumReads.Lease;

    public RaftOptions Current
    {
        get
        {
            RaftSection raft = options.Raft;

            return new RaftOptions
            {
                ElectionTimeout = raft.ElectionTimeout,
                HeartbeatInterval = raft.RequestTimeout,
                TransferTimeout = raft.ElectionTimeout,
                LeaseReads = _leaseReads,
                MaxAppendsInFlight = raft.AppendReqMaxCount,
                MaxAppendBytes = raft.AppendReqMaxSize,
                MaxSnapshotChunksInFlight = raft.SnapshotReqMaxCount,
                MaxSnapshotChunkBytes = raft.SnapshotReqMaxSize,
                // LogDisableApply is for fault injection: a limit of 0 stops entries from being applied.
                MaxUnappliedBytes = raft.Failures.LogDisableApply ? 0
                    : raft.QueueBytes ?? Math.Min(new RaftOptions().MaxUnappliedBytes, HeapBudget.QueueBytes),
                MaxUncommittedBytes = (4 * raft.QueueBytes) ?? new RaftOptions().MaxUncommittedBytes,
                // The tail that is kept after a snapshot is limited only by DiskBudget, to a quarter of the log.
                KeptEntries = int.MaxValue,
                KeptBytes = long.MaxValue,
            };
        }
    }

    /// <summary>
    /// Returns an error for a change of options that would break lease reads, otherwise null. A lease is safe only
    /// because every voter refuses to elect another leader for one election timeout after it has heard from the current
    /// leader. So neither the lease mode nor that timeout may change while the node runs.
    /// </summary>
    public string? CheckLease(IReadOnlyList<Option> changed)
    {
        if ((options.Raft.QuorumReads == QuorumReads.Lease) != _leaseReads)
            return "lease can only be chosen, and given up, when all nodes start";
        if (_leaseReads && changed.Any(option => option.Name == "raft.election-timeout"))
            return "the election timeout stands still with lease reads";
        return null;
    }
}
