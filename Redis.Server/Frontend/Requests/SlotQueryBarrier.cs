namespace Redis.Server.Frontend;

/// <summary>
/// Delays replies about hash slot ownership after a restart, until this node has caught up with the leader once. A node
/// that is still replaying its log would otherwise claim slots that have since moved to other shard groups.
/// </summary>
internal sealed class SlotQueryBarrier(IApplyLoop applyLoop, IConsensus consensus, Func<bool> isSharded)
{
    private volatile bool _wasCaughtUp;

    /// <summary>Writes the reply and returns true, or defers it and returns false.</summary>
    public bool Answer(ClientConnection client, RespWriter reply, Action<RespWriter> answer)
    {
        if (_wasCaughtUp || !isSharded())
        {
            answer(reply);
            return true;
        }

        if (consensus.ReadBarrier(Answered))
            return false;

        reply.Raw(Admission.NoLeader);
        return true;

        void Answered(bool isCaughtUp)
        {
            _wasCaughtUp |= isCaughtUp;
            applyLoop.Complete(client.Requests, isCaughtUp ? answer : writer => writer.Raw(Admission.NoLeader));
        }
    }
}
