namespace Redis.Server.Proxy;

/// <summary>How far a link has got in taking a client over.</summary>
internal enum LinkStage : byte
{
    /// <summary>The last link was lost, and nothing was sent on this one.</summary>
    Lost,
    Fencing,

    /// <summary>The node withholds the messages of the pause, so further subscriptions can get them too.</summary>
    Subscribing,
    Open,
}

/// <summary>
/// All that a <see cref="Conversation"/> knows about one link. The next link gets a new object, so nothing is reset.
/// </summary>
/// <param name="first">The number of the oldest call.</param>
/// <param name="stage">Open for a client's first link, which has nothing to take over.</param>
internal sealed class LinkState(long first, LinkStage stage)
{
    public LinkStage Stage { get; set; } = stage;

    /// <summary>The number of the next call whose reply the client gets.</summary>
    public long Delivered { get; set; } = first;

    /// <summary>The number of the next call whose reply arrives.</summary>
    public long Answered { get; set; } = first;

    /// <summary>The number of the next call to send.</summary>
    public long Sent { get; set; } = first;

    /// <summary>The proxy's own requests that have no reply yet.</summary>
    public Queue<AddedRequest> Added { get; } = [];

    /// <summary>The number of the last call that has run on a lost link.</summary>
    public long LastRun { get; set; } = -1;

    /// <summary>The number of the last call whose reply may be older than the messages of the pause.</summary>
    public long ResumesAfter { get; set; } = -1;

    /// <summary>The token whose state the link reads; 0 for the present.</summary>
    public long AsOf { get; set; }

    /// <summary>Whether the link is between the first and the last RAFT.RESUME.</summary>
    public bool IsResuming { get; set; }

    /// <summary>Whether all that was sent must be answered before the next call is sent.</summary>
    public bool AwaitsReply { get; set; }

    public bool HasSentMulti { get; set; }

    /// <summary>Whether the node watches keys when it gets the next call.</summary>
    public bool IsWatching { get; set; }

    /// <summary>Whether a change of a watched key may go unnoticed, so that the next EXEC must not run.</summary>
    public bool HasLostWatch { get; set; }

    /// <summary>The number after the last call that changes subscriptions.</summary>
    public long SubscriptionsEnd { get; set; }

    /// <summary>The number after the last call that needs a confirmed login.</summary>
    public long RefusableEnd { get; set; }

    /// <summary>How much was sent of a request that is still arriving.</summary>
    public int ForwardedBytes { get; set; }

    public long ForwardedToken { get; set; }

    /// <summary>How many confirmations have arrived for the oldest unanswered call, or for a resubscription.</summary>
    public int Confirmations { get; set; }

    /// <summary>The frames that wait for a subscriber's position; null if none do.</summary>
    public List<byte[]>? Postponed { get; set; }

    public long PostponedBytes { get; set; }

    /// <summary>The refusal of one of the proxy's own requests, after which the link must be replaced.</summary>
    public byte[]? Setback { get; set; }

    /// <summary>Whether the last frame was an error after which a node closes the connection.</summary>
    public bool HasProtocolError { get; set; }

    public void EndWatches()
    {
        IsWatching = false;
        HasLostWatch = false;
    }
}
