namespace Redis.Server.Engine.Commands;

/// <summary>Redis's command flags, plus NoBarrier, <see cref="Logged"/> and <see cref="Local"/>.</summary>
[Flags]
internal enum CommandFlags
{
    None = 0,

    /// <summary>write: changes data, goes through the log.</summary>
    Write = 1 << 0,

    /// <summary>readonly: reads data; served after a linearizability check.</summary>
    ReadOnly = 1 << 1,

    /// <summary>denyoom: refused when memory is over maxmemory.</summary>
    DenyOom = 1 << 2,

    /// <summary>admin: an administrative command.</summary>
    Admin = 1 << 3,

    /// <summary>pubsub: a publish/subscribe command.</summary>
    PubSub = 1 << 4,

    /// <summary>noscript: not allowed in scripts.</summary>
    NoScript = 1 << 5,

    /// <summary>blocking: may block the client.</summary>
    Blocking = 1 << 6,

    /// <summary>loading: allowed while a snapshot is loaded.</summary>
    Loading = 1 << 7,

    /// <summary>stale: allowed on a node without a leader.</summary>
    Stale = 1 << 8,

    /// <summary>skip_monitor: not shown by MONITOR.</summary>
    SkipMonitor = 1 << 9,

    /// <summary>skip_slowlog: not recorded in SLOWLOG.</summary>
    SkipSlowlog = 1 << 10,

    /// <summary>asking: behaves as if the client had sent ASKING.</summary>
    Asking = 1 << 11,

    /// <summary>fast: constant or logarithmic time.</summary>
    Fast = 1 << 12,

    /// <summary>no_auth: allowed before AUTH.</summary>
    NoAuth = 1 << 13,

    /// <summary>
    /// CMD_MAY_REPLICATE, which COMMAND INFO does not show: not a write, but delayed by CLIENT PAUSE WRITE.
    /// </summary>
    MayReplicate = 1 << 14,

    /// <summary>no_mandatory_keys: may be called without keys.</summary>
    NoMandatoryKeys = 1 << 15,

    /// <summary>no_async_loading: in Redis, refused while a replica loads data asynchronously.</summary>
    NoAsyncLoading = 1 << 16,

    /// <summary>no_multi: refused inside MULTI.</summary>
    NoMulti = 1 << 17,

    /// <summary>movablekeys: the key positions depend on other arguments.</summary>
    MovableKeys = 1 << 18,

    /// <summary>allow_busy: allowed while a script runs too long.</summary>
    AllowBusy = 1 << 19,

    /// <summary>
    /// Not a Redis flag: a local command that need not see every acknowledged write, because it concerns only its
    /// connection, or must work while commits stall. Other local commands wait whenever a follower may have committed
    /// writes that the leader has not applied yet.
    /// </summary>
    NoBarrier = 1 << 28,

    /// <summary>Not a Redis flag: goes through the log although it changes no key (SCRIPT LOAD).</summary>
    Logged = 1 << 29,

    /// <summary>Not a Redis flag: handled by the receiving node, and never enters the log.</summary>
    Local = 1 << 30,
}
