using Raft.Core;

namespace Raft.Storage.Links;

/// <summary>
/// Sends large appends over a second connection (a lane), so that they do not delay heartbeats, votes and read
/// confirmations. Called under the consensus lock.
/// </summary>
/// <remarks>
/// <para>
/// Appends must still arrive in order. If a later append overtook the large one, the follower would reject it, and the
/// leader would send everything again. So until every large append is answered, later appends follow on the lane. For
/// each append on the lane, the main connection carries a heartbeat instead. That heartbeat names an entry before the
/// unanswered large appends as its previous entry, so the follower can accept it before they arrive.
/// For example, if entry 8 is large:
/// <code>
/// event                  lane       main connection
/// Raft sends 8           entry 8    heartbeat after entry 7
/// Raft sends 9           entry 9    heartbeat after entry 7
/// both are acknowledged
/// Raft sends 10                     entry 10
/// </code>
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
    // The lane's unacknowledged frames that end with a large entry, oldest first: the index before each frame's first
    // entry, and its last entry. They do not decide IsInFlight: after a rejection, obsolete items remain until Route
    // sends the next large append.
    private readonly Queue<(long IndexBefore, EntryId Last)> _unanswered = new(0);
    private IFrameLane? _lane;
    private bool _wasLastLaneRefused;

    private long _termInFlight;

    // The previous entry that the main connection's heartbeats name meanwhile, which the follower must already have. It
    // starts as the entry before the first large append, and advances to each large entry that is acknowledged.
    private EntryId _heartbeatPrevious;

    // The last large entry that was sent. None once it is acknowledged or rejected, or the lane is replaced.
    private EntryId _lastLargeEntry;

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

        bool isLarge = IndexOfLarge(message.Entries.Span) >= 0;
        return isLarge ? BeginOnLane(message, snapshotPermit) : message;
    }

    /// <summary>Returns to the main connection once a reply shows that the large append has been processed.</summary>
    public void OnReply(in AppendReply reply)
    {
        if (_lastLargeEntry == EntryId.None || reply.Term < _termInFlight)
            return;

        // The follower now has these large entries, so the main connection's heartbeats may name them.
        while (reply.Success && _unanswered.TryPeek(out (long, EntryId Last) next) && next.Last.Index <= reply.Match)
            _heartbeatPrevious = _unanswered.Dequeue().Last;

        // The follower has either stored the last large append, or rejected one, and with it all that follow. In a
        // rejection, Match is the index right before the rejected frame.
        if (reply.Match >= _lastLargeEntry.Index || (!reply.Success && HasUnansweredFrameRightAfter(reply.Match)))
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

        byte[] frame = new byte[PeerCodec.TimeoutNowSize];
        PeerCodec.Write(frame, message);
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
        // A large append that is still in flight here has been superseded.
        if (IsInFlight || !IsLaneOpen)
            ReplaceLane();

        // After a refusal, a new lane is only a trial, and is not used until the follower has accepted it.
        if (_lane is null || (_wasLastLaneRefused && !_lane.WasAccepted))
            return message;

        _termInFlight = message.Term;
        _heartbeatPrevious = message.Previous;
        _unanswered.Clear();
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
                PeerCodec.EncodeHeadAndTail(rest with { Entries = entries, Committed = committed }, snapshotPermit);
            lane.Send(head, last.Payload, tail);
            if (large >= 0)
            {
                _lastLargeEntry = last.Id;
                _unanswered.Enqueue((rest.Previous.Index, last.Id));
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

    private bool HasUnansweredFrameRightAfter(long index) => _unanswered.Any(frame => frame.IndexBefore == index);

    private static AppendRequest HeartbeatFor(in AppendRequest message, EntryId previous) => message with
    {
        Previous = previous,
        Committed = Math.Min(message.Committed, previous.Index),
        Entries = default,
    };
}
