namespace Redis.Server.Frontend;

/// <summary>
/// Lets questions about slots wait until this node has once been as far as its cluster. While a node that has started
/// applies its log again, it would claim slots that other groups have.
/// </summary>
internal sealed class SlotQuestions(IApplyLoop application, IConsensus consensus, Func<bool> isSharded)
{
    private volatile bool _wasCaughtUp;

    /// <summary>Answers now, and returns true; or later.</summary>
    public bool Answer(ClientConnection client, RespWriter reply, Action<RespWriter> answer)
    {
        if (_wasCaughtUp || !isSharded())
        {
            answer(reply);
            return true;
        }

        if (consensus.CatchUp(Answered))
            return false;

        reply.Raw(Admission.NoLeader);
        return true;

        void Answered(bool isCaughtUp)
        {
            _wasCaughtUp |= isCaughtUp;
            application.Complete(client.Requests, isCaughtUp ? answer : late => late.Raw(Admission.NoLeader));
        }
    }
}
