namespace Raft.Storage.Driver;

/// <summary>
/// Remembers which forwarded proposals the leader has appended or refused in its term. Followers resend after a broken
/// connection, and no proposal may be appended twice or out of order. The proposals of a session are numbered in
/// sequence. Used under the consensus lock.
/// </summary>
internal sealed class ProposalDeduplicator
{
    private readonly Dictionary<long, ProposerSession> _sessions = [];
    private long _term;
    private long _lastOrdinal;

    /// <summary>
    /// Returns the state of the session that sent a frame of proposals. Returns null if the frame must be dropped to
    /// preserve the order: the leader has told the sender to retry an earlier proposal later, and that proposal has not
    /// arrived again yet.
    /// </summary>
    /// <param name="term">The leader's term.</param>
    /// <param name="session">The sender's session id.</param>
    /// <param name="oldest">The lowest sequence number whose outcome the sender does not know.</param>
    /// <param name="isFirst">
    /// Whether the frame begins with the proposal numbered <paramref name="oldest"/>, as it does after a resend.
    /// </param>
    public ProposerSession? Begin(long term, long session, long oldest, bool isFirst)
    {
        if (_term != term)
        {
            _sessions.Clear();
            _term = term;
        }

        if (!_sessions.TryGetValue(session, out ProposerSession? known))
        {
            ForgetOldestRunOf(ProposalHeader.NodeOf(session));
            known = new ProposerSession { Ordinal = ++_lastOrdinal };
            _sessions.Add(session, known);
        }

        known.AcceptsProposals |= isFirst;
        known.Forget(oldest);
        return known.AcceptsProposals ? known : null;
    }

    /// <summary>
    /// Limits the sessions of a node, which may restart any number of times in one term. Frames of an ended run can
    /// still be in transit, but not after SessionsPerNode later runs have connected.
    /// </summary>
    private void ForgetOldestRunOf(int node)
    {
        long[] runs = [.. _sessions.Keys.Where(session => ProposalHeader.NodeOf(session) == node)];
        if (runs.Length >= AppliedProposals.SessionsPerNode)
            _sessions.Remove(runs.MinBy(session => _sessions[session].Ordinal));
    }
}

/// <summary>What a leader knows about the proposals of one session.</summary>
internal sealed class ProposerSession
{
    private readonly Queue<(long Number, byte Reason)> _refused = new();
    private long _lastNumber; // the highest sequence number that was appended or refused

    /// <summary>The session's place in the order in which the leader first received a frame of each session.</summary>
    public long Ordinal { get; init; }

    /// <summary>
    /// False after the leader has deferred a proposal, that is, told the sender to retry it later. To preserve the
    /// order, later proposals are dropped until the deferred one arrives again.
    /// </summary>
    public bool AcceptsProposals { get; set; }

    /// <summary>
    /// Whether a sequence number is new. For a duplicate, <paramref name="reason"/> is why the proposal was refused, or
    /// 0 if it was appended.
    /// </summary>
    public bool IsNew(long number, out byte reason)
    {
        reason = 0;
        if (number > _lastNumber)
            return true;

        foreach ((long refused, byte why) in _refused)
        {
            if (refused == number)
                reason = why;
        }

        return false;
    }

    public void RecordAppended(long number) => _lastNumber = number;

    /// <summary>Records a refusal, which is repeated if the proposal is resent.</summary>
    public void Refuse(long number, byte reason)
    {
        _lastNumber = number;
        _refused.Enqueue((number, reason));
    }

    /// <summary>Drops the refusals numbered below <paramref name="oldest"/>, which the sender has received.</summary>
    public void Forget(long oldest)
    {
        while (_refused.TryPeek(out (long Number, byte) refused) && refused.Number < oldest)
            _refused.Dequeue();
    }
}
