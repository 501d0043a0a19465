using Raft.Core;

namespace Raft.Storage.Links;

/// <summary>
/// Sends large appends over a lane, so that they do not delay heartbeats, votes and read confirmations. Called under
/// the consensus lock.
/// </summary>
/// <remarks>
/// <para>
/// Appends must still arrive in order. If a later append overtook the large one, the follower would reject it, and the
/// leader would send everything again. So until every large append is answered, later appends follow on the lane. For
/// each append on the lane, the main connection carries a heartbeat instead. That heartbeat names an entry before the
/// unanswered large appends as its previous entry, so the follower can accept it before they arrive.
/// </para>
/// <para>
/// Heartbeats are also sent over the lane. If the acknowledgement of the large append is lost, the reply to such a
/// heartbeat acknowledges it again. If the lane breaks, the reply to the next heartbeat shows Raft what is missing.
/// </para>
/// <para>
/// A follower may be unable to accept a lane, for example because the leader's new password is in the entries that it
/// lacks. After such a failure the main connection carries everything, until a lane is accepted.
/// </para>
/// </remarks>
/// <param name="open">Opens the lane; returns null if the peer does not accept one.</param>
/// <param name="minLargeBytes">The size from which an entry is large, and with it the append that carries it.</param>
internal sealed class LongAppends(Func<IFrameLane?> open, int minLargeBytes) : IDisposable
{
    // Three fields describe the large appends in flight. For example, if entries 8 and 9 are large:
    //
    // event                _heartbeatPrevious    _largeFrames      _lastLargeEntry
    // 8 and 9 are sent     7                     (7, 8), (8, 9)    9
    // 8 is acknowledged    8                     (8, 9)            9
    // 9 is acknowledged    9                     empty             None
    private readonly Queue<(long IndexBefore, EntryId Last)> _largeFrames = new(0);

    // The entry that the main connection's heartbeats name as their previous one.
    private EntryId _heartbeatPrevious;

    // Also None after a rejection, or once the lane is replaced. The other two fields are then stale until BeginOnLane.
    private EntryId _lastLargeEntry;

    private long _termInFlight;
    private IFrameLane? _lane;
    private bool _wasLastLaneRefused;

    // The term in which TryFollow sent the peer a TimeoutNow, which makes it this leader's successor; 0 if none.
    private long _timeoutNowTerm;

    /// <summary>Whether a large append is in flight: sent, not yet answered, and its lane still open.</summary>
    private bool IsInFlight => _lastLargeEntry != EntryId.None && IsLaneOpen;

    private bool IsLaneOpen => _lane is { HasEnded: false };

    /// <summary>
    /// Sends an append over the lane if it is large or follows a large one. Returns what the main connection sends.
    /// </summary>
    /// <param name="message">The append that Raft wants to send.</param>
    /// <param name="snapshotPermit">
    /// The id of the node whose turn it is to save a snapshot. Every append carries it.
    /// </param>
    public AppendRequest Route(in AppendRequest message, long snapshotPermit)
    {
        if (IsInFlight && !Supersedes(message))
            return ContinueOnLane(message, snapshotPermit);

        // Nothing is in flight, or only superseded appends, which this one may overtake.
        bool isLarge = IndexOfLarge(message.Entries.Span) >= 0;
        return isLarge ? BeginOnLane(message, snapshotPermit) : message;
    }

    /// <summary>Returns to the main connection once a reply shows that the large append has been processed.</summary>
    public void OnReply(in AppendReply reply)
    {
        if (_lastLargeEntry == EntryId.None || reply.Term < _termInFlight)
            return;

        // The follower now has these large entries, so the main connection's heartbeats may name them.
        while (reply.Success && _largeFrames.TryPeek(out (long, EntryId Last) next) && next.Last.Index <= reply.Match)
            _heartbeatPrevious = _largeFrames.Dequeue().Last;

        // In a rejection, Match is the index right before the rejected append. So this holds if the follower has stored
        // the last large entry, and also if it has rejected an append or heartbeat that followed that entry.
        bool isPastLargeAppends = reply.Match >= _lastLargeEntry.Index;
        if (isPastLargeAppends || RejectsLargeFrame(reply))
            _lastLargeEntry = EntryId.None;
    }

    /// <summary>
    /// Sends a TimeoutNow over the lane, after the large appends in flight, because the successor needs their entries
    /// to win. Returns false, and sends nothing, if no large append of that term is in flight.
    /// </summary>
    public bool TryFollow(in TimeoutNow message)
    {
        if (!IsInFlight || message.Term != _termInFlight)
            return false;

        byte[] frame = new byte[MessageCodec.TimeoutNowSize];
        MessageCodec.Write(frame, message);
        _lane!.Send(frame, default, []);
        _timeoutNowTerm = message.Term;
        return true;
    }

