using Microsoft.Extensions.Logging;

namespace Redis.Server.Replica;

/// <summary>
/// Keeps this node's record in <see cref="GroupMemory"/> up to date, and warns if the group cannot hold maxmemory.
/// </summary>
internal sealed class MemoryAnnouncer(
    ServerOptions options, CommandContext context, IProposer proposer, NodeIdentity self, ILogger logger)
{
    private volatile bool _isProposing;
    private (long Wanted, long Lowered) _warnedOf;

    /// <summary>Called at each tick, once an entry of the current term is applied.</summary>
    public void OnTick()
    {
        if (context.Version < GroupVersion.MemoryBudget || _isProposing)
            return;

        if (!context.Budget.Members.Differs(self.NodeId, options.ProcessMemory))
        {
            WarnIfLowered();
        }
        else
        {
            _isProposing = true;
            byte[] entry = [EntryPayload.MemberMemory, .. GroupMemory.Encode(self.NodeId, options.ProcessMemory)];
            if (!proposer.ProposeViaLeader(entry, _ => _isProposing = false))
                _isProposing = false;
        }
    }

    private void WarnIfLowered()
    {
        long wanted = options.Data.MaxMemory, lowered = context.Budget.Lower(wanted);
        if (wanted <= lowered || _warnedOf == (wanted, lowered))
            return;

        _warnedOf = (wanted, lowered);
        logger.LogWarning(
            "maxmemory is lowered from {Wanted} MB to {Lowered} MB, because the smallest member has {Memory} MB of memory. Give the nodes more memory to store more",
            wanted >> 20, lowered >> 20, context.Budget.Members.Smallest >> 20);
    }
}
