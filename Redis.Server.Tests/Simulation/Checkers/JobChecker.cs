using System.Text;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Every element that was pushed to a job queue is delivered once, is still queued, or was in transit at a failure.
/// Create the checker before the log is replayed, and call it afterwards.
/// </summary>
internal sealed class JobChecker : IKeyspaceObserver
{
    public const string QueuePrefix = "jobs:";

    private readonly RunHistory _history;
    private readonly OracleEngine _engine;
    private long _lastFlush;

    public JobChecker(RunHistory history, OracleEngine engine)
    {
        (_history, _engine) = (history, engine);
        engine.Context.Databases.AddObserver(this);
    }

    public void Check()
    {
        if (_engine.Context.Databases.Blocked.Reservations.Count > 0)
            throw new SimulationException("lost job", "elements are still reserved after all clients have left");

        Operation[] pops = [.. _history.Operations.Where(one => one.Name is "blpop" or "blmpop" or "lmpop" or "lpop"
            || (one is { Name: "eval", Request.Args: [_, _, _, var key, ..] } && IsQueue(key)))];
        foreach (Operation push in _history.Operations)
        {
            if (push is { Name: "rpush", Request.Args: [_, var key, var job], Outcomes: [{ Reply: [(byte)':', ..] }] }
                && IsQueue(key))
            {
                Check(push, key, job, pops);
            }
        }
    }

    void IKeyspaceObserver.OnFlushed() => _lastFlush = _engine.Last.Index;

    void IKeyspaceObserver.OnModified(ReadOnlySpan<byte> key)
    {
    }

    void IKeyspaceObserver.OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
    }

    private static bool IsQueue(byte[] key) =>
        Encoding.Latin1.GetString(key).StartsWith(QueuePrefix, StringComparison.Ordinal);

    private static bool Contains(byte[]? reply, byte[] job) => reply.AsSpan().IndexOf(job) >= 0;

    private void Check(Operation push, byte[] key, byte[] job, Operation[] pops)
    {
        Operation[] takers = [.. pops.Where(pop => pop.Outcomes.Exists(outcome => Contains(outcome.Reply, job)))];
        int copies = takers.Length + CountQueued(key, job);
        if (copies > 1 || (copies == 0 && _lastFlush < push.Outcomes[0].Index))
            throw new SimulationException("lost job", $"{push} is queued or taken {copies} times");

        if (takers is [var taker] && !Contains(taker.Reply?.Raw, job) && !WasInTransit(taker, push))
            throw new SimulationException("lost job", $"{push} was taken for {taker} ({taker.Conditions})");
    }

    private int CountQueued(byte[] key, byte[] job)
    {
        int count = 0;
        foreach (Keyspace keyspace in _engine.Context.Databases.Used)
        {
            QuickListCursor at = (keyspace.Peek(key).Object as QuickList)?.At(ListEnd.Head) ?? default;
            for (; at.IsValid; at = at.Next())
                count += at.Element.EqualsText(job) ? 1 : 0;
        }

        return count;
    }

    private bool WasInTransit(Operation pop, Operation push)
    {
        if (pop.Client.Proxy is not null)
        {
            bool isLeftInDoubt = pop.WasMoved && pop.Got("TIMEOUT outcome unknown")
                && pop.Answered.Time >= pop.Client.EndedAt;
            return Exemptions.JobOfDepartedWorker(pop)
                || (isLeftInDoubt && Exemptions.OldPasswordAtMove(pop.Client, _history))
                || (pop.Name == "eval" && Exemptions.ProxyGaveUp(pop.Client, pop.EndedAt));
        }

        // A command that has blocked takes nothing that is pushed after its node has died, or has seen it leave.
        ClientHistory worker = pop.Client;
        bool wasGone = worker.Connection.Socket!.Peer.EndReadAt < push.Sent.Time || _history.Crashes.Exists(
            crash => crash.Node == worker.Node && crash.At > pop.Sent.Time && crash.At <= push.Sent.Time);
        Outcome taken = pop.Outcomes[^1];
        if (wasGone && taken.RepliedAt > taken.Index
            && !Exemptions.EarlierVersion(_history, push.Outcomes[0].Index, GroupVersion.Reservations))
        {
            return false;
        }

        return (pop.Reply is null || Replies.IsUnknown(pop.Reply.Raw)) && (Exemptions.JobOfDepartedWorker(pop)
            || Exemptions.JobOfFailedNode(pop, _history)
            || Exemptions.JobInUnreadReply(pop) || Exemptions.JobOfHeldLeader(pop)
            || (pop.MetSnapshot && Exemptions.EarlierVersion(_history, taken.Index, GroupVersion.PopReplies)));
    }
}
