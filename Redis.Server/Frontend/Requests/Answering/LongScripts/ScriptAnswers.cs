using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Requests;

/// <summary>The log, as a script that waits for an answer needs it.</summary>
internal interface IAnswerLog
{
    /// <summary>
    /// Proposes without forwarding, and past the limit on waiting entries, which do not drain while the script waits.
    /// False if this node does not lead, or its disk is full.
    /// </summary>
    bool TryPropose(byte[] answer);

    /// <summary>
    /// Passes a batch of committed entries that Raft has not delivered yet to <see cref="ScriptAnswers.OnCommitted"/>.
    /// Returns the last of them, or <paramref name="after"/> if there is none beyond that index.
    /// </summary>
    long SearchAhead(long after);
}

/// <summary>
/// Lets all nodes agree on what a running Lua script cannot decide deterministically: whether it may continue, and what
/// a node-local command replies. Every node runs the script and pauses at each such question. The leader proposes its
/// own answer as a log entry, and all nodes use that answer.
/// </summary>
/// <remarks>
/// The answer's entry comes after the script's entry in the log, so it cannot be applied before the script ends. The
/// answer is therefore read as soon as it is committed, while the apply thread waits in the middle of the script. A
/// question is identified by the index of the script's entry and a number that counts across all scripts of that entry.
/// </remarks>
internal sealed class ScriptAnswers(ScriptMonitor scriptMonitor, IGroupView group, IAnswerLog log, RaftSection options)
{
    // In milliseconds: one wait for the answer, one between two searches of a backlog, and the time after which the
    // answer is proposed again.
    private const int WaitInterval = 10;
    private const int SearchInterval = 1;
    private const int RepeatInterval = 500;
    private const long LongAgo = long.MinValue / 2; // halved, so that subtracting it cannot overflow

    // After a skipped request, question numbers continue at a multiple of this.
    private const int NumbersPerRequest = 1 << 25;

    private readonly object _lock = new();
    private readonly Dictionary<(long Entry, int Number), Answer> _answers = [];
    private volatile bool _hasUnapplied;
    private bool _expectsNoMoreAnswers;
    private long _lastAnswerIndex;

    // An endless script never lets its answers be applied, so none is kept for this question or an earlier one.
    private (long Entry, int Number) _lastAnswered;

    // Raft delivers only a limited amount of committed entries ahead of the apply thread. Answers beyond that limit are
    // read from the log, and have been up to this index. Apply thread only.
    private long _searchedThrough;

    // The entry of the last skipped request, and the offset that is added to the numbers of its later questions.
    private (long Entry, int Offset) _lastSkip;

    /// <summary>Raised on the apply thread when a script needs an answer.</summary>
    public event Action? Waiting;

    /// <summary>
    /// Raised on the apply thread each time a script has waited for raft.proxy-response-timeout. The script must keep
    /// waiting for its answer, but the requests that it holds up can then time out.
    /// </summary>
    public event Action<OutageEvent>? Overdue;

    /// <summary>
    /// Whether a script was abandoned halfway, so that the state is unusable until a snapshot replaces it. Apply thread
    /// only.
    /// </summary>
    public bool IsStale { get; private set; }

    /// <summary>
    /// Whether a script waits for an answer that an outage has delayed, and that wait has not expired. It stays true
    /// under the next leader, until the answer arrives. Apply thread only.
    /// </summary>
    public bool IsStalledByOutage { get; private set; }

    /// <summary>Whether a committed answer comes after the entry that is being applied. Thread-safe.</summary>
    public bool HasUnapplied => _hasUnapplied;

    /// <summary>Records a committed entry if it is an answer. Thread-safe.</summary>
    public void OnCommitted(in LogEntry answer)
    {
        if (!IsAnswer(answer))
            return;

        (long entry, int number, ScriptVerdict verdict) = ScriptAnswerPayload.Read(answer.Payload.Span);
        lock (_lock)
        {
            if ((entry, number).CompareTo(_lastAnswered) > 0)
                _answers.TryAdd((entry, number), new Answer(verdict, ScriptAnswerPayload.Reply(answer.Payload.Span)));

            _lastAnswerIndex = Math.Max(_lastAnswerIndex, answer.Index);
            _hasUnapplied = true;
            Monitor.PulseAll(_lock);
        }
    }

    /// <summary>
    /// Called for a request that an operator has skipped; the ordinal is its position among its entry's requests. The
    /// log may still hold answers to its questions. The entry's later scripts must not take those, so their questions
    /// get higher numbers. Apply thread only.
    /// </summary>
    public void OnSkipped(long entry, int ordinal) => _lastSkip = (entry, (ordinal + 1) * NumbersPerRequest);