    /// <summary>This member no longer leads: stops the large appends in flight, except to its successor.</summary>
    public void Abandon()
    {
        bool isPeerSuccessor = _timeoutNowTerm == _termInFlight;
        if (IsInFlight && !isPeerSuccessor)
        {
            _lane!.Dispose();
            _lane = null;
        }
    }

    public void Dispose() => _lane?.Dispose();

    /// <summary>Whether Raft has changed its term, or gone back to entries before the appends in flight.</summary>
    private bool Supersedes(in AppendRequest message) =>
        message.Term != _termInFlight || message.Previous.Index < _heartbeatPrevious.Index;

    private AppendRequest BeginOnLane(in AppendRequest message, long snapshotPermit)
    {
        bool carriesSupersededAppend = IsInFlight; // otherwise Route would have continued on the lane
        if (carriesSupersededAppend || !IsLaneOpen)
            ReplaceLane();

        // After a refusal, a new lane is only a trial, and is not used until the follower has accepted it.
        if (_lane is null || (_wasLastLaneRefused && !_lane.WasAccepted))
            return message;

        _termInFlight = message.Term;
        _heartbeatPrevious = message.Previous;
        _largeFrames.Clear();
        Send(_lane, message, snapshotPermit);
        return HeartbeatFor(message, _heartbeatPrevious);
    }

    private AppendRequest ContinueOnLane(in AppendRequest message, long snapshotPermit)
    {
        // The large append must not be sent twice. So the lane carries this message only if all its entries come
        // after the large append. Otherwise the lane carries a heartbeat.
        bool hasLaterEntries = message.Previous.Index >= _lastLargeEntry.Index && !message.Entries.IsEmpty;
        Send(_lane!, hasLaterEntries ? message : HeartbeatFor(message, _lastLargeEntry), snapshotPermit);
        return HeartbeatFor(message, _heartbeatPrevious);
    }

    private void ReplaceLane()
    {
        _wasLastLaneRefused = _lane is { HasEnded: true, WasAccepted: false };
        _lane?.Dispose(); // its queued frames are obsolete
        _lane = open();
        _lastLargeEntry = EntryId.None;
    }

    /// <summary>
    /// Sends an append over the lane, and records its large entries as in flight. Only the last payload of a frame is
    /// sent without a copy, so each large entry ends a frame.
    /// </summary>
    private void Send(IFrameLane lane, AppendRequest rest, long snapshotPermit)
    {
        do
        {
            int large = IndexOfLarge(rest.Entries.Span);
            ReadOnlyMemory<LogEntry> entries = large < 0 ? rest.Entries : rest.Entries[..(large + 1)];
            LogEntry last = entries.IsEmpty ? default : entries.Span[^1];

            // An append's commit index must not exceed its own last entry.
            long committed = Math.Min(rest.Committed, rest.Previous.Index + entries.Length);
            (byte[] head, byte[] tail) =
                MessageCodec.EncodeHeadAndTail(rest with { Entries = entries, Committed = committed }, snapshotPermit);
            lane.Send(head, last.Payload, tail);
            if (large >= 0)
            {
                _lastLargeEntry = last.Id;
                _largeFrames.Enqueue((rest.Previous.Index, last.Id));
            }

            rest = rest with { Previous = last.Id, Entries = rest.Entries[entries.Length..] };
        }
        while (!rest.Entries.IsEmpty);
    }

    private int IndexOfLarge(ReadOnlySpan<LogEntry> entries)
    {
        for (int i = 0; i < entries.Length; i++)
        {
            if (entries[i].Payload.Length >= minLargeBytes)
                return i;
        }

        return -1;
    }

    // This also holds if the follower rejects the main connection's heartbeat, and that names the same previous entry
    // as a large frame. The follower lacks that entry, so the rejection counts for the frame too.
    private bool RejectsLargeFrame(in AppendReply reply) => !reply.Success && HasLargeFrameRightAfter(reply.Match);

    private bool HasLargeFrameRightAfter(long index) => _largeFrames.Any(frame => frame.IndexBefore == index);

    private static AppendRequest HeartbeatFor(in AppendRequest message, EntryId previous) => message with
    {
        Previous = previous,
        Committed = Math.Min(message.Committed, previous.Index),
        Entries = default,
    };
}
