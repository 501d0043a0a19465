using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// What this member proposes while another one leads: the leader appends it, and this member answers when it applies it.
/// It outlives the leader (<see cref="NamedProposals{T}"/>), whose death is a pause. What this member proposed as the
/// leader of a term that is over goes the same way. Under the lock of consensus.
/// </summary>
internal sealed class ProposalForwarding<TWaiter>(
    IPeerLinks links, EntryNames names, IProposalRules<TWaiter> rules, IDriverHost<TWaiter> host, TimeProvider time)
{
    // A frame has about as many bytes, unless a single request has more.
    private const int FrameBytes = 256 * 1024;

    // Milliseconds until a leader that puts proposals off is asked again, and one that says nothing.
    private const int Pause = 10;
    private const int LongestSilence = 1000;

    private const int MaxResendWindow = 1 << 30;

    private readonly NamedProposals<TWaiter> _proposals = new();
    private readonly List<ForwardedEntry> _frame = [];
    private readonly StallTimer _stall = new(time);
    private IFrameQueue? _queue;
    private IFrameLane? _lane;
    private IPeerLink? _laneOwner;
    private bool _isLongUnderWay;
    private bool _isDelayed;
    private volatile bool _reachesLeader = true;
    private long _term;
    private long _askAgainAt;
    private long _stuckSince = time.Milliseconds();
    private long _heardAt;
    private bool _hasHeard;
    private long _silenceLimit = LongestSilence;

    // Proposals are sent again in slow start: one frame, then twice as much whenever all that was sent is resolved. A
    // leader that is only slow has the originals, and must not be sent the whole backlog at every retry.
    private long _resendWindow;
    private long _resendBudget;

    /// <summary>This run of this node, which entries name.</summary>
    public long Run { get; private set; }

    /// <summary>Whether the fate of something is not known: what is asked now comes after it.</summary>
    public bool IsAny => _proposals.IsAny;

    /// <summary>Bytes whose fate is not known.</summary>
    public long Bytes => _proposals.Bytes;

    /// <summary>Whether this node led, or had a connection to a leader, at the last tick. Any thread.</summary>
    public bool ReachesLeader => _reachesLeader;

    /// <summary>This node is a member.</summary>
    public void Begin(int nodeId) => Run = EntryNames.NewRun(nodeId);

    /// <param name="payload">Begins with the header of a name (<see cref="EntryNames"/>).</param>
    /// <param name="waiter">Who waits.</param>
    public void Add(ReadOnlyMemory<byte> payload, in TWaiter waiter) => _proposals.Add(payload, waiter);

    /// <summary>
    /// This member does not lead any more. What it has appended may be committed yet; what is not is proposed again.
    /// </summary>
    public void Keep(EntryId entry, ReadOnlySpan<byte> payload, in TWaiter waiter)
    {
        host.GoesOn(waiter);
        _proposals.AddAppended(entry, names.Wrap(Run, names.Proper(payload)), waiter);
    }

    /// <summary>
    /// After an input: answers what was refused, and sends what waits to the leader, or appends it if that is this node.
    /// </summary>
    public void Forward(RaftServer server, RaftLog log, PendingProposals<TWaiter> pending)
    {
        if (_proposals.Count == 0)
        {
            _isDelayed = false;
            return;
        }

        _isDelayed |= _proposals.AnySentBefore(server.Term);
        AnswerRefused(0); // a refusal may have come, or what stood before one been answered
        if (server.Role == RaftRole.Leader)
            Append(server, log, pending);
        else if (server.Leader != 0 && links.LinkTo(server.Leader) is { Queue: { } queue } link)
            Send(link, queue, server.Term);

        _isDelayed = _proposals.AnyUnsent;
    }

    /// <summary>An entry is applied: gives who waits for it, if this member owes somebody the answer.</summary>
    /// <param name="entry">Its id.</param>
    /// <param name="number">Its name, if it has one of this run; otherwise 0.</param>
    /// <param name="waiter">Who.</param>
    public bool TryResolve(EntryId entry, long number, out TWaiter waiter)
    {
        waiter = default!;
        if (!_proposals.IsAny)
            return false;

        AnswerRefused(number);
        bool isOwn = _proposals.TryResolve(entry, number, out waiter);
        _hasHeard |= isOwn;
        return isOwn;
    }

    /// <summary>The leader does not append a proposal.</summary>
    public void Receive(ref ByteReader reader)
    {
        (long run, long number, ProposalRefusal reason) = ForwardingCodec.ReadRefusal(ref reader);
        if (run != Run)
            return;

        if (reason == ProposalRefusal.PutOff)
        {
            _queue = null; // to begin with the oldest
            _askAgainAt = time.Milliseconds() + Pause;
        }
        else
        {
            _proposals.Refused(number, (byte)reason);
        }
    }

    /// <summary>Whether there is a leader, or was one not long ago.</summary>
    public bool IsPatient => time.Milliseconds() - _stuckSince <= host.Patience.TotalMilliseconds;

    /// <summary>Time passed: gives up when there has been no leader for long.</summary>
    public void Look(RaftServer server)
    {
        long now = time.Milliseconds();
        _reachesLeader = server.Role == RaftRole.Leader
            || (server.Leader != 0 && links.LinkTo(server.Leader)?.Queue is not null);
        if (_reachesLeader)
            _stuckSince = now;
        else if (!IsPatient)
            GiveUp();

        _heardAt = _hasHeard ? now : _heardAt;
        _silenceLimit = _hasHeard || !IsAny ? LongestSilence : _silenceLimit;
        _hasHeard = false;

        // Its refusal may be lost, as that comes on another connection. It takes nothing twice.
        double longest = _isLongUnderWay ? StallTimer.Limit(host.Patience, _proposals.OldestLength) / 2 : _silenceLimit;
        if (_proposals.AnySent && now - _heardAt > longest)
            (_queue, _heardAt, _silenceLimit) = (null, now, 2 * _silenceLimit);
    }

    /// <summary>Gives up the proposals whose deadline has passed; true if there were any.</summary>
    public bool Expire(TimeSpan timeout, bool isPaused, long uncommittedBytes)
    {
        long completed = _proposals.Completed;
        long expired = _stall.Sample(
            completed, completed + _proposals.Count, timeout, isPaused, uncommittedBytes + _proposals.OldestLength);
        if (expired > completed)
            GiveUp(expired);

        return expired > completed;
    }

    /// <summary>Answers everything: what may take effect yet as unknown.</summary>
    public void GiveUp() => GiveUp(through: long.MaxValue);

    /// <summary>
    /// A snapshot up to an entry replaces the state: the replies to proposals that it holds do not come. Others go on.
    /// </summary>
    public void PassedOver(EntryId last, long applied)
    {
        while (_proposals.TryTakeHeld(last, applied, out TWaiter waiter))
            host.Lose(waiter, ProposalFate.Unknown);
    }

    private void GiveUp(long through)
    {
        _lane?.Dispose();
        while (_proposals.Completed < through && _proposals.TryAbandon(out TWaiter waiter, out bool mayHappen))
        {
            if (mayHappen)
                host.Lose(waiter, ProposalFate.Unknown);
            else
                host.Refuse(waiter, ProposalRefusal.Unspecified);
        }
    }

    private void Append(RaftServer server, RaftLog log, PendingProposals<TWaiter> pending)
    {
        while (_proposals.TryPeek(server.Term, out NamedProposal<TWaiter> next))
        {
            TWaiter waiter = next.Waiter;
            ProposalRefusal reason = _isDelayed && host.IsWithdrawn(waiter) ? ProposalRefusal.Withdrawn
                : rules.Judge(server, log, condition: null, names.Proper(next.Payload.Span));
            if (reason == ProposalRefusal.None)
                reason = rules.Judge(server, log, waiter);

            if (reason == ProposalRefusal.PutOff)
            {
                break;
            }
            else if (reason != ProposalRefusal.None)
            {
                host.Refuse(waiter, reason);
            }
            else
            {
                names.SetNumber(next.Payload, 0); // from here on the entry's id says whose it is
                ProposeResult result = server.Propose(next.Payload, out EntryId id);
                if (result == ProposeResult.Accepted)
                    pending.Add(id, waiter);
                else if (result == ProposeResult.TooLarge)
                    host.Refuse(waiter, ProposalRefusal.TooLarge);
                else
                    break;
            }

            _proposals.Drop();
        }

        server.Replicate();
    }

    private void Send(IPeerLink link, IFrameQueue queue, long term)
    {
        bool isLongLost = _isLongUnderWay && (_lane!.HasEnded || term != _term);
        if (queue != _queue || term != _term || isLongLost)
        {
            if (time.Milliseconds() < _askAgainAt)
                return;

            if (term == _term)
                _proposals.Rewind(); // what was under way may be lost with the old connection

            _isLongUnderWay = false;
            _resendBudget = _resendWindow = FrameBytes;
        }
        else if (_resendBudget <= 0 && !_proposals.AnySent)
        {
            _resendBudget = _resendWindow = Math.Min(2 * _resendWindow, MaxResendWindow);
        }

        _isLongUnderWay &= _proposals.AnySent;
        int length = 0;
        while (!_isLongUnderWay && _proposals.TryPeek(term, out NamedProposal<TWaiter> next))
        {
            bool wasSent = next.Number > 0;
            if (wasSent && _resendBudget <= 0)
                break;

            if (!wasSent && _isDelayed && host.IsWithdrawn(next.Waiter))
            {
                host.Refuse(next.Waiter, ProposalRefusal.Withdrawn);
                _proposals.Drop();
                continue;
            }

            if (!rules.TryDescribe(next.Waiter, wasSent, out IFrameField? condition))
            {
                host.Refuse(next.Waiter, ProposalRefusal.Aborted);
                _proposals.Drop();
                continue;
            }

            ForwardedEntry entry = new(next.Payload, condition);
            bool isLong = entry.Payload.Length > link.LongProposal;
            if (isLong && _proposals.AnySent)
                break; // what was sent before is applied first, and what comes later waits: there is one order

            if (length > 0 && length + ForwardingCodec.LengthOf(entry) > FrameBytes)
            {
                SendFrame(queue, term);
                length = 0;
            }

            _resendBudget -= wasSent ? entry.Payload.Length : 0;
            names.SetNumber(next.Payload, _proposals.Send(term));
            if (isLong)
            {
                SendLong(link, queue, term, entry);
                break;
            }

            length += ForwardingCodec.LengthOf(entry);
            _frame.Add(entry);
        }

        if (length > 0)
            SendFrame(queue, term);
    }

    private void SendLong(IPeerLink link, IFrameQueue queue, long term, in ForwardedEntry entry)
    {
        if (_lane is not { HasEnded: false } || _laneOwner != link)
        {
            _lane?.Dispose(); // it may lead to a former leader
            (_lane, _laneOwner) = (link.OpenLane(), link);
        }

        if (_lane is null)
        {
            _frame.Add(entry);
            SendFrame(queue, term);
            return;
        }

        ForwardingHead head = new(term, Run, _proposals.OldestNumber, IsFirst: true);
        _lane.Send(ForwardingCodec.HeadOf(head, entry), entry.Payload, []);
        _stuckSince = _heardAt = time.Milliseconds();
        (_isLongUnderWay, _queue, _term) = (true, queue, term);
    }

    private void SendFrame(IFrameQueue queue, long term)
    {
        // If earlier proposals were abandoned, mark this frame as the first, so that the leader reopens the session.
        bool isFirst = queue != _queue || term != _term
            || names.NumberOf(_frame[0].Payload.Span) == _proposals.OldestNumber;
        ForwardingCodec.Write(queue, new ForwardingHead(term, Run, _proposals.OldestNumber, isFirst), _frame);
        _frame.Clear();
        _stuckSince = _heardAt = time.Milliseconds();
        (_queue, _term) = (queue, term);
    }

    private void AnswerRefused(long applied)
    {
        while (_proposals.TryTakeRefused(applied, out TWaiter waiter, out byte reason))
            host.Refuse(waiter, reason == 0 ? ProposalRefusal.Unspecified : (ProposalRefusal)reason);
    }
}
