using Redis.Server.Engine.PubSub;

namespace Redis.Server.Engine.Tracking;

[Flags]
internal enum TrackingModes
{
    None = 0,

    /// <summary>BCAST: track every key that matches the prefixes, whether or not the client read it.</summary>
    Broadcast = 1,

    /// <summary>OPTIN: track only the command that follows CLIENT CACHING YES.</summary>
    OptIn = 2,

    /// <summary>OPTOUT: track every command except the one that follows CLIENT CACHING NO.</summary>
    OptOut = 4,

    /// <summary>NOLOOP: send no invalidations for the client's own changes.</summary>
    NoLoop = 8,
}

/// <summary>The tracking state of one client. Apply thread only.</summary>
internal sealed class ClientTracker(ISubscriber client)
{
    public ISubscriber Client => client;

    public TrackingModes Modes { get; set; }

    /// <summary>The id of the client that receives the invalidations instead (REDIRECT); 0 if none.</summary>
    public long Redirect { get; set; }

    /// <summary>
    /// Set if the REDIRECT target is a client of another node. It takes the invalidated keys, or null for all keys, and
    /// returns false if the target is gone.
    /// </summary>
    public Func<IReadOnlyList<byte[]>?, bool>? Relay { get; set; }

    /// <summary>Whether the REDIRECT target was gone when an invalidation was sent.</summary>
    public bool IsRedirectBroken { get; set; }

    /// <summary>Whether the client has sent CLIENT CACHING, which applies to its next command.</summary>
    public bool HasCachingCommand { get; set; }

    /// <summary>The handle by which the tracking table refers to this tracker; null before the first read.</summary>
    public TrackingTable.Reader? Reader { get; set; }

    /// <summary>The key prefixes registered with BCAST.</summary>
    public SortedSet<byte[]> Prefixes { get; } = new(ByteOrder.Instance);

    /// <summary>The approximate memory used by the prefixes. May be read from any thread.</summary>
    public long PrefixBytes { get; set; }

    public bool Has(TrackingModes modes) => (Modes & modes) == modes;

    /// <summary>Whether the keys of the client's current command must be tracked.</summary>
    public bool TracksReads => !Has(TrackingModes.Broadcast) && !LacksOptIn && !HasOptedOut;

    private bool LacksOptIn => Has(TrackingModes.OptIn) && !HasCachingCommand;

    private bool HasOptedOut => Has(TrackingModes.OptOut) && HasCachingCommand;
}
