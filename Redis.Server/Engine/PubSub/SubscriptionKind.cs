namespace Redis.Server.Engine;

/// <summary>The kind of a pub/sub subscription.</summary>
internal enum SubscriptionKind
{
    /// <summary>SUBSCRIBE: one channel.</summary>
    Channel,

    /// <summary>PSUBSCRIBE: all channels that match.</summary>
    Pattern,

    /// <summary>SSUBSCRIBE: one shard channel. Shard channels have a separate namespace.</summary>
    ShardChannel,
}
