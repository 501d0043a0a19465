namespace Redis.Server.Engine;

/// <summary>
/// Records the changes of commands, so that another server can repeat them. Commands report here what cannot be derived
/// from their arguments and the changed keys.
/// </summary>
internal interface IEffects
{
    void BeginEntry();

    void EndEntry();

    /// <summary>Runs a command, and records what it changed.</summary>
    void Run(Command command, CommandArgs args);

    /// <summary>SPOP has removed this member.</summary>
    void OnMemberPopped(PackedElement member);

    /// <summary>An entry was delivered to a consumer, for the first time or again.</summary>
    void OnDelivered(ReadOnlySpan<byte> key, StreamGroup group, StreamId id);

    /// <summary>A consumer has released a pending entry.</summary>
    void OnReleased(ReadOnlySpan<byte> key, StreamGroup group, StreamId id, ReadOnlySpan<byte> consumer,
        long deliveries);

    /// <summary>A stream entry was deleted that may not have been the oldest.</summary>
    void OnStreamEntryDeleted(StreamId id);

    /// <summary>A deleted stream entry was removed from the pending list.</summary>
    void OnPendingEntryDropped(ReadOnlySpan<byte> key, StreamGroup group, StreamId id);

    /// <summary>The last delivered id of the consumer group has advanced.</summary>
    void OnGroupAdvanced(ReadOnlySpan<byte> key, StreamGroup group);

    /// <summary>A consumer was created implicitly, by the first command that named it.</summary>
    void OnConsumerCreated(ReadOnlySpan<byte> key, StreamGroup group, ReadOnlySpan<byte> consumer);
}
