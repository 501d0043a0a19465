namespace Raft.Core;

/// <summary>
/// Decides whether a proposal is accepted: only a leader accepts proposals, and only within its size limits.
/// </summary>
internal sealed class Admission(RaftState state, LeadershipTransfer transfer)
{
    public ProposeResult CheckProposal(long payloadLength)
    {
        ProposeResult result = CheckLeadership();
        if (result != ProposeResult.Accepted)
            return result;

        Leadership leadership = state.Leadership!;
        if (payloadLength > state.Options.MaxEntryBytes)
            return ProposeResult.TooLarge;

        return IsOverloaded(leadership, payloadLength) ? ProposeResult.Overloaded : ProposeResult.Accepted;
    }

    /// <summary>
    /// A membership change is exempt from the size limits, because it may remove the very member that is causing a
    /// backlog of entries.
    /// </summary>
    public ProposeResult CheckMembershipChange() => CheckLeadership();

    private bool IsOverloaded(Leadership leadership, long payloadLength)
    {
        if (leadership.WaitingBytes + payloadLength <= state.Options.MaxUncommittedBytes)
            return false;

        // While the state machine is held at an entry that it cannot apply, the backlog never drains. The entry that
        // ends the hold must still be accepted.
        if (state.HeldAt != 0)
            return false;

        // Small entries would starve a large one, by taking all capacity as it becomes free. So a proposal is refused
        // only while an entry of its own size class (a power of two) or a higher one waits for the state machine. Each
        // class thus exceeds the limit by at most one entry.
        return leadership.LastOfSizeClassOrAbove(payloadLength) > state.Delivered;
    }

    private ProposeResult CheckLeadership()
    {
        if (state.Leadership is null)
            return ProposeResult.NotLeader;

        if (transfer.IsInProgress)
            return ProposeResult.Transferring;

        return ProposeResult.Accepted;
    }
}
