using Raft.Core;
using Raft.Storage;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Frontend;

/// <summary>
/// The answers in the log to scripts that ask whether they may go on, or something about the node. An answer comes
/// after the script in the log, so it is taken from what is committed, before its turn to be applied. The application
/// waits for it in the middle of the script's entry.
/// </summary>
internal sealed class ScriptAnswers(ScriptWatch watch, IRequestHost host)
{
    private const int WaitInterval = 10;
    private const int ProposeInterval = 500;

    private readonly object _lock = new();
    private readonly Dictionary<(long Entry, int Number), Answer> _answers = [];
    private bool _isReplaced;

    /// <summary>
    /// A script was left in the middle: the state is not to be used until a snapshot's has taken its place.
    /// Application's turn.
    /// </summary>
    public bool IsStale { get; private set; }

    /// <summary>Takes note of a committed entry if it is an answer. Any thread.</summary>
    public void OnCommitted(in LogEntry answer)
    {
        if (!IsAnswer(answer))
            return;

        (long entry, int number, ScriptVerdict verdict) = ScriptAnswerPayload.Read(answer.Payload.Span);
        lock (_lock)
        {
            _answers.TryAdd((entry, number), new Answer(verdict, ScriptAnswerPayload.Reply(answer.Payload.Span)));
            Monitor.PulseAll(_lock);
        }
    }

    /// <summary>Waits for the answer; on the leader also gives it. Application's turn.</summary>
    public ScriptVerdict Await(long entry, int number) => Await(entry, number, []).Verdict;

    /// <summary>
    /// Waits for the leader's reply; null: there is none, and the script does not count. Application's turn.
    /// </summary>
    /// <param name="entry">The script's entry.</param>
    /// <param name="number">Of the question.</param>
    /// <param name="own">What this node says, if it leads.</param>
    public byte[]? AwaitReply(long entry, int number, byte[] own) => Await(entry, number, own).Reply;

    private Answer Await(long entry, int number, byte[] reply)
    {
        long proposedAt = long.MinValue / 2;
        bool isLifted = false;
        Answer? answer;
        while ((answer = Find(entry, number)) is null)
        {
            long now = Platform.TickCount;
            if (now - proposedAt >= ProposeInterval)
            {
                if (proposedAt > 0 && !isLifted)
                {
                    isLifted = true;
                    host.LiftBound(true); // the answer may be behind much that waits to be applied
                }

                proposedAt = now;
                // Where this node does not lead another one does, and takes this up where the old leader left it.
                host.Consensus.ProposePayload(
                    ScriptAnswerPayload.Build(entry, number, watch.Wish, reply), static _ => { });
                continue;
            }

            lock (_lock)
                Platform.Wait(_lock, () => Find(entry, number) is not null, WaitInterval);

            watch.Serve();
        }

        if (isLifted)
            host.LiftBound(false);

        IsStale |= answer.Value.Verdict == ScriptVerdict.Abandoned;
        return answer.Value;
    }

    /// <summary>
    /// A snapshot is about to replace the state, or the node stops: nobody waits any longer. Any thread.
    /// </summary>
    public void Abandon()
    {
        lock (_lock)
        {
            _isReplaced = true;
            Monitor.PulseAll(_lock);
        }
    }

    /// <summary>No snapshot is on its way any longer. Application's turn.</summary>
    /// <param name="isStateComplete">Whether no script was left in the middle of the state that there is now.</param>
    public void Resume(bool isStateComplete)
    {
        if (!isStateComplete)
        {
            throw new InvalidOperationException(
                "The state needs a snapshot and did not get it: the node has to start again.");
        }

        lock (_lock)
        {
            _isReplaced = false;
            _answers.Clear();
        }

        IsStale = false;
    }

    /// <summary>
    /// An entry had its turn; false when it was left in the middle and does not count. When it is an answer, the script
    /// it was for has ended.
    /// </summary>
    public bool OnApplied(in LogEntry applied)
    {
        if (IsAnswer(applied))
        {
            (long entry, int number, _) = ScriptAnswerPayload.Read(applied.Payload.Span);
            lock (_lock)
                _answers.Remove((entry, number));
        }

        return !IsStale;
    }

    private static bool IsAnswer(in LogEntry entry) =>
        entry.Type == EntryType.Application && entry.Payload.Span[0] == EntryPayload.ScriptAnswer;

    private Answer? Find(long entry, int number)
    {
        lock (_lock)
        {
            return _isReplaced ? new Answer(ScriptVerdict.Abandoned, null)
                : _answers.TryGetValue((entry, number), out Answer answer) ? answer
                : null;
        }
    }

    private readonly record struct Answer(ScriptVerdict Verdict, byte[]? Reply);
}
