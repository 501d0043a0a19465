using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.PubSub;

internal enum SubscriptionKind
{
    /// <summary>SUBSCRIBE: one channel.</summary>
    Channel,

    /// <summary>PSUBSCRIBE: all channels that match.</summary>
    Pattern,

    /// <summary>SSUBSCRIBE: one shard channel. Shard channels have a separate namespace.</summary>
    ShardChannel,
}

/// <summary>What a client can subscribe to: a channel, a pattern or a shard channel. Compared by value.</summary>
internal readonly record struct Topic(SubscriptionKind Kind, byte[] Name)
{
    public bool Equals(Topic other) => Kind == other.Kind && Name.AsSpan().SequenceEqual(other.Name);

    public override int GetHashCode() => (int)SipHash.Hash(Name) + (int)Kind;
}
