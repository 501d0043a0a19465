namespace Raft.Core;

/// <summary>
/// Decides whether a proposal is accepted: only a leader accepts proposals, and only within its size limits.
/// </summary>
internal sealed class Admission(RaftState state, LeadershipTransfer transfer)
{
    public ProposeResult CheckProposal(long payloadLength)
    {
        ProposeResult result = CheckMembershipChange();
        if (result != ProposeResult.Accepted)
            return result;

        Leadership leadership = state.Leadership!;
        if (payloadLength > state.Options.MaxEntryBytes)
            return ProposeResult.TooLarge;

        // Much smaller entries never keep a proposal out: they would take all capacity as it becomes free. Each size
        // class thus exceeds the limit by at most one entry. The backlog of a held state machine never drains, and
        // must not keep out the entry that ends the hold.
        return leadership.WaitingBytes + payloadLength > state.Options.MaxUncommittedBytes && state.HeldAt == 0
            && leadership.LastOfSizeClassOrAbove(payloadLength) > state.Delivered
            ? ProposeResult.Overloaded
            : ProposeResult.Accepted;
    }

    /// <summary>
    /// Checks only that this server leads and is not transferring leadership. Ordinary proposals start with the same
    /// checks. A membership change is exempt from the size limits, because the change may remove the very member that
    /// is causing a backlog of entries.
    /// </summary>
    public ProposeResult CheckMembershipChange()
    {
        if (state.Leadership is null)
            return ProposeResult.NotLeader;

        if (transfer.IsInProgress)
            return ProposeResult.Transferring;

        return ProposeResult.Accepted;
    }
}