    /// <summary>
    /// Waits for the committed answer to a question of a script. If this node leads, it proposes its own verdict and
    /// <paramref name="reply"/>. An abandoned script gets no reply. Apply thread only.
    /// </summary>
    public Answer Await(long entry, int number, byte[] reply)
    {
        Waiting?.Invoke();
        if (entry == _lastSkip.Entry)
            number += _lastSkip.Offset;
        ProposalAttempt lastAttempt = new(Time: LongAgo, LedTerm: 0, WasRefused: false);
        StallTimer? timer = null;
        int timeouts = 0;
        Answer? answer;
        while ((answer = Find(entry, number)) is null)
        {
            long now = Platform.TickCount;
            long ledTerm = group.State is { Role: RaftRole.Leader } state ? state.Term : 0;
            if (lastAttempt.IsRetryDue(now, ledTerm))
            {
                // A follower tries too, because it may just have become the leader.
                bool isProposed = TryProposeAnswer(entry, number, reply);
                lastAttempt = new ProposalAttempt(now, ledTerm, WasRefused: ledTerm > 0 && !isProposed);
                continue;
            }

            WaitBriefly(entry, number);

            // A StallTimer tells waits apart by an id. This one sees a single wait, so the id is always 1. It starts
            // again after each timeout.
            timer ??= new StallTimer(Platform.Time);
            bool isOverdue = timer.HasExpired(1, options.ForwardingTimeout);
            bool hasExpired = timeouts >= OutageRules.TimeoutsUntilExpiry;
            IsStalledByOutage = (IsStalledByOutage || group.Is(NodeCondition.CannotCommit)) && !hasExpired;
            scriptMonitor.ServeOtherClients(isOverdue);
            if (isOverdue)
            {
                timeouts++;
                Overdue?.Invoke(EventAfter(timeouts));
            }
        }

        lock (_lock)
        {
            _lastAnswered = (entry, number);
            _answers.Remove(_lastAnswered);
        }

        IsStalledByOutage = false;
        IsStale |= answer.Value.Verdict == ScriptVerdict.Abandoned;
        return answer.Value;
    }

    /// <summary>
    /// Called when no more entries will arrive, because the node stops or is about to install a snapshot. A script
    /// that lacks an answer is then abandoned. Thread-safe.
    /// </summary>
    /// <param name="isStopping">
    /// Discards the answers that have arrived too. Before a snapshot they are still used, so that this node applies the
    /// entries that it has: other nodes have not kept those entries' replies for its clients.
    /// </param>
    public void Abandon(bool isStopping = false)
    {
        lock (_lock)
        {
            if (isStopping)
                _answers.Clear();

            _expectsNoMoreAnswers = true;
            Monitor.PulseAll(_lock);
        }
    }

    /// <summary>Undoes Abandon, once the snapshot was installed or rejected. Apply thread only.</summary>
    /// <param name="isStateComplete">False if the state still holds half of an abandoned script.</param>
    public void Resume(bool isStateComplete)
    {
        if (!isStateComplete)
        {
            throw new InvalidOperationException(
                "A script was abandoned for a snapshot that was then rejected. Restart the node.");
        }

        lock (_lock)
        {
            _expectsNoMoreAnswers = false;
            _hasUnapplied = false;
            _lastAnswerIndex = 0;
            _lastAnswered = default;
            _answers.Clear();
        }

        _searchedThrough = 0;
        IsStale = false;
    }

    /// <summary>Called after each request has run. Forgets an unused answer once it is applied.</summary>
    public void OnApplied(in LogEntry applied)
    {
        if (IsAnswer(applied))
        {
            (long entry, int number, _) = ScriptAnswerPayload.Read(applied.Payload.Span);
            lock (_lock)
            {
                _answers.Remove((entry, number));
                _hasUnapplied = applied.Index < _lastAnswerIndex;
            }
        }
    }

    private bool TryProposeAnswer(long entry, int number, byte[] reply) =>
        log.TryPropose(ScriptAnswerPayload.Build(entry, number, scriptMonitor.LocalVerdict, reply));

    private void WaitBriefly(long entry, int number)
    {
        bool hasBacklog = _searchedThrough > entry;
        lock (_lock)
            Platform.Wait(_lock, () => Find(entry, number) is not null, hasBacklog ? SearchInterval : WaitInterval);

        if (Find(entry, number) is null)
            _searchedThrough = log.SearchAhead(_searchedThrough);
    }

    private static OutageEvent EventAfter(int timeouts) =>
        timeouts < OutageRules.TimeoutsUntilExpiry ? OutageEvent.Timeout : OutageEvent.Expiry;

    private static bool IsAnswer(in LogEntry entry) =>
        entry.Type == EntryType.Application && entry.Payload.Span[0] == EntryPayload.ScriptAnswer;

    private Answer? Find(long entry, int number)
    {
        lock (_lock)
        {
            if (_answers.TryGetValue((entry, number), out Answer answer))
                return answer;
            if (_expectsNoMoreAnswers)
                return new Answer(ScriptVerdict.Abandoned, null);
            return null;
        }
    }

    internal readonly record struct Answer(ScriptVerdict Verdict, byte[]? Reply);

    /// <summary>
    /// An attempt to propose an answer. LedTerm is the term in which this node led, or 0. WasRefused means that it led
    /// but could not propose, for example because it was handing the leadership over.
    /// </summary>
    private readonly record struct ProposalAttempt(long Time, long LedTerm, bool WasRefused)
    {
        public bool IsRetryDue(long now, long ledTerm)
        {
            bool isNewLeader = ledTerm > LedTerm;
            return isNewLeader || now - Time >= (WasRefused ? WaitInterval : RepeatInterval);
        }
    }
}
