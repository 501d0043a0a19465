using Microsoft.Extensions.Logging;

namespace Redis.Server.Replica;

/// <summary>
/// Announces this node's memory size through the log, to keep its record in <see cref="GroupMemory"/> up to date. It
/// also warns if the group cannot hold maxmemory, or a member cannot hold what the group accepts.
/// </summary>
/// <remarks>
/// The group derives one memory limit from these records, so that all members refuse the same writes. Releases up to
/// 0.6.0 take a smaller heap (EarlierBytes) from the same container. That earlier heap counts until an upgrade from
/// them has raised the group version, because the node may still be rolled back.
/// For example, three nodes each get a heap of 952 MB (Heap.Bytes) where the earlier release got 768 MB
/// (Heap.EarlierBytes). An announcement carries both sizes, and the group version decides which one is recorded:
/// <code>
///                              OwnMemory   the records     Members.Effective (sets the limit)
/// during the upgrade           768         768, 768, 768   768
/// the version is raised        952         768, 768, 768   768
/// two have announced again     952         952, 952, 768   952
/// </code>
/// A node judges whether it is itself too small by Heap.Bytes, and judges the others by their records.
/// </remarks>
internal sealed class MemoryAnnouncer(
    ServerOptions options, CommandContext context, IProposer proposer, NodeIdentity self, NodeStatus status,
    ILogger logger)
{
    private volatile bool _isProposing;

    // For a grace period after an upgrade, the warnings are not updated. That gives the members time to announce their
    // larger heaps before they are reported as too small.
    private long _graceEndsAt = long.MinValue;

    // The inputs from which the present warnings were computed. Each change replaces the Records object, so comparing
    // references is enough.
    private (object? Records, long Wanted, long Limit) _examined;

    private GroupMemory Members => context.Budget.Members;

    /// <summary>This node's heap size. During an upgrade, the smaller heap of the earlier release counts.</summary>
    private long OwnMemory => options.Heap.EarlierBytesIn(context.Version) ?? options.Heap.Bytes;

    /// <summary>Called at each tick, once an entry of the current term is applied.</summary>
    public void OnTick()
    {
        // Each tick of an upgrade restarts the grace period, so it ends two election timeouts after the upgrade. The
        // warnings pause only between the end of the upgrade and that time.
        bool isUpgrading = OwnMemory != options.Heap.Bytes;
        if (isUpgrading)
            _graceEndsAt = Platform.TickCount + (2 * (long)options.Raft.ElectionTimeout.TotalMilliseconds);
        if (context.Version < GroupVersion.MemoryBudget)
            return;

        bool hasJustUpgraded = !isUpgrading && Platform.TickCount < _graceEndsAt;
        if (!hasJustUpgraded)
            UpdateWarnings();

        AnnounceIfChanged();
    }

    /// <summary>
    /// Recomputes the warnings. This also runs while the node is held at an entry that it cannot apply, because a lack
    /// of memory may be the cause.
    /// </summary>
    public void UpdateWarnings()
    {
        IReadOnlyDictionary<int, long> records = Members.ByNode;
        long wanted = options.Data.MaxMemoryIn(context.Version);
        long limit = context.Budget.CapMaxMemory(wanted); // at most what the group can hold
        if (_examined == (records, wanted, limit))
            return;

        _examined = (records, wanted, limit);
        string lowered = wanted > limit ? DescribeLoweredLimit(wanted, limit) : "";
        List<string> small = DescribeSmallMembers(records, limit);
        foreach (string warning in small.Except(status.SmallMembers))
            logger.LogWarning("A member is too small: {Warning}", warning);

        status.MaxMemoryWarning = lowered;
        status.SmallMembers = small;
    }

    private void AnnounceIfChanged()
    {
        if (_isProposing || !Members.Differs(self.NodeId, OwnMemory))
            return;

        _isProposing = true;
        byte[] memory = GroupMemory.Encode(self.NodeId, options.Heap.Bytes, options.Heap.EarlierBytes);
        if (!proposer.ProposeViaLeader([EntryPayload.MemberMemory, .. memory], _ => _isProposing = false))
            _isProposing = false;
    }

    private string DescribeLoweredLimit(long wanted, long limit)
    {
        string who = context.Version >= GroupVersion.MajorityMemory
            ? "no majority of the voters has more than" : "the smallest member has";
        return $"maxmemory is lowered from {wanted >> 20} MB to {limit >> 20} MB, because {who} "
            + $"{Members.Effective >> 20} MB of memory. Give the nodes more memory to store more";
    }

    private List<string> DescribeSmallMembers(IReadOnlyDictionary<int, long> records, long limit)
    {
        List<string> small = [];
        foreach ((int node, long recorded) in records)
        {
            long memory = node == self.NodeId ? options.Heap.Bytes : recorded;
            long capacity = context.Budget.Rules.MaxMemory(memory);

            // Having clearly less than Members.Effective is harmless if maxmemory is so low that the data still fits.
            if (Members.IsTooSmall(memory) && capacity < limit)
            {
                small.Add($"node {node} has memory for {capacity >> 20} MB of data, but the group accepts "
                    + $"{limit >> 20} MB, so that node may stop. Give it more memory, or lower maxmemory");
            }
        }

        return small;
    }
}
