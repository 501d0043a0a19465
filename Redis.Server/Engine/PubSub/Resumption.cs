using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.PubSub;

internal enum ReplayResult
{
    Complete,

    /// <summary>The ring lacks some of the messages, or the user may not see them.</summary>
    Lost,
    TooLong,
}

/// <summary>
/// The subscriptions that a proxy is making again for a client whose node it has left (RAFT.RESUME). The client gets no
/// message until all are made, and then the missed ones at once, so that their order holds across subscriptions.
/// </summary>
/// <param name="beganAt">The leader's clock at the first RAFT.RESUME.</param>
internal sealed class Resumption(long beganAt)
{
    private static readonly MessagePosition Never = new(long.MaxValue, 0);

    // The subscriptions that the earlier node has not confirmed, and when their client asked for them.
    private readonly Dictionary<Topic, long> _unconfirmed = [];
    private MessagePosition _position = Never;
    private long? _askedAt;
    private long _hiddenThrough;

    /// <summary>Makes the following subscriptions continue from a position; null if it is not of this group.</summary>
    public void ContinueFrom(MessagePosition? position) =>
        (_position, _askedAt) = (position ?? new MessagePosition(long.MinValue, 0), null);

    /// <summary>Makes the following subscriptions begin some milliseconds before the first RAFT.RESUME.</summary>
    public void BeginAgo(long milliseconds) => _askedAt = beganAt - milliseconds;

    /// <summary>Withholds the messages up to a log index, because the subscribing user had fewer rights then.</summary>
    public void HideThrough(long index) => _hiddenThrough = Math.Max(_hiddenThrough, index);

    public void OnSubscribed(Topic topic)
    {
        if (_askedAt is { } time)
            _unconfirmed[topic] = time;
    }

    /// <summary>Writes the missed messages. The caller discards the output unless it is complete.</summary>
    public ReplayResult Replay(
        MessageRing ring, long appliedIndex, Subscriptions subscriptions, RespWriter output, long maxBytes)
    {
        if (_position != Never && !ring.Covers(_position, appliedIndex))
            return ReplayResult.Lost;

        return Write(ring, end: Never, subscriptions, output, maxBytes);
    }

    /// <summary>
    /// Writes the missed messages before a position that this node has passed, and leaves the others for later. After
    /// false, the caller discards the output, and all are left.
    /// </summary>
    public bool TryReplayUntil(
        MessagePosition end, MessageRing ring, Subscriptions subscriptions, RespWriter output, long maxBytes)
    {
        if (_unconfirmed.Count > 0 || !_position.Precedes(end) || !ring.ReachesBackTo(_position))
            return false;
        if (Write(ring, end, subscriptions, output, maxBytes) != ReplayResult.Complete || output.IsDropped)
            return false;

        _position = end;
        return true;
    }

    private ReplayResult Write(
        MessageRing ring, MessagePosition end, Subscriptions subscriptions, RespWriter output, long maxBytes)
    {
        byte[][] patterns = subscriptions.NamesOf(SubscriptionKind.Pattern);
        long earliestCall = _unconfirmed.Values.DefaultIfEmpty(long.MaxValue).Min();
        foreach (RecentMessage message in ring.Since(_position, earliestCall))
        {
            if (!message.Position.Precedes(end))
                break;

            if (message.Position.Index <= _hiddenThrough)
            {
                // This holds for any channel, so that the result reveals no channel's name.
                if (!message.Position.Precedes(_position))
                    return ReplayResult.Lost;

                continue;
            }

            SubscriptionKind kind = message.IsSharded ? SubscriptionKind.ShardChannel : SubscriptionKind.Channel;
            if (subscriptions.Contains(kind, message.Channel) && IsMissed(message, kind, message.Channel))
                Channels.WriteMessage(output, kind, message.Channel, message.Text);

            foreach (byte[] pattern in message.IsSharded ? [] : patterns)
            {
                if (IsMissed(message, SubscriptionKind.Pattern, pattern) && Glob.Matches(pattern, message.Channel))
                    Channels.WriteMatch(output, pattern, message.Channel, message.Text);
            }

            if (output.Length > maxBytes)
                return ReplayResult.TooLong;
        }

        return ReplayResult.Complete;
    }

    private bool IsMissed(in RecentMessage message, SubscriptionKind kind, ReadOnlySpan<byte> name) =>
        _unconfirmed.Count > 0 && _unconfirmed.TryGetValue(new Topic(kind, name.ToArray()), out long askedAt)
            ? message.Time >= askedAt : !message.Position.Precedes(_position);
}
