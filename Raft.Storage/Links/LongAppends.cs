using Raft.Core;

namespace Raft.Storage.Links;

/// <summary>
/// Sends large appends over a second connection (a lane), so that they do not delay heartbeats, votes and read
/// confirmations. Called under the consensus lock.
/// </summary>
/// <remarks>
/// <para>
/// Appends must still arrive in order. If a later append overtook the large one, the follower would reject it, and the
/// leader would send everything again. So until the large append is answered, every later append follows it on the
/// lane. For each append on the lane, the main connection carries a heartbeat instead. That heartbeat names the entry
/// before the large append as its previous entry, so the follower can accept it before the large append arrives.
/// </para>
/// <para>
/// Heartbeats are also sent over the lane. If the acknowledgement of the large append is lost, the reply to such a
/// heartbeat acknowledges it again. If the lane breaks, the reply to the next heartbeat shows Raft what is missing.
/// </para>
/// </remarks>
/// <param name="open">Opens the lane; returns null if the peer does not accept one.</param>
/// <param name="minLargeBytes">The frame size from which an append is large.</param>
internal sealed class LongAppends(Func<IFrameLane?> open, int minLargeBytes) : IDisposable
{
    private IFrameLane? _lane;

    // The large append in flight, without its entries, and the id of its last entry (None if there is no such append).
    private AppendRequest _largeAppend;
    private EntryId _largeAppendEnd;

    /// <summary>Whether a large append is in flight.</summary>
    private bool IsInFlight => _largeAppendEnd != EntryId.None && _lane is { HasEnded: false };

    /// <summary>
    /// Sends an append over the lane if it is large or follows a large one. Returns what the main connection sends.
    /// </summary>
    /// <param name="message">The append that Raft wants to send.</param>
    /// <param name="snapshotPermit">
    /// The id of the node whose turn it is to save a snapshot. Every append carries it.
    /// </param>
    public AppendRequest Route(in AppendRequest message, long snapshotPermit)
    {
        if (IsInFlight && message.Term == _largeAppend.Term && message.Previous.Index >= _largeAppend.Previous.Index)
        {
            // The large append must not be sent twice. So the lane carries this message only if all its entries come
            // after the large append. Otherwise the lane carries a heartbeat.
            bool hasLaterEntries = message.Previous.Index >= _largeAppendEnd.Index && !message.Entries.IsEmpty;
            Send(_lane!, hasLaterEntries ? message : HeartbeatFor(message, _largeAppendEnd), snapshotPermit);
            return HeartbeatFor(message, _largeAppend.Previous);
        }

        if (PeerCodec.LengthOf(message) < minLargeBytes)
            return message;

        // Open a new lane if there is no usable one. Also replace the lane if an earlier large append is still in
        // flight. That append is obsolete: this message did not follow it, so Raft has changed its term or gone back to
        // earlier entries.
        if (IsInFlight || _lane is not { HasEnded: false })
        {
            _lane?.Dispose(); // its queued frames are obsolete
            _lane = open();
        }

        if (_lane is null)
            return message;

        _largeAppend = message with { Entries = default };
        _largeAppendEnd = message.Entries.Span[^1].Id;
        Send(_lane, message, snapshotPermit);
        return HeartbeatFor(message, _largeAppend.Previous);
    }

    /// <summary>Returns to the main connection once a reply shows that the large append has been processed.</summary>
    public void OnReply(in AppendReply reply)
    {
        // The follower has either stored the large append or rejected it.
        if (_largeAppendEnd != EntryId.None && reply.Term >= _largeAppend.Term
            && (reply.Match >= _largeAppendEnd.Index || (!reply.Success && reply.Match == _largeAppend.Previous.Index)))
        {
            _largeAppendEnd = EntryId.None;
        }
    }

    public void Dispose() => _lane?.Dispose();

    private static void Send(IFrameLane lane, in AppendRequest message, long snapshotPermit)
    {
        (byte[] head, byte[] tail) = PeerCodec.EncodeHeadAndTail(message, snapshotPermit);
        lane.Send(head, message.Entries.IsEmpty ? default : message.Entries.Span[^1].Payload, tail);
    }

    private static AppendRequest HeartbeatFor(in AppendRequest message, EntryId previous) => message with
    {
        Previous = previous,
        Committed = Math.Min(message.Committed, previous.Index),
        Entries = default,
    };
}
