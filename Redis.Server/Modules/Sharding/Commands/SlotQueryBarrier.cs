namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Delays replies about hash slot ownership after a restart, until this node has caught up with the leader once. A node
/// that is still replaying its log would otherwise claim slots that have since moved to other shard groups.
/// </summary>
internal sealed class SlotQueryBarrier(IReadBarrier readBarrier)
{
    private volatile bool _wasCaughtUp;

    public bool HasPassed => _wasCaughtUp;

    public LocalResult Answer(ClientConnection client, RespWriter reply, Action<RespWriter> answer)
    {
        if (_wasCaughtUp)
        {
            answer(reply);
            return LocalResult.Replied;
        }

        if (readBarrier.TryBegin(Answered))
            return LocalResult.Deferred;

        return reply.Refuse(Refusal.NoLeader.Reply);

        void Answered(bool isCaughtUp)
        {
            _wasCaughtUp |= isCaughtUp;
            client.Complete(isCaughtUp ? answer : writer => writer.Raw(Refusal.NoLeader.Reply));
        }
    }
}
